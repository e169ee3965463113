using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>
/// A pass over all rows on one snapshot. Reading a row verifies the checksum of its block. The content of each entry is
/// hashed again, and compared with the hash in its row and with the digest in the store's state. One caller at a time.
/// </summary>
internal sealed class StoreScrub : IDisposable
{
    // Limits of one step, so that a listing waits only a few milliseconds for its thread.
    private const int MaxStepRows = 4096;
    private const long MaxStepBytes = 1 << 20;

    // Long values are read with their entries.
    private static readonly ColumnFamily[] Families =
    [
        .. Enum.GetValues<ColumnFamily>().Where(static family => family != ColumnFamily.Values),
    ];

    private readonly Engine _engine;
    private readonly Snapshot _snapshot;
    private readonly StoreState _state;
    private int _family; // index in Families
    private byte[] _next = []; // where the next step begins
    private long _digest;
    private string? _changed; // the first key whose content has another hash than its row

    public StoreScrub(Engine engine)
    {
        _engine = engine;
        _snapshot = engine.Snapshot();
        EngineReadOptions options = new EngineReadOptions().SetVerifyChecksums(true).SetSnapshot(_snapshot);
        _state = engine.Get(ColumnFamily.Meta, MetaRows.Summary, static row => MetaRows.ReadSummary(row), options)
            ?? StoreState.Empty;
    }

    /// <summary>Reads the next rows. Returns <see langword="null"/> while more are left.</summary>
    /// <exception cref="StoreFailedException">The store is damaged.</exception>
    public ScrubResult? Step()
    {
        int rows = 0;
        long bytes = 0;
        for (; _family < Families.Length; _family++, _next = [])
        {
            ColumnFamily family = Families[_family];
            using RowIterator all = _engine.Scan(family, _snapshot, fillCache: false);
            using RowIterator? values =
                family == ColumnFamily.Entries ? _engine.Scan(ColumnFamily.Values, _snapshot, fillCache: false) : null;
            bool isAtValue = false;
            for (all.Seek(_next); all.IsValid; all.Next())
            {
                if (rows >= MaxStepRows || bytes >= MaxStepBytes)
                {
                    _next = all.Key.ToArray();
                    return null;
                }

                rows++;
                bytes += all.Key.Length + all.Row.Length;
                if (family is ColumnFamily.Entries or ColumnFamily.Local && !RowFormat.IsTombstone(all.Row))
                {
                    ReadOnlySpan<byte> value = RowFormat.HasSeparateValue(all.Row)
                        ? FindValue(all.Key, all.Row, values!, ref isAtValue)
                        : default;
                    bytes += value.Length;
                    Add(family, all.Key, all.Row, value);
                }
            }
        }

        return new ScrubResult(_state.Applied, FindDifference());
    }

    public void Dispose() => _snapshot.Dispose();

    private void Add(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> row, ReadOnlySpan<byte> value)
    {
        long hash = RowFormat.Hash(key, row, value);
        if (hash != RowFormat.Mark(row))
        {
            _changed ??= RowFormat.Text(key);
        }

        _digest += family == ColumnFamily.Entries && key[0] != 0 ? hash : 0;
    }

    private string? FindDifference() =>
        _changed is not null ? $"the entry of key '{_changed}' is not the one that was written"
        : _digest != _state.Digest ? "entries are missing, or earlier versions replace them"
        : null;

    // Both families have the same order, so the next value is near.
    private ReadOnlySpan<byte> FindValue(
        ReadOnlySpan<byte> key,
        ReadOnlySpan<byte> row,
        RowIterator values,
        ref bool isAtValue
    )
    {
        if (!isAtValue)
        {
            values.Seek(key);
            isAtValue = true;
        }

        while (values.IsValid && values.Key.SequenceCompareTo(key) < 0)
        {
            values.Next();
        }

        return
            values.IsValid
            && values.Key.SequenceEqual(key)
            && RowFormat.TryReadValue(row, values.Row, out ReadOnlySpan<byte> value)
            ? value
            : throw _engine.Fail("scrubbing", $"the value of key '{RowFormat.Text(key)}' is missing", isDamage: true);
    }
}
