using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Redis;
using Diststore.Redis.Scripts;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

/// <summary><c>EVAL_RO</c> and <c>EVALSHA_RO</c>, which need only the right to read.</summary>
public sealed class ReadOnlyScriptTests : IAsyncLifetime
{
    private const string Get = "return(redis.call('get',KEYS[1]))";
    private static readonly string DigestOfGet = DigestOf(Get);

    private RedisTestServer _server = null!;
    private Wire _admin = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync(static options =>
            options.UseTokens(
                TestConfiguration.Line("root", "admin", "a"),
                TestConfiguration.Line("reader", "read", "r"),
                TestConfiguration.Line("flags", "read", "f") + " flags/",
                TestConfiguration.Line("shop", "read", "s") + " flags/ write shop/"
            )
        );
        _admin = await ConnectAsync("a");
        await _admin.SendAsync("MSET flags/a on hidden secret", "RPUSH flags/list hidden");
    }

    public async ValueTask DisposeAsync()
    {
        _admin.Dispose();
        await _server.DisposeAsync();
    }

    [Theory]
    [InlineData("r", false)]
    [InlineData("r", true)]
    [InlineData("f", false)]
    [InlineData("s", false)]
    public async Task A_token_that_may_read_a_key_runs_a_script_by_its_text_and_then_by_its_digest(
        string token,
        bool usesLocalCache
    )
    {
        using Wire client = await ConnectAsync(token, usesLocalCache);

        Assert.StartsWith("-NOSCRIPT", await client.AskAsync($"EVALSHA_RO {DigestOfGet} 1 flags/a"));
        Assert.Equal("on", await client.AskAsync($"EVAL_RO {Get} 1 flags/a"));
        Assert.Equal("on", await client.AskAsync($"EVALSHA_RO {DigestOfGet} 1 flags/a"));
        Assert.Equal("[:1]", await client.AskAsync($"SCRIPT EXISTS {DigestOfGet}"));
        Assert.Equal("[on]", (await client.SendAsync("MULTI", $"EVAL_RO {Get} 1 flags/a", "EXEC"))[^1]);
        Assert.StartsWith("-NOPERM", await client.AskAsync($"EVALSHA {DigestOfGet} 1 flags/a"));
    }

    [Theory]
    [InlineData("redis.call('set','flags/a','off')", "-ERR Write commands are not allowed")]
    [InlineData("redis.call('getdel','flags/a')", "-ERR Write commands are not allowed")]
    [InlineData("redis.call('publish','flags/a','x')", "-ERR Write commands are not allowed")]
    [InlineData("redis.call('script','flush')", "-ERR This Redis command is not allowed")]
    [InlineData("redis.call('get','hidden')", "-NOPERM this access token is only for keys")]
    [InlineData("{redis.call('select',1),redis.call('get','flags/a')}", "-NOPERM this access token is only for keys")]
    [InlineData("redis.call('sort_ro','flags/list','alpha','get','*')", "-NOPERM a pattern")]
    [InlineData("redis.call('keys','*')", "[flags/a flags/list]")]
    public async Task The_script_neither_writes_nor_reads_beyond_the_prefix(string call, string reply)
    {
        using Wire client = await ConnectAsync("f");

        Assert.StartsWith(reply, await client.AskAsync($"EVAL_RO return({call}) 0"));
        Assert.Equal("on", await _admin.AskAsync("GET flags/a"));
    }

    [Fact]
    public async Task A_reader_uses_the_scripts_of_writers_but_stores_and_removes_none()
    {
        using Wire client = await ConnectAsync("r");
        await _admin.AskAsync($"SCRIPT LOAD {Get}");
        var before = _server.Stored.State;

        Assert.Equal("on", await client.AskAsync($"EVALSHA_RO {DigestOfGet} 1 flags/a"));
        Assert.Equal(":1", await client.AskAsync("EVAL_RO return(1) 0"));
        Assert.StartsWith("-NOPERM", await client.AskAsync("SCRIPT LOAD return(2)"));
        Assert.StartsWith("-NOPERM", await client.AskAsync("SCRIPT FLUSH"));
        Assert.Equal(before, _server.Stored.State);
    }

    [Fact]
    public async Task Its_script_also_serves_evalsha_until_a_flush()
    {
        await _admin.AskAsync($"EVAL_RO {Get} 1 flags/a");
        Assert.Equal("on", await _admin.AskAsync($"EVALSHA {DigestOfGet} 1 flags/a"));

        await _admin.AskAsync("SCRIPT FLUSH");
        Assert.StartsWith("-NOSCRIPT", await _admin.AskAsync($"EVALSHA_RO {DigestOfGet} 1 flags/a"));
    }

    [Fact]
    public async Task Only_the_most_recently_used_of_its_scripts_are_kept()
    {
        string[] others = [.. Enumerable.Range(0, ScriptStore.MaxRecentScripts).Select(i => $"EVAL_RO return({i}) 0")];
        await _admin.SendAsync([$"EVAL_RO {Get} 1 a", .. others[..^1], $"EVALSHA_RO {DigestOfGet} 1 a", others[^1]]);

        Assert.Equal("[:1 :0]", await _admin.AskAsync($"SCRIPT EXISTS {DigestOfGet} {DigestOf("return(0)")}"));
    }

    [Fact]
    public async Task It_sees_the_writes_before_it_in_a_pipeline_and_in_a_transaction()
    {
        string read = $"EVAL_RO {Get} 1 n";

        Assert.Equal([":1", "1", ":2", "2"], await _admin.SendAsync("INCR n", read, "INCR n", read));
        Assert.Equal("[:3 3]", (await _admin.SendAsync("MULTI", "INCR n", read, "EXEC"))[^1]);
    }

    [Fact]
    public async Task It_finds_no_expired_key()
    {
        await _admin.AskAsync("SET short 1 PX 1");

        await Eventually.TrueAsync(async () =>
            await _admin.AskAsync("EVAL_RO return(redis.call('get','short')) 0") == "$-1"
        );
    }

    [Fact]
    public async Task Scripts_of_readers_and_writers_run_side_by_side()
    {
        const string Sum = "local n = 0 for i = 1, ARGV[1] do n = n + i end return n";

        await Task.WhenAll(RunAsync("EVAL", 1000), RunAsync("EVAL_RO", 2000), RunAsync("EVAL_RO", 500_000));

        async Task RunAsync(string command, long count)
        {
            using Wire client = await ConnectAsync("a");
            for (int i = 0; i < 10; i++)
            {
                Assert.Equal(
                    $":{count * (count + 1) / 2}",
                    await client.AskAsync($"{command} {Wire.Quote(Sum)} 0 {count}")
                );
            }
        }
    }

    [Fact]
    public async Task An_endless_script_ends_and_never_gets_the_thread_of_the_writes()
    {
        var writes = new ObservedThread();
        await using RedisTestServer server = await RedisTestServer.StartAsync(services: usual =>
            usual with
            {
                CommandThread = writes,
            }
        );
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync("SET a 1", $"EVAL_RO {Wire.Quote("while true do end")} 0");

        Assert.EndsWith("runs for more than 200 ms", replies[1]);
        Assert.False(writes.HasRunScript);
    }

    private static string DigestOf(string script) => ScriptStore.DigestOf(Encoding.UTF8.GetBytes(script));

    private async Task<Wire> ConnectAsync(string token, bool usesLocalCache = false)
    {
        Wire client = await _server.ConnectAsync(usesLocalCache);
        Assert.Equal("+OK", await client.AskAsync($"AUTH {token}"));
        return client;
    }

    private sealed class ObservedThread : ICommandThread
    {
        public bool HasRunScript { get; private set; }

        public async Task RunAsync(Action evaluate, CommandClock clock, Func<Task>? handOver = null)
        {
            await new CommandThread(AwakeTime.Clock).RunAsync(evaluate, clock, handOver);
            HasRunScript |= clock.ScriptTime > TimeSpan.Zero;
        }
    }
}
