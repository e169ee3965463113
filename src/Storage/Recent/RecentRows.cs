using System.Runtime.InteropServices;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Recent;

/// <summary>
/// The rows in front of RocksDB at one moment. They hide all that RocksDB has of their keys, which may be the same.
/// </summary>
/// <param name="Table">The table that has taken the last write.</param>
/// <param name="End">The table's end at that moment.</param>
/// <param name="Frozen">The table before it, unless RocksDB has its rows.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct RecentRows(WriteTable Table, int End, WriteTable? Frozen)
{
    public bool IsEmpty => End == 0 && Frozen is null;

    /// <summary>The tables that have rows, with their ends. The older one is first.</summary>
    public (WriteTable Table, int End)[] Tables =>
        (Frozen, End) switch
        {
            (null, 0) => [],
            (null, _) => [(Table, End)],
            _ => [(Frozen, int.MaxValue), (Table, End)],
        };

    /// <summary>The sequence of the first row that the log has brought, also if it was replaced since.</summary>
    public long? FirstChange
    {
        get
        {
            foreach ((WriteTable table, int end) in Tables)
            {
                if (table.Changes.Count > 0 && table.Changes[0] < end)
                {
                    return RowFormat.ReadSequence(table.At(table.Changes[0]).Row);
                }
            }

            return null;
        }
    }

    public bool Contains(ReadOnlySpan<byte> key) => TryFind(key, out _);

    public bool TryFind(ReadOnlySpan<byte> key, out TableRow row)
    {
        row = default;
        if (IsEmpty)
        {
            return false;
        }

        uint hash = WriteTable.HashOf(key);
        return Table.TryFind(key, hash, End, out row) || Frozen?.TryFind(key, hash, int.MaxValue, out row) == true;
    }

    /// <summary>Returns the present rows that the log has brought after a sequence, in log order.</summary>
    public IEnumerable<TableRow> ChangesAfter(long sequence)
    {
        RecentRows rows = this;
        return Tables.SelectMany(part =>
            rows.PresentAmong(part.Table, part.Table.Changes, FirstChangeAfter(part.Table, sequence))
        );
    }

    /// <summary>
    /// Returns the present rows of a kind that are due at a time, and a time before which no row of that kind is due.
    /// </summary>
    public (List<TableRow> Due, long EarliestTicks) FindDue(TaskKind kind, long ticks)
    {
        List<TableRow> due = [];
        long earliest = long.MaxValue;
        foreach ((WriteTable table, _) in Tables)
        {
            ExpiringRecords records = table.Expiring[(int)kind];
            if (records.EarliestTicks is var first && first > ticks)
            {
                earliest = Math.Min(earliest, first);
                continue;
            }

            foreach (TableRow row in PresentAmong(table, records.Addresses, start: 0))
            {
                long expiry = RowFormat.ReadExpiryTicks(row.Row);
                earliest = Math.Min(earliest, expiry);
                if (expiry <= ticks)
                {
                    due.Add(row);
                }
            }
        }

        return (due, earliest);
    }

    /// <summary>Returns the present rows that the <see cref="LengthIndex"/> lists under a type.</summary>
    public IEnumerable<(LengthClass Length, TableRow Row)> OfLengthType(byte type)
    {
        foreach ((WriteTable table, int end) in Tables)
        {
            for (int keyNumber = table.KeyCount - 1; keyNumber >= 0; keyNumber--)
            {
                if (table.TryGet(keyNumber, end, out TableRow row) && row.Metadata is { Length: var length })
                {
                    if (length.Type == type && !IsHidden(table, row))
                    {
                        yield return (length, row);
                    }
                }
            }
        }
    }

    private static int FirstChangeAfter(WriteTable table, long sequence)
    {
        (int low, int high) = (0, table.Changes.Count);
        while (low < high)
        {
            int middle = (low + high) / 2;
            bool isLater = RowFormat.ReadSequence(table.At(table.Changes[middle]).Row) > sequence;
            (low, high) = isLater ? (low, middle) : (middle + 1, high);
        }

        return low;
    }

    private IEnumerable<TableRow> PresentAmong(WriteTable table, SharedList<int> addresses, int start)
    {
        int end = table == Table ? End : int.MaxValue;
        for (int i = start; i < addresses.Count && addresses[i] < end; i++)
        {
            int address = addresses[i];
            if (table.IsLast(address, end) && !IsHidden(table, table.At(address)))
            {
                yield return table.At(address);
            }
        }
    }

    private bool IsHidden(WriteTable table, TableRow row) =>
        table != Table && Table.TryFind(row.Key, WriteTable.HashOf(row.Key), End, out _);
}
