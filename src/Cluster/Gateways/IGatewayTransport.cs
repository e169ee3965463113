using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Gateways;

/// <summary>Connects a gateway to nodes. Thread-safe.</summary>
/// <typeparam name="TNode">The type through which the gateway calls a node.</typeparam>
internal interface IGatewayTransport<TNode>
{
    /// <summary>The names in <c>Cluster:Join</c> with their addresses or errors, for log messages.</summary>
    string JoinDescription { get; }

    /// <summary>The number of entries in <c>Cluster:Join</c>. A name counts once, whatever it resolves to.</summary>
    int JoinCount { get; }

    /// <summary>Returns the current endpoints of <c>Cluster:Join</c>. Does not throw.</summary>
    Task<string[]> ResolveJoinAsync();

    /// <summary>Opens a connection, or throws. May keep trying until it is cancelled.</summary>
    /// <param name="endpoint">The node's <c>address:port</c> for gateways.</param>
    /// <param name="onRetry">Receives the failure of each attempt that is repeated.</param>
    /// <param name="cancellationToken">Ends the attempts.</param>
    Task<INodeConnection<TNode>> ConnectAsync(
        string endpoint,
        Action<Exception> onRetry,
        CancellationToken cancellationToken
    );
}

/// <summary>A connection to one incarnation of one node. It never reconnects. Thread-safe.</summary>
/// <typeparam name="TNode">The type through which the gateway calls a node.</typeparam>
internal interface INodeConnection<out TNode> : IAsyncDisposable
{
    /// <summary>Cancelled when the connection has dropped.</summary>
    CancellationToken Lost { get; }

    /// <summary>
    /// The timestamp of the last bytes that have arrived. A part of a reply counts, because a long one delays the
    /// replies to polls.
    /// </summary>
    long ReceivedAt { get; }

    /// <summary>
    /// Polls the connected node. It replies as soon as it knows a higher epoch, or else after
    /// <see cref="MemberList.PollWait"/>. It leaves out the members if they have the known version.
    /// </summary>
    Task<MemberList> PollAsync(long knownEpoch, long? knownVersion);

    /// <summary>Returns a node by its name. The connected node forwards the calls for any other node.</summary>
    TNode GetNode(string name);
}
