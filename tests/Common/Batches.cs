using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Tests.Common;

/// <summary>Converts between entries and the entries of batches.</summary>
public static class Batches
{
    /// <summary>Returns entries without patches, for a batch.</summary>
    public static ImmutableArray<LoggedEntry> Logged(this IEnumerable<Entry> entries) => [.. entries];

    /// <summary>Returns the entries of a batch that knows all its values.</summary>
    public static ImmutableArray<Entry> WholeEntries(this Batch batch) =>
        [.. batch.Entries.Select(static entry => entry.Whole!)];

    /// <summary>Returns the entries of a store's pending batches with their values, in log order.</summary>
    public static IEnumerable<Entry> RestorePending(this MemoryStore store)
    {
        Dictionary<string, Entry?> newest = [];
        foreach (LoggedEntry entry in store.State.Pending.SelectMany(static batch => batch.Entries))
        {
            store.TryRead(entry.Key, out Entry? applied);
            newest[entry.Key] = entry.Restore(newest.GetValueOrDefault(entry.Key, applied));
            yield return newest[entry.Key] ?? throw new InvalidOperationException($"{entry.Version} lacks its base");
        }
    }

    /// <summary>Returns what remains of a batch's entries on the wire and in a log.</summary>
    public static Batch WithPatchesOnly(this Batch batch) =>
        batch with
        {
            Entries = [.. batch.Entries.Select(AsReceived)],
        };

    /// <summary>Returns what remains of an entry on the wire and in a log.</summary>
    public static LoggedEntry AsReceived(this LoggedEntry entry) =>
        entry.Patch is null
            ? entry
            : LoggedEntry.Read(
                new Entry(entry.Key, entry.Patch, entry.Format, entry.Version, entry.ExpiresAt),
                isPatch: true
            );
}
