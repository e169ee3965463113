using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Replication.ChangeFeed;

/// <summary>The result of scanning the changes after a sequence.</summary>
/// <param name="Entries">The matching entries with their values, if the filter includes values.</param>
/// <param name="Heads">The matching entries without their values, if the filter omits values.</param>
/// <param name="Through">The last scanned sequence.</param>
/// <param name="IsComplete">Whether the scan reached the applied position.</param>
/// <param name="Applied">The applied position when the scan began.</param>
/// <param name="ReadAt">The newest position of which the scan has seen a change.</param>
/// <param name="Epochs">The epochs of the log.</param>
/// <param name="CompactedThrough">The compacted position, as far as the scan shows it.</param>
internal sealed record ChangeScan(
    Entry[] Entries,
    EntryHead[]? Heads,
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

        // The epoch is unknown only in a watcher's first pass, over compacted changes. Too low an epoch is harmless
        // there, because all following positions are higher.
        LogPosition last = from;
        if (Heads is { Length: > 0 })
        {
            last = Heads[^1].Version;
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
/// Without a filter, watchers get pages of entries. With one, the change index finds the matching keys, and only their
/// entries are read. Concurrent requests for the same changes share one read.
/// </remarks>
internal sealed class ChangeReader
{
    /// <summary>The maximum number of concurrent reads of entries.</summary>
    public const int MaxReads = 4;

    /// <summary>The maximum number of concurrent scans of the change index.</summary>
    public const int MaxScans = 2;

    /// <summary>The maximum number of reads that wait for a slot. The same limit applies to scans.</summary>
    public const int MaxWaiting = 1024;

    /// <summary>The maximum number of rows in one scan of the change index.</summary>
    public const int MaxRows = 4096;

    /// <summary>The maximum number of values that one scan reads. Their sizes are unknown before the read.</summary>
    public const int MaxFound = 256;

    private readonly NodeContext _context;
    private readonly ConcurrencyLimiter _reads;
    private readonly ConcurrencyLimiter _scans;

    // The reads in progress, by the sequence after which they start.
    private readonly SingleFlight<long, ChangeScan?> _pages = new();
    private readonly SingleFlight<long, IndexPageSearch?> _indexes = new();
    private readonly SingleFlight<(long Since, ChangeFilter Filter), ChangeScan?> _matches = new();

    public ChangeReader(NodeContext context)
    {
        // The caller has a time limit, and one scan may wait for two slots. These timeouts must fit into the limit.
        _context = context;
        _reads = new ConcurrencyLimiter(MaxReads, MaxWaiting, context.Settings.ReplyTimeout / 2, context.Time);
        _scans = new ConcurrencyLimiter(MaxScans, MaxWaiting, context.Settings.ReplyTimeout / 4, context.Time);
    }

    /// <summary>
    /// Scans the changes after a sequence. Returns <see langword="null"/> if no slot became free in time. A running
    /// scan also serves later callers, because newer changes come after its result.
    /// </summary>
    public Task<ChangeScan?> ScanAsync(long since, ChangeFilter filter)
    {
        if (filter != default)
        {
            return SearchAsync(since, filter);
        }

        return _pages.JoinAsync(since, () => RunInSlotAsync(_reads, () => ReadPageAsync(since)), out _);
    }

    // Returns null if no slot became free in time.
    private static Task<T?> RunInSlotAsync<T>(ConcurrencyLimiter limiter, Func<Task<T?>> read)
        where T : class => limiter.RunAsync(read, static () => null);

    private async Task<ChangeScan?> ReadPageAsync(long since)
    {
        ChangePage page = await _context.Store.ReadChangesAsync(since, ChangesQuery.MaxBytes);
        Entry[] entries = [.. page.Entries.Where(static entry => !InternalKeys.IsInternal(entry.Key))];
        return new ChangeScan(
            entries,
            Heads: null,
            page.Through,
            page.IsComplete,
            page.Applied,
            ReadAt: page.Applied,
            page.Epochs,
            page.CompactedThrough
        );
    }

    private async Task<ChangeScan?> SearchAsync(long since, ChangeFilter filter)
    {
        IndexPageSearch? index = await _indexes.JoinAsync(
            since,
            () => RunInSlotAsync(_scans, () => ReadIndexAsync(since)),
            out _
        );
        if (index is null)
        {
            return null;
        }

        IReadOnlyList<IndexedChange> found = index.Find(filter);
        if (found.Count == 0)
        {
            return CreateScan(index.Page, entries: [], heads: null, later: default, index.Page.Through);
        }

        return await _matches.JoinAsync(
            (since, filter),
            () => RunInSlotAsync(_reads, () => ReadFoundAsync(index.Page, found, filter)),
            out _
        );
    }

    private async Task<IndexPageSearch?> ReadIndexAsync(long since)
    {
        ChangeIndexPage page = await _context.Store.ReadChangeIndexAsync(since, MaxRows);
        return new IndexPageSearch(page);
    }

    private async Task<ChangeScan?> ReadFoundAsync(
        ChangeIndexPage page,
        IReadOnlyList<IndexedChange> found,
        ChangeFilter filter
    )
    {
        int maxKeys = filter.OmitsValues ? MaxRows : MaxFound;
        string[] keys = [.. found.Take(maxKeys).Select(static row => row.Key)];
        if (filter.OmitsValues)
        {
            IReadOnlyList<EntryHead?> heads = await _context.Store.ReadHeadsAsync(keys);
            (EntryHead[] unchanged, LaterChanges later) = SelectUnchanged(found, heads, static head => head.Version);
            return CreateScan(page, entries: [], unchanged, later, page.Through);
        }

        ManyEntries read = await _context.Store.ReadManyAsync(keys, ChangesQuery.MaxBytes);
        IReadOnlyList<Entry?> entries = read.Entries;
        (Entry[] matches, LaterChanges laterChanges) = SelectUnchanged(found, entries, static entry => entry.Version);

        // If only some of the matches were read, the scan ends at the last of these.
        long through = entries.Count < found.Count ? found[entries.Count - 1].Sequence : page.Through;
        return CreateScan(page, matches, heads: null, laterChanges, through);
    }

    // The entries are read after the index, so they may be newer. Omit a key that has changed again: its change comes
    // later. If an entry is missing, its tombstone was purged.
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
        EntryHead[]? heads,
        LaterChanges later,
        long through
    ) =>
        new(
            entries,
            heads,
            through,
            page.IsComplete && through == page.Through,
            page.Applied,
            ReadAt: later.Latest > page.Applied ? later.Latest : page.Applied,
            page.Epochs,
            Math.Max(page.CompactedThrough, later.PurgedThrough)
        );

    /// <summary>Changes that the reads have seen after the scan of the index.</summary>
    /// <param name="Latest">The latest version among them.</param>
    /// <param name="PurgedThrough">The sequence of the latest tombstone that was purged.</param>
    private readonly record struct LaterChanges(LogPosition Latest, long PurgedThrough);
}
