using System.Runtime.InteropServices;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Rows;

/// <summary>Says which rows a key has besides its entry row. The default stands for a key without any row.</summary>
/// <param name="Sequence">The sequence in the change index.</param>
/// <param name="Ticks">The time in the index of tombstones or of expiries.</param>
/// <param name="Kind">Which of these two indexes has the key.</param>
/// <param name="HasSeparateValue">True if the value has a row of its own.</param>
/// <param name="Length">The place in the index of lengths.</param>
[StructLayout(LayoutKind.Sequential, Pack = 4)]
internal readonly record struct IndexedRow(
    long Sequence,
    long Ticks,
    RowKind Kind,
    bool HasSeparateValue,
    LengthClass Length
)
{
    public static IndexedRow Of(in RowMetadata? metadata)
    {
        if (metadata is not { } row)
        {
            return default;
        }

        RowKind kind = row switch
        {
            { TombstoneTicks: not null } => RowKind.Tombstone,
            { ExpiryTicks: not null } => RowKind.Expiring,
            _ => RowKind.Lasting,
        };
        long ticks = row.TombstoneTicks ?? row.ExpiryTicks ?? 0;
        return new IndexedRow(row.Version.Sequence, ticks, kind, row.HasSeparateValue, row.Length);
    }
}

internal enum RowKind : byte
{
    None = 0,
    Lasting = 1,
    Expiring = 2,
    Tombstone = 3,
}
