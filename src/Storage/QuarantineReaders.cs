using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

namespace Diststore.Storage;

/// <summary>
/// Reads versions from quarantined stores. Opens them when they are needed, and closes them when they are idle.
/// Thread-safe.
/// </summary>
internal sealed class QuarantineReaders : IDisposable
{
    private const long CacheBytes = 4 << 20; // for each open store
    private static readonly TimeSpan IdleLimit = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new(); // also held while a store is opened, because opening can change its files

    // The open stores by folder. A store that cannot be opened is null. Guarded by _lock.
    private readonly Dictionary<string, DamagedStore?> _open = new(StringComparer.Ordinal);
    private readonly ITimer _idleTimer;

    public QuarantineReaders(TimeProvider time) =>
        _idleTimer = time.CreateTimer(_ => Close(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);

    /// <summary>Opens a store that stays open until the caller disposes it.</summary>
    /// <exception cref="RocksDbException">Nothing can be read.</exception>
    public DamagedStore Open(string folder)
    {
        lock (_lock)
        {
            return DamagedStore.Open(folder, CacheBytes);
        }
    }

    /// <summary>Returns this version from the first store that has it, or <see langword="null"/>.</summary>
    public Entry? Read(IEnumerable<string> folders, KeyVersion wanted)
    {
        lock (_lock)
        {
            _idleTimer.Change(IdleLimit, Timeout.InfiniteTimeSpan);
            foreach (string folder in folders)
            {
                Entry? entry = GetOrOpen(folder)?.Read(wanted);
                if (entry is not null)
                {
                    return entry;
                }
            }

            return null;
        }
    }

    /// <summary>Returns the next rows of the stores' change indexes, in the order of their sequences.</summary>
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
                    rows.AddRange(store.ReadIndex(after).Take(BatchLimits.MaxRequests));
                }
            }

            return [.. rows.OrderBy(static row => row.Version.Sequence).Take(BatchLimits.MaxRequests)];
        }
    }

    /// <summary>Closes all stores that <see cref="Read"/> has opened.</summary>
    public void Close()
    {
        lock (_lock)
        {
            foreach (DamagedStore? store in _open.Values)
            {
                store?.Dispose();
            }

            _open.Clear();
        }
    }

    public void Dispose()
    {
        _idleTimer.Dispose();
        Close();
    }

    private DamagedStore? GetOrOpen(string folder)
    {
        if (!_open.TryGetValue(folder, out DamagedStore? store))
        {
            try
            {
                store = DamagedStore.Open(folder, CacheBytes);
            }
            catch (Exception e)
                when (e is RocksDbException or StoreOpenException or IOException or UnauthorizedAccessException)
            {
                store = null;
            }

            _open[folder] = store;
        }

        return store;
    }
}
