namespace Diststore.Core.Model.Protocol;

/// <summary>
/// Connects the nodes. Calls and datagrams may be lost, late or out of order. Only datagrams may be duplicated.
/// </summary>
public interface ITransport
{
    /// <summary>The names of all live nodes, this one included, in ordinal order.</summary>
    IReadOnlyList<string> Members { get; }

    /// <summary>The registry.</summary>
    IRegistry Registry { get; }

    /// <summary>
    /// Returns the node of that name. If no live node has the name, this method or a call on the result throws
    /// <see cref="NodeNotFoundException"/>, and nothing was sent. After any other exception the outcome is unknown.
    /// </summary>
    PeerCalls Node(string node);

    /// <summary>
    /// Returns <paramref name="node"/> as it is reached through <paramref name="relay"/>. The relay passes each call on
    /// unchanged, once and directly. Exceptions mean the same as with <see cref="Node"/>.
    /// </summary>
    PeerCalls NodeThrough(string relay, string node);

    /// <summary>
    /// Makes a call that can be large or slow. It travels as many short calls, so it holds up no other message, and
    /// fails only if one of those gets no reply. Exceptions mean the same as with <see cref="Node"/>.
    /// </summary>
    /// <param name="node">The called node.</param>
    /// <param name="request">The argument of <see cref="PeerCalls.CallAsync"/>.</param>
    Task<TReply> CallInChunksAsync<TReply>(PeerCalls node, object request);

    /// <summary>Sends a datagram to all other nodes by multicast. It may be lost.</summary>
    void Multicast(ReadOnlySpan<byte> datagram);

    /// <summary>Sends a datagram to one node. Never fails, but the datagram may be lost.</summary>
    void Send(string node, ReadOnlySpan<byte> datagram);
}

/// <summary>No live node has the name. The call was not sent, and nothing was done.</summary>
[GenerateSerializer, Alias("diststore.nodenotfoundexception")]
public sealed class NodeNotFoundException : Exception
{
    /// <summary>Creates an exception without a message, for serializers.</summary>
    public NodeNotFoundException() { }

    /// <summary>Creates an exception with a message.</summary>
    public NodeNotFoundException(string message)
        : base(message) { }
}
