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

    /// <summary>Returns what remains of an entry on the wire and in a log.</summary>
    public static LoggedEntry AsReceived(this LoggedEntry entry) =>
        entry.Patch is null
            ? entry
            : LoggedEntry.Read(
                new Entry(entry.Key, entry.Patch, entry.Format, entry.Version, entry.ExpiresAt),
                isPatch: true
            );
}
