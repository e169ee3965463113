using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Diststore.Contracts;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Configuration;

namespace Diststore.EndToEnd.Tests.Security;

/// <summary>Attacks on the ports inside the cluster, with Orleans' client and the published assemblies.</summary>
[Trait("Category", "long")]
public sealed class IntruderTests
{
    private static readonly TimeSpan Silence = TimeSpan.FromSeconds(30);

    [Fact]
    public async Task Only_the_key_opens_a_port_and_a_gateways_key_opens_little()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 2 });
        await cluster[1].Http.PostUntilDoneAsync("key", "1", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);

        // Without the key, no byte comes back: not to a client of Orleans, not to a master, and not to anything else.
        Assert.Equal(
            0,
            await BytesAnsweredAsync(
                cluster[1].Address,
                cluster.SiloPort,
                Encoding.ASCII.GetBytes("DSM1" + new string('x', 200))
            )
        );
        Assert.Equal(
            0,
            await BytesAnsweredAsync(cluster[1].Address, cluster.SiloGatewayPort, [0x20, 0, 0, 0, .. new byte[60]])
        );
        Assert.Equal(
            0,
            await BytesAnsweredAsync(
                cluster[1].Address,
                cluster.SiloGatewayPort,
                Encoding.ASCII.GetBytes("DSC1" + new string('x', 200))
            )
        );
        await Assert.ThrowsAnyAsync<Exception>(() => ConnectAsync(cluster, identity: null));
        PeerIdentity wrong = ClusterKey.IdentityOf("the key of another cluster", PeerRole.Gateway, "intruder");
        await Assert.ThrowsAnyAsync<Exception>(() => ConnectAsync(cluster, wrong));
        await cluster[1].WaitForLogAsync("Refused a connection from 127.0.0.1 to the Gateway port: it");

        using IHost client = await ConnectAsync(
            cluster,
            ClusterKey.ParseSetting(ClusterKey.GatewayKey([ProcessCluster.Key], "intruder"), PeerRole.Gateway, "")
        );
        await AttackAsync(client.Services.GetRequiredService<IClusterClient>(), cluster);
        await cluster[2].Http.PostUntilDoneAsync("key", "2", cluster.Tails);
        Assert.Equal("2", (await cluster[1].Http.FetchAsync("/v1/kv/key?consistency=strong")).Text);
    }

    [Fact]
    public async Task Nodes_with_another_key_or_none_do_not_join_and_both_sides_say_why()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 1 });
        foreach (
            (string name, string? key, string atCluster, string atIntruder) in new[]
            {
                ("other-key", "the key of another cluster", "has another cluster key", "it has another cluster key"),
                ("no-key", null, "sent no handshake, so it probably has no cluster key", "cluster key"),
            }
        )
        {
            SiloProcess intruder = cluster.Another(name, "127.1.2.9", key: key);
            intruder.Start();
            await cluster[1].WaitForLogAsync($"to the Voter port: it {atCluster}");
            await intruder.WaitForLogAsync(atIntruder);
            Assert.Equal([cluster[1].Name], (await cluster[1].Http.ClusterAsync()).Nodes.Keys);
            intruder.Kill();
        }
    }

    /// <summary>The process in the middle ends TLS with a certificate of its own, and passes all bytes on.</summary>
    [Fact]
    public async Task A_process_in_the_middle_cannot_pass_on_the_handshake()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 1 });
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var stop = new CancellationTokenSource();
        Task passing = PassOnAsync(listener, IPEndPoint.Parse(cluster.VoterOf(cluster[1])), stop.Token);
        SiloProcess joining = cluster.Another(
            "joining",
            "127.1.2.9",
            settings: $"Cluster:Join={listener.LocalEndpoint}"
        );
        joining.Start();

        // It has the key, and gets the server's proof. That is for another certificate.
        await joining.WaitForLogAsync(
            "it does not have the cluster key, belongs to a cluster of another name, or another process answers for it"
        );
        Assert.Equal([cluster[1].Name], (await cluster[1].Http.ClusterAsync()).Nodes.Keys);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => passing);
    }

    // Serves one connection after the other, until cancelled.
    private static async Task PassOnAsync(TcpListener listener, IPEndPoint server, CancellationToken stop)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 forged = new CertificateRequest(
            "CN=diststore",
            key,
            HashAlgorithmName.SHA256
        ).CreateSelfSigned(DateTimeOffset.UnixEpoch, DateTimeOffset.MaxValue);
        while (true)
        {
            using TcpClient accepted = await listener.AcceptTcpClientAsync(stop),
                connected = new();
            await connected.ConnectAsync(server, stop);
            await using SslStream toClient = new(accepted.GetStream());
            await using SslStream toServer = new(
                connected.GetStream(),
                leaveInnerStreamOpen: false,
                static (_, shown, _, _) => shown is not null
            );

            // On a busy machine either end may give up. The node then connects again.
            if (
                await Record.ExceptionAsync(() =>
                    Task.WhenAll(toClient.AuthenticateAsServerAsync(forged), toServer.AuthenticateAsClientAsync(""))
                )
                is null
            )
            {
                await Task.WhenAny(toClient.CopyToAsync(toServer, stop), toServer.CopyToAsync(toClient, stop));
            }
        }
    }

    private static async Task AttackAsync(IClusterClient client, ProcessCluster cluster)
    {
        // What a gateway does.
        INodeGrain node = client.GetGrain<INodeGrain>(cluster[2].Name);
        IAdminGrain admin = client.GetGrain<IAdminGrain>(cluster[2].Name);
        Assert.Equal("1"u8.ToArray(), (await node.GetAsync("key", default)).Entry!.Value);
        MasterView view = (await admin.GetStatusAsync()).Masters!.View;

        // What made an empty node the primary, and what replaced an acknowledged write.
        var registry = client.GetGrain<IMasterRegistryGrain>(0);
        var secondary = client.GetGrain<IPeerGrain>(view.Other!.Name);
        Func<Task>[] attacks =
        [
            () => registry.RemoveFromInSyncAsync(view.Epoch, view.Primary),
            () => registry.AddToInSyncAsync(view.Epoch, view.Primary, view.Other with { Name = "empty" }, 0),
            () => registry.HandOverAsync(view.Epoch, view.Primary, 0),
            () =>
                secondary.ReplicateAsync(
                    new ReplicateRequest(view, view.Other, new Batch(default, [], default), default)
                ),
            () => secondary.AnnounceAsync(view with { Epoch = long.MaxValue }),
            () => client.GetGrain<IManagementGrain>(0).GetHosts(),
        ];
        foreach (Func<Task> attack in attacks)
        {
            await Assert.ThrowsAsync<UnauthorizedAccessException>(attack);
        }

        Assert.Equal(view.Epoch, (await admin.GetStatusAsync()).Masters!.View.Epoch);
    }

    private static async Task<IHost> ConnectAsync(ProcessCluster cluster, PeerIdentity? identity)
    {
        var guard = new ConnectionGuard(
            cluster.Id,
            ProductVersion.Release,
            TimeProvider.System,
            NullLogger<ConnectionGuard>.Instance
        );
        IHost host = Host.CreateDefaultBuilder()
            .UseOrleansClient(client =>
            {
                client.UseStaticClustering(new IPEndPoint(cluster[1].Address, cluster.SiloGatewayPort));
                client.Configure<ClusterOptions>(options => options.ClusterId = options.ServiceId = cluster.Id);
                client.UseConnectionRetryFilter(static (_, _) => Task.FromResult(false));
                if (identity is not null)
                {
                    client.Configure<ClientConnectionOptions>(options =>
                        options.ConfigureConnection(connection =>
                            guard.Connect(connection, ClusterPort.Gateway, identity)
                        )
                    );
                }
            })
            .Build();
        try
        {
            await host.StartAsync();
            return host;
        }
        catch
        {
            host.Dispose();
            throw;
        }
    }

    private static async Task<int> BytesAnsweredAsync(IPAddress address, int port, byte[] sent)
    {
        using var client = new TcpClient();
        await client.ConnectAsync(address, port);
        await client.GetStream().WriteAsync(sent);
        using var deadline = new CancellationTokenSource(Silence);
        try
        {
            return await client.GetStream().ReadAsync(new byte[1], deadline.Token);
        }
        catch (IOException)
        {
            return 0; // reset
        }
    }
}
