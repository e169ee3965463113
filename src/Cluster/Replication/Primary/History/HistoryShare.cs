using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Cleanup;
using Diststore.Cluster.Replication.Primary.Replica;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.History;

namespace Diststore.Cluster.Replication.Primary.History;

/// <summary>
/// Keeps the histories within their share of the quota and of the disks. Both shares shrink to nothing before a write
/// is refused or a key is evicted. Node scheduler only.
/// </summary>
internal sealed class HistoryShare(NodeContext context, ReplicaProgress replicas)
{
    private const int QuotaDivisor = 8;

    // A step frees a little more than it must, so that few writes wait for one.
    private const double TargetShare = 0.95;
    private const int MaxKeysPerStep = 128;

    private long Bytes => Math.Max(0, Math.Min(OfQuota, OfDisks));

    private long OfQuota
    {
        get
        {
            IClusterSettings settings = context.ClusterSettings;
            long quota = settings.DataMaxBytes;
            long limit = settings.EvictableDatabases is [] ? quota : (long)(Eviction.TargetShare * quota);
            return quota > 0 ? Math.Min(quota / QuotaDivisor, limit - context.State.KeyBytes) : long.MaxValue;
        }
    }

    // The other master's reserve is about the same, because it has the same data. The witness stores no histories, and
    // their deletion would only make its log longer.
    private long OfDisks
    {
        get
        {
            long free = Math.Min(
                context.Store.RecentFreeBytes ?? long.MaxValue,
                replicas.ReplicaFreeBytes ?? long.MaxValue
            );
            bool isLow = context.IsDiskLow || replicas.IsReplicaDiskLow;
            long spare = isLow ? 0 : free - context.Store.RecentNeeds.ReserveBytes;
            return spare / CommandLimits.DiskBytesPerWrittenByte;
        }
    }

    /// <summary>Returns the bytes that the history may add to a batch of that size.</summary>
    public long RoomIn(long batchBytes)
    {
        long ofLogs = (replicas.FreeBytes ?? long.MaxValue) / CommandLimits.DiskBytesPerWrittenByte;
        return Math.Min(Math.Min(HistoryIndex.MaxBatchBytes, OfQuota), Math.Min(OfDisks, ofLogs) - batchBytes);
    }

    /// <summary>Returns the write that deletes the oldest records; null if the histories fit into their share.</summary>
    public async ValueTask<CommandRequest?> NextStepAsync()
    {
        long share = Bytes;
        if (context.State.HistoryBytes <= share)
        {
            return null;
        }

        // An index is due when its oldest record is, so these are the keys with the oldest records.
        IReadOnlyList<EntryHeader> oldest = await context.Store.ReadExpiredAsync(
            DateTimeOffset.MaxValue,
            MaxKeysPerStep,
            TaskKind.TrimHistory
        );
        if (oldest is [])
        {
            return null;
        }

        long through =
            oldest.Count < MaxKeysPerStep
                ? long.MaxValue
                : oldest[^1].ExpiresAt!.Value.ToUnixTimeMilliseconds() - HistoryIndex.Retention;
        string[] keys = [.. oldest.Select(static index => SystemKeys.TaskIdOf(index.Key))];
        long excess = context.State.HistoryBytes - (long)(TargetShare * share);
        return new CommandRequest([
            [new ShrinkHistories(keys, through, excess)],
        ]);
    }
}
