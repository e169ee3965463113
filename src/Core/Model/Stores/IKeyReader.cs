using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Stores;

/// <summary>
/// Reads one applied state of a store on the caller's thread, and may wait for the disk. Throws
/// <see cref="StoreFailedException"/> if the disk fails. The store cannot close before the reader is disposed.
/// </summary>
public interface IKeyReader : IDisposable
{
    /// <summary>The numbers of keys in the databases.</summary>
    KeyCounts KeyCounts { get; }

    /// <summary>The flushes of this state. The other members still find their keys.</summary>
    PendingFlushes Flushes { get; }

    /// <summary>Reads a key, which may have a tombstone. The state may lack a value that is not needed.</summary>
    KeyState Read(string key, bool needsValue);

    /// <summary>Scans like <see cref="IStore.ScanHeadersAsync"/>.</summary>
    HeaderPage ScanHeaders(HeaderScan scan);

    /// <summary>
    /// Returns the first keys of the <see cref="LengthIndex"/> with a type and a prefix. A key that is left out is less
    /// than twice as long as each returned one.
    /// </summary>
    List<string> ReadLongest(byte type, string prefix, int limit);
}
