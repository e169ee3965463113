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
        if ((IsComplete ? Applied : Epochs.PositionAt(Through)) is { } known)
        {
            return known;
        }

        // An epoch is unknown only in a watcher's first pass, over compacted changes. An earlier epoch is harmless
        // there, because all following positions are higher.
        LogPosition last =
            Heads is { Length: > 0 } ? Heads[^1].Version
            : Entries.Length > 0 ? Entries[^1].Version
            : from;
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
    /// <summary>Reads of entries in progress.</summary>
    public const int MaxReads = 4;

    /// <summary>Scans of the change index in progress.</summary>
    public const int MaxScans = 2;

    /// <summary>Reads, and scans, that wait for a slot.</summary>
    public const int MaxWaiting = 1024;

    /// <summary>Rows of the change index per scan.</summary>
    public const int MaxRows = 4096;

    /// <summary>Matching keys whose values one scan reads. Their sizes are unknown before the read.</summary>
    public const int MaxFound = 256;

    private readonly NodeContext _context;
    private readonly ConcurrencyLimiter _reads;
    private readonly ConcurrencyLimiter _scans;
    private readonly SingleFlight<long, ChangeScan?> _pages = new(); // by the sequence before them
    private readonly SingleFlight<long, IndexPageSearch?> _indexes = new(); // by the sequence before them
    private readonly SingleFlight<(long Since, ChangeFilter Filter), ChangeScan?> _found = new();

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
    public Task<ChangeScan?> ScanAsync(long since, ChangeFilter filter) =>
        filter == default
            ? _pages.JoinAsync(since, () => _reads.RunAsync(() => ReadPageAsync(since), static () => null), out _)
            : SearchAsync(since, filter);

    private async Task<ChangeScan?> ReadPageAsync(long since)
    {
        ChangePage page = await _context.Store.ReadChangesAsync(since, ChangesQuery.MaxBytes);
        Entry[] shown = [.. page.Entries.Where(static entry => !InternalKeys.Is(entry.Key))];
        return new ChangeScan(
            shown,
            null,
            page.Through,
            page.IsComplete,
            page.Applied,
            page.Applied,
            page.Epochs,
            page.CompactedThrough
        );
    }

    private async Task<ChangeScan?> SearchAsync(long since, ChangeFilter filter)
    {
        IndexPageSearch? index = await _indexes.JoinAsync(
            since,
            () =>
                _scans.RunAsync(
                    async () =>
                        (IndexPageSearch?)
                            new IndexPageSearch(await _context.Store.ReadChangeIndexAsync(since, MaxRows)),
                    static () => null
                ),
            out _
        );
        if (index is null)
        {
            return null;
        }

        IReadOnlyList<IndexedChange> found = index.Find(filter);
        return found.Count == 0
            ? CreateScan(index.Page, [], null, default, index.Page.Through)
            : await _found.JoinAsync(
                (since, filter),
                () => _reads.RunAsync(() => ReadFoundAsync(index.Page, found, filter), static () => null),
                out _
            );
    }

    private async Task<ChangeScan?> ReadFoundAsync(
        ChangeIndexPage page,
        IReadOnlyList<IndexedChange> found,
        ChangeFilter filter
    )
    {
        string[] keys = [.. found.Take(filter.OmitsValues ? MaxRows : MaxFound).Select(static row => row.Key)];
        if (filter.OmitsValues)
        {
            IReadOnlyList<EntryHead?> heads = await _context.Store.ReadHeadsAsync(keys);
            (EntryHead[] shown, LaterChanges later) = SelectUnchanged(found, heads, static head => head.Version);
            return CreateScan(page, [], shown, later, page.Through);
        }

        IReadOnlyList<Entry?> entries = (await _context.Store.ReadManyAsync(keys, ChangesQuery.MaxBytes)).Entries;
        (Entry[] matches, LaterChanges laterChanges) = SelectUnchanged(found, entries, static entry => entry.Version);
        return CreateScan(
            page,
            matches,
            null,
            laterChanges,
            entries.Count < found.Count ? found[entries.Count - 1].Sequence : page.Through
        );
    }

    // The entries are read after the index, so they may be newer. Omit a key that has changed again: its change comes
    // later. If an entry is missing, its tombstone was purged.
    private static (T[] Shown, LaterChanges Later) SelectUnchanged<T>(
        IReadOnlyList<IndexedChange> found,
        IReadOnlyList<T?> read,
        Func<T, LogPosition> versionOf
    )
        where T : class
    {
        var shown = new List<T>(read.Count);
        LaterChanges later = default;
        for (int i = 0; i < read.Count; i++)
        {
            if (read[i] is not { } now)
            {
                later = later with { PurgedThrough = found[i].Sequence };
            }
            else if (versionOf(now) is var version && version.Sequence == found[i].Sequence)
            {
                shown.Add(now);
            }
            else
            {
                later = later with { Latest = version > later.Latest ? version : later.Latest };
            }
        }

        return ([.. shown], later);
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
            later.Latest > page.Applied ? later.Latest : page.Applied,
            page.Epochs,
            Math.Max(page.CompactedThrough, later.PurgedThrough)
        );

    /// <summary>Changes that the reads have seen after the scan of the index.</summary>
    /// <param name="Latest">The latest version among them.</param>
    /// <param name="PurgedThrough">The sequence of the latest tombstone that was purged.</param>
    private readonly record struct LaterChanges(LogPosition Latest, long PurgedThrough);
}
