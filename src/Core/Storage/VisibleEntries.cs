using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Storage;

/// <summary>
/// Reads a store for clients. Each method is that of <see cref="IStore"/>, but the keys of
/// <see cref="StoreState.Flushes"/> count as deleted. Thread-safe.
/// </summary>
/// <remarks>
/// The flushes are taken before the read. Otherwise a flush could end after the read has found one of its keys, and
/// that key would be shown.
/// </remarks>
internal sealed class VisibleEntries(IStore store)
{
    public ValueTask<Entry?> ReadAsync(string key)
    {
        // A usual get must not pay for an async method.
        PendingFlushes flushes = store.State.Flushes;
        return flushes.Count == 0 ? store.ReadAsync(key) : ReadAndHideAsync(key, flushes);
    }

    public async ValueTask<ManyEntries> ReadManyAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        PendingFlushes flushes = store.State.Flushes;
        return flushes.Hide(await store.ReadManyAsync(keys, maxBytes));
    }

    public async ValueTask<IReadOnlyList<EntryHeader?>> ReadHeadersAsync(IReadOnlyList<string> keys)
    {
        PendingFlushes flushes = store.State.Flushes;
        IReadOnlyList<EntryHeader?> headers = await store.ReadHeadersAsync(keys);
        return flushes.Count == 0 ? headers : [.. headers.Select(flushes.Hide)];
    }

    public async ValueTask<HeaderPage> ScanHeadersAsync(HeaderScan scan)
    {
        PendingFlushes flushes = store.State.Flushes;
        return flushes.Hide(await store.ScanHeadersAsync(scan));
    }

    public async ValueTask<ChangePage> ReadChangesAsync(long since, int maxBytes)
    {
        PendingFlushes flushes = store.State.Flushes;
        ChangePage page = await store.ReadChangesAsync(since, maxBytes);
        return flushes.Count == 0 ? page : page with { Entries = [.. page.Entries.Select(one => flushes.Hide(one))] };
    }

    private async ValueTask<Entry?> ReadAndHideAsync(string key, PendingFlushes flushes) =>
        flushes.Hide(await store.ReadAsync(key));
}
