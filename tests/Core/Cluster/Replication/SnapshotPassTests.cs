using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>
/// A watcher that starts with a snapshot can continue as long as the tombstones since its start are kept.
/// </summary>
public sealed class SnapshotPassTests : IAsyncLifetime
{
    private const int LongBytes = 400_000; // two of them are a page

    private static readonly NodeSettings Settings = new()
    {
        Name = OneNode.Name,
        TombstoneRetention = TimeSpan.FromHours(1),
    };

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly OneNode _transport = new();
    private Node _node = null!;

    public ValueTask InitializeAsync()
    {
        var store = new MemoryStore(Guid.NewGuid(), _time);
        _node = new NodeBuilder(store, _transport) { Settings = Settings, Time = _time }.Build();
        _node.Start();
        return ValueTask.CompletedTask;
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    [Fact]
    public async Task A_pass_that_begins_after_a_compaction_returns_all_entries()
    {
        await PutAsync("a", 1);
        await PutAsync("b", 1);
        await DeleteAsync("a");
        await ForgetAsync();
        Assert.Equal(RefusalCode.Gone, (await ReadAsync(new LogPosition(_node.KnownView!.Epoch, 1))).Refusal?.Code);

        Reply<ChangesResult> page = await ReadAsync(ResumeToken.Start);

        Assert.Equal(["b"], page.Value!.Entries.Select(static entry => entry.Key));
        Assert.Equal(page.Value!.Through, page.Value!.TokenAt(page.Value!.Through).Position);
        Assert.Null((await ReadAsync(page.Value!.TokenAt(page.Value!.Through))).Refusal);
    }

    [Fact]
    public async Task A_pass_survives_earlier_compactions_but_not_later_ones()
    {
        await PutAsync("gone", 1);
        for (int i = 0; i < 6; i++)
        {
            await PutAsync($"k{i}", LongBytes);
        }

        Reply<ChangesResult> first = await ReadAsync(ResumeToken.Start);
        ResumeToken second = first.Value!.TokenAt(first.Value!.Through);
        Assert.NotEqual(LogPosition.Zero, second.SnapshotThrough);

        // The snapshot reports a delete that happens meanwhile, as long as its tombstone is kept.
        await DeleteAsync("k5");
        Assert.Null((await ReadAsync(second)).Refusal);

        await ForgetAsync();
        Assert.Equal(RefusalCode.Gone, (await ReadAsync(second)).Refusal?.Code);
    }

    [Fact]
    public async Task A_pass_returns_every_key_once_and_ends_with_a_plain_resume_token()
    {
        for (int i = 0; i < 6; i++)
        {
            await PutAsync($"k{i}", LongBytes);
        }

        await DeleteAsync("k0");
        await ForgetAsync();
        var seen = new List<string>();
        ResumeToken token = ResumeToken.Start;
        for (int pages = 0; pages < 10; pages++)
        {
            Reply<ChangesResult> page = await ReadAsync(token);
            Assert.Null(page.Refusal);
            if (page.Value!.Entries.Length == 0)
            {
                break;
            }

            seen.AddRange(page.Value!.Entries.Select(static entry => entry.Key));
            token = page.Value!.TokenAt(page.Value!.Through);
        }

        Assert.Equal(["k1", "k2", "k3", "k4", "k5"], seen);
        Assert.Equal(LogPosition.Zero, token.SnapshotThrough);
        Assert.DoesNotContain('.', token.ToString());
    }

    private async Task PutAsync(string key, int bytes) =>
        Assert.Equal(WriteOutcome.Created, (await _node.WriteAsync(new Write(key, new byte[bytes]))).Outcome);

    private async Task DeleteAsync(string key) =>
        Assert.Equal(WriteOutcome.Deleted, (await _node.WriteAsync(new Write(key, null))).Outcome);

    private async Task ForgetAsync()
    {
        _time.Advance(TimeSpan.FromHours(2));
        await _node.CollectTombstonesAsync();
    }

    private ValueTask<Reply<ChangesResult>> ReadAsync(ResumeToken since) =>
        _node.ReadChangesAsync(new ChangesQuery(since, TimeSpan.Zero));
}
