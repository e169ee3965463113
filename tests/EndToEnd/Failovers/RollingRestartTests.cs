using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>
/// Restarts all silos one after the other, as for an upgrade. Clients of the gateway must not notice.
/// <c>DISTSTORE_RESTART_ROUNDS</c> sets more rounds, <c>DISTSTORE_RESTART_MEGABYTES</c> more data,
/// <c>DISTSTORE_RESTART_CLIENTS</c> more clients.
/// </summary>
[Collection(nameof(Alone))]
public sealed class RollingRestartTests(ITestOutputHelper output)
{
    /// <summary>The number of clients that write and read during the restarts.</summary>
    internal static readonly int Clients = LongRun.Number("DISTSTORE_RESTART_CLIENTS", 12);

    /// <summary>The time limit until both masters are in sync again, for a slow machine with much data.</summary>
    private static readonly TimeSpan Recovery = TimeSpan.FromSeconds(60);

    [Fact, Trait("Category", "long")]
    public async Task No_request_through_the_gateway_fails()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using GatewayProcess gateway = await cluster.StartGatewayAsync();
        await gateway.Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);

        var load = new SteadyLoad(gateway.Http);
        using var stop = new CancellationTokenSource();
        Task clients = Task.WhenAll(Enumerable.Range(0, Clients).Select(number => load.RunAsync(number, stop.Token)));
        for (int round = LongRun.Number("DISTSTORE_RESTART_ROUNDS", 1); round > 0; round--)
        {
            foreach (SiloProcess node in cluster.Nodes)
            {
                await RestartAsync(cluster, node, load);
            }
        }

        await load.WaitForProgressAsync();
        await stop.CancelAsync();
        await clients;
        Assert.True(load.Failed == 0, $"{load.Failed} of {load.Answered} requests failed\n{load}\n{cluster.Tails()}");

        // The gateway would also hide a failover.
        Assert.Contains(cluster.Nodes, static node =>
            node.Process.Output.Contains("Received the primary role from", StringComparison.Ordinal)
        );
    }

    [Fact, Trait("Category", "nightly")]
    public async Task Masters_in_maintenance_keep_their_roles_and_no_node_syncs_in_full()
    {
        int megabytes = LongRun.Number("DISTSTORE_RESTART_MEGABYTES", 64);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using GatewayProcess gateway = await cluster.StartGatewayAsync();
        await gateway.Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView before = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        await FillAsync(gateway.Http, megabytes);
        long full = await SyncedAsync(cluster, "full");
        var load = new SteadyLoad(gateway.Http);
        using var stop = new CancellationTokenSource();
        Task clients = Task.WhenAll(Enumerable.Range(0, Clients).Select(number => load.RunAsync(number, stop.Token)));
        string[] masters = [before.Primary!, before.Secondary!];
        foreach (SiloProcess node in cluster.Nodes)
        {
            if (masters.Contains(node.Name))
            {
                Answer maintenance = await gateway.Http.SendAsync(
                    HttpMethod.Post,
                    $"/v1/cluster/maintenance?node={node.Name}&for=600"
                );
                Assert.True(maintenance.Status == 200, $"{maintenance}\n{cluster.Tails()}");
            }

            // Its metrics restart too.
            full -= await Metrics.SumAsync(node.Http, "diststore_sync_entries_total", "kind=\"full\"");
            await RestartAsync(cluster, node, load);
        }

        await load.WaitForProgressAsync();
        await stop.CancelAsync();
        await clients;
        ClusterView after = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        (long everything, long changes) = (
            await SyncedAsync(cluster, "full") - full,
            await SyncedAsync(cluster, "changes")
        );
        output.WriteLine(
            $"{megabytes} MB; {load.Answered} requests answered, {load.Failed} failed; synced: {everything} entries fully, {changes} as changes"
        );
        Assert.True(load.Failed == 0, $"{load.Failed} of {load.Answered} requests failed\n{load}\n{cluster.Tails()}");
        Assert.Equal(0, everything);
        Assert.Equal(
            masters.Order(StringComparer.Ordinal),
            new[] { after.Primary!, after.Secondary! }.Order(StringComparer.Ordinal)
        );
    }

    private static async Task FillAsync(HttpCalls gateway, int megabytes)
    {
        byte[] value = new byte[1 << 20];
        new Random(1).NextBytes(value);
        await Parallel.ForAsync(0, megabytes, new ParallelOptions { MaxDegreeOfParallelism = 4 }, async (number, _) =>
        {
            using var body = new ByteArrayContent(value);
            Answer answer = await gateway.SendAsync(HttpMethod.Put, $"/v1/kv/long-{number}", body);
            Assert.True(answer.Status is 201, $"{answer}");
        });
    }

    private static async Task<long> SyncedAsync(ProcessCluster cluster, string kind)
    {
        long[] each = await Task.WhenAll(
            cluster.Nodes.Select(node =>
                Metrics.SumAsync(node.Http, "diststore_sync_entries_total", $"kind=\"{kind}\"")
            )
        );
        return each.Sum();
    }

    internal static async Task RestartAsync(ProcessCluster cluster, SiloProcess node, SteadyLoad load)
    {
        await load.WaitForProgressAsync();
        load.Record($"{node.Name} stops");
        node.Process.Terminate();
        int exit = await node.Process.WaitForExitAsync(Eventually.Timeout);
        load.Record($"{node.Name} has exited");
        Assert.True(exit == 0, $"{node.Name} exited with {exit}; output:\n{node.Tail}");
        await load.WaitForProgressAsync();
        node.Start();
        await node.WaitUntilReadyAsync();
        load.Record($"{node.Name} is back");
        await cluster.WaitUntilCompleteAsync();
        await cluster.WaitForTwoMastersAsync(node, Recovery);
        load.Record("two masters are in sync");
    }
}
