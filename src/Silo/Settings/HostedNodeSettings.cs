using System.Net;
using Diststore.Core.Replication;

namespace Diststore.Silo.Settings;

/// <summary>The settings of a node, of its store and of its UDP sockets.</summary>
internal sealed record HostedNodeSettings
{
    /// <summary>The settings of the node itself.</summary>
    public required NodeSettings Node { get; init; }

    /// <summary>The node's name.</summary>
    public string Name => Node.Name;

    /// <summary>The name of the cluster (<c>Cluster:Id</c>). The node refuses a store of another cluster.</summary>
    public required string ClusterId { get; init; }

    /// <summary>The data directory.</summary>
    public required string DataPath { get; init; }

    /// <summary>Memory for caches of the data directory, in bytes.</summary>
    public required long DataCacheBytes { get; init; }

    /// <summary>
    /// The endpoint for the node's datagrams. Its port must be the silo's port, because other nodes identify the sender
    /// of a datagram by its endpoint.
    /// </summary>
    public required IPEndPoint Endpoint { get; init; }

    /// <summary>
    /// The multicast group of the nodes; <see langword="null"/> if they use only unicast.
    /// </summary>
    public IPEndPoint? Group { get; init; }
}
