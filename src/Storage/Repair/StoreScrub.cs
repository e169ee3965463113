using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Repair;

/// <summary>
/// A pass over all rows on one snapshot. Reading a row verifies the checksum of its block. The content of each entry is
/// hashed again, and the result is compared with the hash in the entry's row. The sum of the hashes is compared with
/// the digest in the store's state. One caller at a time.
/// </summary>
internal sealed class StoreScrub : IDisposable
{
    // Limits of one step. Scrubs share their threads with listings of keys, and must not delay a listing by more than a
    // few milliseconds.
    private const int MaxStepRows = 4096;
    private const long MaxStepBytes = 1 << 20;

    // The column family Values is left out, because FindValue reads each long value together with its entry.
    private static readonly ColumnFamily[] Families =
    [
        .. Enum.GetValues<ColumnFamily>().Where(static family => family != ColumnFamily.Values),
    ];

    private readonly RocksDatabase _rocksDb;
    private readonly Snapshot _snapshot;
    private readonly StoreState _state;
    private int _familyIndex; // index in Families
    private byte[] _nextKey = []; // the key at which the next step begins
    private long _computedDigest;
    private string? _firstCorruptKey; // the first key whose content does not match its stored hash

    public StoreScrub(RocksDatabase rocksDb)
    {
        _rocksDb = rocksDb;
        _snapshot = rocksDb.Snapshot();
        _state = rocksDb.Get(
            ColumnFamily.Meta,
            MetaRows.Summary,
            MetaRows.ReadSummary,
            new RocksDbReadOptions(_snapshot)
        ) ?? StoreState.Empty;
    }

    /// <summary>RocksDB's sequence of the snapshot that this pass reads.</summary>
    public long Sequence => _snapshot.Sequence;

    /// <summary>Reads the next rows. Returns <see langword="null"/> while more are left.</summary>
    /// <exception cref="StoreFailedException">The store is damaged.</exception>
    public ScrubResult? Step()
    {
        int rowCount = 0;
        long readBytes = 0;
        while (_familyIndex < Families.Length)
        {
            ColumnFamily family = Families[_familyIndex];
            using RowIterator rows = _rocksDb.Scan(family, _snapshot);
            using RowIterator? values =
                family == ColumnFamily.Entries ? _rocksDb.Scan(ColumnFamily.Values, _snapshot) : null;
            bool holdsEntries = family is ColumnFamily.Entries or ColumnFamily.Local;
            bool hasSeekedValues = false;
            for (rows.Seek(_nextKey); rows.IsValid; rows.Next())
            {
                if (rowCount >= MaxStepRows || readBytes >= MaxStepBytes)
                {
                    _nextKey = rows.Key.ToArray();
                    return null;
                }

                rowCount++;
                readBytes += rows.Key.Length + rows.Row.Length;
                if (holdsEntries && !RowFormat.IsTombstone(rows.Row))
                {
                    // Empty if the value is in the entry's own row.
                    ReadOnlySpan<byte> value = RowFormat.HasSeparateValue(rows.Row)
                        ? FindValue(rows.Key, rows.Row, values!, ref hasSeekedValues)
                        : default;
                    readBytes += value.Length;
                    CheckHashAndAddToDigest(family, rows.Key, rows.Row, value);
                }
            }

            _familyIndex++;
            _nextKey = [];
        }

        return new ScrubResult(_state.Applied, DescribeDamage());
    }

    public void Dispose() => _snapshot.Dispose();

    private void CheckHashAndAddToDigest(
        ColumnFamily family,
        ReadOnlySpan<byte> key,
        ReadOnlySpan<byte> row,
        ReadOnlySpan<byte> value
    )
    {
        long hash = RowFormat.Hash(key, row, value);

        // The mark of a row that is not a tombstone is the hash that was computed when the row was written.
        if (hash != RowFormat.ReadMark(row))
        {
            _firstCorruptKey ??= RowFormat.DecodeText(key);
        }

        // Most keys are user keys, and need not be decoded. The digest does not cover local-only entries.
        bool isInDigest = !RowFormat.IsSystemKey(key) || SystemKeys.IsInDigest(RowFormat.DecodeText(key));
        if (family == ColumnFamily.Entries && isInDigest)
        {
            _computedDigest += hash;
        }
    }

    private string? DescribeDamage()
    {
        if (_firstCorruptKey is not null)
        {
            return $"the entry of key '{SystemKeys.NameOf(_firstCorruptKey)}' is not the one that was written";
        }

        return _computedDigest != _state.Digest ? "entries are missing, or earlier versions replace them" : null;
    }

    // Returns the long value of an entry from the column family Values, which has the same key order as Entries. So the
    // iterator `values` seeks only once in a step, and then moves forward.
    private ReadOnlySpan<byte> FindValue(
        ReadOnlySpan<byte> key,
        ReadOnlySpan<byte> row,
        RowIterator values,
        ref bool hasSeekedValues
    )
    {
        if (!hasSeekedValues)
        {
            values.Seek(key);
            hasSeekedValues = true;
        }

        while (values.IsValid && values.Key.SequenceCompareTo(key) < 0)
        {
            values.Next();
        }

        bool hasRow = values.IsValid && values.Key.SequenceEqual(key);
        if (hasRow && RowFormat.TryReadValue(row, values.Row, out ReadOnlySpan<byte> value))
        {
            return value;
        }

        string name = SystemKeys.NameOf(RowFormat.DecodeText(key));
        throw _rocksDb.Fail("scrubbing", $"the value of key '{name}' is missing", isDamage: true);
    }
}
