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

    /// <summary>Too many snapshots are being read.</summary>
    Busy = 2,

    /// <summary>
    /// The primary gave up: each attempt found expired entries among the keys. The primary has to delete such entries
    /// before it answers.
    /// </summary>
    WritesPending = 3,
}

/// <summary>Many keys from one state of the primary.</summary>
/// <param name="Status">The outcome.</param>
/// <param name="Entries">
/// The entries of the first keys, within <see cref="MultiGetRequest.MaxValueBytes"/>; <see langword="null"/>
/// for a key that does not exist.
/// </param>
/// <param name="Node">The node that has answered.</param>
/// <param name="View">The newest view that the node knows, if it is not the primary.</param>
[GenerateSerializer, Immutable, Alias("diststore.snapshotreply")]
public sealed record SnapshotReply(
    [property: Id(0)] SnapshotStatus Status,
    [property: Id(1)] Entry?[] Entries,
    [property: Id(3)] string Node,
    [property: Id(6)] MasterView? View = null
)
{
    internal static SnapshotReply WithoutEntries(SnapshotStatus status, string node, MasterView? view = null) =>
        new(status, Entries: [], node, view);
}
