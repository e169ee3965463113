using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Tests.Backups;

/// <summary>Fencing tokens begin with the epoch, so it must rise with each restore.</summary>
public sealed class RestoredEpochTests
{
    private static readonly DateTimeOffset Now = new(2027, 1, 2, 3, 4, 5, TimeSpan.Zero);
    private static readonly StoreState Backup = StoreState.Empty with { HighestEpoch = 7, Entries = 1 };

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_later_restore_of_the_same_backup_has_a_higher_epoch(int entries)
    {
        StoreState first = Restore(Backup with { Entries = entries }, Now, extraEpochs: int.MaxValue);
        StoreState second = Restore(Backup with { Entries = entries }, Now.AddSeconds(1), extraEpochs: 0);

        Assert.Equal(1_000_000, second.HighestEpoch - first.HighestEpoch);
    }

    [Fact]
    public void An_older_backup_also_follows_the_restore_of_a_restored_one()
    {
        StoreState chained = Restore(Restore(Backup, Now), Now.AddMinutes(1));

        Assert.True(Restore(Backup, Now.AddMinutes(2)).HighestEpoch > chained.HighestEpoch);
    }

    [Fact]
    public void A_clock_in_1970_still_skips_the_epochs_after_the_backup() =>
        Assert.Equal(7 + 1000 + 55 + 1000, Restore(Backup, DateTimeOffset.UnixEpoch, extraEpochs: 55).HighestEpoch);

    [Fact]
    public void An_epoch_of_2100_is_exact_in_JavaScript_and_is_never_left_behind()
    {
        StoreState ahead = Restore(Backup, Now.AddYears(73));

        Assert.InRange(Restore(ahead, Now).HighestEpoch, ahead.HighestEpoch + 1000, 1L << 53);
    }

    [Fact]
    public void An_empty_store_that_may_join_any_cluster_forgets_its_epoch()
    {
        StoreState restored = Restore(StoreState.Empty, Now);

        Assert.Equal(0, restored.WithoutView(restored.HighestEpoch, cluster: Guid.Empty).HighestEpoch);
    }

    // The two steps of "diststored --restore".
    private static StoreState Restore(StoreState backup, DateTimeOffset now, int extraEpochs = 0)
    {
        StoreState restored = backup.Restored(Guid.NewGuid(), now, extraEpochs, Guid.NewGuid());
        return restored.WithoutView(restored.HighestEpoch, cluster: Guid.NewGuid());
    }
}
