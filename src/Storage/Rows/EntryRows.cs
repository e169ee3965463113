using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;

namespace Diststore.Storage.Rows;

/// <summary>
/// Reads entries from their rows in RocksDB. A short value is in the entry's row. A long value has a row of its own in
/// another column family, so that listings need not read long values. The entry's row then yields only the header. One
/// atomic write stores both rows, and the value's row also has the entry's version.
/// </summary>
internal sealed class EntryRows(RocksDatabase rocksDb)
{
    /// <summary>Returns the current entry of a key, or <see langword="null"/>. May read from disk.</summary>
    public Entry? Read(string key, ReadOnlySpan<byte> encodedKey)
    {
        if (TryRead(key, encodedKey, options: null, out Entry? entry))
        {
            return entry;
        }

        // A write replaced the entry after the entry's row was read and before the value's row was read. So read both
        // rows again, from one snapshot.
        using Snapshot snapshot = rocksDb.Snapshot();
        return Read(key, encodedKey, new RocksDbReadOptions(snapshot));
    }

    /// <summary>Returns the entry of a key in the snapshot of <paramref name="options"/>, or null.</summary>
    public Entry? Read(string key, ReadOnlySpan<byte> encodedKey, RocksDbReadOptions options)
    {
        if (!TryRead(key, encodedKey, options, out Entry? entry))
        {
            throw MissingValue(key);
        }

        return entry;
    }

    /// <summary>Returns the entry of a row that was read in the snapshot of <paramref name="options"/>.</summary>
    public Entry Read(string key, ReadOnlySpan<byte> encodedKey, ReadOnlySpan<byte> row, RocksDbReadOptions options)
    {
        EntryOrHeader stored = RowFormat.Read(key, row);
        if (stored.Entry is not null)
        {
            return stored.Entry;
        }

        return ReadWithValue(stored.Header!, encodedKey, options) ?? throw MissingValue(key);
    }

    /// <summary>
    /// Reads an entry from memory. Returns false if the read needs the disk, or if the value is longer than
    /// <paramref name="maxValueBytes"/>.
    /// </summary>
    public bool TryReadFromMemory(
        ColumnFamily family,
        string key,
        ReadOnlySpan<byte> encodedKey,
        int maxValueBytes,
        out Entry? entry
    )
    {
        bool isRowRead = rocksDb.TryGetFromMemory(
            family,
            encodedKey,
            row => ReadEntryOrHeader(maxValueBytes, key, row),
            out EntryOrHeader stored
        );
        entry = stored.Entry;

        // Without a header there is nothing more to read: the entry is complete, the key has no row, or the row is on
        // disk.
        if (!isRowRead || stored.Header is not { } header)
        {
            return isRowRead;
        }

        // Any other family than Entries has local-only entries. There, ReadEntryOrHeader returns a header only if the
        // row is longer than `maxValueBytes`.
        if (family != ColumnFamily.Entries || header.ValueBytes > maxValueBytes)
        {
            return false;
        }

        bool isInMemory = rocksDb.TryGetFromMemory(
            ColumnFamily.Values,
            encodedKey,
            row => RowFormat.ReadValue(header.Version, row),
            out byte[]? value
        );

        // The value is also null if a write has replaced the entry between the two reads.
        if (!isInMemory || value is null)
        {
            return false;
        }

        entry = ToEntry(header, value);
        return true;
    }

    // Returns only the header if the row is longer than `maxValueBytes`, so that the value is not copied. Only
    // local-only entries have such long rows, because their values never get a row of their own.
    private static EntryOrHeader ReadEntryOrHeader(int maxValueBytes, string key, ReadOnlySpan<byte> row)
    {
        if (row.Length > maxValueBytes)
        {
            return new EntryOrHeader(Entry: null, RowFormat.ReadEntryWithoutValue(key, row));
        }

        return RowFormat.Read(key, row);
    }

    // Returns false if the entry has a separate value, and the row of that value is missing or has another version.
    private bool TryRead(string key, ReadOnlySpan<byte> encodedKey, RocksDbReadOptions? options, out Entry? entry)
    {
        EntryOrHeader stored = rocksDb.Get(ColumnFamily.Entries, encodedKey, row => RowFormat.Read(key, row), options);
        if (stored.Header is null)
        {
            entry = stored.Entry;
            return true;
        }

        entry = ReadWithValue(stored.Header, encodedKey, options);
        return entry is not null;
    }

    private Entry? ReadWithValue(EntryHeader header, ReadOnlySpan<byte> encodedKey, RocksDbReadOptions? options)
    {
        byte[]? value = rocksDb.Get(
            ColumnFamily.Values,
            encodedKey,
            row => RowFormat.ReadValue(header.Version, row),
            options
        );
        return value is null ? null : ToEntry(header, value);
    }

    /// <summary>Joins the two rows of an entry with a long value.</summary>
    public static Entry ToEntry(EntryHeader header, byte[] value) =>
        new(header.Key, value, header.Format, header.Version, header.ExpiresAt);

    private StoreFailedException MissingValue(string key) =>
        rocksDb.Fail("reading", $"the value of key '{SystemKeys.NameOf(key)}' is missing", isDamage: true);
}
