using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Tests;

/// <summary>The reserve follows the sizes of the disk and of the store.</summary>
public sealed class DiskBudgetTests
{
    private const long MiB = 1 << 20;

    [Theory]
    [InlineData(64, 40, 16)]
    [InlineData(256, 200, 32)]
    [InlineData(1024, 800, 128)]
    [InlineData(1_000_000, 0, 544)]
    [InlineData(1_000_000, 1000, 1544)]
    [InlineData(1_000_000, 800_000, 125_000)]
    public void The_reserve_leaves_room_to_write_and_to_compact(long disk, long tables, long reserve)
    {
        var budget = new DiskBudget(disk * MiB, blockCacheBytes: 64 * MiB);
        DiskNeeds needs = budget.NeedsOf(tables * MiB, keyBytes: 0);

        Assert.Equal(new DiskNeeds(tables * MiB, reserve * MiB, disk * MiB / 8), needs);
        Assert.Equal(DiskSpace.Enough, budget.Rate(reserve * MiB, needs));
        Assert.Equal(DiskSpace.Low, budget.Rate((reserve * MiB) - 1, needs));
        Assert.Equal(DiskSpace.Low, budget.Rate(reserve * MiB, budget.NeedsOf(tables * MiB, keyBytes: 1)));
        Assert.Equal(DiskSpace.Full, budget.Rate(budget.LogBytes, needs));
        Assert.False(budget.IsTight(reserve * MiB, needs));
        Assert.True(budget.IsTight(reserve * MiB, budget.NeedsOf(tables * MiB, keyBytes: reserve * MiB)));
    }
}
