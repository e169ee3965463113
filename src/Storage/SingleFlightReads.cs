using Diststore.Core.Model.Entries;

namespace Diststore.Storage;

/// <summary>
/// Combines queued reads of the same key. A caller joins a read that has not started. A read that has started may miss
/// the latest writes, so callers do not join it. Each key thus has at most one queued and one running read.
/// Thread-safe.
/// </summary>
internal sealed class SingleFlightReads(ReadThreads threads, Func<ColumnFamily, string, Entry?> read)
{
    private readonly Dictionary<(ColumnFamily, string), Task<Entry?>> _waiting = []; // guarded by itself

    public Task<Entry?> ReadAsync(ColumnFamily family, string key)
    {
        lock (_waiting)
        {
            if (!_waiting.TryGetValue((family, key), out Task<Entry?>? result))
            {
                result = threads.RunAsync(() => Begin(family, key));
                _waiting[(family, key)] = result;
            }

            return result;
        }
    }

    private Entry? Begin(ColumnFamily family, string key)
    {
        lock (_waiting)
        {
            _waiting.Remove((family, key));
        }

        return read(family, key);
    }
}
