using System.Collections.Concurrent;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Grains;

namespace Diststore.Integration.Tests;

/// <summary>A datagram that a node has sent.</summary>
/// <param name="Receiver">The name of a node, or <see cref="DatagramTap.Group"/>.</param>
/// <param name="Datagram">The content.</param>
internal sealed record SentDatagram(string Receiver, Datagram Datagram);

/// <summary>Records the datagrams of one node, and passes them on to its sockets. Thread-safe.</summary>
internal sealed class DatagramTap(IDatagrams sockets) : IDatagrams
{
    /// <summary>The receiver of a multicast.</summary>
    public const string Group = "the multicast group";

    private readonly ConcurrentQueue<SentDatagram> _sent = new();
    private volatile bool _dropsUnicast;

    /// <summary>Drops all further datagrams for single nodes, such as the answers to who-has queries.</summary>
    public void DropUnicast() => _dropsUnicast = true;

    /// <summary>Returns the who-has queries for a key that the node has sent.</summary>
    public IEnumerable<SentDatagram> QueriesFor(string key) => _sent.Where(sent => sent.Datagram.Key == key);

    /// <summary>Returns the node's answers to a query.</summary>
    public IEnumerable<SentDatagram> AnswersTo(SentDatagram query) =>
        _sent.Where(sent => sent.Datagram.RequestId == query.Datagram.RequestId);

    public void Multicast(ReadOnlySpan<byte> datagram)
    {
        Record(Group, datagram);
        sockets.Multicast(datagram);
    }

    public void Send(string node, ReadOnlySpan<byte> datagram)
    {
        if (!_dropsUnicast)
        {
            Record(node, datagram);
            sockets.Send(node, datagram);
        }
    }

    private void Record(string receiver, ReadOnlySpan<byte> bytes)
    {
        if (DatagramCodec.TryRead(bytes, out Datagram datagram))
        {
            _sent.Enqueue(new SentDatagram(receiver, datagram));
        }
    }
}
