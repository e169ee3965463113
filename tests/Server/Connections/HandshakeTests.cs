using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using CsCheck;
using Diststore.Server.Connections.Cluster;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Tests.Connections;

/// <summary>The handshake of connections inside the cluster, over pipes.</summary>
public sealed class HandshakeTests
{
    private const string Key = "the cluster's key";
    private const string OtherKey = "the key of others";

    private static readonly PeerIdentity Node = ClusterKey.IdentityOf(Key, PeerRole.Node, "a");
    private static readonly PeerIdentity Gateway = ClusterKey.ParseSetting(
        ClusterKey.GatewayKey([Key], "web"),
        PeerRole.Gateway,
        "ignored"
    )!;
    private static readonly Release Own = new(Protocol: 1, "0.3.0+0123456789ab");
    private static readonly byte[] Context = Handshake.TranscriptEnd("diststore", [1, 2, 3]);

    [Fact]
    public async Task Nodes_and_gateways_with_their_keys_are_accepted()
    {
        Assert.Equal("a", await ConnectAsync(ClusterPort.Silo, Node, [Key], Context));
        Assert.Equal("web", await ConnectAsync(ClusterPort.Gateway, Gateway, [Key], Context));
    }

    [Fact]
    public async Task A_key_can_be_replaced_in_three_steps()
    {
        string[][] steps =
        [
            [OtherKey],
            [OtherKey, Key],
            [Key, OtherKey],
            [Key],
        ];
        foreach ((string[] before, string[] after) in steps.Zip(steps.Skip(1)))
        {
            // In each step, machines with the old and with the new setting must reach each other.
            Assert.Equal(
                "a",
                await ConnectAsync(
                    ClusterPort.Silo,
                    ClusterKey.IdentityOf(before[0], PeerRole.Node, "a"),
                    after,
                    Context
                )
            );
            Assert.Equal(
                "a",
                await ConnectAsync(
                    ClusterPort.Silo,
                    ClusterKey.IdentityOf(after[0], PeerRole.Node, "a"),
                    before,
                    Context
                )
            );
            PeerIdentity gateway = ClusterKey.ParseSetting(ClusterKey.GatewayKey(before, "web"), PeerRole.Gateway, "")!;
            Assert.Equal("web", await ConnectAsync(ClusterPort.Gateway, gateway, after, Context));
        }
    }

    public static TheoryData<string, string> Refused =>
        new()
        {
            { "another key", "has another cluster key" },
            { "a gateway's key as a node", "has another cluster key" },
            { "a gateway at the silo port", "has only a gateway's key" },
            { "another gateway's name", "has another cluster key" },
            { "another cluster", "its cluster has another name" },
            { "another certificate", "its cluster has another name" },
        };

