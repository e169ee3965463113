using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Storage;

/// <summary>
/// Reads many keys one by one, and then checks that they are from one state of the store. Unlike
/// <see cref="IStore.ReadSnapshotAsync"/>, such reads use the store's caches. They hide the keys of that state's
/// <see cref="StoreState.Flushes"/> too. Thread-safe.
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
        StoreState state = store.State;
        long bytes = 0;
        var entries = new Entry?[keys.Length];
        for (int i = 0; i < entries.Length; i++)
        {
            if (!store.TryRead(keys[i], out Entry? entry) || !store.IsUnchanged(entry?.Version, state.Applied.Sequence))
            {
                return null;
            }

            entries[i] = state.Flushes.Hide(entry);
            bytes += entries[i]?.Value?.Length ?? 0;
            if (bytes > MaxBytesWithoutWaiting)
            {
                return null;
            }
        }

        return entries;
    }

    /// <summary>
    /// Returns the same as <see cref="IStore.ReadSnapshotAsync"/>, but calls it only if a key changes during the read.
    /// </summary>
    public static async ValueTask<IReadOnlyList<Entry?>> ReadOptimisticSnapshotAsync(
        this IStore store,
        string[] keys,
        long maxBytes
    )
    {
        if (store.TryReadOneState(keys) is { } inMemory)
        {
            return inMemory;
        }

        StoreState state = store.State;
        ManyEntries read = await store.ReadManyAsync(keys, maxBytes);
        if (read.Entries.All(entry => store.IsUnchanged(entry?.Version, state.Applied.Sequence)))
        {
            return state.Flushes.Hide(read).Entries;
        }

        ManyEntries snapshot = await store.ReadSnapshotAsync(keys, maxBytes);
        return snapshot.Entries;
    }

    /// <summary>
    /// Returns whether a key that was just read still had the same version when an earlier sequence was applied.
    /// </summary>
    /// <param name="store">The store.</param>
    /// <param name="version">The version that was read; null if the key has no entry.</param>
    /// <param name="applied">The applied sequence from before the read.</param>
    public static bool IsUnchanged(this IStore store, LogPosition? version, long applied) =>
        // The key may have been deleted since, and its tombstone removed. But that would have raised CompactedThrough.
        (version?.Sequence ?? store.State.CompactedThrough) <= applied;
}
