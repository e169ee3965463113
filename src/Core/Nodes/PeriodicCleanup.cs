using Diststore.Core.Caching;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>Removes expired copies, old tombstones and expired idempotency records. Node scheduler only.</summary>
internal sealed class PeriodicCleanup(NodeContext context, RoleManager roleManager, LocalCache copies)
{
    private static readonly TimeSpan MaxPeriod = TimeSpan.FromMinutes(1);

    // The primary refuses new idempotency records at a limit that includes expired ones, so purge these soon.
    private static readonly TimeSpan PurgePeriod = TimeSpan.FromSeconds(2);

    // The sequence from which a learner still needs the tombstones; long.MaxValue if no learner needs any.
    private long NeededByLearnerFrom => roleManager.Primary?.OtherMaster.KeepTombstonesAfter ?? long.MaxValue;

    /// <summary>Removes expired copies and old tombstones until the node stops.</summary>
    public async Task RunAsync()
    {
        while (true)
        {
            // A short retention needs a short period.
            TimeSpan retention = context.Settings.TombstoneRetention;
            await context.Delay(retention < MaxPeriod ? retention : MaxPeriod);
            copies.DropExpired();
            await CollectTombstonesAsync();
        }
    }

    /// <summary>Purges expired idempotency records until the node stops.</summary>
    public async Task RunPurgeAsync()
    {
        while (true)
        {
            await context.Delay(PurgePeriod);
            await PurgeIdempotencyRecordsAsync();
        }
    }

    /// <summary>Purges expired idempotency records once.</summary>
    public Task PurgeIdempotencyRecordsAsync() =>
        context.Store.State.NextPurge is null
            ? Task.CompletedTask
            : CollectAsync(() => context.Store.PurgeIdempotencyRecordsAsync());

    /// <summary>
    /// Removes tombstones after the retention time. Keeps those that a learner still needs, but only for the additional
    /// <see cref="NodeSettings.SyncRetention"/>. Otherwise a slow learner could make the store grow forever.
    /// </summary>
    public async Task CollectTombstonesAsync()
    {
        DateTimeOffset orderedBefore = context.Time.GetUtcNow() - context.Settings.TombstoneRetention;
        await CollectAsync(() => context.Store.CollectTombstonesAsync(orderedBefore, NeededByLearnerFrom));
        if (NeededByLearnerFrom != long.MaxValue)
        {
            DateTimeOffset learnerLimit = orderedBefore - context.Settings.SyncRetention;
            await CollectAsync(() => context.Store.CollectTombstonesAsync(learnerLimit, keepFrom: long.MaxValue));
        }
    }

    // Repeats a step until it returns false. Other work can run on the scheduler between two steps.
    private async Task CollectAsync(Func<ValueTask<bool>> step)
    {
        while (IsWritableMaster())
        {
            bool hasMore = await step();
            if (!hasMore)
            {
                return;
            }

            await Task.Yield();
        }
    }

    private bool IsWritableMaster() =>
        roleManager.ReadSource.IsFromStore && roleManager.Primary is not { HasStoreFailed: true };
}
