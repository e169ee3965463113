using System.Globalization;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Monitoring;
using Diststore.Redis.Commands;
using Diststore.RedisApi.Handlers;
using Diststore.RedisApi.Sessions;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>The commands that describe the server, its clients and its keys.</summary>
public sealed class MonitoringTests
{
    [Fact]
    public async Task INFO_counts_keys_bytes_clients_and_commands()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(settings: static settings =>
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
            "db0:keys=2,expires=1,avg_ttl=0",
            "db3:keys=1,expires=0,avg_ttl=0",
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
            "# Cluster\r\ncluster_enabled:0\r\n\r\n# Keyspace\r\n"
                + "db0:keys=2,expires=1,avg_ttl=0\r\ndb3:keys=1,expires=0,avg_ttl=0\r\n",
            await worker.AskAsync("INFO keyspace CLUSTER")
        );
        Assert.Equal([":0", "[:1 :0]"], await worker.SendAsync("WAIT 1 0", "WAITAOF 1 1 0"));

        worker.Dispose();
        await UntilAsync(client, "INFO clients", "connected_clients:1");
    }

    [Fact]
    public async Task INFO_counts_hits_misses_calls_and_errors()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string script = Wire.Quote("redis.call('get', 'a') return {err = 'MINE made up'}");
        await client.SendAsync("SET a 1", "HSET h f 1", "GET a", "MULTI", "GET a", "EXISTS no", "EXEC");
        await client.SendAsync("GET a", "GET no", "MGET a no no", "HGET h no", "TTL no", "WATCH a no");
        await client.SendAsync("GET h", "GET", "MADEUP", "CLIENT MADEUP", $"EVAL {script} 0");

        string info = await client.AskAsync("INFO all");

        string[] expected = ["redis_version:7.2.4", "keyspace_hits:6", "keyspace_misses:5", "total_error_replies:5"];
        Assert.Empty(expected.Except(info.Split("\r\n")));
        Assert.Matches(
            @"cmdstat_get:calls=4,usec=[1-9]\d*,usec_per_call=[\d.]+,rejected_calls=1,failed_calls=1\r",
            info
        );
        Assert.Matches("run_id:[0-9a-f]{40}\r(?s:.*)total_system_memory:[1-9]", info);
        Assert.DoesNotContain("madeup", info, StringComparison.OrdinalIgnoreCase);
        Assert.Equal(
            ["errorstat_ERR:count=4", "errorstat_WRONGTYPE:count=1"],
            info.Split("\r\n").Where(static line => line.StartsWith("errorstat_", StringComparison.Ordinal)).Order()
        );
        Assert.DoesNotContain("cmdstat", await client.AskAsync("INFO"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task INFO_has_the_expired_keys_and_the_peak_of_the_cluster()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.AskAsync($"MSET a {new string('x', 24)} b {new string('x', 74)}");
        await client.AskAsync("PEXPIRE b 100");

        await UntilAsync(client, "INFO stats", "expired_keys:1");

        string[] expected = ["used_memory:25", "used_memory_peak:100", "used_memory_peak_perc:25.00%"];
        Assert.Empty(expected.Except((await client.AskAsync("INFO memory")).Split("\r\n")));
    }

    [Fact]
    public async Task INFO_has_the_bytes_and_the_rate_of_this_process()
    {
        var time = new TestTime { HasSystemTimers = true };
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: time);
        using Wire client = await server.ConnectAsync();
        await client.SendAsync(Enumerable.Repeat("PING", 100));
        time.Advance(TimeSpan.FromSeconds(2));

        string[] expected =
        [
            "instantaneous_ops_per_sec:50",
            $"total_net_input_bytes:{(100 * Wire.Encode("PING").Length) + Wire.Encode("INFO stats").Length}",
            $"total_net_output_bytes:{100 * "+PONG\r\n".Length}",
        ];
        Assert.Empty(expected.Except((await client.AskAsync("INFO stats")).Split("\r\n")));

        time.Advance(TimeSpan.FromSeconds(10));
        Assert.Contains("instantaneous_ops_per_sec:0", (await client.AskAsync("INFO stats")).Split("\r\n"));
    }

    [Theory]
    [InlineData("COMMAND GETKEYS MSET a 1 b 2", "[a b]")]
    [InlineData("COMMAND GETKEYS memory usage a", "[a]")]
    [InlineData("COMMAND GETKEYS ZUNIONSTORE a 2 b c WEIGHTS 1 2", "[a b c]")]
    [InlineData("COMMAND GETKEYS XREAD COUNT 1 STREAMS a b 0 0", "[a b]")]
    [InlineData("COMMAND GETKEYS EVAL text 1 a b", "[a]")]
    [InlineData("COMMAND GETKEYS EVAL text 0", "[]")]
    [InlineData("COMMAND GETKEYS ZUNION 5 a", "-ERR Invalid arguments")]
    [InlineData("COMMAND GETKEYS GET a b", "-ERR Invalid number of arguments")]
    [InlineData("COMMAND GETKEYS PING a", "-ERR The command has no key arguments")]
    [InlineData("COMMAND GETKEYS SCAN 0", "-ERR The command has no key arguments")]
    [InlineData("COMMAND GETKEYS MADEUP a", "-ERR Invalid command")]
    [InlineData("ACL WHOAMI", "default")]
    [InlineData("CLIENT NO-EVICT on", "+OK")]
    [InlineData("CLIENT NO-TOUCH off", "+OK")]
    [InlineData("CLIENT NO-TOUCH maybe", "-ERR syntax error")]
    [InlineData("READONLY", "+OK")]
    [InlineData("READWRITE", "+OK")]
    [InlineData("SWAPDB 0 1", "-ERR the database is part of each stored key")]
    [InlineData("DUMP a", "-ERR this server lacks the format of DUMP")]
    [InlineData("RESTORE a 0 x", "-ERR this server lacks the format of DUMP")]
    public async Task The_commands_of_tools_get_an_answer_or_a_reason(string command, string reply)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        Assert.StartsWith(reply, await client.AskAsync(command), StringComparison.Ordinal);
    }

    [Fact]
    public async Task INFO_leaves_out_the_figures_of_a_primary_that_does_not_answer()
    {
        var time = new TestTime();
        Task never = new TaskCompletionSource().Task;
        await using RedisTestServer server = await RedisTestServer.StartAsync(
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
        Assert.DoesNotMatch("used_memory(_human)?:|peak|maxmemory(_human)?:|expired_keys|evicted_keys|db0:", info);

        asking = client.AskAsync("WAIT 1 0");
        await time.AdvanceUntilAsync(() => Task.FromResult(asking.IsCompleted));
        Assert.StartsWith("-LOADING ", await asking, StringComparison.Ordinal);
    }

    [Fact]
    public async Task CLIENT_lists_unblocks_and_kills_connections()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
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
        string[] tokens =
        [
            TestConfiguration.Line("reader", "read", "r"),
            TestConfiguration.Line("shop", "write", "s") + " redis/1/",
            TestConfiguration.Line("root", "admin", "a"),
        ];

        // The port's clock stands still. Otherwise a busy machine would make other commands slow too.
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            options => options.UseTokens(tokens),
            portTime: new TestTime { HasSystemTimers = true }
        );
        using Wire root = await server.ConnectAsync();
        await root.SendAsync("AUTH a", "SET secret 1", "SELECT 1", "SET cart 1");
        using Wire shop = await server.ConnectAsync();
        await shop.AskAsync("AUTH s");
        using Wire reader = await server.ConnectAsync();
        await reader.AskAsync("AUTH r");
        await RunSlowScriptAsync(root);

        Assert.Equal("# Keyspace\r\ndb1:keys=1,expires=0,avg_ttl=0\r\n", await shop.AskAsync("INFO keyspace"));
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
    public async Task A_write_that_waits_is_slow_but_a_pop_that_is_blocked_is_not()
    {
        var time = new TestTime { HasSystemTimers = true };
        TimeSpan wait = TimeSpan.Zero;
        Task WaitAsync(CancellationToken _)
        {
            time.Advance(wait);
            wait = TimeSpan.Zero;
            return Task.CompletedTask;
        }

        await using RedisTestServer server = await RedisTestServer.StartAsync(
            store: node => new SlowStore(node) { BeforeWrite = (_, token) => WaitAsync(token) },
            portTime: time
        );
        using Wire client = await server.ConnectAsync();
        using Wire worker = await server.ConnectAsync();
        IRequestStats stats = server.Services.GetRequiredService<IRequestStats>();
        Task<string> popping = worker.AskAsync("BLPOP jobs 0");
        await UntilAsync(client, "INFO clients", "blocked_clients:1");
        Assert.Equal(1, stats.Read(withKeys: false).Commands!.BlockedClients);
        time.Advance(TimeSpan.FromSeconds(1));
        await client.AskAsync("RPUSH jobs a");
        Assert.Equal("[jobs a]", await popping);
        Assert.Contains("cmdstat_blpop:calls=1,usec=0,", await worker.AskAsync("INFO all"), StringComparison.Ordinal);

        wait = TimeSpan.FromSeconds(1.5);
        await worker.AskAsync("SET late secret");

        Assert.Matches(@"^\[\[:\d+ :\d+ :1500000 \[SET late secret\]", await client.AskAsync("SLOWLOG GET 1"));
        Assert.True(
            stats.Read(withKeys: false).Commands!.SlowCommands is [{ Name: "set", Key: "late", Milliseconds: 1500 }, ..]
        );
    }

    [Fact]
    public async Task The_slow_log_keeps_the_beginnings_of_the_latest_commands()
    {
        RedisServices services = new FakeCluster().RedisServices;
        var client = new FakeListener(services);
        byte[] value = Encoding.ASCII.GetBytes(new string('v', 10_000));
        byte[][] arguments = ["RPUSH"u8.ToArray(), .. Enumerable.Repeat(value, 1000)];
        var command = new QueuedCommand(new RespRequest(arguments, 0), SessionCommands.Table.Find(arguments))
        {
            Data = new ClientCommand(arguments, Keys: []),
        };

        for (int i = 0; i < 400; i++)
        {
            client.Session.ReceivedAt = i;
            command.Duration = i % 2 == 0 ? SlowLog.MinClientTime : SlowLog.MinClientTime / 2;
            services.SlowLog.OnFinished(client.Session, command);
            services.SlowLog.OnFinished(client.Session, command); // of the same pipeline
        }

        Assert.Equal($":{SlowLog.MaxEntries}", await client.AskAsync("SLOWLOG LEN"));
        Assert.StartsWith("*10 *6 :199 ", await client.AskAsync("SLOWLOG GET"), StringComparison.Ordinal);
        Assert.InRange((await client.AskAsync("SLOWLOG GET -1")).Length, 500_000, 700_000);
    }

    [Theory]
    [InlineData(32, 128, "v $128 LAST $")]
    [InlineData(32, 129, "v... (1 more bytes) $146 LAST... (1 more bytes) $")]
    [InlineData(33, 128, "v $22 ... (2 more arguments) $")]
    public async Task The_slow_log_says_how_much_it_has_cut(int count, int length, string end)
    {
        RedisServices services = new FakeCluster().RedisServices;
        var client = new FakeListener(services);
        byte[] value = Encoding.ASCII.GetBytes(new string('v', length));
        byte[] last = Encoding.ASCII.GetBytes(new string('l', length));
        byte[][] arguments = ["RPUSH"u8.ToArray(), .. Enumerable.Repeat(value, count - 2), last];
        var command = new QueuedCommand(new RespRequest(arguments, 0), SessionCommands.Table.Find(arguments))
        {
            Data = new ClientCommand(arguments, Keys: []),
            Result = new CommandResult(CommandStatus.Ok, Reply: null, Time: SlowLog.MinTime),
        };

        services.SlowLog.OnFinished(client.Session, command);

        string entry = await client.AskAsync("SLOWLOG GET");
        Assert.Contains(" *32 $5 RPUSH ", entry, StringComparison.Ordinal);
        Assert.Contains(end, entry.Replace(new string('l', 128), "LAST"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(9, ":0")]
    [InlineData(10, ":1")]
    public async Task A_command_is_slow_from_ten_milliseconds_at_the_primary(int milliseconds, string entries)
    {
        RedisServices services = new FakeCluster().RedisServices;
        var client = new FakeListener(services);
        byte[][] arguments = ["DBSIZE"u8.ToArray()];
        var command = new QueuedCommand(new RespRequest(arguments, 0), SessionCommands.Table.Find(arguments))
        {
            Data = new ClientCommand(arguments, Keys: []),
            Result = new CommandResult(CommandStatus.Ok, Reply: null, Time: TimeSpan.FromMilliseconds(milliseconds)),
            Duration = SlowLog.MinClientTime / 2,
        };

        services.SlowLog.OnFinished(client.Session, command);

        Assert.Equal(entries, await client.AskAsync("SLOWLOG LEN"));
    }

    [Fact]
    public async Task MEMORY_and_OBJECT_describe_small_and_paged_keys()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: 512);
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
        await using RedisTestServer server = await RedisTestServer.StartAsync();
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
