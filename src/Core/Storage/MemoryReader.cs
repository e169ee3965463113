using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Storage;

/// <summary>
/// Reads the present state of a store without waiting. Throws <see cref="TooCostlyException"/> if a key needs the disk,
/// or has changed since this reader was created.
/// </summary>
internal sealed class MemoryReader(IStore store) : IKeyReader
{
    private readonly StoreState _state = store.State;

    public PendingFlushes Flushes => _state.Flushes;

    // The store updates its key counts just after its entries, so they could contradict an earlier read.
    public KeyCounts KeyCounts => throw new TooCostlyException();

    public KeyState Read(string key, bool needsValue)
    {
        long applied = _state.Applied.Sequence;
        bool isRead = store.TryRead(key, out Entry? entry) && store.IsUnchanged(entry?.Version, applied);
        return isRead ? KeyState.Of(entry) : throw new TooCostlyException();
    }

    public HeaderPage ScanHeaders(HeaderScan scan) => throw new TooCostlyException();

    public List<string> ReadLongest(byte type, string prefix, int limit) => throw new TooCostlyException();

    public void Dispose() { }
}
