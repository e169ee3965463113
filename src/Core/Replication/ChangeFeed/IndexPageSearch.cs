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
    public IReadOnlyList<IndexedChange> Find(in ChangeFilter filter)
    {
        ChangeFilter shown = filter;
        if (shown.Text is null || !_hasSearched)
        {
            _hasSearched |= shown.Text is not null;
            return [.. page.Rows.Where(row => shown.Matches(row.Key))];
        }

        var found = new List<int>();
        int[] byKey = _byKey ??= SortByKey(page.Rows);
        for (int i = FindFirst(byKey, shown.Text); i < byKey.Length && shown.Matches(page.Rows[byKey[i]].Key); i++)
        {
            found.Add(byKey[i]);
        }

        found.Sort();
        return found.ConvertAll(row => page.Rows[row]);
    }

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
        int low = 0,
            high = byKey.Length;
        while (low < high)
        {
            int middle = (low + high) / 2;
            (low, high) =
                string.CompareOrdinal(page.Rows[byKey[middle]].Key, text) < 0 ? (middle + 1, high) : (low, middle);
        }

        return low;
    }
}
