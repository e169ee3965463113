using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;

namespace Diststore.Cluster.Nodes;

/// <summary>
/// Removes expired cached entries, old tombstones and expired idempotency records. Node scheduler only.
/// </summary>
internal sealed class PeriodicCleanup(NodeContext context, RoleManager roleManager, LocalCache cache)
{
    private static readonly TimeSpan MaxCleanupPeriod = TimeSpan.FromMinutes(1);

    // The primary refuses new idempotency records if the store holds too many. An expired record counts toward that
    // limit until it is purged, so the purge runs often.
    private static readonly TimeSpan IdempotencyPurgePeriod = TimeSpan.FromSeconds(2);

    // A learner still needs the tombstones after this sequence; long.MaxValue if no learner needs any.
    private long LearnerNeedsTombstonesAfter => roleManager.Primary?.Replicas.KeepTombstonesAfter ?? long.MaxValue;

    /// <summary>Removes expired cached entries and old tombstones until the node stops.</summary>
    public async Task RunAsync()
    {
        while (true)
        {
            // With a retention below MaxCleanupPeriod, the cleanup runs more often. Otherwise tombstones would stay
            // much longer than the retention.
            TimeSpan retention = context.ClusterSettings.TombstoneRetention;
            await context.Delay(retention.AtMost(MaxCleanupPeriod));
            cache.DropExpired();
            await CollectTombstonesAsync();
        }
    }

    /// <summary>Purges expired idempotency records until the node stops.</summary>
    public async Task RunIdempotencyPurgeAsync()
    {
        while (true)
        {
            await context.Delay(IdempotencyPurgePeriod);
            await PurgeIdempotencyRecordsAsync();
        }
    }

    public Task PurgeIdempotencyRecordsAsync() =>
        context.State.NextPurge is null
            ? Task.CompletedTask
            : RemoveInStepsAsync(() => context.Store.PurgeIdempotencyRecordsAsync());

    /// <summary>
    /// Removes tombstones after the retention time. Keeps those that a learner still needs, but only for the additional
    /// <see cref="NodeSettings.SyncRetention"/>. Otherwise a slow learner could make the store grow forever.
    /// </summary>
    public async Task CollectTombstonesAsync()
    {
        DateTimeOffset deletedBefore = context.UtcNow - context.ClusterSettings.TombstoneRetention;
        await RemoveInStepsAsync(() =>
            context.Store.CollectTombstonesAsync(deletedBefore, LearnerNeedsTombstonesAfter)
        );
        if (LearnerNeedsTombstonesAfter != long.MaxValue)
        {
            DateTimeOffset deletedBeforeDespiteLearner = deletedBefore - context.Settings.SyncRetention;
            await RemoveInStepsAsync(() =>
                context.Store.CollectTombstonesAsync(deletedBeforeDespiteLearner, keepFrom: long.MaxValue)
            );
        }
    }

    // Repeats a step until the step reports that nothing is left to remove. Other work can run on the scheduler between
    // two steps.
    private async Task RemoveInStepsAsync(Func<ValueTask<bool>> step)
    {
        while (IsInSyncMasterWithWritableStore())
        {
            bool hasMore = await step();
            if (!hasMore)
            {
                return;
            }

            await Task.Yield();
        }
    }

    private bool IsInSyncMasterWithWritableStore() =>
        roleManager.ReadSource.IsFromStore && roleManager.Primary is not { State.HasStoreFailed: true };
}
