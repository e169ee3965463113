using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>
/// Finds entries by key and exact version, for the repair of a damaged store. Searches this node's store, its local
/// cache, its pending batches and its quarantined stores. Node scheduler only.
/// </summary>
internal sealed class VersionReader(NodeContext context, LocalCache cache)
{
    /// <summary>
    /// Returns the wanted entries in the same order, with <see langword="null"/> for each entry that this node lacks.
    /// Stops early when the entries fill one message, but returns at least one element.
    /// </summary>
    public async Task<Entry?[]> ReadAsync(KeyVersion[] wanted)
    {
        var found = new List<Entry?>();
        long bytes = 0;
        foreach (KeyVersion version in wanted)
        {
            if (bytes >= BatchLimits.MaxResponseBytes)
            {
                break;
            }

            Entry? entry = await FindAsync(version);
            found.Add(entry);
            bytes += entry?.SizeBytes ?? 0;
        }

        return [.. found];
    }

    /// <summary>
    /// Returns a page of the keys and versions that this node's quarantined stores list in their change indexes, after
    /// the sequence <paramref name="after"/>. See <see cref="IQuarantine.ReadIndexAsync"/>.
    /// </summary>
    public async Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) =>
        await context.Quarantine.ReadIndexAsync(after);

    /// <inheritdoc cref="IPeer.ReadQuarantinedBatchAsync"/>
    public async Task<Reply<Batch>> ReadQuarantinedBatchAsync(QuarantinedBatchRead request)
    {
        if (await context.Quarantine.ReadBatchAsync(request.Last) is { } batch)
        {
            return batch;
        }

        return new Refusal(RefusalCode.Gone, $"no quarantined store has the batch {request.Last}");
    }

    private async Task<Entry?> FindAsync(KeyVersion wanted)
    {
        Entry? applied = await context.Store.ReadAsync(wanted.Key);
        if (wanted.Matches(applied))
        {
            return applied;
        }

        Entry? cached = cache.Find(wanted.Key).Entry;
        if (wanted.Matches(cached))
        {
            return cached;
        }

        IEnumerable<LoggedEntry> pending = context.State.Pending.SelectMany(static batch => batch.Entries);

        return wanted.Find(applied, pending) ?? await context.Quarantine.ReadVersionAsync(wanted);
    }
}
