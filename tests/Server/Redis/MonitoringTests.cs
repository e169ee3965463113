using System.Globalization;
using System.Text;
using Diststore.Redis.Commands;
using Diststore.Server.Access;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Handlers;
using Diststore.Server.Redis.Sessions;
using Diststore.Server.Tests.Http;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.Redis;

/// <summary>The commands that describe the server, its clients and its keys.</summary>
public sealed class MonitoringTests
{
    [Fact]
    public async Task INFO_counts_keys_bytes_clients_and_commands()
    {
        await using TestServer server = await TestServer.StartAsync(settings: static settings =>
            settings with
            {
                DataMaxBytes = 5 << 20,
                EvictableDatabases = [3],
            }
        );
        using Wire client = await server.ConnectAsync();
        using Wire worker = await server.ConnectAsync();
        await worker.AskAsync("PING");

        string[] replies = await client.SendAsync("SET a 1", "SET bb 22 EX 100", "SELECT 3", "SET c 3", "INFO");

        string[] expected =
        [
            "db0:keys=2,expires=1",
            "db3:keys=1,expires=0",
            $"used_memory:{"a1bb22redis/3/c3".Length}",
            "used_memory_human:0.00M",
            "maxmemory:5242880",
            "maxmemory_policy:allkeys-lrm",
            "connected_clients:2",
            "blocked_clients:0",
            "total_connections_received:2",
            "total_commands_processed:5",
            "evicted_keys:0",
        ];
        Assert.Empty(expected.Except(replies[^1].Split("\r\n")));
        Assert.Equal("[maxmemory 5242880 maxmemory-policy noeviction]", await worker.AskAsync("CONFIG GET maxmemory*"));
        Assert.Equal(
            "# Cluster\r\ncluster_enabled:0\r\n\r\n# Keyspace\r\ndb0:keys=2,expires=1\r\ndb3:keys=1,expires=0\r\n",
            await worker.AskAsync("INFO keyspace CLUSTER")
        );
        Assert.Equal([":0", "[:1 :0]"], await worker.SendAsync("WAIT 1 0", "WAITAOF 1 1 0"));

        worker.Dispose();
        await UntilAsync(client, "INFO clients", "connected_clients:1");
    }

    [Fact]
    public async Task INFO_leaves_out_the_figures_of_a_primary_that_does_not_answer()
    {
        var time = new TestTime();
        Task never = new TaskCompletionSource().Task;
        await using TestServer server = await TestServer.StartAsync(
            store: node => new SlowStore(node) { BeforeList = _ => never },
            portTime: time
        );
        using Wire client = await server.ConnectAsync();

        // These need no primary, so they are answered while the clock stands still.
        Assert.Equal("[databases 16]", (await client.SendAsync("INFO server replication", "CONFIG GET databases"))[1]);
        Assert.Contains("role:master", (await client.SendAsync("MULTI", "INFO", "EXEC"))[2], StringComparison.Ordinal);

        Task<string> asking = client.AskAsync("INFO");
        await time.FireAsync(ServerInfo.MaxWait);

        string info = await asking;
        Assert.Contains("maxmemory_policy:noeviction\r\n", info, StringComparison.Ordinal);
        Assert.DoesNotMatch("used_memory:|_human|maxmemory:|evicted_keys|db0", info);

        asking = client.AskAsync("WAIT 1 0");
        await time.FireAsync(ClusterCalls.MaxWait);
        Assert.StartsWith("-LOADING ", await asking, StringComparison.Ordinal);
    }

    [Fact]
    public async Task CLIENT_lists_unblocks_and_kills_connections()
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire admin = await server.ConnectAsync();
        await admin.AskAsync("PING");
        using Wire worker = await server.ConnectAsync();
        await worker.SendAsync("CLIENT SETNAME worker", "SELECT 2");
        using Wire subscriber = await server.ConnectAsync();
        await subscriber.AskAsync("SUBSCRIBE news");
        Task<string> blocked = worker.AskAsync("BLPOP jobs 0");
        await UntilAsync(admin, "INFO clients", "blocked_clients:1");

        Assert.Matches(
            "^id=1 .* flags=N .* cmd=client[|]list .*\nid=2 .* name=worker .* flags=b db=2 .* cmd=blpop .*\n"
                + "id=3 .* flags=P db=0 sub=1 psub=0 .*\n$",
            await admin.AskAsync("CLIENT LIST")
        );
        Assert.Matches("^id=3 .*\n$", await admin.AskAsync("CLIENT LIST TYPE pubsub"));
        Assert.Matches($"^id=2 .* laddr=127.0.0.1:{server.Port} .*\n$", await admin.AskAsync("CLIENT LIST ID 2 9"));
        Assert.Equal([":0", ":1"], await admin.SendAsync("CLIENT UNBLOCK 3", "CLIENT UNBLOCK 2"));
        Assert.Equal("*-1", await blocked);

