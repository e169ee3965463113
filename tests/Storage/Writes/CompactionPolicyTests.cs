using Diststore.Core.Model.Stores;
using Diststore.Storage.Writes;

namespace Diststore.Storage.Tests.Writes;

/// <summary>A compaction is due once the live bytes have halved, by at least 64 MiB.</summary>
public sealed class CompactionPolicyTests
{
    private const long MiB = 1 << 20;

    private static readonly DiskBudget LargeDisk = new(long.MaxValue, blockCacheBytes: 64 * MiB);

    [Theory]
    [InlineData(1000, 501, false)]
    [InlineData(1000, 500, true)]
    [InlineData(100, 37, false)]
    [InlineData(100, 36, true)]
    [InlineData(63, 0, false)]
    public void The_live_bytes_must_fall_by_half_and_by_the_minimum(long peak, long now, bool isDue)
    {
        var policy = new CompactionPolicy(StoreState.Empty, tableBytes: 0, sequence: 1, LargeDisk);
        policy.OnWritten(peak * MiB, sequence: 2);
        policy.OnWritten(now * MiB, sequence: 3);

        Assert.Equal(isDue, policy.TryStart(static () => null));
    }

    [Fact]
    public void A_slow_decline_compacts_once_for_each_halving()
    {
        var policy = new CompactionPolicy(StoreState.Empty, tableBytes: 0, sequence: 1, LargeDisk);
        List<long> compactedAt = [];
        for (long live = 1024; live >= 0; live--)
        {
            policy.OnWritten(live * MiB, sequence: 2000 - live);
            if (policy.TryStart(static () => null))
            {
                compactedAt.Add(live);
            }
        }

        Assert.Equal([512, 256, 128, 64, 0], compactedAt);
    }

    [Theory]
    [InlineData(1000, true, 2)]
    [InlineData(1000, false, 0)]
    [InlineData(1040, true, 0)]
    public void Only_on_a_tight_disk_do_replaced_values_cause_compactions(long live, bool isTight, int expected)
    {
        var policy = new CompactionPolicy(StoreState.Empty, tableBytes: 0, sequence: 1, LargeDisk);
        policy.OnWritten(1000 * MiB, sequence: 2);
        policy.OnMeasured(600 * MiB, isTight: false, sequence: 2); // the values are compressed
        policy.OnWritten(live * MiB, sequence: 3);

        int compactions = 0;
        for (int check = 0; check < 10; check++)
        {
            policy.OnMeasured(640 * MiB, isTight, sequence: 3); // no compaction frees anything
            compactions += policy.TryStart(static () => null) ? 1 : 0;
        }

        Assert.Equal(expected, compactions);
    }

    [Fact]
    public void Only_snapshots_from_before_the_deletes_delay_a_compaction()
    {
        var policy = new CompactionPolicy(StoreState.Empty, tableBytes: 0, sequence: 1, LargeDisk);
        policy.OnWritten(100 * MiB, sequence: 2);
        policy.OnWritten(0, sequence: 9);
        policy.OnWritten(0, sequence: 20);

        Assert.False(policy.TryStart(static () => 8));
        Assert.True(policy.TryStart(static () => 9));
        Assert.False(policy.IsDue);
    }

    [Fact]
    public void A_snapshot_needs_room_for_the_values_that_were_deleted_after_it()
    {
        var policy = new CompactionPolicy(StoreState.Empty, tableBytes: 0, sequence: 1, LargeDisk);
        policy.OnWritten(2000 * MiB, sequence: 2);
        policy.OnWritten(1000 * MiB, sequence: 3);
        policy.OnWritten(550 * MiB, sequence: 4);
        StoreState state = StoreState.Empty with { LiveBytes = 550 * MiB };

        Assert.Equal((550 + 64) * MiB, policy.RequiredFreeBytes(state, 0, 0, isSnapshotOpen: false, isDiskLow: false));
        Assert.Equal((1000 + 64) * MiB, policy.RequiredFreeBytes(state, 0, 0, isSnapshotOpen: true, isDiskLow: false));
    }

    [Theory]
    [InlineData(0, 0, true)]
    [InlineData(1000, 400, false)]
    [InlineData(10_000_000, 100, false)] // the files of short entries consist mostly of headers and indexes
    public void After_a_restart_the_table_files_show_the_peak(long entries, long live, bool isDue)
    {
        StoreState state = StoreState.Empty with { Entries = entries, LiveBytes = live * MiB };

        Assert.Equal(isDue, new CompactionPolicy(state, tableBytes: 600 * MiB, sequence: 1, LargeDisk).IsDue);
    }
}
