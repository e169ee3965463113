using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Storage;

/// <summary>
/// Reads many keys one by one, and then checks that they are from one state of the store. Unlike
/// <see cref="IStore.ReadSnapshotAsync"/>, such reads use the store's caches. Thread-safe.
/// </summary>
internal static class OptimisticSnapshots
{
    // Copying more would block the caller's thread for too long.
    private const int MaxBytesWithoutWaiting = 256 << 10;

    /// <summary>
    /// Returns the applied entry of each key, tombstones included, without waiting. Returns null if an entry needs the
    /// disk or has just changed, or if the entries together are too large.
    /// </summary>
    public static Entry?[]? TryReadOneState(this IStore store, string[] keys)
    {
        long appliedAtStart = store.State.Applied.Sequence;
        long bytes = 0;
        var entries = new Entry?[keys.Length];
        for (int i = 0; i < entries.Length; i++)
        {
            if (!store.TryRead(keys[i], out entries[i]))
            {
                return null;
            }

            bytes += entries[i]?.Value?.Length ?? 0;
            if (bytes > MaxBytesWithoutWaiting)
            {
                return null;
            }
        }

        return IsOneState(store, entries, appliedAtStart) ? entries : null;
    }

    /// <summary>
    /// Returns the same as <see cref="IStore.ReadSnapshotAsync"/>, which it needs only after a change.
    /// </summary>
    public static async ValueTask<IReadOnlyList<Entry?>> ReadOneStateAsync(
        this IStore store,
        string[] keys,
        long maxBytes
    )
    {
        if (store.TryReadOneState(keys) is { } inMemory)
        {
            return inMemory;
        }

        long appliedAtStart = store.State.Applied.Sequence;
        ManyEntries read = await store.ReadManyAsync(keys, maxBytes);
        if (!IsOneState(store, read.Entries, appliedAtStart))
        {
            read = await store.ReadSnapshotAsync(keys, maxBytes);
        }

        return read.Entries;
    }

    // The entries are from one state if none is newer than the position that was applied when the read began.
    private static bool IsOneState(IStore store, IReadOnlyList<Entry?> entries, long appliedAtStart)
    {
        for (int i = 0; i < entries.Count; i++)
        {
            if (entries[i]?.Version.Sequence > appliedAtStart)
            {
                return false;
            }
        }

        // A key without an entry may have been deleted after the read began, and its tombstone may already be removed.
        // But that removal would have raised CompactedThrough.
        return store.State.CompactedThrough <= appliedAtStart;
    }
}
