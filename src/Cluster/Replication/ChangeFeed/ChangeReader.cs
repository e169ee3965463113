using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.ChangeFeed;

/// <summary>The result of scanning the changes after a sequence.</summary>
/// <param name="Entries">The matching entries with their values, if the filter includes values.</param>
/// <param name="Headers">The matching entries without their values, if the filter omits values.</param>
/// <param name="Through">The last scanned sequence.</param>
/// <param name="IsComplete">Whether the scan reached the applied position.</param>
/// <param name="Applied">The applied position when the scan began.</param>
/// <param name="ReadAt">
/// The newest position that has influenced the result. It is later than <paramref name="Applied"/> if a key was omitted
/// because it changed again during the scan.
/// </param>
/// <param name="Epochs">The epochs of the log.</param>
/// <param name="CompactedThrough">
/// The sequence up to which tombstones may be missing, including those that were purged during the scan.
/// </param>
internal sealed record ChangeScan(
    Entry[] Entries,
    EntryHeader[]? Headers,
    long Through,
    bool IsComplete,
    LogPosition Applied,
    LogPosition ReadAt,
    EpochHistory Epochs,
    long CompactedThrough
)
{
    /// <summary>Returns the last scanned position, for a watcher that was at <paramref name="from"/>.</summary>
    public LogPosition ThroughPosition(LogPosition from)
    {
        LogPosition? known = IsComplete ? Applied : Epochs.PositionAt(Through);
        if (known is not null)
        {
            return known.Value;
        }

        // The log no longer knows the epoch of Through. This happens only while a new watcher reads old changes from
        // the start of the feed. Use the newest epoch that the watcher has seen instead. That epoch may be too low, but
        // all positions that follow are still higher than the result.
        LogPosition last = from;
        if (Headers is { Length: > 0 })
        {
            last = Headers[^1].Version;
        }
        else if (Entries.Length > 0)
        {
            last = Entries[^1].Version;
        }

        return new LogPosition(Math.Max(from.Epoch, last.Epoch), Through);
    }
}

/// <summary>Reads changes for the watchers of the primary. Node scheduler only.</summary>
/// <remarks>
/// For a watcher without a filter, a page of entries is read directly. For a watcher with a filter, the change index is
/// scanned for matching keys, and only the entries of those keys are read. Concurrent requests for the same changes
/// share one read.
/// </remarks>
internal sealed class ChangeReader(NodeContext context)
{
    /// <summary>The maximum number of concurrent reads of entries.</summary>
    public const int MaxReads = 4;

    /// <summary>The maximum number of concurrent scans of the change index.</summary>
    public const int MaxScans = 2;

    /// <summary>
    /// The maximum length of each of two queues: the reads of entries that wait to start, and the scans of the change
    /// index that wait to start.
    /// </summary>
    public const int MaxWaiting = 1024;

    /// <summary>The maximum number of rows in one scan of the change index.</summary>
    public const int MaxRows = 4096;

    /// <summary>
    /// The maximum number of values that one filtered scan reads. The number is limited, because the change index does
    /// not tell the sizes of the values.
    /// </summary>
    public const int MaxValuesPerScan = 256;

    // A filtered scan may wait twice: for a slot to scan the index, and then for a slot to read the entries. Both waits
    // together must stay below ReplyTimeout, so that the calling node gets a reply before it gives up.
    private readonly ConcurrencyLimiter _entryReadSlots = new(
        MaxReads,
        MaxWaiting,
        context.Settings.ReplyTimeout / 2,
        context.Time
    );
    private readonly ConcurrencyLimiter _indexScanSlots = new(
        MaxScans,
        MaxWaiting,
        context.Settings.ReplyTimeout / 4,
        context.Time
    );

    // The reads in progress, by the sequence after which they start.
    private readonly SingleFlight<long, ChangeScan?> _unfilteredReads = new();
    private readonly SingleFlight<long, IndexPageSearch?> _indexScans = new();
    private readonly SingleFlight<(long Since, ChangeFilter Filter), ChangeScan?> _filteredReads = new();

    /// <summary>
    /// Scans the changes after a sequence. Returns <see langword="null"/> if too many reads or scans are running, and
    /// none ended in time. A caller may get the result of an equal scan that began before its call. The caller misses
    /// no change: newer changes lie after <see cref="ChangeScan.Through"/>, so the caller's next scan finds them.
    /// </summary>
    public Task<ChangeScan?> ScanAsync(long since, ChangeFilter filter)
    {
        if (filter != default)
        {
            return ScanFilteredAsync(since, filter);
        }

        return _unfilteredReads.JoinAsync(
            since,
            () => RunInSlotAsync(_entryReadSlots, () => ReadPageAsync(since)),
            out _
        );
    }

