using Diststore.Core.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Finds exact versions of keys on this node: in its store, its copies, its pending batches and its quarantined
/// stores. Node scheduler only.
/// </summary>
internal sealed class VersionReader(NodeContext context, LocalCache copies)
{
    /// <summary>Returns the versions in their order, as <see cref="IPeer.ReadVersionsAsync"/> describes it.</summary>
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
    /// Reads the change indexes of the quarantined stores, see <see cref="IQuarantine.ReadIndexAsync"/>.
    /// </summary>
    public async Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) =>
        await context.Quarantine.ReadIndexAsync(after);

    private async Task<Entry?> FindAsync(KeyVersion wanted)
    {
        Entry? applied = await context.Store.ReadAsync(wanted.Key);
        if (wanted.Matches(applied))
        {
            return applied;
        }

        Entry? copy = copies.Find(wanted.Key).Entry;
        if (wanted.Matches(copy))
        {
            return copy;
        }

        IEnumerable<Entry> pendingEntries = context.Store.State.Pending.SelectMany(static batch => batch.Entries);
        Entry? pending = pendingEntries.FirstOrDefault(entry => wanted.Matches(entry));
        if (pending is not null)
        {
            return pending;
        }

        return await context.Quarantine.ReadVersionAsync(wanted);
    }
}
