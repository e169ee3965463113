using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Redis.Scripts;
using Diststore.RedisApi.Handlers;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>The calls and replies of scripts, their limits, and how they are stored.</summary>
public sealed class ScriptTests
{
    private const string Count =
        "local n = (redis.call('get', KEYS[1]) or 0) + 1; redis.call('set', KEYS[1], n); return n";

    [Theory]
    [InlineData(
        "return {1, 2.9, -2.9, 'a', true, false, {ok='fine'}, {{}}, nil, 3}",
        "[:1 :2 :-2 a :1 $-1 +fine [[]]]"
    )]
    [InlineData("return {{map = {a = 1}}, {set = {b = true}}, {double = 1.5}}", "[[a :1] [b] 1.5]")]
    [InlineData(
        "return {big_number = '1'}",
        "-ERR a script cannot return big numbers or verbatim strings; return a string"
    )]
    [InlineData("return {tostring(10 / 2), math.floor(7 / 2) .. '', ARGV[1] + 1, unpack(KEYS)}", "[5 3 :8 k]")]
    [InlineData("redis.call('set', 'other', 2^40); return redis.call('get', 'other')", "1099511627776")]
    [InlineData(
        "redis.setresp(3) redis.call('zadd', 'z', 2, 'm') redis.call('hset', 'h', 'f', 'v') "
            + "return {redis.call('zscore', 'z', 'm').double, redis.call('hgetall', 'h').map.f, "
            + "type(redis.call('get', 'k'))}",
        "[:2 v nil]"
    )]
    [InlineData(
        "return {pcall(redis.call, 'incrby', KEYS[1], 'x')}",
        "[$-1 ERR value is not an integer or out of range]"
    )]
    [InlineData("return redis.error_reply('MY a\\r\\nb')", "-MY a  b")]
    [InlineData("return redis.sha1hex('')", "da39a3ee5e6b4b0d3255bfef95601890afd80709")]
    [InlineData("return {#redis.call('time'), redis.call('ping'), redis.call('echo', 1)}", "[:2 +PONG 1]")]
    [InlineData("redis.call('set', 'k', 1) return redis.call('dbsize')", ":1")]
    [InlineData("return redis.call('info', 'server'):match('redis_version:(%S+)')", DataCommands.RedisVersion)]
    [InlineData("return redis.call('info', 'memory')", "-ERR a script can read only the section 'server'")]
    [InlineData("return redis.call('eval', 'return 1', 0)", "-ERR This Redis command is not allowed")]
    [InlineData("return redis.call('watch', 'k')", "-ERR This Redis command is not allowed")]
    [InlineData("return redis.call('\\2', '')", "-ERR Unknown Redis command")]
    [InlineData("#!lua flags=no-writes\nreturn redis.call('del', 'k')", "-ERR Write commands are not allowed")]
    [InlineData(
        "return os.getenv('HOME')",
        "-ERR user_script:1: Script attempted to access nonexistent global variable 'os'"
    )]
    [InlineData("x = 1", "-ERR user_script:1: Attempt to modify a readonly table script: ")]
    [InlineData("\u001bLua", "-ERR Error compiling script")]
    public async Task A_script_returns(string script, string expected)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        Assert.StartsWith(expected, await AskInTimeAsync(client, Eval(script, "1 k 7")), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Each_session_command_works_in_a_script_or_is_not_allowed_there()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        List<string> others = [];
        IEnumerable<string> ofEngine = DataCommands.Table.All.Select(static spec => spec.Name);
        foreach (CommandSpec command in SessionCommands.Table.All.ExceptBy(ofEngine, static spec => spec.Name))
        {
            string arguments = string.Concat(Enumerable.Repeat(" 0", Math.Abs(command.Arity) - 1));
            string reply = await AskInTimeAsync(
                client,
                Eval("redis.call(unpack(ARGV)) return ARGV[1]", $"0 {command.Name}{arguments}")
            );
            if (!reply.Contains("not allowed from script", StringComparison.Ordinal))
            {
                others.Add(reply == command.Name ? reply : $"{command.Name}: {reply}");
            }
        }

        Assert.Equal(["echo", "info", "ping", "select", "wait"], others.Order());
    }