    // Returns null if no slot became free in time.
    private static Task<T?> RunInSlotAsync<T>(ConcurrencyLimiter limiter, Func<Task<T?>> read)
        where T : class => limiter.RunAsync(read, static () => null);

    private async Task<ChangeScan?> ReadPageAsync(long since)
    {
        ChangePage page = await context.Visible.ReadChangesAsync(since, ChangesQuery.MaxBytes);
        Entry[] entries = [.. page.Entries.Where(static entry => !SystemKeys.IsSystem(entry.Key))];
        return new ChangeScan(
            entries,
            Headers: null,
            page.Through,
            page.IsComplete,
            page.Applied,
            ReadAt: page.Applied,
            page.Epochs,
            page.CompactedThrough
        );
    }

    private async Task<ChangeScan?> ScanFilteredAsync(long since, ChangeFilter filter)
    {
        IndexPageSearch? index = await _indexScans.JoinAsync(
            since,
            () => RunInSlotAsync(_indexScanSlots, () => ReadIndexAsync(since)),
            out _
        );
        if (index is null)
        {
            return null;
        }

        IReadOnlyList<IndexedChange> found = index.Find(filter);
        if (found.Count == 0)
        {
            return CreateScan(index.Page, entries: [], headers: null, later: default, through: index.Page.Through);
        }

        return await _filteredReads.JoinAsync(
            (since, filter),
            () => RunInSlotAsync(_entryReadSlots, () => ReadFoundAsync(index.Page, found, filter)),
            out _
        );
    }

    private async Task<IndexPageSearch?> ReadIndexAsync(long since)
    {
        ChangeIndexPage page = await context.Store.ReadChangeIndexAsync(since, MaxRows);
        return new IndexPageSearch(page);
    }

    private async Task<ChangeScan?> ReadFoundAsync(
        ChangeIndexPage page,
        IReadOnlyList<IndexedChange> found,
        ChangeFilter filter
    )
    {
        int maxKeys = filter.OmitsValues ? MaxRows : MaxValuesPerScan;
        string[] keys = [.. found.Take(maxKeys).Select(static row => row.Key)];
        if (filter.OmitsValues)
        {
            IReadOnlyList<EntryHeader?> headers = await context.Visible.ReadHeadersAsync(keys);
            (EntryHeader[] unchanged, LaterChanges later) = SelectUnchanged(found, headers, static header =>
                header.Version
            );
            return CreateScan(page, entries: [], unchanged, later, page.Through);
        }

        ManyEntries read = await context.Visible.ReadManyAsync(keys, ChangesQuery.MaxBytes);
        IReadOnlyList<Entry?> entries = read.Entries;
        (Entry[] matches, LaterChanges laterChanges) = SelectUnchanged(found, entries, static entry => entry.Version);

        // If only some of the matches were read, the scan ends at the last match that was read.
        long through = entries.Count < found.Count ? found[entries.Count - 1].Sequence : page.Through;
        return CreateScan(page, matches, headers: null, laterChanges, through);
    }

    // Returns the entries that still have the version that the index showed. The entries were read after the index, so
    // a key may have changed again. Such a key is omitted, because a later page has its newer change. If an entry is
    // missing altogether, the key was deleted and its tombstone was purged.
    private static (T[] Unchanged, LaterChanges Later) SelectUnchanged<T>(
        IReadOnlyList<IndexedChange> found,
        IReadOnlyList<T?> read,
        Func<T, LogPosition> versionOf
    )
        where T : class
    {
        var unchanged = new List<T>(read.Count);
        LaterChanges later = default;
        for (int i = 0; i < read.Count; i++)
        {
            if (read[i] is not { } current)
            {
                later = later with { PurgedThrough = found[i].Sequence };
                continue;
            }

            LogPosition version = versionOf(current);
            if (version.Sequence == found[i].Sequence)
            {
                unchanged.Add(current);
            }
            else if (version > later.Latest)
            {
                later = later with { Latest = version };
            }
        }

        return ([.. unchanged], later);
    }

    private static ChangeScan CreateScan(
        ChangeIndexPage page,
        Entry[] entries,
        EntryHeader[]? headers,
        LaterChanges later,
        long through
    ) =>
        new(
            entries,
            headers,
            through,
            page.IsComplete && through == page.Through,
            page.Applied,
            ReadAt: later.Latest > page.Applied ? later.Latest : page.Applied,
            page.Epochs,
            Math.Max(page.CompactedThrough, later.PurgedThrough)
        );

    /// <summary>Changes that happened between the scan of the index and the read of the entries.</summary>
    /// <param name="Latest">The highest version of a key that has changed again.</param>
    /// <param name="PurgedThrough">
    /// The highest sequence in the index whose key has no row any more, because its tombstone was purged.
    /// </param>
    private readonly record struct LaterChanges(LogPosition Latest, long PurgedThrough);
}
