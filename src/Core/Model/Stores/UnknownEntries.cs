using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Model.Stores;

/// <summary>
/// Finds the entries that only a newer version knows. A store refuses them before it keeps them. Otherwise it would
/// count or index them wrongly, or fail on a pending batch at each start.
/// </summary>
internal static class UnknownEntries
{
    /// <summary>Describes the kind of the first unknown entry. Returns null if all are known.</summary>
    public static string? Find(ImmutableArray<Entry> entries) => Find(entries, static entry => entry);

    /// <inheritdoc cref="Find(ImmutableArray{Entry})"/>
    public static string? Find(Batch batch) => Find(batch.Entries, static entry => entry);

    private static string? Find<T>(ImmutableArray<T> entries, Func<T, LoggedEntry> convert)
    {
        foreach (T one in entries)
        {
            // A tombstone of any kind can be applied. So an older node can sync once the unknown entries are deleted.
            LoggedEntry entry = convert(one);
            if (entry.IsTombstone)
            {
                continue;
            }

            if (entry.Format.Type > ValueFormat.MaxType)
            {
                return $"a value of type {entry.Format.Type}";
            }

            if (SystemKeys.IsSystem(entry.Key) && SystemKeys.DescribeIfUnknown(entry.Key) is { } unknown)
            {
                return unknown;
            }
        }

        return null;
    }
}
