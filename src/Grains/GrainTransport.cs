using System.Collections.Concurrent;
using Diststore.Contracts;
using Diststore.Core.Model.Protocol;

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
public sealed class GrainTransport : ITransport
{
    private readonly IGrainFactory _grains;
    private readonly ClusterMembers _members;
    private readonly IDatagrams _datagrams;
    private readonly ConcurrentDictionary<string, IPeer> _peers = new(StringComparer.Ordinal); // one for each node seen

    /// <summary>Creates the transport.</summary>
    public GrainTransport(IGrainFactory grains, ClusterMembers members, IDatagrams datagrams)
    {
        _grains = grains;
        _members = members;
        _datagrams = datagrams;

        // There is only one registry grain, and its key is 0.
        Registry = grains.GetGrain<IMasterRegistryGrain>(0);
    }

    /// <inheritdoc/>
    public IReadOnlyList<string> Members => _members.Current.Names;

    /// <inheritdoc/>
    public IRegistry Registry { get; }

    /// <inheritdoc/>
    public IPeer Peer(string node)
    {
        ThrowIfNotLive(node);
        return _peers.GetOrAdd(node, static (name, grains) => grains.GetGrain<IPeerGrain>(name), _grains);
    }

    /// <inheritdoc/>
    public IPeer PeerThrough(string relay, string node)
    {
        ThrowIfNotLive(relay);
        return _grains.GetGrain<IRelayGrain>(RelayGrain.KeyOf(relay, node));
    }

    /// <inheritdoc/>
    public void Multicast(ReadOnlySpan<byte> datagram) => _datagrams.Multicast(datagram);

    /// <inheritdoc/>
    public void Send(string node, ReadOnlySpan<byte> datagram) => _datagrams.Send(node, datagram);

    // Without this check, Orleans would log an error for each call to a node that has left.
    private void ThrowIfNotLive(string node)
    {
        if (_members.Current.FindSilo(node) is null)
        {
            throw new NodeNotFoundException($"There is no live node '{node}'.");
        }
    }
}
