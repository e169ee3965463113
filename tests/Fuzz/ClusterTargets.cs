using System.Buffers;
using System.Buffers.Binary;
using System.IO.Pipelines;
using System.Security.Cryptography;
using System.Text;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model.Entries;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Serialization;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Fuzz;

/// <summary>Parsers of what arrives at the ports between nodes and gateways.</summary>
internal static class ClusterTargets
{
    private const string Key = "a key of the cluster";
    private const int MacBytes = 16; // of a datagram
    private const int NonceBytes = 32;
    private const int ReplyBytes = NonceBytes + Release.Bytes + SHA256.HashSizeInBytes;
    private const int MaxHelloBytes = 3 + ClusterKey.MaxNameBytes + NonceBytes + Release.Bytes;

    private static readonly DatagramCipher Cipher = new(Encoding.UTF8.GetBytes(Key));
    private static readonly byte[] MacKey = HKDF.DeriveKey(
        HashAlgorithmName.SHA256,
        Encoding.UTF8.GetBytes(Key),
        outputLength: 32,
        info: "datagram/authentication"u8.ToArray()
    );
    private static readonly byte[] Context = Handshake.TranscriptEnd("diststore", []);
    private static readonly PipeOptions Inline = new(
        readerScheduler: PipeScheduler.Inline,
        writerScheduler: PipeScheduler.Inline,
        pauseWriterThreshold: 0,
        useSynchronizationContext: false
    );

    private static readonly Serializer Serializer = new ServiceCollection()
        .AddSerializer()
        .BuildServiceProvider()
        .GetRequiredService<Serializer>();

    /// <summary>
    /// A datagram: as a plain one, as an encrypted one, and as an encrypted one with a valid HMAC. A valid plain one is
    /// exactly what a node writes.
    /// </summary>
    public static bool ParseDatagram(byte[] input)
    {
        bool isRead = DatagramCodec.TryRead(input, out Datagram datagram);
        if (isRead)
        {
            Assert.Equal(input, Written(datagram));
        }

        byte[] buffer = new byte[DatagramCipher.MaxBytes];
        Assert.True(Cipher.Open(input, buffer).IsEmpty, "a datagram was accepted without an HMAC");
        byte[] signed = [.. input, .. HMACSHA256.HashData(MacKey, input).AsSpan(0, MacBytes)];
        Assert.InRange(Cipher.Open(signed, buffer).Length, 0, input.Length);
        if (isRead)
        {
            byte[] encrypted = Cipher.Seal(input, buffer).ToArray();
            Assert.Equal(input, Cipher.Open(encrypted, buffer).ToArray());
        }

        return isRead;
    }

    /// <summary>
    /// The start of a connection: as it is, as a hello with a valid HMAC, and as the response of a server. Only a valid
    /// hello gets a response, and nobody gets further without the key.
    /// </summary>
    public static bool ParseHandshake(byte[] input)
    {
        Assert.Equal(0, Accept(input, ClusterPort.Silo));
        Assert.Equal(0, Accept(input, ClusterPort.Gateway));
        PeerIdentity identity = ClusterKey.IdentityOf(Key, PeerRole.Node, "a");
        Fail(input, pipe =>
            Handshake.ConnectAsync(
                pipe,
                ClusterPort.Silo,
                identity,
                ProductVersion.Release,
                Context,
                CancellationToken.None
            )
        );
        if (input.Length > MaxHelloBytes)
        {
            return false;
        }

        // The fields: port, role, length of the name, name, nonce, release.
        bool isComplete = input.Length > 2 && input.Length == 3 + input[2] + NonceBytes + Release.Bytes;
        var port = (ClusterPort)(input.Length > 0 ? input[0] : 0);
        PeerRole role = port == ClusterPort.Silo ? PeerRole.Node : PeerRole.Gateway;
        bool isValid = isComplete && port is ClusterPort.Silo or ClusterPort.Gateway && input[1] == (byte)role;
        byte[] length = new byte[sizeof(ushort)];
        BinaryPrimitives.WriteUInt16BigEndian(length, (ushort)(input.Length + SHA256.HashSizeInBytes));
        byte[] hello = [.. "DSC1"u8, .. length, .. input];
        byte[] key = ClusterKey.Derive(Key, role, isComplete ? Encoding.UTF8.GetString(input.AsSpan(3, input[2])) : "");
        byte[] signed = [.. hello, .. HMACSHA256.HashData(key, (byte[])[.. "hello"u8, .. hello]), .. input];
        Assert.Equal(
            isValid ? ReplyBytes : 0,
            Accept(signed, port == ClusterPort.Silo ? ClusterPort.Silo : ClusterPort.Gateway)
        );
        return isValid;
    }

