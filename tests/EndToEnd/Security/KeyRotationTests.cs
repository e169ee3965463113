using Diststore.EndToEnd.Tests.Failovers;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Server.Connections.Cluster;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Security;

/// <summary>
/// The keys of nodes and a gateway, changed in rolling restarts while clients write and read.
/// <c>DISTSTORE_RESTART_CLIENTS</c> sets their number.
/// </summary>
[Trait("Category", "nightly")]
public sealed class KeyRotationTests : IDisposable
{
    private const string NextKey = "the next key of the cluster under test";

    private readonly TempDirectory _directory = new();

    /// <summary>The environment of all nodes, read at each start.</summary>
    private string EnvironmentFile => Path.Combine(_directory.Path, "environment");

    /// <inheritdoc/>
    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task A_running_cluster_begins_to_use_another_key_without_a_failed_request()
    {
        SetKeys(ProcessCluster.Key);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                Key = null,
                Prefix = ReadEnvironment,
            }
        );

        // Each step works with the one before, on nodes and gateways.
        foreach (string keys in new[] { $"{ProcessCluster.Key},{NextKey}", $"{NextKey},{ProcessCluster.Key}", NextKey })
        {
            await RestartUnderLoadAsync(cluster, keys);
        }
    }

    // The gateway of a step is started after the nodes of the step before, and serves while the nodes restart.
    private async Task RestartUnderLoadAsync(ProcessCluster cluster, string keys)
    {
        string gatewayKey = ClusterKey.GatewayKey(keys.Split(','), "gateway");
        using GatewayProcess gateway = await cluster.StartGatewayAsync($"Security:ClusterKey={gatewayKey}");
        var load = new SteadyLoad(gateway.Http);
        using var stop = new CancellationTokenSource();
        Task clients = Task.WhenAll(
            Enumerable.Range(0, RollingRestartTests.Clients).Select(number => load.RunAsync(number, stop.Token))
        );
        SetKeys(keys);
        foreach (SiloProcess node in cluster.Nodes)
        {
            await RollingRestartTests.RestartAsync(cluster, node, load);
        }

        await load.WaitForProgressAsync();
        await stop.CancelAsync();
        await clients;
        Assert.True(
            load.Failed == 0,
            $"{keys}: {load.Failed} of {load.Answered} requests failed\n{load}\n{cluster.Tails()}"
        );
    }

    private void SetKeys(string keys) =>
        File.WriteAllText(EnvironmentFile, $"export Diststore__Security__ClusterKey='{keys}'\n");

    private IReadOnlyList<string> ReadEnvironment(string node) =>
        ["/bin/sh", "-c", $". {EnvironmentFile}; exec \"$@\"", "sh"];
}
