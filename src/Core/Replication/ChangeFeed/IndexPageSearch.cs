using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Replication.ChangeFeed;

/// <summary>
/// Searches a page of the change index for watchers with different filters. The first search scans the page. Later ones
/// share an order by key and use binary search. Not thread-safe.
/// </summary>
internal sealed class IndexPageSearch(ChangeIndexPage page)
{
    private bool _hasSearched;
    private int[]? _byKey; // row numbers, in the order of their keys

    public ChangeIndexPage Page => page;

    /// <summary>Returns the matching rows, in sequence order.</summary>
    public IReadOnlyList<IndexedChange> Find(ChangeFilter filter)
    {
        if (filter.Text is null)
        {
            return Scan(filter);
        }

        // Sorting pays off only if several watchers search this page.
        if (!_hasSearched)
        {
            _hasSearched = true;
            return Scan(filter);
        }

        _byKey ??= SortByKey(page.Rows);
        var found = new List<int>();
        for (int i = FindFirst(_byKey, filter.Text); i < _byKey.Length; i++)
        {
            int row = _byKey[i];
            if (!filter.Matches(page.Rows[row].Key))
            {
                break;
            }

            found.Add(row);
        }

        found.Sort();
        return found.ConvertAll(row => page.Rows[row]);
    }

    private IndexedChange[] Scan(ChangeFilter filter) => [.. page.Rows.Where(row => filter.Matches(row.Key))];

    // Ordinal order keeps keys with a common prefix together, too.
    private static int[] SortByKey(ImmutableArray<IndexedChange> rows)
    {
        int[] order = [.. Enumerable.Range(0, rows.Length)];
        Array.Sort(order, (left, right) => string.CompareOrdinal(rows[left].Key, rows[right].Key));
        return order;
    }

    // Returns the index of the first key that is not less than the text.
    private int FindFirst(int[] byKey, string text)
    {
        int low = 0;
        int high = byKey.Length;
        while (low < high)
        {
            int middle = (low + high) / 2;
            if (string.CompareOrdinal(page.Rows[byKey[middle]].Key, text) < 0)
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
