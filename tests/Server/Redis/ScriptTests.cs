using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Scripts;
using Diststore.Server.Redis.Sessions;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.Redis;

/// <summary>What scripts see, how they end at their limits, and that each takes effect once and as a whole.</summary>
public sealed class ScriptTests
{
    private const string Count =
        "local n = (redis.call('get', KEYS[1]) or 0) + 1; redis.call('set', KEYS[1], n); return n";

    [Theory]
    [InlineData(
        "return {1, 2.9, -2.9, 'a', true, false, {ok='fine'}, {{}}, nil, 3}",
        "[:1 :2 :-2 a :1 $-1 +fine [[]]]"
    )]
    [InlineData("return {tostring(10 / 2), math.floor(7 / 2) .. '', ARGV[1] + 1, unpack(KEYS)}", "[5 3 :8 k]")]
    [InlineData("redis.call('set', KEYS[1], 2^40); return redis.call('get', KEYS[1])", "1099511627776")]
    [InlineData("return {('a:12'):match('^(%a+):(%d+)$')}", "[a 12]")]
    [InlineData("local t = {3, 1, 2}; table.sort(t); table.insert(t, 4); return table.concat(t, ',')", "1,2,3,4")]
    [InlineData(
        "return {pcall(redis.call, 'incrby', KEYS[1], 'x')}",
        "[$-1 ERR value is not an integer or out of range]"
    )]
    [InlineData("return redis.error_reply('MY a\\r\\nb')", "-MY a  b")]
    [InlineData("return redis.sha1hex('')", "da39a3ee5e6b4b0d3255bfef95601890afd80709")]
    [InlineData("return ('%d%% %5.2f %s %s'):format(7 / 2, 1.5, 10 / 2, ('a'):rep(2.5))", "3%  1.50 5 aa")]
    [InlineData("return #redis.call('time')", ":2")]
    [InlineData("return redis.call('get', 'other')", "-ERR a script may use only the keys that it gets in KEYS")]
    [InlineData("return redis.call('copy', KEYS[1], KEYS[1], 'db', 1)", "-ERR This Redis command is not allowed")]
    [InlineData("return redis.call('eval', 'return 1', 0)", "-ERR This Redis command is not allowed")]
    [InlineData("return redis.call('\\3', '')", "-ERR Unknown Redis command")]
    [InlineData(
        "return os.getenv('HOME')",
        "-ERR user_script:1: Script attempted to access nonexistent global variable 'os'"
    )]
    [InlineData("string.rep = nil", "-ERR user_script:1: Attempt to modify a readonly table")]
    [InlineData("x = 1", "-ERR user_script:1: Attempt to modify a readonly table")]
    [InlineData("\u001bLua", "-ERR Error compiling script")]
    [InlineData("return #(''):rep(1e15)", ":0")]
    public async Task A_script_returns(string script, string expected)
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        Assert.StartsWith(expected, await client.AskAsync(Eval(script, "1 k 7")), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Hostile_scripts_end_with_their_reason_and_change_nothing()
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire other = await server.ConnectAsync();

        await Task.WhenAll(
            HostileScripts.All.Select(
                async (hostile, i) =>
                {
                    using Wire client = await server.ConnectAsync();
                    string reply = "-LOADING";
                    await Eventually.TrueAsync(async () =>
                        !(reply = await client.AskAsync(Eval(hostile.Script, $"1 k{i}"))).StartsWith(
                            "-LOADING",
                            StringComparison.Ordinal
                        )
                    );
                    Assert.True(
                        reply.Contains(hostile.Reason, StringComparison.Ordinal),
                        $"{hostile.Script}: {reply[..Math.Min(200, reply.Length)]}"
                    );
                }
            )
        );

        Assert.All(await server.KeysAsync(), static key =>
            Assert.StartsWith(ScriptStore.Prefix, key, StringComparison.Ordinal)
        );
        Assert.Equal(":1", await other.AskAsync(Eval(Count, "1 n")));
    }

    [Fact]
    public async Task The_scripts_of_a_transaction_share_one_limit_of_time()
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync([
            "MULTI",
            "SET a 1",
            .. Enumerable.Repeat(Eval("for i = 1, 1e5 do end", "0"), 5000),
            "EXEC",
            "GET a",
        ]);

