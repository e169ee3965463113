using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Recent;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Writes;

/// <summary>The operations of <see cref="StoreWriter"/> with which a learner copies the primary's data.</summary>
internal sealed class SyncWriter(RecentWrites recent, TableWriter table, WriteBehind disk, TimeProvider time)
{
    // Limits of one call of RemoveKeysNotInPage, so that other operations wait only a few milliseconds.
    private const int MaxRemovedEntries = 1024;
    private const int MaxScannedRows = 16 * 1024;

    private RangeCleanup? _cleanup; // set while one page of a full sync takes several calls of WritePage
    private long _started;

    /// <summary>
    /// The number of syncs that this store has started since it was opened. A sync replaces rows, so the result of a
    /// scan is stale if this number has changed since the scan began. Thread-safe.
    /// </summary>
    public long Started => Volatile.Read(ref _started);

    private StoreState State => recent.State;

    public bool Start(long epoch, SyncKind kind, Guid timeline)
    {
        if (State.StartSync(epoch, kind, timeline) is not { } started)
        {
            return false;
        }

        _cleanup = null;
        Volatile.Write(ref _started, _started + 1);
        disk.Fold(); // the sequences of the log's rows in a table must rise
        Publish(started);
        return true;
    }

    /// <summary>
    /// Writes a page of a full sync, which covers the keys after <paramref name="after"/>. First removes the store's
    /// entries that lie in the page's range of keys but are not in the page. If the removal needs another call, returns
    /// <see cref="PageOutcome.Partial"/>, and the caller passes the same page again.
    /// </summary>
    public PageOutcome WritePage(long epoch, string? after, KeyPage page)
    {
        StoreState state = State;
        (bool isAccepted, StoreState stateIfRefused) = state.EvaluatePage(epoch, after, page);
        if (!isAccepted)
        {
            Publish(stateIfRefused);
            return PageOutcome.Refused;
        }

        if (!ReferenceEquals(_cleanup?.Page, page))
        {
            _cleanup = new RangeCleanup(page);
        }

        // An empty first page that is not the last one covers no keys.
        bool coversKeys = page.LastKey(after) is not null || !page.HasMore;
        if (coversKeys && !RemoveKeysNotInPage(after, _cleanup))
        {
            Publish(state);
            return PageOutcome.Partial;
        }

        Dictionary<string, RowMetadata?> existing = _cleanup.Existing;
        _cleanup = null;
        DateTimeOffset now = page.ReadAt ?? time.GetUtcNow();
        foreach (Entry entry in page.Entries)
        {
            // RemoveKeysNotInPage has seen all rows in the page's range of keys.
            if (after is null || KeyOrder.Instance.Compare(entry.Key, after) > 0)
            {
                table.Put(entry, now, existing.GetValueOrDefault(entry.Key));
            }
            else
            {
                table.Put(entry, now);
            }
        }

        Publish(state.AfterPage(after, page));

        // A sync writes each key once, so waiting saves nothing. This way, RocksDB works while the next pages arrive.
        _ = disk.NextFoldThrough(recent.Stamp);
        return PageOutcome.Written;
    }

    public bool WriteChanges(long epoch, ChangePage page)
    {
        if (State.AfterChanges(epoch, page with { IsComplete = false }) is not { } unfinished)
        {
            return false;
        }

        DateTimeOffset now = page.ReadAt ?? time.GetUtcNow();
        foreach (Entry entry in page.Entries)
        {
            table.Put(entry, now);
        }

        Publish(page is { IsComplete: true, Entries: [] } ? State : unfinished);
        if (page.IsComplete)
        {
            // A table lists only the changes that come from the log. So RocksDB must list these before they count.
            disk.Fold();
            Publish(State.AfterChanges(epoch, page)!);
        }

        return true;
    }

    private void Publish(StoreState next)
    {
        if (table.Publish(next))
        {
            disk.OnUnloggedChange();
            disk.FoldIfDue();
        }
    }

    // Scans the store's entries in the page's range of keys. Removes each entry whose key is not in the page. Collects
    // the metadata of the remaining entries, so that WritePage need not read those rows again. Returns false if the
    // scan stops at MaxRemovedEntries or MaxScannedRows; the next call continues at cleanup.ResumeKey. Splitting a page
    // into several writes is safe, because a store serves no reads during a full sync, and the same page can be written
    // again after a crash.
    private bool RemoveKeysNotInPage(string? after, RangeCleanup cleanup)
    {
        KeyPage page = cleanup.Page;
        // The range begins after `afterKey` and ends with `lastKey`. A null key means that the range is open at that
        // end.
        byte[]? afterKey = after is null ? null : RowFormat.EncodeKey(after);
        byte[]? lastKey = null;
        if (page.HasMore)
        {
            lastKey = page.Entries.Length > 0 ? RowFormat.EncodeKey(page.Entries[^1].Key) : afterKey;
        }

        int scanned = 0;
        int removed = 0;
        int removedCharacters = 0;
        byte[]? startKey = cleanup.ResumeKey ?? afterKey;
        using StoreView view = recent.OpenView();
        using EntryIterator entryRows = view.ScanEntries();
        for (entryRows.Seek(startKey ?? []); entryRows.IsValid; entryRows.Next())
        {
            if (lastKey is not null && entryRows.Key.SequenceCompareTo(lastKey) > 0)
            {
                break;
            }

            if (afterKey is not null && entryRows.Key.SequenceEqual(afterKey))
            {
                continue;
            }

            bool hasRemovedEnough = removed >= MaxRemovedEntries || removedCharacters >= KeyRules.MaxCharactersPerStep;
            if (hasRemovedEnough || scanned >= MaxScannedRows)
            {
                cleanup.ResumeKey = entryRows.Key.ToArray();
                return false;
            }

            scanned++;
            string key = RowFormat.DecodeText(entryRows.Key);
            RowMetadata metadata = RowFormat.ReadRowMetadata(entryRows.Key.Length, entryRows.Row);
            if (cleanup.PageKeys.Contains(key))
            {
                cleanup.Existing[key] = metadata;
            }
            else
            {
                table.Remove(key, metadata);
                removed++;
                removedCharacters += key.Length;
            }
        }

        return true;
    }

    /// <summary>Progress of <see cref="RemoveKeysNotInPage"/> for one page.</summary>
    private sealed class RangeCleanup(KeyPage page)
    {
        public KeyPage Page => page;

        // Created on demand: usually the store has no entries in the page's range.
        public HashSet<string> PageKeys => field ??= [.. page.Entries.Select(static entry => entry.Key)];

        /// <summary>The metadata of the store's present entries whose keys the page also has.</summary>
        public Dictionary<string, RowMetadata?> Existing { get; } = [];

        public byte[]? ResumeKey { get; set; }
    }
}
