using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;

namespace Diststore.Storage.Rows;

/// <summary>
/// Iterates over rows in key order. RocksDB's iterator stops silently at a damaged block, as if no rows were left. So
/// this class checks for an error whenever that iterator stops.
/// </summary>
internal sealed class RowIterator(RocksDatabase rocksDb, Iterator rows) : IDisposable
{
    /// <summary>True while the iterator is at a row.</summary>
    /// <exception cref="StoreFailedException">The row is damaged.</exception>
    public bool IsValid
    {
        get
        {
            if (rows.IsValid)
            {
                return true;
            }

            rocksDb.Check(rows.TakeError(), "scanning");
            return false;
        }
    }

    /// <summary>The key, valid until the next move.</summary>
    public ReadOnlySpan<byte> Key => rows.Key;

    /// <summary>The row that is stored under the key, valid until the next move.</summary>
    public ReadOnlySpan<byte> Row => rows.Row;

    public void Seek(ReadOnlySpan<byte> key) => rows.Seek(key);

    public void SeekToLast() => rows.SeekToLast();

    public void Next() => rows.Next();

    public void Dispose() => rows.Dispose();
}
