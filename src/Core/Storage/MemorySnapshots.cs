using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Storage;

/// <summary>Reads many keys from one state of a store without waiting. Thread-safe.</summary>
internal static class MemorySnapshots
{
    // Copying more would block the caller's thread for too long.
    private const int MaxBytes = 256 << 10;

    /// <summary>
    /// Returns the applied entry of each key, tombstones included. Returns null if an entry needs the disk or has just
    /// changed, or if the entries together are too large. Use <see cref="IStore.ReadSnapshotAsync"/> then.
    /// </summary>
    public static Entry?[]? TryReadSnapshot(this IStore store, string[] keys)
    {
        // The entries are from one state if none is newer than the position that was applied when the read began.
        long appliedAtStart = store.State.Applied.Sequence;
        long bytes = 0;
        var entries = new Entry?[keys.Length];
        for (int i = 0; i < entries.Length; i++)
        {
            if (bytes > MaxBytes || !store.TryRead(keys[i], out Entry? entry))
            {
                return null;
            }

            if (entry?.Version.Sequence > appliedAtStart)
            {
                return null;
            }

            entries[i] = entry;
            bytes += entry?.Value?.Length ?? 0;
        }

        // The loop cannot check the version of a key without an entry. Such a key may have been deleted after this read
        // began, and the tombstone may already be removed. But that removal would have raised CompactedThrough.
        return bytes <= MaxBytes && store.State.CompactedThrough <= appliedAtStart ? entries : null;
    }
}
