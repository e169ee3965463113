using System.Globalization;
using System.Net;
using System.Net.NetworkInformation;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Hosting;
using Diststore.Silo.Configuration;
using Diststore.Silo.Hosting;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

/// <summary>A node that starts while voters come and go, as on a slow machine.</summary>
public sealed class NodeStartTests(ITestOutputHelper output)
{
    [Fact, Trait("Category", "long")]
    public async Task A_node_waits_if_the_voters_do_not_answer_while_its_silo_starts()
    {
        using var data = new TempDirectory();
        await using VoterGroup voters = await VoterGroup.StartAsync(hasKey: false);
        int[] ports = Ports.Free(3, [IPAddress.Loopback]);
        StartupOptions options = Startup.Read([
            "--Diststore:Node:Name=node-0",
            $"--Diststore:Data:Path={data.Path}",
            "--Diststore:Multicast:Enabled=false",
            $"--Diststore:Cluster:Join={string.Join(',', voters.SettingsOf(0).Cluster.Join)}",
            .. new[] { "Http:Port", "Silo:Port", "Silo:GatewayPort" }.Zip(ports, static (name, port) =>
                string.Create(CultureInfo.InvariantCulture, $"--Diststore:{name}={port}")
            ),
        ]);
        var clustering = new LeavingVoters(voters, options.Nodes[0]);
        using var console = new ConsoleLog(options.Configuration);
        using var logs = new NodeLogs(options, console);
        logs.ProcessLog.Loggers.AddProvider(new OutputLog(output));
        await using var nodes = new NodeGroup(options, logs, clustering, console);
        await nodes.StartAsync(CancellationToken.None);
        Assert.False(nodes.State.IsReady);

        using var stop = new CancellationTokenSource();
        Task running = nodes.RunAsync(stop.Token);
        await Task.WhenAll(voters.StartAsync(1), voters.StartAsync(2));
        await Eventually.TrueAsync("the node is ready", () => Task.FromResult(nodes.State.IsReady));
        await stop.CancelAsync();
        await running;
    }

    [Fact, Trait("Category", "long")]
    public async Task A_node_is_not_ready_before_its_voter_counts_unless_the_majority_is_lost()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync(hasKey: false);
        int[] ports = Ports.Free(3, [IPAddress.Loopback]);
        await WithNodeAsync(
            node => new UncountedVoter(voters, node),
            ports,
            [],
            async nodes =>
            {
                Assert.False(nodes.State.IsReady);
                await voters.StopAsync(1);
                await voters.StopAsync(2);
                await Eventually.TrueAsync("the node is ready", () => Task.FromResult(nodes.State.IsReady));
            }
        );
    }

    [Theory, Trait("Category", "long")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_ports_for_clients_listen_on_loopback_only_if_that_is_set(bool isSet)
    {
        using TrialAuthority authority = CertificateFolder.NewAuthority();
        using var files = new CertificateFolder(authority);
        int[] ports = Ports.Free(5, [IPAddress.Loopback, IPAddress.Parse("127.0.0.2")]);
        string[] settings =
        [
            "Node:Address=127.0.0.2",
            $"Node:ListenOnLoopback={isSet}",
            "Security:Tokens=a-token-for-this-test",
            "Http:AllowedHosts=db.example",
            $"Redis:Port={ports[3]}",
            $"Https:Port={ports[4]}",
            $"Https:CertificateFile={files.Certificate.Path}",
            $"Https:KeyFile={files.Key.Path}",
        ];
        await WithNodeAsync(
            node => new StandaloneCluster(node, NullLoggerFactory.Instance, EventRecorder.None),
            ports,
            settings,
            async _ =>
            {
                IPEndPoint[] listening = IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners();
                int[] onLoopback =
                [
                    .. ports.Where(port => listening.Contains(new IPEndPoint(IPAddress.Loopback, port))),
                ];
                Assert.Equal(isSet ? [ports[0], ports[3], ports[4]] : [], onLoopback);

                using var http = new HttpClient();
                using HttpResponseMessage response = await http.GetAsync(
                    new Uri($"http://{(isSet ? "127.0.0.1" : "127.0.0.2")}:{ports[0]}/v1/kv/key")
                );
                Assert.Equal(HttpStatusCode.Unauthorized, response.StatusCode);
            }
        );
    }

    // The first three ports are those for HTTP, for the silo and for gateways.
    private async Task WithNodeAsync(
        Func<SiloSettings, Clustering> clusteringOf,
        int[] ports,
        string[] settings,
        Func<NodeGroup, Task> test
    )
    {
        using var data = new TempDirectory();
        string[] all =
        [
            "Node:Name=node-0",
            $"Data:Path={data.Path}",
            "Multicast:Enabled=false",
            $"Http:Port={ports[0]}",
            $"Silo:Port={ports[1]}",
            $"Silo:GatewayPort={ports[2]}",
            .. settings,
        ];
        StartupOptions options = Startup.Read([.. all.Select(static setting => $"--Diststore:{setting}")]);
        using var console = new ConsoleLog(options.Configuration);
        using var logs = new NodeLogs(options, console);
        logs.ProcessLog.Loggers.AddProvider(new OutputLog(output));
        await using var nodes = new NodeGroup(options, logs, clusteringOf(options.Nodes[0]), console);
        await nodes.StartAsync(CancellationToken.None);
        await test(nodes);
    }

    private sealed class UncountedVoter(VoterGroup voters, SiloSettings settings) : Clustering(voters.Register())
    {
        public override ConfigurationStore Configuration { get; } =
            new StandaloneConfiguration(settings, EventRecorder.None);

        public override string VoterProblem => "the voter does not count yet";

        public override ValueTask DisposeAsync() => ValueTask.CompletedTask; // the group disposes it
    }

    /// <summary>Two of three voters stop as soon as the first node has joined.</summary>
    private sealed class LeavingVoters(VoterGroup voters, SiloSettings settings) : Clustering(voters.Register())
    {
        private readonly Clustering _inner = voters.ClusteringOf(0);
        private bool _hasLeft;

        public override ConfigurationStore Configuration { get; } =
            new StandaloneConfiguration(settings, EventRecorder.None);

        public override async Task JoinAsync(Guid storeId, Action<string> onWaiting, CancellationToken stop)
        {
            await _inner.JoinAsync(storeId, onWaiting, stop);
            if (!_hasLeft)
            {
                _hasLeft = true;
                await voters.StopAsync(1);
                await voters.StopAsync(2);
            }
        }

        public override ValueTask DisposeAsync() => ValueTask.CompletedTask; // the group disposes it
    }
}
