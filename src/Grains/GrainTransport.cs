using System.Collections.Concurrent;
using Diststore.Contracts;
using Diststore.Core.Model.Protocol;
using Orleans.Serialization;

namespace Diststore.Grains;

/// <summary>Sends datagrams between nodes. Methods never throw, and any datagram can be lost.</summary>
public interface IDatagrams
{
    /// <summary>Sends to every other node.</summary>
    void Multicast(ReadOnlySpan<byte> datagram);

    /// <summary>Sends to one node.</summary>
    void Send(string node, ReadOnlySpan<byte> datagram);
}

/// <summary>Implements <see cref="ITransport"/> with grain calls and the datagrams of the silo.</summary>
public sealed class GrainTransport(
    IGrainFactory grains,
    ClusterMembers members,
    IDatagrams datagrams,
    Serializer serializer
) : ITransport
{
    // _nodes is cleared at this size. Otherwise it would grow as long as nodes come and go under new names.
    private const int MaxNames = 4096;

    private readonly ConcurrentDictionary<string, PeerCalls> _nodes = new();

    /// <inheritdoc/>
    public IReadOnlyList<string> Members => members.Current.Names;

    /// <inheritdoc/>
    /// <remarks>There is only one registry grain, and its key is 0.</remarks>
    public IRegistry Registry { get; } = grains.GetGrain<IMasterRegistryGrain>(0);

    /// <inheritdoc/>
    public PeerCalls Node(string node)
    {
        ThrowIfNotLive(node);
        if (_nodes.TryGetValue(node, out PeerCalls? known))
        {
            return known;
        }

        if (_nodes.Count >= MaxNames)
        {
            _nodes.Clear();
        }

        var peer = grains.GetGrain<IPeerGrain>(node);
        var admin = grains.GetGrain<IAdminGrain>(node);
        return _nodes.GetOrAdd(node, new PeerCalls(peer, peer, peer, peer, admin, grains.GetGrain<INodeGrain>(node)));
    }

    /// <inheritdoc/>
    public PeerCalls NodeThrough(string relay, string node)
    {
        ThrowIfNotLive(relay);
        return PeerCalls.Of(grains.GetGrain<IRelayGrain>(RelayGrain.KeyOf(relay, node)));
    }

    /// <inheritdoc/>
    public Task<TReply> CallInChunksAsync<TReply>(PeerCalls node, object request) =>
        ChunkedCalls.CallAsync<TReply>(serializer, ((IPeerCallsGrain)node.Peer).ExchangeChunkAsync, request);

    /// <inheritdoc/>
    public void Multicast(ReadOnlySpan<byte> datagram) => datagrams.Multicast(datagram);

    /// <inheritdoc/>
    public void Send(string node, ReadOnlySpan<byte> datagram) => datagrams.Send(node, datagram);

    // Without this check, Orleans would log an error for each call to a node that has left.
    private void ThrowIfNotLive(string node)
    {
        if (members.Current.FindSilo(node) is null)
        {
            throw new NodeNotFoundException($"There is no live node '{node}'.");
        }
    }
}
