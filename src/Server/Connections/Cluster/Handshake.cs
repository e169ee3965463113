using System.Buffers;
using System.Buffers.Binary;
using System.IO.Pipelines;
using System.Security.Cryptography;
using System.Text;

namespace Diststore.Server.Connections.Cluster;

/// <summary>
/// A port for connections inside the cluster. A handshake names its port, and is not valid for another port.
/// </summary>
public enum ClusterPort
{
    /// <summary>The port for calls between nodes.</summary>
    Silo = 1,

    /// <summary>The port for gateways.</summary>
    Gateway = 2,

    /// <summary>The port for nodes that read or change the cluster metadata.</summary>
    Voter = 3,
}

/// <summary>A handshake failed.</summary>
/// <param name="message">The reason, as the rest of a sentence that begins with "The peer".</param>
/// <param name="inner">The error of the connection, if there is one.</param>
public sealed class HandshakeException(string message, Exception? inner = null) : IOException(message, inner)
{
    /// <summary>True if the peer has the key, but another <see cref="Release.Protocol"/>.</summary>
    public bool IsOtherProtocol { get; init; }
}

/// <summary>
/// The handshake at the start of each connection inside the cluster. Both ends prove that they have the key K. The
/// handshake runs inside <see cref="ClusterTls"/>, which protects the bytes that follow.
/// <code>
/// client: "DSC1" length port role name nonce release HMAC(K, "hello" + all of these)
/// server: nonce release HMAC(K, "server" + T)
/// client: HMAC(K, "client" + T)
/// </code>
/// The client is the process that opens the connection, and its first message is the "hello". K is the key for the
/// client's role and name. The server derives K from the cluster key. T is the transcript: the hello, the server's
/// nonce and <see cref="Release"/>, the cluster's name, and the hash of the server's certificate. So a process in the
/// middle fails, because it has another certificate. A client without K gets no reply. These messages must keep their
/// layout in all releases. Otherwise a process could not tell another protocol number from another key.
/// </summary>
internal static class Handshake
{
    /// <summary>The reason for a client that begins with another protocol.</summary>
    public const string NoHello = "sent no handshake, so it probably has no cluster key";

    /// <summary>The reason for a connection that the client has closed early.</summary>
    public const string GaveUp = "did not wait for the handshake; its machine or this one may lack processor time";

    private const int HashBytes = SHA256.HashSizeInBytes;
    private const int NonceBytes = 32;
    private const int HeaderBytes = 6; // magic and length
    private const int NameOffset = 3; // after the header: one byte each for port, role and length of the name
    private const int FixedBytes = NameOffset + NonceBytes + Release.Bytes + HashBytes; // without header and name
    private const int ReplyBytes = NonceBytes + Release.Bytes + HashBytes;

    private static ReadOnlySpan<byte> Magic => "DSC1"u8;

    /// <summary>Opens a connection as the client.</summary>
    /// <exception cref="HandshakeException">The server refuses, lacks the key, or has another protocol.</exception>
    public static async Task ConnectAsync(
        IDuplexPipe transport,
        ClusterPort port,
        PeerIdentity identity,
        Release own,
        ReadOnlyMemory<byte> transcriptEnd,
        CancellationToken cancellationToken
    )
    {
        const string NoReply = "closed the connection: it has another cluster key, or did not wait. See its log";
        byte[] hello = CreateHello(port, identity, own);
        await WriteAsync(transport.Output, hello, cancellationToken);
        byte[] reply = await ReadAsync(transport.Input, ReplyBytes, NoReply, cancellationToken);
        byte[] transcript = [.. hello, .. reply[..^HashBytes], .. transcriptEnd.Span];
        if (!IsValidMac(identity.Key, "server"u8, transcript, reply.AsSpan(^HashBytes..)))
        {
            throw new HandshakeException(
                "does not have the cluster key, belongs to a cluster of another name, or another process answers for it"
            );
        }

        RequireSameProtocol(own, Release.Read(reply.AsSpan(NonceBytes)));
        await WriteAsync(transport.Output, ComputeMac(identity.Key, "client"u8, transcript), cancellationToken);
    }

    /// <summary>Accepts a connection as the server. Returns the name of the client.</summary>
    /// <exception cref="HandshakeException">The client lacks a key for this port, or has another protocol.</exception>
    public static async Task<string> AcceptAsync(
        IDuplexPipe transport,
        ClusterPort port,
        IReadOnlyList<string> clusterKeys,
        Release own,
        ReadOnlyMemory<byte> transcriptEnd,
        CancellationToken cancellationToken
    )
    {
        byte[] header = await ReadAsync(transport.Input, HeaderBytes, GaveUp, cancellationToken);
        int length = BinaryPrimitives.ReadUInt16BigEndian(header.AsSpan(Magic.Length));
        bool isValidLength = length >= FixedBytes && length <= FixedBytes + ClusterKey.MaxNameBytes;
        if (!header.AsSpan().StartsWith(Magic) || !isValidLength)
        {
            throw new HandshakeException(NoHello);
        }

        byte[] fields = await ReadAsync(transport.Input, length, "broke off the handshake", cancellationToken);
        byte[] hello = [.. header, .. fields];
        (string name, ReadOnlyMemory<byte> key) = VerifyHello(hello, port, clusterKeys);
        byte[] reply = [.. RandomNumberGenerator.GetBytes(NonceBytes), .. own.ToBytes()];
        byte[] transcript = [.. hello, .. reply, .. transcriptEnd.Span];
        await WriteAsync(transport.Output, [.. reply, .. ComputeMac(key, "server"u8, transcript)], cancellationToken);

        // A client with another protocol closes the connection when it has read the reply. If the server refused
        // first, the reset could overtake the reply, and the client would report a wrong key.
        Release client = Release.Read(hello.AsSpan(^(Release.Bytes + HashBytes)..));
        const string NoProof =
            "broke off the handshake: it did not wait, its cluster has another name, or another process answers for it";
        string reasonIfClosed = client.Protocol == own.Protocol ? NoProof : DescribeOtherProtocol(own, client);
        byte[] proof = await ReadAsync(transport.Input, HashBytes, reasonIfClosed, cancellationToken);
        RequireSameProtocol(own, client);
        if (!IsValidMac(key, "client"u8, transcript, proof))
        {
            throw new HandshakeException(NoProof);
        }

        return name;
    }