    [Theory]
    [MemberData(nameof(Refused))]
    public async Task Others_are_refused(string who, string reason)
    {
        Task<string> connecting = who switch
        {
            "another key" => ConnectAsync(
                ClusterPort.Silo,
                ClusterKey.IdentityOf(OtherKey, PeerRole.Node, "a"),
                [Key],
                Context
            ),
            "a gateway's key as a node" => ConnectAsync(
                ClusterPort.Silo,
                Gateway with
                {
                    Role = PeerRole.Node,
                },
                [Key],
                Context
            ),
            "a gateway at the silo port" => ConnectAsync(ClusterPort.Silo, Gateway, [Key], Context),
            "another gateway's name" => ConnectAsync(
                ClusterPort.Gateway,
                Gateway with
                {
                    Name = "admin",
                },
                [Key],
                Context
            ),
            "another cluster" => ConnectAsync(
                ClusterPort.Silo,
                Node,
                [Key],
                Handshake.TranscriptEnd("other", [1, 2, 3])
            ),
            _ => ConnectAsync(ClusterPort.Silo, Node, [Key], Handshake.TranscriptEnd("diststore", [1, 2, 4])),
        };
        HandshakeException refused = await Assert.ThrowsAsync<HandshakeException>(() => connecting);
        Assert.Contains(reason, refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Another_version_is_accepted_if_it_has_the_same_protocol()
    {
        var (client, server) = Pair();
        Release later = Own with { Version = new string('9', 100) };
        Task connecting = Handshake.ConnectAsync(client, ClusterPort.Silo, Node, later, Context, default);
        Assert.Equal("a", await Handshake.AcceptAsync(server, ClusterPort.Silo, [Key], Own, Context, default));
        await connecting;
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Both_ends_refuse_another_protocol_and_name_both_versions(bool doesClientGoOn)
    {
        var (client, server) = Pair();
        var later = new Release(Protocol: 2, "0.4.0\n");
        Task accepting = Handshake.AcceptAsync(server, ClusterPort.Silo, [Key], Own, Context, default);
        HandshakeException atClient = await Assert.ThrowsAsync<HandshakeException>(() =>
            Handshake.ConnectAsync(client, ClusterPort.Silo, Node, later, Context, default)
        );
        await client.Output.WriteAsync(new byte[doesClientGoOn ? 32 : 0]);
        await client.Output.CompleteAsync();
        HandshakeException atServer = await Assert.ThrowsAsync<HandshakeException>(() => accepting);

        Assert.True(atClient.IsOtherProtocol);
        Assert.Matches(@"^runs version 0.3.0\+0123456789ab with protocol 1, but .* version 0.4.0", atClient.Message);
        Assert.Matches(
            @"^runs version 0.4.0 with protocol 2, but .* 0.3.0\+0123456789ab with protocol 1",
            atServer.Message
        );
    }

    [Fact]
    public async Task A_changed_release_in_the_reply_is_not_believed()
    {
        var (client, middle) = Pair();
        var (relay, server) = Pair();
        Task connecting = Handshake.ConnectAsync(client, ClusterPort.Silo, Node, Own, Context, default);
        Task accepting = Handshake.AcceptAsync(server, ClusterPort.Silo, [Key], Own, Context, default);
        await relay.Output.WriteAsync((await middle.Input.ReadAsync()).Buffer.ToArray());
        byte[] reply = (await relay.Input.ReadAsync()).Buffer.ToArray();
        reply[33]++; // the protocol number follows the nonce
        await middle.Output.WriteAsync(reply);
        await relay.Output.CompleteAsync();

        Assert.False((await Assert.ThrowsAsync<HandshakeException>(() => connecting)).IsOtherProtocol);
        await Assert.ThrowsAsync<HandshakeException>(() => accepting);
    }

    [Fact]
    public async Task A_server_without_the_key_is_refused()
    {
        var (client, server) = Pair();
        Task connecting = Handshake.ConnectAsync(client, ClusterPort.Silo, Node, Own, Context, default);
        await server.Output.WriteAsync(new byte[64 + Release.Bytes]);
        HandshakeException refused = await Assert.ThrowsAsync<HandshakeException>(() => connecting);
        Assert.Contains("does not have the cluster key", refused.Message, StringComparison.Ordinal);
    }

    /// <summary>A refusal can look like a network error.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_connection_that_ends_at_once_names_the_possible_reasons(bool withError)
    {
        IOException? error = withError ? new IOException("the read operation failed") : null;
        var (client, server) = Pair();
        Task connecting = Handshake.ConnectAsync(client, ClusterPort.Silo, Node, Own, Context, default);
        await server.Output.CompleteAsync(error);
        HandshakeException refused = await Assert.ThrowsAsync<HandshakeException>(() => connecting);
        Assert.Contains("has another cluster key", refused.Message, StringComparison.Ordinal);

        (client, server) = Pair();
        await client.Output.CompleteAsync(error);
        refused = await Assert.ThrowsAsync<HandshakeException>(() =>
            Handshake.AcceptAsync(server, ClusterPort.Silo, [Key], Own, Context, default)
        );
        Assert.Contains("may lack processor time", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Damaged_and_foreign_bytes_get_no_byte_back()
    {
        byte[] hello = await ReadHelloAsync(Node);
        Gen<byte[]> damaged = Gen.Select(Gen.Int[0, hello.Length - 1], Gen.Byte[1, 255], (at, change) =>
        {
            byte[] copy = [.. hello];
            copy[at] ^= change;
            return copy;
        });
        Gen<byte[]> cut = Gen.Int[0, hello.Length - 1].Select(length => hello[..length]);
        await Gen.OneOf(damaged, cut, Gen.Byte.Array[0, 600])
            .SampleAsync(async bytes =>
            {
                var (client, server) = Pair();
                Task<string> accepting = Handshake.AcceptAsync(server, ClusterPort.Silo, [Key], Own, Context, default);
                await client.Output.WriteAsync(bytes);
                await client.Output.CompleteAsync();
                await Assert.ThrowsAsync<HandshakeException>(() => accepting);
                Assert.False(client.Input.TryRead(out _));
            });
    }

    [Theory]
    [InlineData("0123456789abcdef", 1)]
    [InlineData("0123456789abcdef, fedcba9876543210", 2)]
    [InlineData("0123456789abcdef,short", 0)]
    [InlineData("0123456789abcdef,0123456789abcdef,0123456789abcdef", 0)]
    [InlineData("gateway:web:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA", 0)]
    public void A_node_takes_one_or_two_cluster_keys(string value, int count) =>
        Assert.Equal(count, ClusterKey.TryParse(value, out IReadOnlyList<string> keys) ? keys.Count : 0);

    [Theory]
    [InlineData("gateway:web:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA", "web")]
    [InlineData("the whole cluster's key", "me")]
    [InlineData("gateway:web:AAAA", null)]
    [InlineData("gateway:web", null)]
    [InlineData("gateway:web:?", null)]
    [InlineData("short", null)]
    public void A_gateway_takes_its_own_key_or_the_cluster_key(string value, string? name) =>
        Assert.Equal(name, ClusterKey.ParseSetting(value, PeerRole.Gateway, "me")?.Name);

    // Returns the name that the server saw. If both ends fail, throws the server's exception.
    private static async Task<string> ConnectAsync(
        ClusterPort port,
        PeerIdentity identity,
        IReadOnlyList<string> keys,
        byte[] context
    )
    {
        var (client, server) = Pair();
        Task connecting = Handshake.ConnectAsync(client, port, identity, Own, context, default);
        Task<string> accepting = Handshake.AcceptAsync(server, port, keys, Own, Context, default);
        if (await Task.WhenAny(connecting, accepting) == accepting)
        {
            await server.Output.CompleteAsync();
        }
        else
        {
            await client.Output.CompleteAsync();
        }

        string name = await accepting;
        await connecting;
        return name;
    }

    private static async Task<byte[]> ReadHelloAsync(PeerIdentity identity)
    {
        var (client, server) = Pair();
        Task connecting = Handshake.ConnectAsync(client, ClusterPort.Silo, identity, Own, Context, default);
        ReadResult read = await server.Input.ReadAsync();
        byte[] hello = read.Buffer.ToArray();
        server.Input.AdvanceTo(read.Buffer.End);
        await server.Output.CompleteAsync();
        await Assert.ThrowsAsync<HandshakeException>(() => connecting);
        Assert.Contains("DSC1", Encoding.Latin1.GetString(hello), StringComparison.Ordinal);
        return hello;
    }

    private static (IDuplexPipe Client, IDuplexPipe Server) Pair()
    {
        Pipe up = new(),
            down = new();
        return (new Ends(down.Reader, up.Writer), new Ends(up.Reader, down.Writer));
    }

    private sealed record Ends(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}
