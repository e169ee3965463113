using System.Globalization;
using System.Net;
using Diststore.Server.Hosting;
using Diststore.Silo.Hosting;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Silo;

/// <summary>A node that starts while voters come and go, as on a slow machine.</summary>
public sealed class NodeStartTests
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
        var clustering = new LeavingVoters(voters);
        using var console = new ConsoleLog(options.Configuration);
        using var logs = new NodeLogs(options, console);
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

    /// <summary>Two of three voters stop as soon as the first node has joined.</summary>
    private sealed class LeavingVoters(VoterGroup voters) : Clustering(voters.Register())
    {
        private readonly Clustering _inner = voters.ClusteringOf(0);
        private bool _hasLeft;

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
