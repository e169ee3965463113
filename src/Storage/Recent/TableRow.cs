using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Diststore.Core.Model.Entries;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Recent;

/// <summary>A record of a <see cref="WriteTable"/>: its header, the key in UTF-8, and the entry row.</summary>
/// <param name="chunk">The memory that has the record.</param>
/// <param name="offset">The start of the record in the chunk.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly struct TableRow(byte[] chunk, int offset)
{
    public static int HeaderBytes => Unsafe.SizeOf<RecordHeader>();

    public ref readonly RecordHeader Header => ref Unsafe.As<byte, RecordHeader>(ref chunk[offset]);

    public ReadOnlySpan<byte> Key => chunk.AsSpan(offset + HeaderBytes, Header.KeyBytes);

    /// <summary>The entry row of <see cref="RowFormat"/>.</summary>
    public ReadOnlySpan<byte> Row => chunk.AsSpan(offset + HeaderBytes + Header.KeyBytes, Header.RowBytes);

    /// <summary>True if a purge or a sync has removed the key. There is no row then.</summary>
    public bool IsRemoved => Header.RowBytes == 0;

    /// <summary>The entry, if its value is too long for the row. The table keeps it only while it is needed.</summary>
    public Entry? LongEntry { get; init; }

    public RowMetadata? Metadata => IsRemoved ? null : RowFormat.ReadRowMetadata(Header.KeyBytes, Row);

    public Entry? ToEntry(string key) => IsRemoved ? null : LongEntry ?? RowFormat.ReadEntry(key, Row);

    public EntryHeader? ToHeader(string key) => IsRemoved ? null : RowFormat.ReadEntryWithoutValue(key, Row);
}

/// <summary>The start of a <see cref="TableRow"/>.</summary>
/// <param name="Stored">The rows of the key in RocksDB, which the fold of this table replaces.</param>
/// <param name="KeyNumber">Counts the table's keys in the order of their first records.</param>
/// <param name="Older">The address of the key's previous record; -1 for none.</param>
/// <param name="LongIndex">The place of <see cref="TableRow.LongEntry"/> in the table; -1 for none.</param>
/// <param name="KeyBytes">The length of the key.</param>
/// <param name="RowBytes">The length of the row.</param>
[StructLayout(LayoutKind.Sequential, Pack = 4)]
internal readonly record struct RecordHeader(
    IndexedRow Stored,
    int KeyNumber,
    int Older,
    int LongIndex,
    int KeyBytes,
    int RowBytes
);