    /// <summary>Returns the end of the transcript: the cluster's name and the hash of the certificate.</summary>
    public static byte[] TranscriptEnd(string clusterId, ReadOnlySpan<byte> certificateHash)
    {
        byte[] name = Encoding.UTF8.GetBytes(clusterId);
        return [.. EncodeLength(name.Length), .. name, .. EncodeLength(certificateHash.Length), .. certificateHash];
    }

    private static void RequireSameProtocol(Release own, Release peer)
    {
        if (own.Protocol != peer.Protocol)
        {
            throw new HandshakeException(DescribeOtherProtocol(own, peer)) { IsOtherProtocol = true };
        }
    }

    private static string DescribeOtherProtocol(Release own, Release peer) =>
        $"runs version {peer.Version} with protocol {peer.Protocol}, but this process runs version {own.Version} with "
        + $"protocol {own.Protocol}. These cannot form one cluster. Install the same version on all machines";

    private static byte[] CreateHello(ClusterPort port, PeerIdentity identity, Release own)
    {
        byte[] name = Encoding.UTF8.GetBytes(identity.Name);
        byte[] hello =
        [
            .. Magic,
            .. EncodeLength(FixedBytes + name.Length),
            (byte)port,
            (byte)identity.Role,
            checked((byte)name.Length),
            .. name,
            .. RandomNumberGenerator.GetBytes(NonceBytes),
            .. own.ToBytes(),
        ];
        return [.. hello, .. ComputeMac(identity.Key, "hello"u8, hello)];
    }

    // Returns the client's name and the key that has signed the hello, or throws. Until the MAC is checked, the hello's
    // fields are untrusted. They serve only to refuse the hello, or to derive the key from the role and the name.
    private static (string Name, ReadOnlyMemory<byte> Key) VerifyHello(
        ReadOnlySpan<byte> hello,
        ClusterPort port,
        IReadOnlyList<string> clusterKeys
    )
    {
        ReadOnlySpan<byte> fields = hello[HeaderBytes..];
        byte sentPort = fields[0];
        byte sentRole = fields[1];
        int nameLength = fields[2];
        PeerRole role = port == ClusterPort.Gateway ? PeerRole.Gateway : PeerRole.Node;
        if (sentPort != (byte)port || sentRole != (byte)role || fields.Length != FixedBytes + nameLength)
        {
            throw new HandshakeException(
                sentRole == (byte)PeerRole.Gateway ? "has only a gateway's key" : "sent a handshake for another port"
            );
        }

        string name = Encoding.UTF8.GetString(fields.Slice(NameOffset, nameLength));
        foreach (string clusterKey in clusterKeys)
        {
            byte[] key = ClusterKey.Derive(clusterKey, role, name);
            if (IsValidMac(key, "hello"u8, hello[..^HashBytes], hello[^HashBytes..]))
            {
                return (name, key);
            }
        }

        throw new HandshakeException("has another cluster key");
    }

    private static byte[] EncodeLength(int length)
    {
        byte[] bytes = new byte[sizeof(ushort)];
        BinaryPrimitives.WriteUInt16BigEndian(bytes, checked((ushort)length));
        return bytes;
    }

    private static byte[] ComputeMac(ReadOnlyMemory<byte> key, ReadOnlySpan<byte> label, ReadOnlySpan<byte> message) =>
        HMACSHA256.HashData(key.Span, [.. label, .. message]);

    private static bool IsValidMac(
        ReadOnlyMemory<byte> key,
        ReadOnlySpan<byte> label,
        ReadOnlySpan<byte> message,
        ReadOnlySpan<byte> mac
    ) => CryptographicOperations.FixedTimeEquals(ComputeMac(key, label, message), mac);

    private static async Task WriteAsync(PipeWriter writer, byte[] bytes, CancellationToken cancellationToken)
    {
        FlushResult flushed = await writer.WriteAsync(bytes, cancellationToken);
        if (flushed.IsCompleted)
        {
            throw new HandshakeException("broke off the handshake");
        }
    }

    private static async ValueTask<byte[]> ReadAsync(
        PipeReader reader,
        int length,
        string reasonIfClosed,
        CancellationToken cancellationToken
    )
    {
        ReadResult read;
        try
        {
            read = await reader.ReadAtLeastAsync(length, cancellationToken);
        }
        catch (IOException exception)
        {
            throw new HandshakeException(reasonIfClosed, exception); // a peer that refuses resets the connection
        }

        if (read.Buffer.Length < length)
        {
            throw new HandshakeException(
                read.IsCanceled ? "was not served, because this process is stopping" : reasonIfClosed
            );
        }

        ReadOnlySequence<byte> bytes = read.Buffer.Slice(0, length);
        byte[] copy = bytes.ToArray();
        reader.AdvanceTo(bytes.End);
        return copy;
    }
}
