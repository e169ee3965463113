using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.History;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Cleanup;

/// <summary>
/// Makes room in the quota: deletes the keys of the <see cref="IClusterSettings.EvictableDatabases"/> that were written
/// longest ago. <see cref="WriteLoop"/> takes each step between two batches, so no key changes after it was chosen.
/// Node scheduler only.
/// </summary>
internal sealed class Eviction(NodeContext context)
{
    /// <summary>Eviction stops at this share of the quota. A step frees more than it must, so that few wait for one.</summary>
    public const double TargetShare = 0.89;

    private const int MaxRowsPerStep = 4096; // limits rows of the change index and, separately, B+tree pages
    private const int MaxKeysPerStep = 1024;
    private const int SkipAheadEveryEntries = 4 * MaxRowsPerStep; // log entries between two scans while there is room

    private long _nextSkipAheadAt; // a sequence of the log

    /// <summary>The number of keys that were evicted since this node became the primary.</summary>
    public long EvictedKeys { get; private set; }

    /// <summary>True if the data is near its quota.</summary>
    public bool NeedsRoom => IsNear(context.ClusterSettings.DataMaxBytes);

    /// <summary>Returns the write that frees the next bytes; null if there is room, or nothing can be freed.</summary>
    public async ValueTask<CommandRequest?> NextStepAsync()
    {
        StoreState state = context.State;
        IClusterSettings settings = context.ClusterSettings; // read once, because they can change at any time
        IReadOnlyList<int> databases = settings.EvictableDatabases;
        if (databases.Count == 0)
        {
            return null;
        }

        // While there is room, only advance the progress past keys that are not evictable. Otherwise that scan would
        // begin at the quota, and writers would get OOM until it ends.
        if (!IsNear(settings.DataMaxBytes))
        {
            return state.Applied.Sequence >= _nextSkipAheadAt
                ? await DeleteOldestAsync(databases, bytesToFree: 0)
                : null;
        }

        if (databases.Sum(state.KeyCounts.KeysOf) == 0)
        {
            return null;
        }

        return await DeleteOldestAsync(databases, state.KeyBytes - (long)(TargetShare * settings.DataMaxBytes));
    }

    public void OnDone(WriteResult step)
    {
        int deleted = step.OfTransaction().Results?.Count(static result => result.Outcome == WriteOutcome.Deleted) ?? 0;
        EvictedKeys += deleted;
        context.Instruments.EntriesEvicted(deleted);
    }

    // Each step also stores, in a system key, how far it has scanned the change index. Otherwise each new primary would
    // first have to skip all older non-evictable keys, and all retained tombstones.
    private async Task<CommandRequest?> DeleteOldestAsync(IReadOnlyList<int> databases, long bytesToFree)
    {
        string progressKey = SystemKeys.EvictedThrough(databases);
        Entry? progress = await context.Store.ReadAsync(progressKey);
        long from = progress is null ? 0 : SystemKeys.ReadSequence(progress);
        bool hasRoom = bytesToFree <= 0;
        ChangeIndexPage page = await context.Store.ReadChangeIndexAsync(from, MaxRowsPerStep);
        IndexedChange[] rows = [.. page.Rows.Where(IsEvictable).Take(MaxKeysPerStep)];
        IReadOnlyList<EntryHeader?> headers = await context.Store.ReadHeadersAsync([
            .. rows.Select(static row => row.Key),
        ]);
        long through = rows.Length == MaxKeysPerStep ? rows[^1].Sequence : page.Through;

        List<Write> writes = [];
        int scannedTreePages = 0;
        foreach (EntryHeader header in headers.OfType<EntryHeader>().Where(static header => !header.IsTombstone))
        {
            if (bytesToFree <= 0 || scannedTreePages >= MaxRowsPerStep)
            {
                through = header.Version.Sequence - 1;
                break;
            }

            writes.Add(new Write(header.Key, Value: null));
            bytesToFree -= SizeOf(header);
            if (header.Format.Tree is { } treeId)
            {
                var scan = new HeaderScan(SystemKeys.PagesOf(treeId), After: null, MaxRowsPerStep, ListQuery.MaxBytes);
                HeaderPage pages = await context.Store.ScanHeadersAsync(scan);
                bytesToFree = pages.Next is null ? bytesToFree - pages.Headers.Sum(SizeOf) : 0;
                scannedTreePages += pages.ScannedRows;
            }
        }

        if (hasRoom && through - from < MaxKeysPerStep)
        {
            _nextSkipAheadAt = page.Applied.Sequence + SkipAheadEveryEntries;
            return null;
        }

        // The evictable databases have keys, but none after the stored progress, so the scan starts over. This can
        // happen after a forced election of an incomplete store.
        if (!hasRoom && writes.Count == 0 && through == page.Applied.Sequence)
        {
            through = 0;
        }

        writes.Add(new Write(progressKey, IntegerValue.Format(through)));
        return CommandRequest.Of(new Transaction([.. writes], Conditions: []) { Writer = HistoryRecorder.Eviction });

        bool IsEvictable(IndexedChange row) => databases.Contains(DatabasePrefixes.Of(row.Key));
    }

    private bool IsNear(long quota) => quota > 0 && context.State.KeyBytes >= IClusterSettings.EvictionShare * quota;

    private static long SizeOf(EntryHeader header) => header.Key.Length + header.ValueBytes;
}