    /// <summary>An entry in a message between nodes, from its length on. It survives being written again.</summary>
    public static bool ParseEntry(byte[] input)
    {
        const byte LengthPrefixed = 0x40; // the header of the field
        Entry? entry;
        try
        {
            entry = Serializer.Deserialize<Entry>([LengthPrefixed, .. input]);
        }
        catch (Exception exception) when (exception is not (OutOfMemoryException or NullReferenceException))
        {
            // Orleans closes the connection.
            return false;
        }

        Assert.NotNull(entry);
        Assert.True(
            entry.Equals(Serializer.Deserialize<Entry>(Serializer.SerializeToArray(entry))),
            "the entry has changed"
        );
        return true;
    }

    /// <summary>The length of a base in two bytes, and a patch of it. The value survives being patched again.</summary>
    public static bool ParsePatch(byte[] input)
    {
        if (input is not [var high, var low, .. var patch])
        {
            return false;
        }

        byte[] former = [.. Enumerable.Range(0, (high << 8) | low).Select(static i => (byte)(i * i / 7))];
        byte[] value;
        try
        {
            value = ValuePatch.Apply(former, patch);
        }
        catch (InvalidDataException)
        {
            return false;
        }

        Assert.Equal(ValuePatch.LengthOf(patch), value.Length);
        if (ValuePatch.Between(baseSequence: 1, former, value) is { } again)
        {
            Assert.True(value.SequenceEqual(ValuePatch.Apply(former, again)), "the value has changed");
        }

        return true;
    }

    private static byte[] Written(Datagram datagram)
    {
        byte[] to = new byte[DatagramCodec.MaxBytes];
        (ulong sender, ulong id) = (datagram.Sender, datagram.RequestId);
        int length = datagram.Type switch
        {
            DatagramType.WhoHas => DatagramCodec.WriteWhoHas(
                to,
                sender,
                id,
                datagram.Key!,
                datagram.IsForLocalOnly,
                datagram.AsksEveryNode
            ),
            DatagramType.Invalidation => DatagramCodec.WriteInvalidation(
                to,
                sender,
                id,
                datagram.Changes.AsSpan(),
                out _
            ),
            _ => DatagramCodec.WriteResponse(to, sender, id, datagram.Type),
        };
        return to[..length];
    }

    private static int Accept(byte[] sent, ClusterPort port) =>
        Fail(sent, pipe =>
            Handshake.AcceptAsync(pipe, port, [Key], ProductVersion.Release, Context, CancellationToken.None)
        );

    // Runs one end of a handshake, which must fail in the documented way. Returns the number of bytes that it has sent.
    private static int Fail(byte[] received, Func<IDuplexPipe, Task> run)
    {
        var input = new Pipe(Inline);
        var output = new Pipe(Inline);
        input.Writer.Write(received);
        input.Writer.Complete();
        Task running = run(new Duplex(input.Reader, output.Writer));
        Assert.True(running.IsCompleted, "the handshake waits after the end of the connection");
        Assert.IsType<HandshakeException>(running.Exception?.InnerException);
        output.Writer.Complete();
        return output.Reader.TryRead(out ReadResult sent) ? (int)sent.Buffer.Length : 0;
    }

    private sealed record Duplex(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}
