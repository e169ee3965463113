using System.Collections.Immutable;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>The type of a datagram. Append only: the numbers are on the wire.</summary>
internal enum DatagramType : byte
{
    /// <summary>A query for a key, sent to all nodes.</summary>
    WhoHas = 1,

    /// <summary>A response: the sender can serve the key.</summary>
    Have = 2,

    /// <summary>A response: the sender has the key as a local-only entry.</summary>
    HaveLocal = 3,

    /// <summary>
    /// A response of an in-sync master: it does not have the key. That is only a hint; "not found" needs a call to the
    /// primary.
    /// </summary>
    None = 4,

    /// <summary>Keys that have changed. Older cached entries can be dropped. Without keys, a heartbeat.</summary>
    Invalidation = 5,

    /// <summary>A response: the sender has local-only entries, but not this key.</summary>
    LacksLocalKey = 6,
}

/// <summary>A parsed datagram. <see cref="DatagramCodec"/> describes the format.</summary>
/// <param name="Type">The type. It determines which of the properties below are set.</param>
/// <param name="Sender">
/// The id of the sending node, a hash of its name. See <see cref="DatagramCodec.SenderOf"/>.
/// </param>
/// <param name="RequestId">The id of the query. Responses repeat it.</param>
internal readonly record struct Datagram(DatagramType Type, ulong Sender, ulong RequestId)
{
    /// <summary>The key of a <see cref="DatagramType.WhoHas"/>.</summary>
    public string? Key { get; init; }

    /// <summary>True if a <see cref="DatagramType.WhoHas"/> is for a local-only entry.</summary>
    public bool IsForLocalOnly { get; init; }

    /// <summary>True if every node should handle a <see cref="DatagramType.WhoHas"/>, not only a sample.</summary>
    public bool AsksEveryNode { get; init; }

    /// <summary>The changes in an <see cref="DatagramType.Invalidation"/>; otherwise default.</summary>
    public ImmutableArray<ChangedKey> Changes { get; init; }
}
