using System.Diagnostics;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>Commands wait for a busy or a missing primary, within their bounds.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "redis")]
public sealed class RedisWaitingTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int ClientMemoryMiB = 64;

    private const string DeleteByPattern = """
        local keys = redis.call('keys', ARGV[1])
        for i = 1, #keys, 5000 do redis.call('del', unpack(keys, i, math.min(i + 4999, #keys))) end
        return #keys
        """;

    private readonly int _port = Ports.Free(1, [IPAddress.Any])[0];
    private readonly List<IDisposable> _owned = [];
    private ProcessCluster _cluster = null!;

    public async ValueTask InitializeAsync()
    {
        string[] settings = [$"Redis:Port={_port}", $"Limits:MaxClientMemory={ClientMemoryMiB} MiB"];
        _cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3, Settings = settings });
        await _cluster[1].Http.PutUntilDoneAsync("first", "1", _cluster.Tails);
    }

    public async ValueTask DisposeAsync()
    {
        _owned.ForEach(static each => each.Dispose());
        await _cluster.DisposeAsync();
    }

    [Theory]
    [InlineData(0)]
    [InlineData(2)]
    public async Task Scripts_that_delete_many_keys_get_their_reply_and_the_view_stays(int busyLoops)
    {
        SiloProcess primary = await _cluster.WaitForRoleAsync(NodeRole.Primary);
        ClusterView before = await primary.Http.ClusterAsync();
        Wire client = await ConnectAsync(primary);
        using var directory = new TempDirectory();
        string[] loop = ["bash", "-c", "while ((SECONDS < 300)); do :; done"];
        _owned.AddRange(Enumerable.Range(0, busyLoops).Select(_ => ChildProcess.Start(directory.Path, "loop", loop)));

        foreach (int keys in new[] { 60_000, 20_000, 32_000, 200_000 })
        {
            await FillAsync(client, "MSET", keys, static i => $"k:{i} 1");
            var clock = Stopwatch.StartNew();
            Assert.Equal($":{keys}", await client.AskAsync($"EVAL {Wire.Quote(DeleteByPattern)} 0 k:*"));
            output.WriteLine($"{keys} keys: {clock.Elapsed.TotalSeconds:F2} s");
            Assert.Equal(":1", await client.AskAsync("DBSIZE"));
        }

        Assert.Equal(before.Epoch, (await primary.Http.ClusterAsync()).Epoch);
    }

    [Theory]
    [InlineData("GEOSEARCH places FROMLONLAT 10 50 BYRADIUS 500 km ASC COUNT 1")]
    [InlineData("SORT ids BY weight:* LIMIT 0 1")]
    public async Task Thirty_clients_with_slow_queries_all_get_their_replies(string query)
    {
        SiloProcess node = await _cluster.WaitForRoleAsync(NodeRole.Cache);
        Wire filler = await ConnectAsync(node);
        await FillAsync(filler, "GEOADD places", 100_000, static i => $"10.{i % 1000:000} 50.{i / 1000:00} {i}");
        await FillAsync(filler, "SADD ids", 30_000, static i => $"{i}");
        await FillAsync(filler, "MSET", 30_000, static i => $"weight:{i} {i}");

        var clock = Stopwatch.StartNew();
        Wire[] clients = await ConnectAsync(node, count: 30);
        string[][] replies = await Task.WhenAll(clients.Select(client => client.SendAsync(query, query, query)));

        output.WriteLine($"90 queries: {clock.Elapsed.TotalSeconds:F1} s");
        Assert.All(replies.SelectMany(static each => each), static reply => Assert.Equal("[0]", reply));
    }

    [Fact]
    public async Task Without_masters_a_thousand_pipelines_wait_in_bounded_memory_and_then_commands_fail_at_once()
    {
        (ClusterView view, _) = await _cluster.WaitForRegistryOnThirdNodeAsync();
        int gatewayPort = Ports.Free(1, [IPAddress.Any])[0];
        using GatewayProcess gateway = await _cluster.StartGatewayAsync(
            $"Redis:Port={gatewayPort}",
            $"Limits:MaxClientMemory={ClientMemoryMiB} MiB"
        );
        var server = new IPEndPoint(IPAddress.Loopback, gatewayPort);
        Wire[] clients = await ConnectAsync(server, count: 1000);
        await Task.WhenAll(clients.Select(static client => client.AskAsync("INCR n")));
        long before = gateway.Process.MemoryMiB("VmRSS");

        // Together they send 1 GB.
        string pipeline = string.Concat(Enumerable.Repeat(Wire.Encode($"SET k {new string('v', 1000)}"), 1000));
        _cluster[view.Primary!].Kill();
        _cluster[view.Secondary!].Kill();
        var clock = Stopwatch.StartNew();
        Array.ForEach(clients, client => _ = client.WriteAsync(pipeline)); // the writes end with the connections
        string?[] replies = await Task.WhenAll(clients.Select(static client => client.ReadAsync()));
        TimeSpan firstTime = clock.Elapsed;
        long peak = gateway.Process.MemoryMiB("VmHWM");
        Array.ForEach(clients, static client => client.Dispose());

        output.WriteLine($"{firstTime.TotalSeconds:F1} s; from {before} MiB to {peak} MiB");
        Assert.All(replies, static reply => Assert.Matches("^-(LOADING|UNKNOWN) ", reply));
        Assert.InRange(peak - before, 0, 300); // see docs/reference/limits.md
        Wire later = (await ConnectAsync(server, count: 1))[0];
        long began = AwakeTime.Clock.GetTimestamp();
        foreach (string command in new[] { "SET k 1", "GET k", "EVAL return(1) 0", "PUBLISH c m", "PING" })
        {
            Assert.StartsWith("-LOADING ", await later.AskAsync(command), StringComparison.Ordinal);
        }

        // Only the time shows that no command has waited. A stall of the machine does not count.
        TimeSpan laterTime = AwakeTime.Clock.GetElapsedTime(began);
        output.WriteLine($"five further commands: {laterTime.TotalSeconds:F2} s");
        Assert.InRange(laterTime, TimeSpan.Zero, firstTime / 2);
    }

    private static async Task FillAsync(Wire client, string command, int count, Func<int, string> arguments)
    {
        foreach (int[] numbers in Enumerable.Range(0, count).Chunk(1000))
        {
            Assert.DoesNotMatch(
                "^-",
                await client.AskAsync($"{command} {string.Join(' ', numbers.Select(arguments))}")
            );
        }
    }

    private async Task<Wire> ConnectAsync(SiloProcess node) => (await ConnectAsync(node, count: 1))[0];

    private Task<Wire[]> ConnectAsync(SiloProcess node, int count) =>
        ConnectAsync(new IPEndPoint(node.Address, _port), count);

    private async Task<Wire[]> ConnectAsync(IPEndPoint server, int count)
    {
        var clients = new Wire[count];
        for (int i = 0; i < count; i++)
        {
            clients[i] = await Wire.ConnectAsync(server.Port, server.Address);
            _owned.Add(clients[i]);
        }

        return clients;
    }
}
