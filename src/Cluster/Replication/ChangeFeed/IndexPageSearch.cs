using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Replication.ChangeFeed;

/// <summary>
/// Finds the rows that match a watcher's filter in one page of the change index. That index lists changed keys in log
/// order. Several watchers can search one page. The first search for a key or prefix checks all rows. The second search
/// sorts the rows by key, so that it and all later searches can use binary search. Not thread-safe.
/// </summary>
internal sealed class IndexPageSearch(ChangeIndexPage page)
{
    private static readonly Comparer<IndexedChange> ByKey = Comparer<IndexedChange>.Create(
        static (left, right) => string.CompareOrdinal(left.Key, right.Key)
    );

    private bool _hasSearched;
    private IndexedChange[]? _rowsByKey; // in this order, keys with a common prefix are adjacent

    public ChangeIndexPage Page => page;

    /// <summary>Returns the matching rows, in sequence order.</summary>
    public IReadOnlyList<IndexedChange> Find(ChangeFilter filter)
    {
        // The filter has no key or prefix to search for.
        if (filter.Text is null)
        {
            return CheckAllRows(filter);
        }

        // Sorting pays off only if several watchers search this page.
        if (!_hasSearched)
        {
            _hasSearched = true;
            return CheckAllRows(filter);
        }

        _rowsByKey ??= [.. page.Rows.Order(ByKey)];

        // The index has one row for each key. If the text is not a key, the search returns the complement of the index
        // of the next larger key.
        int index = Array.BinarySearch(_rowsByKey, new IndexedChange(Sequence: 0, filter.Text), ByKey);
        int first = index < 0 ? ~index : index;
        return [.. _rowsByKey.Skip(first).TakeWhile(row => filter.Matches(row.Key)).OrderBy(row => row.Sequence)];
    }

    private IndexedChange[] CheckAllRows(ChangeFilter filter) => [.. page.Rows.Where(row => filter.Matches(row.Key))];
}
