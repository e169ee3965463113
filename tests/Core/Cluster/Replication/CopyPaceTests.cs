using Diststore.Cluster.Replication.Secondary;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>When a learner rests between the pages of a full sync.</summary>
public sealed class CopyPaceTests
{
    private readonly TestTime _time = new();
    private readonly MemoryWitnessLog _log = new();
    private readonly List<double> _rests = []; // in milliseconds
    private readonly CopyPace _pace;

    public CopyPaceTests()
    {
        _pace = new CopyPace(_log, _time, rest =>
        {
            _rests.Add(rest.TotalMilliseconds);
            _time.Advance(rest);
            return Task.CompletedTask;
        });
    }

    [Fact]
    public async Task A_copy_rests_only_after_a_page_during_which_the_witness_has_stored_a_write()
    {
        await CopyPageAsync(milliseconds: 10, writtenMebibytes: 0);
        await CopyPageAsync(milliseconds: 20, writtenMebibytes: 1);
        await CopyPageAsync(milliseconds: 30, writtenMebibytes: 1);
        await CopyPageAsync(milliseconds: 40, writtenMebibytes: 0);

        Assert.Equal([40, 60], _rests);
    }

    [Fact]
    public async Task A_slow_page_does_not_make_the_learner_seem_stalled()
    {
        await CopyPageAsync(milliseconds: 4000, writtenMebibytes: 1);

        Assert.Equal([250], _rests);
    }

    [Fact]
    public async Task A_long_log_ends_the_rests()
    {
        await CopyPageAsync(milliseconds: 10, writtenMebibytes: 255);
        await CopyPageAsync(milliseconds: 20, writtenMebibytes: 1);

        Assert.Equal([20], _rests);
    }

    private async Task CopyPageAsync(int milliseconds, int writtenMebibytes)
    {
        var entry = new Entry("key", new byte[1 << 20], null, new LogPosition(1, 1));
        for (int written = 0; written < writtenMebibytes; written++)
        {
            await _log.AppendAsync(1, new Batch(LogPosition.Zero, [entry], DateTimeOffset.UnixEpoch), default);
        }

        _time.Advance(TimeSpan.FromMilliseconds(milliseconds));
        await _pace.YieldToWritesAsync();
    }
}
