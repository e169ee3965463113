using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>Iterates over the rows of a family in key order, and skips blocks that cannot be read.</summary>
internal sealed class ReadableRows(RocksDb db, ColumnFamily family, byte[]? from = null) : IDisposable
{
    private const int MaxKeyBytes = 16; // in addition to those of the last readable key

    private readonly Iterator _rows = db.Scan(
        family,
        new EngineReadOptions().SetVerifyChecksums(true).SetFillCache(false)
    );
    private readonly RowWriter _last = new(); // the key of the current row, after a 1; empty before the first row

    /// <summary>Whether rows were skipped.</summary>
    public bool HasGaps { get; private set; }

    /// <summary>The key, valid until the next move.</summary>
    public ReadOnlySpan<byte> Key => _rows.Key;

    /// <summary>The value, valid until the next move.</summary>
    public ReadOnlySpan<byte> Row => _rows.Row;

    /// <summary>Moves to the next readable row. Returns false at the end.</summary>
    public bool MoveNext()
    {
        if (_last.Written.IsEmpty)
        {
            _rows.Seek(from);
        }
        else if (_rows.IsValid)
        {
            _rows.Next();
        }

        if (!_rows.IsValid && HasFailed())
        {
            HasGaps = true;
            SkipUnreadable();
        }

        if (!_rows.IsValid)
        {
            return false;
        }

        _last.Clear().Byte(1).Bytes(_rows.Key);
        return true;
    }

    public void Dispose() => _rows.Dispose();

    // The engine does not say where an unreadable block ends. Searches the lowest key from which it can read again, one
    // byte after the other. Between two unreadable blocks this can miss rows.
    private void SkipUnreadable()
    {
        // The lowest unreadable key that is known.
        byte[] unreadable = _last.Written.IsEmpty ? [] : [.. _last.Written[1..], 0];
        byte[]? readable = null;
        int depth = unreadable.Length + MaxKeyBytes;
        for (int at = 0; at < depth; at++)
        {
            byte[] tried = new byte[at + 1];
            unreadable.AsSpan(0, at).CopyTo(tried);
            int first = at < unreadable.Length ? unreadable[at] : -1,
                low = first,
                high = 256;
            while (high - low > 1)
            {
                int middle = (low + high) / 2;
                tried[at] = (byte)middle;
                (low, high) = CanSeek(tried) ? (low, middle) : (middle, high);
            }

            if (high < 256)
            {
                tried[at] = (byte)high;
                readable = [.. tried];
            }

            if (low < 0)
            {
                break; // the key is directly after the unreadable one
            }

            if (low > first)
            {
                tried[at] = (byte)low;
                unreadable = tried;
            }
        }

        // Without a readable key, the damage reaches to the end.
        if (readable is not null)
        {
            _ = CanSeek(readable);
        }
    }

    private bool CanSeek(byte[] key)
    {
        _rows.Seek(key);
        return _rows.IsValid || !HasFailed();
    }

    private bool HasFailed()
    {
        nint error = _rows.TakeError();
        if (error == 0)
        {
            return false;
        }

        _ = RocksDbException.Take(error);
        return true;
    }
}
