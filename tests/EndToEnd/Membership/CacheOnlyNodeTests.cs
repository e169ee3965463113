using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>Nodes on web servers that come and go, as with autoscaling.</summary>
[Trait("Category", "nightly")]
[Collection(nameof(Alone))]
public sealed class CacheOnlyNodeTests(ITestOutputHelper output)
{
    private const int Visitors = 30;
    private const int VisitorsAtATime = 3;
    private const int HttpClients = 2; // one writes at the node and reads at the gateway, and one does the reverse

    private enum End
    {
        Stopped,
        Killed,
        KilledWhileJoining,
    }

    [Fact]
    public async Task Thirty_nodes_come_and_go_and_neither_clients_nor_operators_are_troubled()
    {
        int[] ports = Ports.Free(2, [IPAddress.Any]);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={ports[0]}"] }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        (ClusterView before, SiloProcess third) = await cluster.WaitForRegistryOnThirdNodeAsync();
        using GatewayProcess gateway = await cluster.StartGatewayAsync($"Redis:Port={ports[1]}");
        string Logs() => $"{gateway.Process.Output}\n{cluster.Tails()}";
        await using PlainClients atNode = await PlainClients.StartAsync(new(third.Address, ports[0]));
        await using PlainClients atGateway = await PlainClients.StartAsync(new(IPAddress.Loopback, ports[1]));
        var load = new SteadyLoad(third.Http, gateway.Http);
        using var stop = new CancellationTokenSource();
        Task clients = Task.WhenAll(Enumerable.Range(0, HttpClients).Select(n => load.RunAsync(n, stop.Token)));
        var visitors = new SiloProcess[Visitors];
        for (int number = 0; number < Visitors; number++)
        {
            // No address is used twice, because a silo declares the former silos of its address dead.
            string address = $"127.1.2.{100 + number}";
            visitors[number] = cluster.Another($"cache-{number:00}", address, settings: "Masters:Eligible=false");
        }

        try
        {
            var options = new ParallelOptions { MaxDegreeOfParallelism = VisitorsAtATime };
            await Parallel.ForAsync(0, Visitors, options, (n, _) => VisitAsync(cluster, visitors[n], EndOf(n), load));
            await load.WaitForProgressAsync();
        }
        finally
        {
            await stop.CancelAsync();
            await clients;
        }

        await atNode.WaitForStepsAsync(Logs);
        await atGateway.WaitForStepsAsync(Logs);
        output.WriteLine($"{load.Answered} HTTP requests\n{atNode}\n{atGateway}\n{load}");
        Assert.True(load.Failed == 0, $"{load.Failed} requests failed\n{Logs()}");
        Assert.Equal(before.Masters, (await third.Http.ClusterAsync()).Masters);

        await WaitUntilRowsAreDeadAsync(cluster, visitors);
        await AssertOneEventForEachEndAsync(third, visitors);
        foreach (SiloProcess node in cluster.Nodes)
        {
            Assert.StartsWith("OK: ", await CheckAsync(node, "--wait", "30s"), StringComparison.Ordinal);
        }

        Assert.StartsWith("WARNING: 3 of 4 nodes", await CheckAsync(third, "--nodes", "4"), StringComparison.Ordinal);
    }

    private static End EndOf(int number) =>
        (number % 4) switch
        {
            1 => End.KilledWhileJoining,
            3 => End.Killed,
            _ => End.Stopped,
        };

    private static async ValueTask VisitAsync(ProcessCluster cluster, SiloProcess node, End end, SteadyLoad load)
    {
        node.Start();
        if (end == End.KilledWhileJoining)
        {
            await Eventually.TrueAsync(() => ReadRows(cluster).Any(row => row.Name == node.Name), () => node.Tail);
        }
        else
        {
            // The node then has a copy that others can ask for, and the gateway has had time to connect to it.
            await node.WaitUntilReadyAsync();
            Assert.Equal("1", (await node.Http.GetAsync("first")).Text);
            await node.Http.GetAsync("client 0");
            await load.WaitForProgressAsync();
        }

        load.Record($"{node.Name}: {end}");
        if (end == End.Stopped)
        {
            node.Process.Terminate();
            Assert.True(await node.Process.WaitForExitAsync(Eventually.Timeout) == 0, node.Tail);
        }
        else
        {
            node.Kill();
        }
    }

    // Orleans removes a dead row after an hour, unless its node is down. MembershipRowTests covers that step.
    private static async Task WaitUntilRowsAreDeadAsync(ProcessCluster cluster, SiloProcess[] visitors)
    {
        string[] lasting = [.. cluster.Nodes.Select(static node => node.Name)];
        await Eventually.TrueAsync(
            () => FindLiveRows().SequenceEqual(lasting),
            () => $"these rows are not dead: {string.Join(' ', FindLiveRows())}\n{cluster.Tails()}"
        );

        // On a busy machine a visitor can be declared dead while it starts. It then starts again, with a new row.
        string[] restarted =
        [
            .. visitors.Where(static node => node.HasLogged("cannot go on")).Select(static node => node.Name),
        ];
        Assert.Distinct(ReadRows(cluster).Select(static row => row.Name).Where(name => !restarted.Contains(name)));

        IEnumerable<string> FindLiveRows() =>
            ReadRows(cluster).Where(static row => row.Status != SiloStatus.Dead).Select(static row => row.Name).Order();
    }

    private async Task AssertOneEventForEachEndAsync(SiloProcess observer, SiloProcess[] visitors)
    {
        string json = (await observer.Http.FetchAsync("/v1/events?limit=1000")).Text;
        Event[] events = JsonNode.Parse(json)!["events"].Deserialize<Event[]>(JsonSerializerOptions.Web)!;
        output.WriteLine(string.Join('\n', events.Reverse()));
        string[] joined = [.. events.Where(static one => one.Kind == "joined").Select(static one => one.Node)];
        foreach (SiloProcess node in visitors)
        {
            int joins = joined.Count(name => name == node.Name);
            int ends = events.Count(one => one.Node == node.Name && one.Kind is "left" or "lost");
            Assert.True(ends == joins, $"{node.Name} has joined {joins} times, and {ends} events report its end");
        }

        // A kill can come too late, when the node has just joined. But not all kills may.
        Assert.Contains(visitors, node => !joined.Contains(node.Name));
    }

    private static async Task<string> CheckAsync(SiloProcess node, params string[] arguments)
    {
        string[] command = [.. Programs.Cli, "check", "--url", node.Http.Url, .. arguments];
        return (await ChildProcess.RunAsync(Path.GetTempPath(), command)).Output;
    }

    // Reads the membership table from the newer file of the first voter. The voter may be writing the other one.
    private static Row[] ReadRows(ProcessCluster cluster)
    {
        JsonNode? state = Directory
            .GetFiles(Path.Combine(cluster.DataOf(cluster[1]), "voter"), "voter.?")
            .Select(File.ReadAllLines)
            .Where(static lines => lines.Length > 1 && IsHashOf(lines[1], hash: lines[0]))
            .Select(static lines => JsonNode.Parse(lines[1])!)
            .MaxBy(static state => (long)state["writeCount"]!);
        if (state is null)
        {
            return []; // the voter has written each file just while it was read
        }

        byte[] table = Convert.FromBase64String((string)state["value"]!["membership"]!["content"]!);
        return JsonNode.Parse(table)!["rows"].Deserialize<Row[]>(JsonSerializerOptions.Web)!;
    }

    private static bool IsHashOf(string text, string hash) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text))) == hash;

    private sealed record Row(string Name, SiloStatus Status);

    private sealed record Event(string Time, string Node, string Kind, string Text);
}
