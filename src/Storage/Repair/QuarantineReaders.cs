using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

namespace Diststore.Storage.Repair;

/// <summary>
/// Reads versions and batches from quarantined stores. Opens a store at its first read, and closes all stores after
/// <see cref="IdleLimit"/> without reads. Thread-safe.
/// </summary>
internal sealed class QuarantineReaders : IDisposable
{
    private const long BlockCacheBytes = 4 << 20; // for each open store
    private const int MaxIndexPageRows = BatchLimits.MaxRequests; // a page is one reply to another node
    private static readonly TimeSpan IdleLimit = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new(); // also held while a store is opened, because opening can change files

    // The open stores by folder. A store that cannot be opened is null. Guarded by _lock.
    private readonly Dictionary<string, DamagedStore?> _openStores = [];
    private readonly ITimer _idleTimer;

    public QuarantineReaders(TimeProvider time) =>
        _idleTimer = time.CreateTimer(_ => Close(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);

    /// <summary>Opens a store that the caller must dispose. <see cref="Close"/> does not close that store.</summary>
    /// <exception cref="RocksDbException">Nothing can be read.</exception>
    public DamagedStore Open(string folder)
    {
        lock (_lock)
        {
            return DamagedStore.Open(folder, BlockCacheBytes);
        }
    }

    /// <summary>
    /// Returns the first result of a read that is not null, such as an entry, or <see langword="null"/>.
    /// </summary>
    public T? Find<T>(IEnumerable<string> folders, Func<DamagedStore, T?> read)
        where T : class
    {
        lock (_lock)
        {
            _idleTimer.Change(IdleLimit, Timeout.InfiniteTimeSpan);
            foreach (string folder in folders)
            {
                if (GetOrOpen(folder) is { } store && read(store) is { } found)
                {
                    return found;
                }
            }

            return null;
        }
    }

    /// <summary>
    /// Returns one page of the stores' change indexes: the keys and versions whose sequences follow
    /// <paramref name="after"/>, in the order of their sequences.
    /// </summary>
    public KeyVersion[] ReadIndex(IEnumerable<string> folders, long after)
    {
        lock (_lock)
        {
            _idleTimer.Change(IdleLimit, Timeout.InfiniteTimeSpan);
            var rows = new List<KeyVersion>();
            foreach (string folder in folders)
            {
                if (GetOrOpen(folder) is { } store)
                {
                    rows.AddRange(store.ReadIndex(after).Take(MaxIndexPageRows));
                }
            }

            return [.. rows.OrderBy(static row => row.Version.Sequence).Take(MaxIndexPageRows)];
        }
    }

    /// <summary>
    /// Closes all stores that <see cref="Find"/> and <see cref="ReadIndex"/> have opened. Later reads open them again.
    /// </summary>
    public void Close()
    {
        lock (_lock)
        {
            foreach (DamagedStore? store in _openStores.Values)
            {
                store?.Dispose();
            }

            _openStores.Clear();
        }
    }

    public void Dispose()
    {
        _idleTimer.Dispose();
        Close();
    }

    private DamagedStore? GetOrOpen(string folder)
    {
        if (!_openStores.TryGetValue(folder, out DamagedStore? store))
        {
            try
            {
                store = DamagedStore.Open(folder, BlockCacheBytes);
            }
            catch (Exception e)
                when (e is RocksDbException or StoreOpenException or IOException or UnauthorizedAccessException)
            {
                store = null;
            }

            _openStores[folder] = store;
        }

        return store;
    }
}
