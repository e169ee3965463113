using System.Diagnostics;
using System.Globalization;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>
/// Kills and pauses the primary while three Redis client libraries use both ports of three nodes and a gateway. The
/// history of each key must be linearizable. So every acknowledged increment counts once, no lock is held twice, and no
/// acknowledged write is lost. <c>DISTSTORE_REDIS_MINUTES</c> sets how long the faults go on at least.
/// </summary>
[Trait("Category", "long")]
public sealed class RedisFaultTests(ITestOutputHelper output)
{
    private const int MinFaults = 2;

    // The acknowledged writes of each client before and after every fault.
    private const int WritesBetweenFaults = 15;

    // The same for each client of another node while the fault lasts.
    private const int WritesDuringFault = 3;

    private const int MaxTurnsBetweenKills = 100; // of each instance

    private const int KeysPerRead = 100;

    private static readonly IPAddress[] Nodes =
    [
        .. Enumerable.Range(1, 3).Select(static number => IPAddress.Parse($"127.1.2.{number}")),
    ];

    private static readonly string[] Results =
    [
        "acknowledged",
        "read",
        "refused",
        "LOADING",
        "UNKNOWN",
        "connection lost",
    ];

    [Fact]
    public async Task Counters_locks_and_transactions_are_linearizable_while_primaries_are_killed_and_paused()
    {
        using var directory = new TempDirectory();
        string? missing = await RedisLoadClient.FindMissingAsync(directory.Path);
        Assert.SkipWhen(missing is not null, $"{missing} is not installed");
        IPAddress[] addresses = [.. Nodes, IPAddress.Loopback];
        int[] ports = Ports.Free(2, addresses);
        string[] settings = [$"Redis:Port={ports[0]}", $"Redis:LocalCachePort={ports[1]}"];
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = settings }
        );
        using GatewayProcess gateway = await cluster.StartGatewayAsync(settings);
        await gateway.Http.PutUntilDoneAsync("first", "1", cluster.Tails);

        var clients = new List<RedisLoadClient>();
        try
        {
            foreach (
                (IPAddress address, int port) in addresses.SelectMany(address => ports.Select(port => (address, port)))
            )
            {
                clients.Add(new RedisLoadClient(clients.Count, address, port, directory.Path));
            }

            var duration = TimeSpan.FromMinutes(LongRun.Number("DISTSTORE_REDIS_MINUTES", 0));
            int faults = 0;
            await WaitForWritesAsync(clients, WritesBetweenFaults, cluster);
            for (
                long began = Stopwatch.GetTimestamp();
                faults < MinFaults || Stopwatch.GetElapsedTime(began) < duration;
                faults++
            )
            {
                await HarmPrimaryAsync(cluster, kills: faults % 2 == 0, (at, writes) =>
                    WaitForWritesAsync(clients.FindAll(client => at(client.Address)), writes, cluster)
                );
            }

            foreach (RedisLoadClient client in clients)
            {
                await client.StopAsync();
                output.WriteLine($"{client.Name}: {Totals([client])}");
            }

            output.WriteLine($"{(faults + 1) / 2} kills, {faults / 2} pauses: {Totals(clients)}");
            using Wire reader = await Wire.ConnectAsync(ports[0], cluster[1].Address);
            await CheckAsync(
                clients
                    .SelectMany(static client => client.History)
                    .ToLookup(static one => one.Key, static one => one.Operation),
                reader
            );
        }
        finally
        {
            clients.ForEach(static client => client.Dispose());
        }
    }

    /// <summary>
    /// No acknowledged write of the session may be lost. <c>DISTSTORE_REDIS_TURNS</c> sets the least number of turns.
    /// </summary>
    [Fact]
    public async Task A_session_keeps_its_writes_and_a_lock_has_one_holder_while_primaries_are_killed()
    {
        int port = Ports.Free(1, Nodes)[0];
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={port}"] }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        using var site = new RedisSite();
        await site.StartAsync(Nodes, port);
        (int turns, int kills) = (LongRun.Number("DISTSTORE_REDIS_TURNS", 50), 0);
        for (; kills == 0 || site.Turns < turns; kills++)
        {
            // A restart takes long, so a longer run has more turns between its kills.
            await site.WaitForWritesAsync(
                static _ => true,
                Math.Clamp(turns / 100, WritesDuringFault, MaxTurnsBetweenKills),
                cluster
            );
            await HarmPrimaryAsync(cluster, kills: true, (at, writes) => site.WaitForWritesAsync(at, writes, cluster));
        }

        await site.StopAndCheckAsync();
        output.WriteLine($"{kills} kills: {site}");
    }

    [Fact]
    public async Task The_documented_fencing_token_and_its_lock_survive_a_failover()
    {
        string guide = await File.ReadAllTextAsync(
            Path.Combine(Programs.Root(), "docs/guides/sessions-caches-locks.md")
        );
        string script = Wire.Quote(guide.Split("TAKE=\"")[1].Split('"')[0]);
        int port = Ports.Free(1, [IPAddress.Any])[0];
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using GatewayProcess gateway = await cluster.StartGatewayAsync($"Redis:Port={port}");
        await gateway.Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        string Take(string holder) => $"EVAL {script} 2 lock lock:fence {holder} 3600000";
        using Wire ann = await Wire.ConnectAsync(port);
        Assert.Equal(":1", await ann.AskAsync(Take("ann")));

        cluster[view.Primary!].Kill();
        await gateway.Http.PutUntilDoneAsync("first", "2", cluster.Tails);

        using Wire bob = await Wire.ConnectAsync(port);
        Assert.Equal(["$-1", ":1", ":2"], await bob.SendAsync(Take("bob"), "PEXPIRE lock 0", Take("bob")));
    }

    // The fault lasts until the next primary has acknowledged writes. Returns when all clients write again.
    private async Task HarmPrimaryAsync(
        ProcessCluster cluster,
        bool kills,
        Func<Predicate<IPAddress>, int, Task> waitForWrites
    )
    {
        SiloProcess primary = cluster[(await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout)).Primary!];
        var clock = Stopwatch.StartNew();
        if (kills)
        {
            primary.Kill();
        }
        else
        {
            primary.Process.Pause();
        }

        IPAddress[] others = [.. cluster.Nodes.Where(node => node != primary).Select(static node => node.Address)];
        await waitForWrites(others.Contains, WritesDuringFault);
        TimeSpan failover = clock.Elapsed;
        if (!kills)
        {
            primary.Process.Resume();
        }

        await cluster.StartAgainAsync();
        await waitForWrites(static _ => true, WritesBetweenFaults);
        output.WriteLine(
            $"{(kills ? "killed" : "paused")} {primary.Name}: the clients of the other nodes wrote after {failover.TotalSeconds:0.0} s, "
                + $"all after {clock.Elapsed.TotalSeconds:0.0} s"
        );
    }

    // Fails unless each client gets so many more acknowledgements.
    private static Task WaitForWritesAsync(List<RedisLoadClient> clients, int writes, ProcessCluster cluster)
    {
        clients.ForEach(static client => client.ReadOutput());
        int[] needed = [.. clients.Select(client => client.Acknowledged + writes)];
        return Eventually.TrueAsync(
            () =>
            {
                clients.ForEach(static client => client.ReadOutput());
                RedisLoadClient? behind = clients
                    .Where((client, i) => client.Acknowledged < needed[i])
                    .FirstOrDefault();
                return Task.FromResult(
                    behind is null ? null : $"{behind.Name} has not written {writes} more times: {Totals([behind])}"
                );
            },
            Eventually.Timeout,
            cluster.Tails
        );
    }

    private static string Totals(List<RedisLoadClient> clients) =>
        $"{clients.Sum(static client => client.Results.Values.Sum())} operations, "
        + string.Join(
            ", ",
            Results.Select(result => $"{clients.Sum(client => client.Results.GetValueOrDefault(result))} {result}")
        );

    // Ends the history of each key with a strong read after all faults.
    private async Task CheckAsync(ILookup<string, Operation> histories, Wire reader)
    {
        long began = Stopwatch.GetTimestamp(); // nanoseconds of CLOCK_MONOTONIC, as in the scripts
        foreach (string[] keys in histories.Select(static history => history.Key).Chunk(KeysPerRead))
        {
            string[] values = await Eventually.GetAsync<string[]>(
                async () =>
                    await reader.AskAsync($"MGET {string.Join(' ', keys)}") is var reply && reply[0] == '['
                        ? (reply[1..^1].Split(' '), null)
                        : (null, reply),
                Eventually.Timeout
            );
            foreach ((string key, string value) in keys.Zip(values))
            {
                long last = value == "$-1" ? 0 : long.Parse(value, CultureInfo.InvariantCulture);
                var read = new Operation(
                    OperationKind.Read,
                    last,
                    0,
                    last == 0 ? OperationOutcome.Absent : OperationOutcome.Existed,
                    began,
                    began + 1
                );
                string? violation = LinearizabilityChecker.FindViolation([.. histories[key], read]);
                Assert.True(violation is null, $"{key}: {violation}");
            }
        }

        output.WriteLine(
            $"{histories.Count} keys with up to {histories.Max(static history => history.Count())} operations are linearizable; "
                + $"the check took {Stopwatch.GetElapsedTime(began).TotalMilliseconds:0} ms"
        );
    }
}