        Assert.StartsWith("-EXECABORT", replies[^2], StringComparison.Ordinal);
        Assert.Equal("$-1", replies[^1]);
    }

    [Fact]
    public async Task As_in_Redis_the_writes_before_an_error_stay()
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        Assert.Equal(
            "1",
            (await client.SendAsync(Eval("redis.call('set', KEYS[1], 1); error('no')", "1 a"), "GET a"))[1]
        );
    }

    [Fact]
    public async Task Scripts_and_commands_on_a_hot_key_count_each_once_and_share_commits()
    {
        int commits = 0;
        await using TestServer server = await TestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = async run =>
            {
                Interlocked.Add(ref commits, IsCommit(run) ? 1 : 0);
                return await node.WriteAsync(run);
            },
        });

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
        Assert.InRange(commits, 1, 200);
    }

    [Theory]
    [InlineData("SET a 5", ":6")]
    [InlineData("DEL a", ":1")]
    [InlineData("TTL a", ":1")] // it only expires
    public async Task A_script_is_repeated_if_its_key_changes_before_the_commit(string change, string expected)
    {
        Func<Task>? beforeCommit = null;
        await using TestServer server = await TestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = async run =>
            {
                await (
                    IsCommit(run)
                        ? Interlocked.Exchange(ref beforeCommit, null)?.Invoke() ?? Task.CompletedTask
                        : Task.CompletedTask
                );
                return await node.WriteAsync(run);
            },
        });
        using Wire client = await server.ConnectAsync(),
            other = await server.ConnectAsync();
        await client.AskAsync(Eval(Count, "1 warm"));
        beforeCommit = () =>
            Eventually.TrueAsync(async () =>
                await other.AskAsync(change) is var reply && (change != "TTL a" || reply == ":-2")
            );

        string[] replies = await client.SendAsync(
            $"SET a 1 PX {(change == "TTL a" ? 1000 : 100_000)}",
            Eval(Count, "1 a")
        );

        Assert.Equal(expected, replies[1]);
        Assert.InRange(
            server.Services.GetRequiredService<Backend>().ScriptRunner.Repeats,
            change == "TTL a" ? 0 : 1,
            1
        ); // it may expire before the load
    }

    [Fact]
    public async Task A_commit_whose_answer_is_lost_takes_effect_once()
    {
        int commits = 0;
        await using TestServer server = await TestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = async run =>
                await node.WriteAsync(run) is var result && IsCommit(run) && commits++ == 0
                    ? new WriteResult(WriteOutcome.Unknown, default, "", "lost")
                    : result,
        });
        using Wire client = await server.ConnectAsync();

        Assert.Equal([":1", "1"], await client.SendAsync(Eval(Count, "1 a"), "GET a"));
        Assert.Equal(2, commits);
    }

    [Fact]
    public async Task A_transaction_finds_a_missing_script_after_its_EVAL()
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string byDigest = $"EVALSHA {ScriptStore.DigestOf("return(7)"u8.ToArray())} 0";

        Assert.Equal(
            $"[-{Errors.NoScript} :7 :7]",
            (await client.SendAsync("MULTI", byDigest, "EVAL return(7) 0", byDigest, "EXEC"))[^1]
        );
    }

    [Fact]
    public async Task Large_keys_fail_only_the_script_that_names_them()
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.SendAsync($"SETRANGE a {3 << 20} x", $"SETRANGE b {3 << 20} x");
        const string Length = "return redis.call('strlen', KEYS[1])";

        string[] replies = await client.SendAsync(
            Eval(Length, "1 a"),
            Eval(Length, "1 b"),
            Eval(Length, "2 a b"),
            Eval(Length, "1 c")
        );

        Assert.Equal([$":{(3 << 20) + 1}", $":{(3 << 20) + 1}", $"-{Errors.TooLarge}", ":0"], replies);
    }

    [Fact]
    public async Task Scripts_are_stored_apart_from_the_keys_until_they_are_flushed()
    {
        const string Digest = "b534286061d4b9e4026607613b95c06c06015ae8";
        await using TestServer server = await TestServer.StartAsync(allowsFlush: true);
        using Wire client = await server.ConnectAsync();
        string run = $"EVALSHA {Digest.ToUpperInvariant()} 0",
            missing = $"-{Errors.NoScript}";

        Assert.Equal(
            [
                missing,
                Digest,
                "loaded",
                ":0",
                "+OK",
                "[:1 :0]",
                "+OK",
                "+QUEUED",
                "[loaded]",
                "+OK",
                missing,
                "loaded",
                "loaded",
            ],
            await client.SendAsync(
                run,
                $"SCRIPT LOAD {Wire.Quote("return 'loaded'")}",
                run,
                "DBSIZE",
                "FLUSHALL",
                $"SCRIPT EXISTS {Digest} x",
                "MULTI",
                run,
                "EXEC",
                "SCRIPT FLUSH",
                run,
                Eval("return 'loaded'", "0"),
                run
            )
        );

        // An HTTP client can store any value under the key.
        await server.Node.WriteAsync(
            Transaction.Of(new Write(ScriptStore.Prefix + Digest, "return 'other'"u8.ToArray(), null))
        );
        Assert.Equal(missing, await client.AskAsync(run));
    }

    private static string Eval(string script, string arguments) => $"EVAL {Wire.Quote(script)} {arguments}";

    private static bool IsCommit(Transaction run) => run.Commands is [{ Arguments: [[3], _] }];
}
