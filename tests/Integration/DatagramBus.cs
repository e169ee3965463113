using System.Collections.Concurrent;
using Diststore.Core.Nodes;
using Diststore.Core.Nodes.Discovery;
using Diststore.Grains;

namespace Diststore.Integration.Tests;

/// <summary>Delivers datagrams between the nodes of a test at once.</summary>
internal sealed class DatagramBus
{
    private readonly ConcurrentDictionary<string, Node> _nodes = new();

    /// <summary>All datagrams that were sent, with the name of their sender.</summary>
    private ConcurrentQueue<(string Sender, Datagram Datagram)> Sent { get; } = new();

    /// <summary>Returns whether a node has asked who has a key, and another has answered that it has.</summary>
    public bool HasFoundHolder(string node, string key)
    {
        IEnumerable<ulong> queries = Sent.Where(sent => sent.Sender == node && sent.Datagram.Key == key)
            .Where(sent => sent.Datagram.Type == DatagramType.WhoHas)
            .Select(sent => sent.Datagram.RequestId);
        return Sent.Any(sent => sent.Datagram.Type == DatagramType.Have && queries.Contains(sent.Datagram.RequestId));
    }

    public void Join(Node node) => _nodes[node.Name] = node;

    public void Cut(string name) => _nodes.TryRemove(name, out _);

    public IDatagrams For(string name) => new Port(this, name);

    private sealed class Port(DatagramBus bus, string name) : IDatagrams
    {
        public void Multicast(ReadOnlySpan<byte> datagram)
        {
            Record(datagram);
            foreach ((string other, Node node) in bus._nodes)
            {
                if (other != name)
                {
                    node.ReceiveDatagram(name, datagram);
                }
            }
        }

        public void Send(string node, ReadOnlySpan<byte> datagram)
        {
            Record(datagram);
            if (bus._nodes.TryGetValue(node, out Node? target))
            {
                target.ReceiveDatagram(name, datagram);
            }
        }

        private void Record(ReadOnlySpan<byte> bytes)
        {
            if (DatagramCodec.TryRead(bytes, out Datagram datagram))
            {
                bus.Sent.Enqueue((name, datagram));
            }
        }
    }
}
