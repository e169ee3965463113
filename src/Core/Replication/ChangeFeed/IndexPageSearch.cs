using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Replication.ChangeFeed;

/// <summary>
/// Finds the rows that match a watcher's filter in one page of the change index. That index lists changed keys in log
/// order. Several watchers can search one page. The first search for a key or prefix checks all rows. The second search
/// sorts the rows by key, so that it and all later searches can use binary search. Not thread-safe.
/// </summary>
internal sealed class IndexPageSearch(ChangeIndexPage page)
{
    private bool _hasSearched;
    private int[]? _rowsByKey; // row numbers, in the order of their keys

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

        _rowsByKey ??= SortByKey(page.Rows);
        var found = new List<int>();
        for (int i = FindFirst(_rowsByKey, filter.Text); i < _rowsByKey.Length; i++)
        {
            int row = _rowsByKey[i];
            if (!filter.Matches(page.Rows[row].Key))
            {
                break;
            }

            found.Add(row);
        }

        found.Sort();
        return found.ConvertAll(row => page.Rows[row]);
    }

    private IndexedChange[] CheckAllRows(ChangeFilter filter) => [.. page.Rows.Where(row => filter.Matches(row.Key))];

    // Returns the row numbers in the ordinal order of their keys. In that order, keys with a common prefix are
    // adjacent.
    private static int[] SortByKey(ImmutableArray<IndexedChange> rows)
    {
        int[] order = [.. Enumerable.Range(0, rows.Length)];
        Array.Sort(order, (left, right) => string.CompareOrdinal(rows[left].Key, rows[right].Key));
        return order;
    }

    // Returns the first index in byKey whose row has a key that is not less than keyOrPrefix.
    private int FindFirst(int[] byKey, string keyOrPrefix)
    {
        int low = 0;
        int high = byKey.Length;
        while (low < high)
        {
            int middle = (low + high) / 2;
            if (string.CompareOrdinal(page.Rows[byKey[middle]].Key, keyOrPrefix) < 0)
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
        }

        return low;
    }
}
