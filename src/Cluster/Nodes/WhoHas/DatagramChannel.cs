using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>Sends and reads the datagrams of a node. Thread-safe.</summary>
internal sealed class DatagramChannel(
    string name,
    IReadOnlyList<ReadOnlyMemory<byte>> clusterKeys,
    ITransport transport
)
{
    // This node sends with the first cipher, and accepts all of them. Without any, datagrams are plain.
    private readonly DatagramCipher[] _ciphers = [.. clusterKeys.Select(static key => new DatagramCipher(key))];
    private readonly ulong _ownSenderId = DatagramCodec.SenderOf(name);
    private long _unicastRounds; // interlocked

    public void SendWhoHas(WhoHasQuery query, bool byMulticast)
    {
        Span<byte> datagram = stackalloc byte[DatagramCodec.MaxBytes];
        int length = DatagramCodec.WriteWhoHas(
            datagram,
            _ownSenderId,
            query.Id,
            query.Key,
            query.IsForLocalOnly,
            query.AsksEveryNode
        );
        SendToAll(datagram[..length], byMulticast);
    }

    /// <summary>Responds to a node's who-has query. The <paramref name="type"/> is the answer.</summary>
    public void SendResponse(string node, ulong requestId, DatagramType type)
    {
        Span<byte> datagram = stackalloc byte[DatagramCodec.MaxBytes];
        int length = DatagramCodec.WriteResponse(datagram, _ownSenderId, requestId, type);
        transport.Send(node, Seal(datagram[..length], stackalloc byte[DatagramCipher.MaxBytes]));
    }

    /// <summary>Sends as many of the first changes to all nodes as fit into one datagram. Returns their number.</summary>
    public int SendInvalidation(ReadOnlySpan<ChangedKey> changes, bool byMulticast)
    {
        Span<byte> datagram = stackalloc byte[DatagramCodec.MaxBytes];
        int length = DatagramCodec.WriteInvalidation(
            datagram,
            _ownSenderId,
            requestId: 0,
            changes,
            out int writtenChanges
        );
        SendToAll(datagram[..length], byMulticast);
        return writtenChanges;
    }

    /// <summary>
    /// Reads a datagram from <paramref name="node"/>. Returns false if the datagram is invalid or names another sender.
    /// </summary>
    public bool TryRead(string node, ReadOnlySpan<byte> bytes, out Datagram datagram)
    {
        ReadOnlySpan<byte> plain = Open(bytes, stackalloc byte[DatagramCipher.MaxBytes]);
        return DatagramCodec.TryRead(plain, out datagram) && datagram.Sender == DatagramCodec.SenderOf(node);
    }

    private ReadOnlySpan<byte> Seal(ReadOnlySpan<byte> plain, Span<byte> buffer) =>
        _ciphers.Length == 0 ? plain : _ciphers[0].Seal(plain, buffer);

    // Returns no bytes if no cluster key fits.
    private ReadOnlySpan<byte> Open(ReadOnlySpan<byte> datagram, Span<byte> buffer)
    {
        foreach (DatagramCipher cipher in _ciphers)
        {
            ReadOnlySpan<byte> plain = cipher.Open(datagram, buffer);
            if (!plain.IsEmpty)
            {
                return plain;
            }
        }

        return _ciphers.Length == 0 ? datagram : [];
    }

    private void SendToAll(ReadOnlySpan<byte> plain, bool byMulticast)
    {
        ReadOnlySpan<byte> datagram = Seal(plain, stackalloc byte[DatagramCipher.MaxBytes]);
        if (byMulticast)
        {
            transport.Multicast(datagram);
            return;
        }

        // The first receiver changes. Otherwise the same node would always answer first, and serve every fetch.
        IReadOnlyList<string> members = transport.Members;
        long first = Interlocked.Increment(ref _unicastRounds);
        for (int i = 0; i < members.Count; i++)
        {
            string member = members[(int)((first + i) % members.Count)];
            if (member != name)
            {
                transport.Send(member, datagram);
            }
        }
    }
}