        Assert.Equal(
            ["-ERR syntax error", "-ERR No such client", ":0", ":0", ":1"],
            await admin.SendAsync(
                "CLIENT KILL COLOR red",
                "CLIENT KILL 127.0.0.1:1",
                "CLIENT KILL ID 1",
                "CLIENT KILL ID 2 TYPE pubsub",
                "CLIENT KILL TYPE normal"
            )
        );
        Assert.Null(await worker.ReadAsync());
        Assert.Equal(":2", await admin.AskAsync("CLIENT KILL USER default SKIPME no"));
        Assert.Null(await admin.ReadAsync());
        Assert.Null(await subscriber.ReadAsync());
    }

    [Fact]
    public async Task A_token_sees_only_its_own_connections_commands_and_databases()
    {
        using var tokens = new TokenFileFolder(
            TokenFileFolder.Line("reader", "read", "r"),
            TokenFileFolder.Line("shop", "write", "s") + " redis/1/",
            TokenFileFolder.Line("root", "admin", "a")
        );
        await using TestServer server = await TestServer.StartAsync(options =>
            options.TokensFile = TokensFile.Open(tokens.File)
        );
        using Wire root = await server.ConnectAsync();
        await root.SendAsync("AUTH a", "SET secret 1", "SELECT 1", "SET cart 1");
        using Wire shop = await server.ConnectAsync();
        await shop.AskAsync("AUTH s");
        using Wire reader = await server.ConnectAsync();
        await reader.AskAsync("AUTH r");
        await RunSlowScriptAsync(root);

        Assert.Equal("# Keyspace\r\ndb1:keys=1,expires=0\r\n", await shop.AskAsync("INFO keyspace"));
        Assert.Matches("^id=2 .* user=shop .*\n$", await shop.AskAsync("CLIENT LIST"));
        Assert.Equal(["$-1", "[]"], await shop.SendAsync("RANDOMKEY", "SLOWLOG GET"));
        Assert.Equal(["", ":0"], await reader.SendAsync("CLIENT LIST ID 1 2", "SLOWLOG LEN"));
        string[] refused =
        [
            .. await shop.SendAsync("MEMORY USAGE secret", "OBJECT ENCODING secret", "CLIENT KILL USER root"),
            .. await reader.SendAsync("CLIENT KILL ID 1", "CLIENT UNBLOCK 1", "SLOWLOG RESET"),
        ];
        Assert.All(refused, static reply => Assert.StartsWith("-NOPERM", reply, StringComparison.Ordinal));

        Assert.Equal(3, (await root.AskAsync("CLIENT LIST")).Count('\n'));
        Assert.Matches(
            @"^\[\[:0 :\d+ :\d{5,} \[EVAL .* 0 \d+\] 127.0.0.1:\d+ \]\]$",
            await root.AskAsync("SLOWLOG GET")
        );
        Assert.Equal(["+OK", ":0"], await root.SendAsync("SLOWLOG RESET", "SLOWLOG LEN"));
    }

    [Fact]
    public async Task The_slow_log_keeps_the_beginnings_of_the_latest_commands()
    {
        RedisServices services = new FakeCluster().RedisServices;
        var client = new FakeListener(services);
        byte[] value = Encoding.ASCII.GetBytes(new string('v', 10_000));
        var command = new ClientCommand(["RPUSH"u8.ToArray(), .. Enumerable.Repeat(value, 1000)], Keys: []);

        for (int i = 0; i < 200; i++)
        {
            services.SlowLog.OnEvaluated(client.Session, command, SlowLog.MinTime);
            services.SlowLog.OnEvaluated(client.Session, command, SlowLog.MinTime / 2);
        }

        Assert.Equal($":{SlowLog.MaxEntries}", await client.AskAsync("SLOWLOG LEN"));
        Assert.StartsWith("*10 *6 :199 ", await client.AskAsync("SLOWLOG GET"), StringComparison.Ordinal);
        Assert.InRange((await client.AskAsync("SLOWLOG GET -1")).Length, 500_000, 600_000);
    }

    [Fact]
    public async Task MEMORY_and_OBJECT_describe_small_and_paged_keys()
    {
        await using TestServer server = await TestServer.StartAsync(pageBytes: 512);
        using Wire client = await server.ConnectAsync();
        string elements = string.Join(' ', Enumerable.Repeat(new string('x', 100), 3000));
        await client.SendAsync("SET text hello", "RPUSH short a", $"RPUSH long {elements}");

        Assert.Equal(
            [":9", "$-1", "raw", "listpack", "quicklist", ":1", "$-1"],
            await client.SendAsync(
                "MEMORY USAGE text",
                "MEMORY USAGE missing",
                "OBJECT ENCODING text",
                "OBJECT ENCODING short",
                "OBJECT ENCODING long",
                "OBJECT REFCOUNT text",
                "OBJECT IDLETIME missing"
            )
        );
        Assert.StartsWith("-ERR", await client.AskAsync("OBJECT IDLETIME text"), StringComparison.Ordinal);
        foreach (string reply in await client.SendAsync("MEMORY USAGE long", "MEMORY USAGE long SAMPLES 0"))
        {
            Assert.InRange(long.Parse(reply[1..], CultureInfo.InvariantCulture), 300_000, 360_000);
        }
    }

    [Fact]
    public async Task RANDOMKEY_reaches_all_parts_of_its_database_and_skips_the_others()
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string pairs = string.Join(' ', Enumerable.Range(1000, 1000).Select(static number => $"{number} v"));
        await client.SendAsync("SELECT 1", $"MSET {pairs}");

        string[] keys = await client.SendAsync(Enumerable.Repeat("RANDOMKEY", 25));
        Assert.Equal(10, keys.DistinctBy(static key => key[..2]).Count());

        Assert.Equal(
            ["+OK", "$-1", "+OK", "z"],
            await client.SendAsync("SELECT 0", "RANDOMKEY", "SET z 1", "RANDOMKEY")
        );
    }

    private static Task UntilAsync(Wire client, string command, string line) =>
        Eventually.TrueAsync(line, async () => (await client.AskAsync(command)).Split("\r\n").Contains(line));

    // The speed of the machine is unknown, so the script grows until it is slow.
    private static async Task RunSlowScriptAsync(Wire client)
    {
        string script = Wire.Quote("for i = 1, tonumber(ARGV[1]) do redis.call('exists', 'cart') end");
        for (int rounds = 100; await client.AskAsync("SLOWLOG LEN") == ":0"; rounds *= 2)
        {
            Assert.Equal("$-1", await client.AskAsync($"EVAL {script} 0 {rounds}"));
        }
    }
}
