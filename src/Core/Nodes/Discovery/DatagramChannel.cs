using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Nodes.Discovery;

/// <summary>Sends and reads the datagrams of a node. Thread-safe.</summary>
internal sealed class DatagramChannel(
    string name,
    IReadOnlyList<ReadOnlyMemory<byte>> clusterKeys,
    ITransport transport
)
{
    // The first key signs, and every key is accepted. An empty key means that datagrams have no HMAC.
    private readonly ReadOnlyMemory<byte>[] _keys =
        clusterKeys.Count == 0 ? [ReadOnlyMemory<byte>.Empty] : [.. clusterKeys];
    private readonly ulong _sender = DatagramCodec.SenderOf(name);

    public void SendWhoHas(ulong requestId, string key, bool includingLocalOnly, bool asksEveryNode)
    {
        Span<byte> datagram = stackalloc byte[DatagramCodec.MaxBytes];
        int length = DatagramCodec.WriteWhoHas(
            datagram,
            _keys[0].Span,
            _sender,
            requestId,
            key,
            includingLocalOnly,
            asksEveryNode
        );
        transport.Multicast(datagram[..length]);
    }

    public void SendResponse(string node, ulong requestId, DatagramType type)
    {
        Span<byte> datagram = stackalloc byte[DatagramCodec.MaxBytes];
        int length = DatagramCodec.WriteResponse(datagram, _keys[0].Span, _sender, requestId, type);
        transport.Send(node, datagram[..length]);
    }

    /// <summary>Sends the changed keys of a batch to all nodes, in as many datagrams as necessary.</summary>
    public void SendInvalidation(Batch batch)
    {
        if (transport.Members.Count < 2)
        {
            return;
        }

        Span<byte> datagram = stackalloc byte[DatagramCodec.MaxBytes];
        ChangedKey[] changes = [.. batch.Changes];
        ReadOnlySpan<ChangedKey> rest = changes;
        while (!rest.IsEmpty)
        {
            int length = DatagramCodec.WriteInvalidation(
                datagram,
                _keys[0].Span,
                _sender,
                requestId: 0,
                rest,
                out int written
            );
            transport.Multicast(datagram[..length]);
            rest = rest[written..];
        }
    }

    /// <summary>Reads a datagram from a node. Returns false if it is invalid or names another sender.</summary>
    public bool TryRead(string node, ReadOnlySpan<byte> bytes, out Datagram datagram)
    {
        foreach (ReadOnlyMemory<byte> key in _keys)
        {
            if (DatagramCodec.TryRead(bytes, key.Span, out datagram))
            {
                return datagram.Sender == DatagramCodec.SenderOf(node);
            }
        }

        datagram = default;
        return false;
    }
}
