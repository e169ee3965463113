using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>Runs the programs that monitor a Redis against a cluster whose keys and clients are known.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "redis")]
public sealed class RedisMonitoringTests(ITestOutputHelper log) : IDisposable
{
    private const string Exporter = "prometheus-redis-exporter";

    private readonly TempDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_exporter_and_the_command_line_report_true_figures(bool throughGateway)
    {
        Assert.SkipWhen(
            Programs.Find(Exporter) is null || Programs.Find("redis-cli") is null,
            "a program is not installed"
        );
        int[] ports = Ports.Free(3, [IPAddress.Any]);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={ports[0]}", "Data:MaxBytes=104857600"] }
        );
        using GatewayProcess? gateway = throughGateway
            ? await cluster.StartGatewayAsync($"Redis:Port={ports[1]}")
            : null;
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess node = cluster.Nodes.Single(node => !view.Masters.Contains(node.Name));
        IPEndPoint server = throughGateway ? new(IPAddress.Loopback, ports[1]) : new(node.Address, ports[0]);
        using Wire client = await Wire.ConnectAsync(server.Port, server.Address);
        using Wire worker = await Wire.ConnectAsync(server.Port, server.Address);
        await FillAsync(client);
        await worker.WriteAsync(Wire.Encode("CLIENT SETNAME worker") + Wire.Encode("BLPOP jobs 0"));
        await Eventually.TrueAsync(async () =>
            (await client.AskAsync("INFO clients")).Contains("blocked_clients:1", StringComparison.Ordinal)
        );

        await CheckExporterAsync(server, client, exporterPort: ports[2]);
        await CheckCommandLineAsync(server);
        Assert.Equal([":1", "[:1 :1]"], await client.SendAsync("WAIT 5 0", "WAITAOF 1 1 0"));

        // Without masters, INFO still answers, and has no figures about the data.
        foreach (string master in view.Masters)
        {
            cluster[master].Process.Pause();
        }

        string info = await client.AskAsync("INFO");
        Assert.Contains("redis_version:", info, StringComparison.Ordinal);
        Assert.DoesNotMatch("db0|used_memory:", info);
    }

    private static async Task FillAsync(Wire client)
    {
        static string Words(int count, Func<int, string> word) =>
            string.Join(' ', Enumerable.Range(0, count).Select(word));

        string[] replies = await client.SendAsync(
            "SELECT 5",
            "SET lasting 1",
            "SET expiring 1 EX 1000",
            "SELECT 0",
            $"MSET {Words(2500, static i => $"small:{i} x")}",
            $"SET text {new string('x', 70_000)}",
            $"RPUSH list {Words(5000, static _ => new string('x', 100))}",
            $"HSET hash {Words(300, static i => $"field{i} x")}",
            $"SADD set {Words(200, static i => $"member{i}")}",
            $"ZADD sorted {Words(1000, static i => $"{i} member{i}")}",
            "XADD stream * field x"
        );
        Assert.DoesNotContain(replies, static reply => reply.StartsWith('-'));
    }

    private static void AssertHas(string output, params string[] patterns) =>
        Assert.All(patterns, pattern => Assert.Matches($"(?m){pattern}", output));

    private async Task CheckExporterAsync(IPEndPoint server, Wire client, int exporterPort)
    {
        using ChildProcess exporter = ChildProcess.Start(
            _directory.Path,
            "exporter",
            [Exporter, $"-redis.addr={server}", $"-web.listen-address=127.0.0.1:{exporterPort}", "-export-client-list"]
        );
        using var http = new HttpClient();
        var root = new Uri($"http://127.0.0.1:{exporterPort}/");
        await Eventually.TrueAsync(async () => await http.GetStringAsync(new Uri(root, "health")) == "ok");
        await client.AskAsync("SET brief 1 PX 1");
        await Eventually.TrueAsync(async () =>
            (await client.AskAsync("INFO stats")).Contains("expired_keys:1", StringComparison.Ordinal)
        );
        string stats = await client.AskAsync("INFO stats");
        long before = long.Parse(stats.Split("total_commands_processed:")[1].Split('\r')[0], provider: null);
        await client.SendAsync([.. Enumerable.Repeat("GET first", 900), .. Enumerable.Repeat("GET brief", 100)]);

        string metrics = await http.GetStringAsync(new Uri(root, "metrics"));

        log.WriteLine(exporter.Output);
        AssertHas(
            metrics,
            "^redis_up 1$",
            "^redis_exporter_last_scrape_error{err=\"\"} 0$",
            "^redis_db_keys{db=\"db0\"} 2507$",
            "^redis_db_keys{db=\"db1\"} 0$",
            "^redis_db_keys{db=\"db5\"} 2$",
            "^redis_db_keys_expiring{db=\"db5\"} 1$",
            "^redis_connected_clients 3$",
            "^redis_blocked_clients 1$",
            "^redis_connected_clients_details{.*cmd=\"blpop\".*flags=\"b\".*name=\"worker\"",
            $"^redis_commands_processed_total {before + 1003}$", // with INFO, and the exporter's SETNAME and CONFIG
            "^redis_commands_total{cmd=\"get\"} 1000$",
            "^redis_keyspace_hits_total 900$",
            "^redis_keyspace_misses_total 100$",
            "^redis_expired_keys_total 1$",
            @"^redis_memory_used_bytes [67]\d{5}$",
            @"^redis_memory_max_bytes 1.048576e\+08$",
            @"^redis_config_maxmemory 1.048576e\+08$",
            @"^redis_slowlog_length \d+$"
        );
    }

    private async Task CheckCommandLineAsync(IPEndPoint server)
    {
        string[] command = ["redis-cli", "-h", $"{server.Address}", "-p", $"{server.Port}"];
        AssertHas(
            await RunAsync("--bigkeys"),
            "Sampled 2507 keys",
            "Biggest +string found '\"text\"' has 70000 bytes",
            "Biggest +list found '\"list\"' has 5000 items",
            "Biggest +hash found '\"hash\"' has 300 fields",
            "Biggest +set found '\"set\"' has 200 members",
            "Biggest +zset found '\"sorted\"' has 1000 members",
            "Biggest +stream found '\"stream\"' has 1 entries"
        );
        AssertHas(
            await RunAsync("--memkeys"),
            "Sampled 2507 keys",
            "Biggest +string found '\"text\"' has 70004 bytes",
            "Biggest +list found '\"list\"' has 5[012]\\d{4} bytes"
        );

        // The columns are keys, memory, clients, blocked clients, commands and connections.
        using ChildProcess stat = ChildProcess.Start(_directory.Path, "stat", ["stdbuf", "-oL", .. command, "--stat"]);
        await Eventually.TrueAsync(() => stat.Output.Contains("(+1)", StringComparison.Ordinal), () => stat.Output);
        log.WriteLine(stat.Output);
        AssertHas(stat.Output, @"^2509 +[67]\d\d\.\d\dK +3 +1 +\d+ \(\+1\) +6 *$");

        async Task<string> RunAsync(string option)
        {
            (int exitCode, string output) = await ChildProcess.RunAsync(_directory.Path, [.. command, option]);
            log.WriteLine(output);
            Assert.Equal(0, exitCode);
            return output;
        }
    }
}
