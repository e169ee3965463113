using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>
/// Reads entries. A short value is in the entry's row. A long one has a row in another family, so that scans of heads
/// need not read it. One batch writes both rows, and the row of the value has the version that it belongs to.
/// </summary>
internal sealed class EntryRows(Engine engine)
{
    /// <summary>Returns the current entry of a key, or <see langword="null"/>. May read from disk.</summary>
    public Entry? Read(string key, ReadOnlySpan<byte> bytes)
    {
        if (!TryRead(key, bytes, null, out Entry? entry))
        {
            // A write replaced the entry between the two reads. A snapshot excludes that.
            using Snapshot snapshot = engine.Snapshot();
            return Read(key, bytes, new EngineReadOptions().SetVerifyChecksums(true).SetSnapshot(snapshot));
        }

        return entry;
    }

    /// <summary>Returns the entry of a key in the snapshot of <paramref name="options"/>, or null.</summary>
    public Entry? Read(string key, ReadOnlySpan<byte> bytes, EngineReadOptions options) =>
        TryRead(key, bytes, options, out Entry? entry) ? entry : throw MissingValue(key);

    /// <summary>Returns the entry of a row that was read in the snapshot of <paramref name="options"/>.</summary>
    public Entry Read(string key, ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> row, EngineReadOptions options)
    {
        StoredEntry stored = RowFormat.Read(key, row);
        return stored.Entry ?? WithValue(stored.Head!, bytes, options) ?? throw MissingValue(key);
    }

    /// <summary>Reads an entry from memory. Returns false if this needs the disk or if the value is too long.</summary>
    public bool TryReadFromMemory(
        ColumnFamily family,
        string key,
        ReadOnlySpan<byte> bytes,
        int maxValueBytes,
        out Entry? entry
    )
    {
        bool isKnown = engine.TryGetFromMemory(
            family,
            bytes,
            row => ReadBounded(maxValueBytes, key, row),
            out StoredEntry stored
        );
        entry = stored.Entry;
        if (!isKnown || stored.Head is not { } head)
        {
            return isKnown;
        }

        byte[]? value = null;
        bool isThere =
            family == ColumnFamily.Entries
            && head.ValueBytes <= maxValueBytes
            && engine.TryGetFromMemory(
                ColumnFamily.Values,
                bytes,
                row => RowFormat.ReadValue(head.Version, row),
                out value
            );
        entry = value is null ? null : With(head, value);
        return isThere && entry is not null;
    }

    // Rows of local-only entries include long values.
    private static StoredEntry ReadBounded(int maxValueBytes, string key, ReadOnlySpan<byte> row) =>
        row.Length <= maxValueBytes ? RowFormat.Read(key, row) : new StoredEntry(null, RowFormat.ReadHead(key, row));

    private bool TryRead(string key, ReadOnlySpan<byte> bytes, EngineReadOptions? options, out Entry? entry)
    {
        StoredEntry stored = engine.Get(ColumnFamily.Entries, bytes, row => RowFormat.Read(key, row), options);
        entry = stored.Head is { } head ? WithValue(head, bytes, options) : stored.Entry;
        return stored.Head is null || entry is not null;
    }

    private Entry? WithValue(EntryHead head, ReadOnlySpan<byte> bytes, EngineReadOptions? options) =>
        engine.Get(ColumnFamily.Values, bytes, row => RowFormat.ReadValue(head.Version, row), options) is { } value
            ? With(head, value)
            : null;

    private static Entry With(EntryHead head, byte[] value) =>
        new(head.Key, value, head.ContentType, head.Version, head.ExpiresAt);

    private StoreFailedException MissingValue(string key) =>
        engine.Fail("reading", $"the value of key '{key}' is missing", isDamage: true);
}
