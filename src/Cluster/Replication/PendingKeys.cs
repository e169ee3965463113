using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Replication;

/// <summary>Searches the batches that a store has persisted, but not yet applied.</summary>
internal static class PendingKeys
{
    // Limits the search. If the batches have more entries, any key may be among them.
    private const int MaxEntries = 1024;

    /// <summary>Returns whether a pending batch may change one of some keys.</summary>
    public static bool MayInclude(StoreState state, Predicate<string> isMeant)
    {
        int entries = 0;
        foreach (Batch batch in state.Pending)
        {
            entries += batch.Entries.Length;
            if (
                entries > MaxEntries
                || PendingFlushes.BeginsIn(batch)
                || batch.Entries.Any(entry => isMeant(entry.Key))
            )
            {
                return true;
            }
        }

        return false;
    }
}
