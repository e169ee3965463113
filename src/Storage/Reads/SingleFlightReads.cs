using Diststore.Core.Model.Entries;

namespace Diststore.Storage.Reads;

/// <summary>
/// Lets callers share one queued read of the same key. A caller joins only a read that has not started, because a read
/// that has started may miss the latest writes. Each key thus has at most one queued read. Thread-safe.
/// </summary>
internal sealed class SingleFlightReads(DiskThreads threads, Func<ColumnFamily, string, Entry?> read)
{
    private readonly Dictionary<(ColumnFamily, string), Task<Entry?>> _queuedReads = []; // also serves as the lock

    public Task<Entry?> ReadAsync(ColumnFamily family, string key)
    {
        lock (_queuedReads)
        {
            if (!_queuedReads.TryGetValue((family, key), out Task<Entry?>? result))
            {
                result = threads.RunAsync(() => UnlistAndRead(family, key));
                _queuedReads[(family, key)] = result;
            }

            return result;
        }
    }

    // Runs on a read thread. Removes the read from _queuedReads first, so that no later caller joins it.
    private Entry? UnlistAndRead(ColumnFamily family, string key)
    {
        lock (_queuedReads)
        {
            _queuedReads.Remove((family, key));
        }

        return read(family, key);
    }
}
