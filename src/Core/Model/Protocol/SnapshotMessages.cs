using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>The outcome of reading many keys from one state.</summary>
public enum SnapshotStatus
{
    /// <summary>The reply has the entries.</summary>
    Read = 0,

    /// <summary>The node could not verify that it is the primary.</summary>
    Unknown = 1,

    /// <summary>The primary already reads or holds too many snapshots.</summary>
    Busy = 2,

    /// <summary>
    /// The primary gave up: each attempt found expired entries among the keys. The primary has to delete such entries
    /// before it answers.
    /// </summary>
    WritesPending = 3,
}

/// <summary>
/// Many keys from one state of the primary. This reply has the first entries, up to about
/// <c>BatchLimits.MaxResponseBytes</c>. The primary holds the remaining entries for a while, and the caller fetches
/// them with <see cref="INamedNode.ReadSnapshotRestAsync"/>.
/// </summary>
/// <param name="Status">The outcome.</param>
/// <param name="Entries">The first entries; <see langword="null"/> for a key that does not exist.</param>
/// <param name="Count">The number of entries in the whole result, including those that are not in this reply.</param>
/// <param name="Node">The node that holds the other entries.</param>
/// <param name="ContinuationId">The id to fetch the other entries by, if there are any.</param>
/// <param name="Age">The time since the entries were last known to be current.</param>
/// <param name="View">The newest view that the node knows, if it is not the primary.</param>
[GenerateSerializer, Immutable, Alias("diststore.snapshotreply")]
public sealed record SnapshotReply(
    [property: Id(0)] SnapshotStatus Status,
    [property: Id(1)] Entry?[] Entries,
    [property: Id(2)] int Count,
    [property: Id(3)] string Node,
    [property: Id(4)] Guid ContinuationId = default,
    [property: Id(5)] TimeSpan Age = default,
    [property: Id(6)] MasterView? View = null
)
{
    /// <summary>Creates a reply without entries.</summary>
    internal static SnapshotReply WithoutEntries(SnapshotStatus status, string node, MasterView? view = null) =>
        new(status, Entries: [], Count: 0, node, View: view);

    /// <summary>Returns all entries, or <see langword="null"/> if a part could not be fetched.</summary>
    /// <param name="fetchPart">
    /// Fetches a part. Its arguments are the node, the continuation id and the first index.
    /// </param>
    internal async Task<IReadOnlyList<Entry?>?> FetchAllEntriesAsync(
        Func<string, Guid, int, Task<SnapshotPart?>> fetchPart
    )
    {
        var entries = new List<Entry?>(Entries);
        while (entries.Count < Count)
        {
            SnapshotPart? part = await fetchPart(Node, ContinuationId, entries.Count);
            if (part is not { Entries.Length: > 0 })
            {
                return null;
            }

            entries.AddRange(part.Entries);
        }

        return entries;
    }
}

/// <summary>A part of a snapshot; empty if the node no longer holds the snapshot.</summary>
/// <param name="Entries">The entries from the requested index on.</param>
[GenerateSerializer, Immutable, Alias("diststore.snapshotpart")]
public sealed record SnapshotPart([property: Id(0)] Entry?[] Entries);