    [Fact, Trait("Category", "long")]
    public void Hostile_scripts_end_with_their_reason_and_change_nothing()
    {
        var evaluator = new CommandEngine();
        var store = new MemoryStore(Guid.NewGuid(), new TestTime());
        var keys = new KeySpace([], default, TimeProvider.System, seed: 0) { Store = store.OpenSnapshot() };

        foreach ((string script, string reason) in HostileScripts.All)
        {
            string reply = Run(script);
            Assert.True(reply.Contains(reason, StringComparison.Ordinal), $"{script}: {reply}");
            Assert.DoesNotContain("internal error", reply, StringComparison.Ordinal);
        }

        Assert.All(keys.Commit(), static entry => Assert.True(SystemKeys.IsSystem(entry.Key)));
        Assert.Equal(":1\r\n", Run(Count));

        string Run(string script)
        {
            byte[][] arguments = ["EVAL"u8.ToArray(), Encoding.UTF8.GetBytes(script), [(byte)'1'], [(byte)'k']];
            keys.BeginCommand(Command.MaxBytes);
            byte[] reply = evaluator.Run(TestCommands.ScriptCommand(arguments, ["k"]), keys).Reply!;
            return Encoding.UTF8.GetString(reply);
        }
    }

    [Fact]
    public async Task The_scripts_of_a_transaction_share_one_limit_of_time()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync([
            "MULTI",
            "SET a 1",
            .. Enumerable.Repeat(Eval("for i = 1, 1e5 do end", "0"), 5000),
            "EXEC",
            "GET a",
        ]);

