using System.Diagnostics;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>Commands that are still on their way when their client has its reply, or has gone.</summary>
[Trait("Category", "nightly")]
public sealed class LateWorkTests(ITestOutputHelper output)
{
    private const int Clients = 300;
    private const int Members = 8000;

    private static readonly TimeSpan Deadline = TimeSpan.FromMinutes(2);

    private readonly int _port = Ports.Free(1, [IPAddress.Loopback, IPAddress.Parse("127.1.2.1")])[0];

    [Fact]
    public async Task A_node_that_was_paused_does_not_repeat_acknowledged_writes()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        SiloProcess paused = cluster[view.Primary!];
        using GatewayProcess gateway = await cluster.StartGatewayAsync($"Redis:Port={_port}");
        Wire[] clients = await Task.WhenAll(
            Enumerable.Range(0, 12).Select(_ => Wire.ConnectAsync(_port, IPAddress.Loopback))
        );
        await Task.WhenAll(clients.Select((client, i) => client.AskAsync($"SET k{i} first")));
        await Eventually.TrueAsync("writes go to the primary", async () =>
            (await gateway.Http.PutAsync("direct", "1")).Node == paused.Name
        );

        // The first attempts wait in the socket of the paused node.
        paused.Process.Pause();
        await Task.WhenAll(clients.Select((client, i) => client.SendAsync($"SET k{i} old", $"INCR n{i}")));
        foreach ((int i, Wire client) in clients.Index())
        {
            await Eventually.TrueAsync($"k{i} is set", async () => await client.AskAsync($"SET k{i} new") == "+OK");
        }

        string[] reads = [.. clients.SelectMany((_, i) => (string[])[$"GET k{i}", $"GET n{i}"])];
        string[] before = await clients[0].SendAsync(reads);
        await Eventually.TrueAsync(
            "the records have expired",
            async () =>
                await Metrics.SumAsync(cluster[view.Secondary!].Http, "diststore_idempotency_short_size_bytes") == 0,
            Deadline
        );
        paused.Process.Resume();
        await cluster.WaitUntilCompleteAsync();
        await paused.Http.PutUntilDoneAsync("last", "1", cluster.Tails);

        Assert.Equal(before, await clients[0].SendAsync(reads));
        Array.ForEach(clients, static client => client.Dispose());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Costly_transactions_of_clients_that_have_gone_cause_no_failover(bool isAtPrimary)
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={_port}"] }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        IPAddress target = isAtPrimary
            ? cluster[view.Primary!].Address
            : cluster.Nodes.Single(node => !view.Masters.Contains(node.Name)).Address;
        using Wire good = await Wire.ConnectAsync(_port, target);
        Assert.Equal(
            $":{Members}",
            await good.AskAsync(
                "ZADD set " + string.Join(' ', Enumerable.Range(0, Members).Select(static i => $"{i} member{i}"))
            )
        );
        string transaction = string.Concat(
            ((string[])["MULTI", .. Enumerable.Repeat("ZSCORE set member1", 8), "EXEC"]).Select(Wire.Encode)
        );

        Wire[] clients = await Task.WhenAll(Enumerable.Range(0, Clients).Select(_ => Wire.ConnectAsync(_port, target)));
        await Task.WhenAll(clients.Select(client => client.WriteAsync(transaction)));
        Array.ForEach(clients, static client => client.Dispose());
        long began = Stopwatch.GetTimestamp();
        string reply = await good.AskAsync("SET good 1");

        output.WriteLine($"the next write got {reply} after {Stopwatch.GetElapsedTime(began).TotalSeconds:F2} s");
        Assert.Equal("+OK", reply);
        Assert.Equal(view.Epoch, (await cluster.WaitForTwoMastersAsync(cluster[1], Deadline)).Epoch);
    }
}
