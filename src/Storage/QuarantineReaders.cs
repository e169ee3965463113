using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

namespace Diststore.Storage;

/// <summary>
/// Reads versions from kept stores. Opens them when they are needed, and closes them when they are idle. Thread-safe.
/// </summary>
internal sealed class QuarantineReaders : IDisposable
{
    private const long CacheBytes = 4 << 20; // for each open store
    private static readonly TimeSpan IdleLimit = TimeSpan.FromSeconds(30);

    private readonly Lock _gate = new(); // also while a store is opened, because that can change its files

    // By folder; null if it cannot be read.
    private readonly Dictionary<string, DamagedStore?> _open = new(StringComparer.Ordinal);
    private readonly ITimer _idle;

    public QuarantineReaders(TimeProvider time) =>
        _idle = time.CreateTimer(_ => Close(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);

    /// <summary>Opens a store for a longer time. The caller disposes it.</summary>
    /// <exception cref="RocksDbException">Nothing can be read.</exception>
    public DamagedStore Open(string folder)
    {
        lock (_gate)
        {
            return DamagedStore.Open(folder, CacheBytes);
        }
    }

    /// <summary>Returns this version from the first store that has it, or <see langword="null"/>.</summary>
    public Entry? Read(IEnumerable<string> folders, KeyVersion wanted)
    {
        lock (_gate)
        {
            _idle.Change(IdleLimit, Timeout.InfiniteTimeSpan);
            return folders
                .Select(folder => Find(folder)?.Read(wanted))
                .FirstOrDefault(static entry => entry is not null);
        }
    }

    /// <summary>Returns the next rows of the stores' change indexes, in the order of their sequences.</summary>
    public KeyVersion[] ReadIndex(IEnumerable<string> folders, long after)
    {
        lock (_gate)
        {
            _idle.Change(IdleLimit, Timeout.InfiniteTimeSpan);
            return
            [
                .. folders
                    .SelectMany(folder => Find(folder)?.ReadIndex(after).Take(BatchLimits.MaxRequests) ?? [])
                    .OrderBy(static row => row.Version.Sequence)
                    .Take(BatchLimits.MaxRequests),
            ];
        }
    }

    /// <summary>Closes all stores that <see cref="Read"/> has opened.</summary>
    public void Close()
    {
        lock (_gate)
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
        _idle.Dispose();
        Close();
    }

    private DamagedStore? Find(string folder)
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