        Assert.StartsWith("-EXECABORT", replies[^2], StringComparison.Ordinal);
        Assert.EndsWith("200 ms", replies[^2], StringComparison.Ordinal);
        Assert.Equal("$-1", replies[^1]);
    }

    [Fact]
    public async Task A_script_that_fails_keeps_its_writes_and_stays_stored()
    {
        const string Script = "redis.call('incr', 'a'); error('no')";
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(Eval(Script, "0"), $"EVALSHA {DigestOf(Script)} 0", "GET a");

        Assert.Equal("2", replies[^1]);
    }

    [Fact]
    public async Task Scripts_and_commands_on_a_hot_key_count_each_once()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();

        string[][] replies = await Task.WhenAll(
            Enumerable
                .Range(0, 20)
                .Select(async i =>
                {
                    using Wire client = await server.ConnectAsync();
                    return await client.SendAsync(Enumerable.Repeat(i == 0 ? "INCR n" : Eval(Count, "1 n"), 50));
                })
        );

        Assert.Equal(
            Enumerable.Range(1, 1000).Select(static n => $":{n}").Order(),
            replies.SelectMany(static some => some).Order()
        );
    }

    [Fact]
    public async Task A_script_whose_answer_is_lost_takes_effect_once()
    {
        int attempts = 0;
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = async request =>
            {
                WriteResult result = await node.WriteAsync(request);
                attempts++;
                return attempts == 1 ? new WriteResult(WriteOutcome.Unknown, default, "", "lost") : result;
            },
        });
        using Wire client = await server.ConnectAsync();

        Assert.Equal(":1", await client.AskAsync(Eval(Count, "1 a")));
        Assert.Equal(2, attempts);
        Assert.Equal("1", await client.AskAsync("GET a"));
    }

    [Fact]
    public async Task A_transaction_finds_a_missing_script_after_its_EVAL()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string byDigest = $"EVALSHA {DigestOf("return(7)")} 0";

        Assert.Equal(
            $"[-{Errors.NoScript} :7 :7]",
            (await client.SendAsync("MULTI", byDigest, "EVAL return(7) 0", byDigest, "EXEC"))[^1]
        );
    }

    [Fact]
    public async Task Scripts_are_stored_apart_from_the_keys_until_they_are_flushed()
    {
        const string Digest = "b534286061d4b9e4026607613b95c06c06015ae8";
        await using RedisTestServer server = await RedisTestServer.StartAsync(allowsFlush: true);
        using Wire client = await server.ConnectAsync();
        string run = $"EVALSHA {Digest.ToUpperInvariant()} 0";

        Assert.Equal(
            [Digest, "loaded", ":0", "+OK", "[:1 :0]", "+OK", $"-{Errors.NoScript}"],
            await client.SendAsync(
                $"SCRIPT LOAD {Wire.Quote("return 'loaded'")}",
                run,
                "DBSIZE",
                "FLUSHALL",
                $"SCRIPT EXISTS {Digest} x",
                "SCRIPT FLUSH",
                run
            )
        );
    }

    [Fact]
    public async Task Only_unused_scripts_of_EVAL_are_dropped()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("EVAL --unused 0", "EVAL --used 0", "EVAL --loaded 0", "SCRIPT LOAD --loaded");

        foreach (int[] numbers in Enumerable.Range(0, 2 * ScriptStore.MaxRecentScripts).Chunk(100))
        {
            await client.SendAsync([.. numbers.Select(static i => $"EVAL --{i} 0"), $"EVALSHA {DigestOf("--used")} 0"]);
        }

        Assert.Equal(
            "[:0 :1 :1]",
            await client.AskAsync($"SCRIPT EXISTS {DigestOf("--unused")} {DigestOf("--used")} {DigestOf("--loaded")}")
        );
    }

    [Fact]
    public async Task KEYS_and_SCAN_see_the_stored_keys_and_the_changes_of_the_script()
    {
        const string Script = """
            redis.call('del', 'k1')
            redis.call('mset', 'k\0', 1, 'new', 1)
            redis.call('select', 1)
            redis.call('set', 'k', 1)
            redis.call('select', 0)
            local cursor, count, pages = '0', 0, 0
            repeat
              local page = redis.call('scan', cursor, 'match', 'k*')
              cursor, count, pages = page[1], count + #page[2], pages + 1
            until cursor == '0'
            return {count, pages, #redis.call('keys', '*')}
            """;
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.AskAsync($"MSET {string.Join(' ', Enumerable.Range(0, 2500).Select(static i => $"k{i} 1"))}");

        Assert.Equal("[:2500 :3 :2501]", await AskInTimeAsync(client, Eval(Script, "0")));
    }

    [Theory]
    [InlineData("return redis.call('set', 'own/a', 1)", "-OOM")]
    [InlineData("redis.call('del', 'own/a') return redis.call('set', 'own/a', 1)", "+OK")]
    [InlineData("redis.call('publish', 'own/c', 1) return redis.call('set', 'own/a', 1)", "-OOM")]
    [InlineData("#!lua flags=allow-oom\nreturn redis.call('set', 'own/a', 1)", "+OK")]
    [InlineData("return redis.call('get', 'other')", "-NOPERM")]
    [InlineData("redis.call('select', 1) return redis.call('get', 'own/a')", "-NOPERM")]
    [InlineData("return redis.call('keys', '*')", "*1\r\n$5\r\nown/a")]
    public void A_script_with_a_prefix_in_a_full_store_returns(string script, string expected)
    {
        var store = new MemoryStore(Guid.NewGuid(), new TestTime());
        var keys = new KeySpace([], default, new TestTime(), seed: 0)
        {
            Store = store.OpenSnapshot(),
            GrowthRefusal = WriteRefusal.QuotaReached,
        };

        keys.Put("own/a", [1]);
        keys.Put("other", [1]);

        Assert.StartsWith(expected, Evaluate(keys, "EVAL", script, "0"), StringComparison.Ordinal);
        Assert.StartsWith("-NOPERM", Evaluate(keys, "SCRIPT", "FLUSH"), StringComparison.Ordinal);
    }

    [Fact]
    public void A_token_with_a_prefix_loads_scripts_that_can_be_dropped()
    {
        var store = new MemoryStore(Guid.NewGuid(), new TestTime());
        var keys = new KeySpace([], default, new TestTime(), seed: 0) { Store = store.OpenSnapshot() };
        var scripts = new ScriptStore(keys);
        var engine = new CommandEngine();
        Load("--0", prefix: "");

        for (int i = 0; i <= ScriptStore.MaxRecentScripts + 1; i++)
        {
            Load($"--{i}", prefix: "own/");
        }

        Assert.True(scripts.Contains(DigestOf("--0")));
        Assert.False(scripts.Contains(DigestOf("--1")));
        Assert.True(scripts.Contains(DigestOf("--2")));

        void Load(string script, string prefix)
        {
            byte[][] arguments = ["SCRIPT"u8.ToArray(), "LOAD"u8.ToArray(), Encoding.UTF8.GetBytes(script)];
            engine.Run(TestCommands.ScriptCommand(arguments, [], prefix), keys);
        }
    }

    // A busy machine may reach the limit of time, which changes nothing.
    private static async Task<string> AskInTimeAsync(Wire client, string command)
    {
        string reply = "";
        await Eventually.TrueAsync(async () =>
        {
            reply = await client.AskAsync(command);
            return !reply.EndsWith("more than 200 ms", StringComparison.Ordinal);
        });
        return reply;
    }

    private static string Evaluate(KeySpace keys, params string[] arguments)
    {
        ClientCommand command = TestCommands.ScriptCommand([.. arguments.Select(Encoding.UTF8.GetBytes)], [], "own/");
        return Encoding.UTF8.GetString(new CommandEngine().Run(command, keys).Reply!);
    }

    private static string DigestOf(string script) => ScriptStore.DigestOf(Encoding.UTF8.GetBytes(script));

    private static string Eval(string script, string arguments) => $"EVAL {Wire.Quote(script)} {arguments}";
}
