using System.Net;
using Diststore.Core.Replication;

namespace Diststore.Silo.Settings;

/// <summary>The settings of a node and of what connects it to this process, its silo and its disk.</summary>
internal sealed record HostedNodeSettings
{
    /// <summary>The settings of the node itself.</summary>
    public required NodeSettings Node { get; init; }

    /// <summary>The node's name.</summary>
    public string Name => Node.Name;

    /// <summary>The name of the cluster. Data of another one is refused.</summary>
    public required string ClusterId { get; init; }

    /// <summary>The data directory.</summary>
    public required string DataPath { get; init; }

    /// <summary>Memory for caches of the data directory, in bytes.</summary>
    public required long DataCacheBytes { get; init; }

    /// <summary>
    /// Where the node sends and receives datagrams. The port must be that of the silo, by which other nodes know the
    /// sender.
    /// </summary>
    public required IPEndPoint Endpoint { get; init; }

    /// <summary>
    /// The multicast group of the nodes; <see langword="null"/> if they send to each other one by one.
    /// </summary>
    public IPEndPoint? Group { get; init; }
}
