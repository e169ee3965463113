using Diststore.Cluster.Replication.Secondary;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>How long a scrub pauses between its steps.</summary>
public sealed class ScrubberTests
{
    [Theory]
    [InlineData(0, 100)]
    [InlineData(5, 495)]
    [InlineData(3000, 1000)]
    public async Task The_pause_follows_the_step_but_keeps_no_compaction_waiting(int stepMilliseconds, int expected)
    {
        await using var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        var pauses = new HashSet<double>();

        await Scrubber.ScrubAsync(store, new SteppingTime(TimeSpan.FromMilliseconds(stepMilliseconds)), pause =>
        {
            pauses.Add(pause.TotalMilliseconds);
            return Task.CompletedTask;
        });

        Assert.Equal(expected, Assert.Single(pauses));
    }
}
