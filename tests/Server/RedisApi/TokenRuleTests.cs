using System.Text;
using Diststore.Redis.Commands;
using Diststore.RedisApi.Handlers;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>An access token with several rules, at the Redis port.</summary>
public sealed class TokenRuleTests : IAsyncLifetime
{
    private const string Writable = "shop/a";
    private const string Readable = "flags/a";
    private const string Hidden = "hidden";

    private RedisTestServer _server = null!;
    private Wire _admin = null!;
    private Wire _shop = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync(static options =>
            options.UseTokens(
                TestConfiguration.Line("root", "admin", "a"),
                TestConfiguration.Line("shop", "read", "s") + " flags/ write shop/ write redis/1/x read redis/1/y"
            )
        );
        _admin = await ConnectAsync("a");
        _shop = await ConnectAsync("s");
        await _admin.AskAsync($"MSET {Readable} on {Hidden}-key {Hidden}-value {Writable} 1");
    }

    public async ValueTask DisposeAsync()
    {
        _admin.Dispose();
        _shop.Dispose();
        await _server.DisposeAsync();
    }

    [Fact]
    public async Task Each_command_of_the_table_needs_its_right_for_each_of_its_keys()
    {
        int checkedKeys = 0;
        foreach (DataCommandSpec spec in AllSpecs().OfType<DataCommandSpec>().Where(HasKeys))
        {
            string[] words = CandidatesOf(spec)
                .First(candidate =>
                    candidate.Length >= Math.Abs(spec.Arity) && spec.Keys.CountIn(Bytes(candidate)) > 0
                );
            KeySpec keys = spec.Keys.In(Bytes(words));
            foreach (int position in Enumerable.Range(0, keys.CountIn(Bytes(words))).Select(keys.PositionOf))
            {
                foreach (
                    (string key, bool isRefused) in new[]
                    {
                        (Writable, false),
                        (Readable, spec.MayWrite),
                        (Hidden, true),
                    }
                )
                {
                    string command = string.Join(' ', words.Select((word, i) => i == position ? key : word));
                    string reply = await _shop.AskAsync(command);
                    Assert.True(
                        reply.StartsWith("-NOPERM", StringComparison.Ordinal) == isRefused,
                        $"{command}: {reply}"
                    );
                    checkedKeys++;
                }
            }
        }

        Assert.InRange(checkedKeys, 500, int.MaxValue);
    }

    [Fact]
    public async Task No_command_without_keys_shows_a_hidden_key_or_changes_one_that_is_only_readable()
    {
        foreach (CommandSpec spec in AllSpecs().Where(static spec => !HasKeys(spec)))
        {
            foreach (string argument in (string[])["*", "0"])
            {
                using Wire client = await ConnectAsync("s");
                string[] name = spec.Name.Split('|');
                IEnumerable<string> arguments = Enumerable.Repeat(
                    argument,
                    Math.Max(0, Math.Abs(spec.Arity) - name.Length)
                );
                Assert.DoesNotContain(
                    Hidden,
                    await client.AskAsync(string.Join(' ', [.. name, .. arguments])) ?? "",
                    StringComparison.Ordinal
                );
            }
        }

        Assert.Equal($"[on {Hidden}-value]", await _admin.AskAsync($"MGET {Readable} {Hidden}-key"));
    }

    [Theory]
    [InlineData("KEYS *", "[flags/a shop/a]")]
    [InlineData("SCAN 0", "[0 [flags/a shop/a]]")]
    [InlineData("DBSIZE", ":2")]
    [InlineData(
        "SET flags/a off",
        "-NOPERM this access token may write only keys that begin with 'redis/1/x' or 'shop/'"
    )]
    [InlineData("EVAL return(redis.call('get','flags/a')) 0", "on")]
    [InlineData("EVAL return(redis.pcall('del','flags/a')) 0", "-NOPERM")]
    [InlineData("EVAL return(redis.pcall('get','hidden-key')) 0", "-NOPERM")]
    [InlineData("EVAL return(redis.pcall('publish','flags/a','x')) 0", "-NOPERM")]
    [InlineData("PUBLISH shop/a x", ":0")]
    [InlineData("PUBLISH flags/a x", "-NOPERM")]
    [InlineData("SUBSCRIBE flags/a", "[subscribe flags/a :1]")]
    [InlineData("PSUBSCRIBE *", "-NOPERM")]
    public async Task Scans_scripts_and_channels_follow_the_rules(string command, string reply) =>
        Assert.StartsWith(reply, await _shop.AskAsync(command), StringComparison.Ordinal);

    [Fact]
    public async Task A_flush_deletes_only_the_keys_that_the_token_may_write()
    {
        await _admin.SendAsync("SELECT 1", "MSET x1 1 y1 1 z1 1");

        Assert.Equal(["+OK", "+OK"], await _shop.SendAsync("SELECT 1", "FLUSHDB"));

        Assert.Equal("[y1 z1]", await _admin.AskAsync("KEYS *"));
    }

    [Fact]
    public async Task A_flush_is_refused_if_the_token_may_write_no_key_of_the_database()
    {
        await _shop.AskAsync("SELECT 2");

        Assert.StartsWith("-NOPERM this access token may write only keys", await _shop.AskAsync("FLUSHDB"));
    }

    private static IEnumerable<CommandSpec> AllSpecs() =>
        SessionCommands.Table.All.SelectMany(static spec => spec.Subcommands?.All ?? [spec]);

    private static bool HasKeys(CommandSpec spec) => spec is DataCommandSpec data && data.Keys != KeySpec.None;

    private static byte[][] Bytes(string[] words) => Array.ConvertAll(words, Encoding.ASCII.GetBytes);

    // Each argument is a key. Some commands name their keys only after a number or a word.
    private static IEnumerable<string[]> CandidatesOf(CommandSpec spec)
    {
        string[] name = spec.Name.Split('|');
        string[] words = [.. name, .. Enumerable.Repeat(Writable, Math.Abs(spec.Arity) - name.Length)];
        if (spec is DataCommandSpec { Keys.CountAt: > 0 and var position })
        {
            words = [.. words[..position], "1", Writable, .. words.Skip(position + 2)];
        }

        yield return words;
        yield return [.. name, "streams", Writable, "0"];
        yield return [.. name, "group", "g", "c", "streams", Writable, "0"];
    }

    private async Task<Wire> ConnectAsync(string token)
    {
        Wire client = await _server.ConnectAsync();
        Assert.Equal("+OK", await client.AskAsync($"AUTH {token}"));
        return client;
    }
}
