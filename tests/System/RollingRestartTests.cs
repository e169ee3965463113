using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Diststore.Testing;
using Xunit.Abstractions;

namespace Diststore.SystemTests;

/// <summary>
/// Restarts all silos one after the other, as for an upgrade. Clients of the gateway must not notice.
/// <c>DISTSTORE_RESTART_ROUNDS</c> sets more rounds, <c>DISTSTORE_RESTART_MEGABYTES</c> more data,
/// <c>DISTSTORE_RESTART_CLIENTS</c> more clients.
/// </summary>
public sealed class RollingRestartTests(ITestOutputHelper output)
{
    /// <summary>The number of clients that write and read during the restarts.</summary>
    internal static readonly int Clients = LongRun.Number("DISTSTORE_RESTART_CLIENTS", 12);

    /// <summary>The time limit until both masters are in sync again, for a slow machine with much data.</summary>
    private static readonly TimeSpan Recovery = TimeSpan.FromSeconds(60);

    [SkippableFact, Trait("Category", "long")]
    public async Task No_request_through_the_gateway_fails()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using GatewayProcess gateway = await cluster.StartGatewayAsync();
        await gateway.Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);

        var load = new GatewayLoad(gateway.Http);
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
        Assert.True(load.Failed == 0, $"{load.Failed} of {load.Answered} requests failed\n{load}\n{gateway.Process.Tail()}\n{cluster.Tails()}");

        // The gateway would also hide a failover.
        Assert.Contains(cluster.Nodes, static node => node.Process.Output.Contains("Received the primary role from", StringComparison.Ordinal));
    }

    [SkippableFact, Trait("Category", "nightly")]
    public async Task Masters_in_maintenance_keep_their_roles_and_no_node_syncs_in_full()
    {
        int megabytes = LongRun.Number("DISTSTORE_RESTART_MEGABYTES", 64);
        await using TestCluster cluster = await TestCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using GatewayProcess gateway = await cluster.StartGatewayAsync();
        await gateway.Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView before = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        await FillAsync(gateway.Http, megabytes);
        long full = await SyncedAsync(cluster, "full");
        var load = new GatewayLoad(gateway.Http);
        using var stop = new CancellationTokenSource();
        Task clients = Task.WhenAll(Enumerable.Range(0, Clients).Select(number => load.RunAsync(number, stop.Token)));
        string[] masters = [before.Primary!, before.Secondary!];
        foreach (SiloProcess node in cluster.Nodes)
        {
            if (masters.Contains(node.Name))
            {
                Answer maintenance = await gateway.Http.SendAsync(HttpMethod.Post, $"/v1/cluster/maintenance?node={node.Name}&for=600");
                Assert.True(maintenance.Status == 200, $"{maintenance}\n{cluster.Tails()}");
            }

            full -= await Metrics.SumAsync(node.Http, "diststore_sync_entries_total", "kind=\"full\""); // its metrics restart too
            await RestartAsync(cluster, node, load);
        }

        await load.WaitForProgressAsync();
        await stop.CancelAsync();
        await clients;
        ClusterView after = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        (long everything, long changes) = (await SyncedAsync(cluster, "full") - full, await SyncedAsync(cluster, "changes"));
        output.WriteLine($"{megabytes} MB; {load.Answered} requests answered, {load.Failed} failed; synced: {everything} entries fully, {changes} as changes");
        Assert.True(load.Failed == 0, $"{load.Failed} of {load.Answered} requests failed\n{load}\n{gateway.Process.Tail()}\n{cluster.Tails()}");
        Assert.Equal(0, everything);
        Assert.Equal(masters.Order(StringComparer.Ordinal), new[] { after.Primary!, after.Secondary! }.Order(StringComparer.Ordinal));
    }

    private static async Task FillAsync(HttpApi gateway, int megabytes)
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

    private static async Task<long> SyncedAsync(TestCluster cluster, string kind)
    {
        long[] each = await Task.WhenAll(cluster.Nodes.Select(node => Metrics.SumAsync(node.Http, "diststore_sync_entries_total", $"kind=\"{kind}\"")));
        return each.Sum();
    }

    internal static async Task RestartAsync(TestCluster cluster, SiloProcess node, GatewayLoad load)
    {
        await load.WaitForProgressAsync();
        load.Record($"{node.Name} stops");
        node.Process.Terminate();
        int exit = await node.Process.WaitForExitAsync(Eventually.Timeout);
        load.Record($"{node.Name} has ended");
        Assert.True(exit == 0, $"{node.Name} ended with {exit}; output:\n{node.Tail}");
        await load.WaitForProgressAsync();
        node.Start();
        await node.WaitUntilReadyAsync();
        load.Record($"{node.Name} is back");
        await cluster.WaitUntilCompleteAsync();
        await cluster.WaitForTwoMastersAsync(node, Recovery);
        load.Record("two masters are in sync");
    }
}

/// <summary>
/// Clients of one gateway, each with its own key. Each client posts the next number, reads it, and reads it strongly.
/// Failures are recorded with their time, together with the events of the test.
/// </summary>
internal sealed class GatewayLoad(HttpApi gateway)
{
    private const int MinRequests = 200;

    private readonly ConcurrentQueue<string> _events = new();
    private int _answered;
    private int _failed;

    /// <summary>The number of successful requests.</summary>
    public int Answered => Volatile.Read(ref _answered);

    /// <summary>The number of failed requests.</summary>
    public int Failed => Volatile.Read(ref _failed);

    /// <summary>Sends requests until cancelled.</summary>
    public async Task RunAsync(int number, CancellationToken stop)
    {
        string key = $"client {number}";
        string path = Uri.EscapeDataString(key);
        for (int round = 1; !stop.IsCancellationRequested; round++)
        {
            string value = round.ToString(CultureInfo.InvariantCulture);
            await CheckAsync($"POST {value} to {key}", () => gateway.PostAsync(key, value), static answer => answer.Status == 200);
            await CheckAsync($"GET of {key} at {value}", () => gateway.GetAsync(key), answer => answer.Status == 200 && IsUpTo(round, answer.Text));
            await CheckAsync(
                $"strong GET of {key} at {value}",
                () => gateway.FetchAsync($"/v1/kv/{path}?consistency=strong"),
                answer => answer.Status == 200 && answer.Text == value);
        }
    }

    /// <summary>Waits until more requests have succeeded.</summary>
    public Task WaitForProgressAsync()
    {
        int target = Answered + MinRequests;
        return Eventually.TrueAsync(
            () => Task.FromResult(Answered >= target ? null : $"{Answered} of {target} are answered"), Eventually.Timeout, ToString);
    }

    /// <summary>Records an event of the test.</summary>
    public void Record(string what) => _events.Enqueue($"{DateTime.Now:HH:mm:ss.fff} {what}");

    /// <inheritdoc/>
    public override string ToString() => string.Join('\n', _events);

    private static bool IsUpTo(int round, string text) => int.TryParse(text, CultureInfo.InvariantCulture, out int shown) && shown > 0 && shown <= round;

    private async Task CheckAsync(string what, Func<Task<Answer>> request, Func<Answer, bool> isGood)
    {
        var clock = Stopwatch.StartNew();
        string outcome;
        try
        {
            Answer answer = await request();
            if (isGood(answer))
            {
                Interlocked.Increment(ref _answered);
                return;
            }

            outcome = $"{answer} by {answer.Node}";
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException or IOException)
        {
            outcome = e.Message;
        }

        Interlocked.Increment(ref _failed);
        Record($"{what}, sent {clock.ElapsedMilliseconds} ms ago: {outcome}");
    }
}
