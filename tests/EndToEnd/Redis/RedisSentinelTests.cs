using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>Real clients that are configured for Redis Sentinel, with the addresses of three nodes.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "redis")]
public sealed class RedisSentinelTests(ITestOutputHelper output) : IDisposable
{
    private const string Token = "token";
    private const int Port = 6379;

    // A client must still write this long after the start of a fault. So the gaps include those after the failover.
    private static readonly TimeSpan FaultTime = TimeSpan.FromSeconds(8);

    private static readonly TimeSpan InstallDeadline = TimeSpan.FromMinutes(3);

    private readonly TempDirectory _directory = new();

    private string Scripts => _directory["scripts"];

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task Five_libraries_go_on_after_a_kill_a_pause_and_cut_links()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        Assert.SkipWhen(
            Programs.Find("npm") is null || Programs.Find("sidekiq") is null,
            "npm or Sidekiq is not installed"
        );
        await Folder.CopyAsync(Path.Combine(Programs.Root(), "tests/EndToEnd/Redis/Scripts"), Scripts);
        (int exitCode, string installed) = await ChildProcess.RunAsync(
            Scripts,
            ["npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund"],
            InstallDeadline
        );
        Assert.True(exitCode == 0, installed);

        using Lan lan = Lan.Create(3);
        var shape = new ClusterShape
        {
            Nodes = 3,
            Lan = lan,
            Settings = [$"Redis:Port={Port}", $"Security:Tokens={Token}"],
        };
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(shape);
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);

        Fault[] faults =
        [
            new("kill", static nodes => nodes[0].Kill(), static primary => primary.Start()),
            new("pause", static nodes => nodes[0].Process.Pause(), static primary => primary.Process.Resume()),
            new("cut from the secondary", static nodes => Cut(nodes[0], nodes[1]), _ => lan.Heal()),
            new("cut from both nodes", static nodes => Cut(nodes[0], nodes[1..]), _ => lan.Heal()),
            new("cut from nodes and clients", nodes => lan.CutOff(nodes[0].Network!), _ => lan.Heal()),
        ];
        foreach (Fault fault in faults)
        {
            await RunAsync(fault, cluster, lan.Server);
        }
    }

    private static void Cut(SiloProcess primary, params SiloProcess[] others) =>
        Array.ForEach(others, other => Lan.Cut(primary.Network!, other.Network!));

    // Each fault gets new clients, which have the primary as their first address. That is the slowest case.
    private async Task RunAsync(Fault fault, ProcessCluster cluster, NetworkNamespace machine)
    {
        SiloProcess[] nodes = await WaitForRolesAsync(cluster);
        Client[] clients = StartClients(fault.Name, machine, nodes);
        try
        {
            await WaitForWritesAsync(clients, DateTimeOffset.UtcNow, cluster);
            DateTimeOffset began = DateTimeOffset.UtcNow;
            fault.Begin(nodes);
            await WaitForWritesAsync(clients, began + FaultTime, cluster);
            IEnumerable<string> gaps = clients.Select(client => $"{client.Name} {client.LongestGapSince(began)} ms");
            output.WriteLine($"{fault.Name}: {string.Join(", ", gaps)}");
            fault.End(nodes[0]);
            await WaitForWritesAsync(clients, DateTimeOffset.UtcNow, cluster);
        }
        finally
        {
            Array.ForEach(clients, static client => client.Process.Dispose());
        }
    }

    // Returns the primary, the secondary and the third node.
    private static async Task<SiloProcess[]> WaitForRolesAsync(ProcessCluster cluster)
    {
        await Eventually.TrueAsync("all nodes reach each other", async () =>
        {
            await cluster.StartAgainAsync();
            ClusterView[] views = await Task.WhenAll(cluster.Nodes.Select(static node => node.Http.ClusterAsync()));
            return views.All(view => view.HasTwoMasters && view.Epoch == views[0].Epoch);
        });
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess[] masters = [cluster[view.Primary!], cluster[view.Secondary!]];
        return [.. masters.Union(cluster.Nodes)];
    }

    private Client[] StartClients(string fault, NetworkNamespace machine, SiloProcess[] nodes)
    {
        string[] arguments = [Token, $"{Port}", .. nodes.Select(static node => $"{node.Address}")];
        string python = $"PYTHONPATH={Environment.GetEnvironmentVariable("DISTSTORE_REDIS_PY")}";
        string ruby = $"ARGUMENTS={string.Join(' ', arguments)}";
        string assembly = typeof(SentinelWriter).Assembly.Location;
        return
        [
            Start("ioredis", ["node", "sentinel-ioredis.js", .. arguments]),
            Start("node-redis", ["node", "sentinel-node-redis.js", .. arguments]),
            Start("redis-py", ["env", python, RedisProgramsTests.Python, "sentinel-redis-py.py", .. arguments]),
            Start("StackExchange.Redis", ["dotnet", assembly, SentinelWriter.Argument, .. arguments]),
            Start("Sidekiq", ["env", ruby, "sidekiq", "--concurrency", "2", "--require", "./sentinel-sidekiq.rb"]),
        ];

        Client Start(string name, string[] command) =>
            new(name, ChildProcess.Start(Scripts, $"{name}, {fault}", machine.Wrap(command)));
    }

    private static async Task WaitForWritesAsync(Client[] clients, DateTimeOffset after, ProcessCluster cluster)
    {
        foreach (Client client in clients)
        {
            await Eventually.TrueAsync(
                () => client.Times.LastOrDefault() > after.ToUnixTimeMilliseconds(),
                () => $"{client.Process.LogFile}\n{client.Process.Tail()}\n{cluster.Tails()}",
                $"{client.Name} does not write"
            );
        }
    }

    // Begin gets the primary, the secondary and the third node. End gets that primary.
    private sealed record Fault(string Name, Action<SiloProcess[]> Begin, Action<SiloProcess> End);

    private sealed record Client(string Name, ChildProcess Process)
    {
        // The times of its writes, in milliseconds since 1970. The last line can be incomplete.
        public IEnumerable<long> Times =>
            Process
                .Output.Split('\n')
                .SkipLast(1)
                .Where(static line => line.Length > 0 && line.All(char.IsAsciiDigit))
                .Select(static line => long.Parse(line, CultureInfo.InvariantCulture));

        public long LongestGapSince(DateTimeOffset began)
        {
            long first = began.ToUnixTimeMilliseconds();
            long[] times = [first, .. Times.Where(time => time > first)];
            return times.Zip(times.Skip(1), static (earlier, later) => later - earlier).Max();
        }
    }
}
