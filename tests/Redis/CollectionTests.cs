using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>
/// The behavior of lists, hashes, sets and sorted sets that <see cref="ComparisonTests"/> cannot show: randomness,
/// cursors, limits and pages.
/// </summary>
public sealed class CollectionTests
{
    private const int SmallPageBytes = 64;
    private const string Stopped = "-ERR the command was stopped and has changed nothing";

    [Fact]
    public void Stores_accept_exactly_the_types_of_the_engine() =>
        Assert.Equal(ValueFormat.MaxType, (byte)Enum.GetValues<ValueKind>().Max());

    [Fact]
    public async Task A_small_collection_is_one_value_in_the_documented_format()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        await client.AskAsync("RPUSH l a bc");

        Entry entry = (await server.Node.GetAsync("l")).Entry!;
        Assert.Equal(new ValueFormat(Type: 2, ContentType: null, Length: 2), entry.Format);
        Assert.Equal("\0\0\0\u0002\0\u0001a\0\u0002bc"u8.ToArray(), entry.Value);
    }

    [Fact]
    public async Task Small_hashes_and_sets_keep_the_order_of_arrival()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("SADD s d b a c b", "HSET h z 1 y 2 x 3 z 4");

        Assert.Equal(
            ["[d b a c]", "[z 4 y 2 x 3]", "[0 [z y x]]", "[0 [y]]", $"-{Errors.Syntax}"],
            await client.SendAsync(
                "SMEMBERS s",
                "HGETALL h",
                "HSCAN h 0 NOVALUES",
                "HSCAN h 0 NOVALUES MATCH y",
                "SSCAN s 0 NOVALUES"
            )
        );
    }

    [Theory]
    [InlineData("hash", "HRANDFIELD")]
    [InlineData("set", "SRANDMEMBER")]
    [InlineData("zset", "ZRANDMEMBER")]
    public async Task A_draw_can_return_each_element_and_repeats_one_only_with_a_negative_count(
        string type,
        string draw
    )
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: SmallPageBytes);
        using Wire client = await server.ConnectAsync();
        string[] names = Names(0, 150);
        await client.AskAsync(Add(type, names));

        // The chance that one of these misses an element is below one in a billion.
        string[] samples = await client.SendAsync(Enumerable.Repeat($"{draw} k 50", 80));
        string[] repeated = ElementsOf(await client.AskAsync($"{draw} k -5000"));

        Assert.All(samples, static sample => Assert.Equal(50, ElementsOf(sample).Distinct().Count()));
        Assert.Equal(names, samples.SelectMany(ElementsOf).Distinct().Order());
        Assert.Equal(5000, repeated.Length);
        Assert.Equal(names, repeated.Distinct().Order());
        Assert.Equal(names, ElementsOf(await client.AskAsync($"{draw} k {long.MaxValue}")).Order());
        Assert.Contains(await client.AskAsync($"{draw} k"), names);
        Assert.Equal(["$-1", "[]", "[]"], await client.SendAsync($"{draw} none", $"{draw} none -3", $"{draw} k 0"));
    }

    [Fact]
    public async Task Pops_from_a_set_return_each_member_once_and_not_in_the_order_of_arrival()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: SmallPageBytes);
        using Wire client = await server.ConnectAsync();
        string[] names = Names(0, 3000);
        await client.AskAsync(Add("set", names));

        string[] popped = await client.SendAsync("SPOP k", "SPOP k 2900", "SPOP k 0", "SPOP k 9", "SPOP k 500");

        Assert.Equal([1, 2900, 0, 9, 90], popped.Select(static reply => ElementsOf(reply).Length));
        Assert.Equal(names, popped.SelectMany(ElementsOf).Order());
        Assert.Equal([":0", "$-1"], await client.SendAsync("EXISTS k", "SPOP k"));
        await client.AskAsync(Add("set", names[..30]));
        Assert.NotEqual(names[..30], ElementsOf(await client.AskAsync("SPOP k 30")));
    }

    [Theory, Trait("Category", "long")]
    [InlineData("hash", "HSCAN", "HDEL")]
    [InlineData("set", "SSCAN", "SREM")]
    [InlineData("zset", "ZSCAN", "ZREM")]
    public async Task A_scan_returns_each_lasting_element_while_the_collection_grows_and_shrinks(
        string type,
        string scan,
        string remove
    )
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: SmallPageBytes);
        using Wire client = await server.ConnectAsync();
        string[] lasting = Names(0, 400);
        await client.AskAsync(Add(type, lasting));

        HashSet<string> seen = [];
        string cursor = "0";
        int steps = 0;
        do
        {
            string[] page = ElementsOf(await client.AskAsync($"{scan} k {cursor} COUNT 20"));
            cursor = page[0];
            seen.UnionWith(page[1..]);

            // Five steps add elements, and the next five remove them. Some clients also remove what they have seen.
            string[] passing = Names(1000 + (steps % 5 * 200), 200);
            await client.AskAsync(steps % 10 < 5 ? Add(type, passing) : $"{remove} k {string.Join(' ', passing)}");
            await client.AskAsync($"{remove} k {string.Join(' ', page)}");
            steps++;
        } while (cursor != "0");

        Assert.Subset(seen, lasting.ToHashSet());
        Assert.InRange(steps, 10, 200);
    }

    [Fact]
    public async Task Replies_with_scores_and_values_have_the_shapes_of_both_protocols()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string[] commands =
        [
            "ZADD z 1.5 a 2 b",
            "ZRANK z b WITHSCORE",
            "ZREVRANK z a WITHSCORE",
            "ZRANK z c WITHSCORE",
            "ZRANK z c",
            "ZPOPMAX z",
            "ZRANDMEMBER z -2 WITHSCORES",
            "HRANDFIELD h -2 WITHVALUES",
            "ZSCAN z 0",
            "ZPOPMIN z 1",
        ];
        await client.AskAsync("HSET h f v");

        string[] flat = await client.SendAsync(commands);
        await client.AskAsync("HELLO 3");
        string[] nested = await client.SendAsync(commands);

        Assert.Equal(
            ":2|[:1 2]|[:1 1.5]|*-1|$-1|[b 2]|[a 1.5 a 1.5]|[f v f v]|[0 [a 1.5]]|[a 1.5]",
            string.Join('|', flat)
        );
        Assert.Equal(
            ":2|[:1 ,2]|[:1 ,1.5]|_|_|[b ,2]|[[a ,1.5] [a ,1.5]]|[[f v] [f v]]|[0 [a 1.5]]|[[a ,1.5]]",
            string.Join('|', nested)
        );
    }

    [Fact, Trait("Category", "long")]
    public async Task Commands_at_the_ends_of_a_list_do_not_read_the_rest_and_one_that_reads_too_much_changes_nothing()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string large = new('x', 1 << 20);
        await client.AskAsync("RPUSH l job a job job");
        for (int i = 0; i < (CommandLimits.Normal.ReadBytes >> 20) + 4; i++)
        {
            await client.AskAsync($"RPUSH l {large}");
        }

        Assert.Equal(":43", await client.AskAsync("RPUSH l job b job"));

        Assert.StartsWith(Stopped, await client.AskAsync("LREM l 0 job"), StringComparison.Ordinal);
        Assert.StartsWith(Stopped, await client.AskAsync("LPOP l 30"), StringComparison.Ordinal);
        Assert.Equal(
            [":43", ":42", ":3", ":2", "a", "+OK", "[b]"],
            await client.SendAsync(
                "LLEN l",
                "LPOS l job RANK -1",
                "LREM l 3 job",
                "LREM l -2 job",
                "LINDEX l 0",
                "LTRIM l -1 -1",
                "LRANGE l 0 -1"
            )
        );
    }

    [Fact, Trait("Category", "long")]
    public async Task An_intersection_reads_little_of_a_large_set_and_a_union_that_writes_too_much_changes_nothing()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string large = new('x', 1 << 20);
        for (int i = 0; i < (CommandLimits.Normal.ReadBytes >> 20) + 4; i++)
        {
            await client.AskAsync($"SADD large {i}{large}");
        }

        await client.SendAsync("SADD large a b", "SADD small b c", "SET target kept");

        Assert.Equal(
            ["[b]", "[b 2]", "[c]"],
            await client.SendAsync("SINTER large small", "ZINTER 2 large small WITHSCORES", "SDIFF small large")
        );
        Assert.StartsWith(Stopped, await client.AskAsync("SUNIONSTORE target large small"), StringComparison.Ordinal);
        Assert.Equal("kept", await client.AskAsync("GET target"));
    }

    [Theory]
    [InlineData("HRANDFIELD h -9223372036854775807")]
    [InlineData("HMGET h f f f f f f f f f f f f f f f f f")]
    public async Task A_reply_is_limited_although_the_collection_is_small(string command)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string large = new('x', 1 << 20);
        await client.AskAsync($"HSET h f {large} {large} v");

        Assert.StartsWith(Stopped, await client.AskAsync(command), StringComparison.Ordinal);
        Assert.Equal(":2", await client.AskAsync("HLEN h"));
    }

    [Fact]
    public async Task The_members_of_a_long_removed_range_are_gone_at_once_and_can_return()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: SmallPageBytes);
        using Wire client = await server.ConnectAsync();
        await client.AskAsync(Add("zset", Names(0, 1500)));

        // In a transaction, the index cannot be cleaned between the commands.
        string[] replies = await client.SendAsync(
            "MULTI",
            "ZREMRANGEBYLEX k (e0000 (e1499",
            "ZMSCORE k e0000 e0001",
            "ZREM k e0002",
            "ZADD k NX 1 e0003",
            "ZINCRBY k 5 e0004",
            "ZINTERCARD 2 k k",
            "ZSCAN k 0 COUNT 5000 MATCH e000[12]",
            "ZRANGE k 0 -1",
            "EXEC"
        );

        Assert.Equal("[:1498 [1 $-1] :0 :1 5 :4 [0 []] [e0000 e0003 e1499 e0004]]", replies[^1]);
    }

    [Fact]
    public async Task A_full_store_refuses_only_the_commands_that_store_more()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(settings: static usual =>
            usual with
            {
                DataMaxBytes = 100_000,
            }
        );
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("RPUSH l a b c d e f g h", "HSET h a 1 b 2", "SADD s a b c", Add("zset", Names(0, 9)));
        Assert.Equal("+OK", await client.AskAsync($"SET cache {new string('x', 100_000)}"));
        const string Growing =
            "LPUSH l a|RPUSH l a|LPUSHX l a|RPUSHX l a|LSET l 0 a|LINSERT l BEFORE a b|HSET h a 1|HMSET h a 1|"
            + "HSETNX h c 1|HINCRBY h a 1|HINCRBYFLOAT h a 1|SADD s d|SUNIONSTORE t s|SINTERSTORE t s|SDIFFSTORE t s|"
            + "ZADD k 1 a|ZINCRBY k 1 a|ZRANGESTORE t k 0 1|ZUNIONSTORE t 1 k|ZINTERSTORE t 1 k|ZDIFFSTORE t 1 k";
        const string Draining =
            "LREM l 0 a|LPOP l|RPOP l|LMPOP 1 l LEFT|LMOVE l m LEFT LEFT|RPOPLPUSH l m|LTRIM l 0 0|HDEL h a|"
            + "SMOVE s t a|SREM s b|SPOP s|ZREM k e0000|ZPOPMIN k|ZPOPMAX k|ZMPOP 1 k MIN|ZREMRANGEBYRANK k 0 0|"
            + "ZREMRANGEBYLEX k - [e0004|ZREMRANGEBYSCORE k 1 1";

        Assert.All(await client.SendAsync(Growing.Split('|')), static reply =>
            Assert.StartsWith("-OOM ", reply, StringComparison.Ordinal)
        );
        Assert.DoesNotContain(await client.SendAsync(Draining.Split('|')), static reply => reply[0] == '-');
        Assert.Equal(["[e]", "[b 2]", ":0"], await client.SendAsync("LRANGE l 0 -1", "HGETALL h", "EXISTS s k"));
    }

    [Theory]
    [InlineData("list", "LTRIM k 0 0|RPOPLPUSH k k|LMOVE k k LEFT LEFT|LSET k 0 a")]
    [InlineData("hash", "HINCRBY k e0000 1|HDEL k NAMES")]
    [InlineData("set", "SREM k NAMES|SMOVE k k e0000")]
    [InlineData("zset", "ZPOPMAX k 299|ZINCRBY k 1 e0000")]
    public async Task A_collection_keeps_its_expiry_while_it_gets_and_loses_pages(string type, string shrinking)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: SmallPageBytes);
        using Wire client = await server.ConnectAsync();
        string[] names = Names(1, 299);
        await client.SendAsync(Add(type, Names(0, 1)), "EXPIRE k 1000");
        string expiry = await client.AskAsync("PEXPIRETIME k");
        string[] removals = shrinking.Replace("NAMES", string.Join(' ', names), StringComparison.Ordinal).Split('|');

        foreach (string command in removals.Prepend(Add(type, names)))
        {
            Assert.NotEqual('-', (await client.AskAsync(command))[0]);
            Assert.Equal(expiry, await client.AskAsync("PEXPIRETIME k"));
        }
    }

    [Theory]
    [InlineData("set", "SUNIONSTORE k k")]
    [InlineData("zset", "ZINTERSTORE k 2 k k")]
    [InlineData("zset", "ZRANGESTORE k k 0 -1")]
    public async Task A_result_can_replace_its_paged_input_and_has_no_expiry(string type, string command)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: SmallPageBytes);
        using Wire client = await server.ConnectAsync();
        string[] names = Names(0, 300);
        await client.SendAsync(Add(type, names), "EXPIRE k 1000");

        Assert.Equal([":300", ":-1"], await client.SendAsync(command, "TTL k"));
        Assert.Equal(names, ElementsOf(await client.AskAsync("ZUNION 1 k")));
    }

    [Theory, Trait("Category", "long")]
    [InlineData("list", "LRANGE # 0 -1")]
    [InlineData("hash", "HKEYS #")]
    [InlineData("set", "SMEMBERS #")]
    [InlineData("zset", "ZRANGE # 0 -1")]
    public async Task A_renamed_collection_keeps_its_pages_and_a_copy_has_its_own(string type, string read)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: SmallPageBytes);
        using Wire client = await server.ConnectAsync();
        await client.AskAsync(Add(type, Names(0, 300)));

        await client.SendAsync(
            "COPY k copy",
            Add(type, Names(300, 100)),
            "RENAME k renamed",
            Add(type, Names(400, 300))
        );

        Assert.Equal(Names(0, 300), await ReadAsync("copy"));
        Assert.Equal(Names(0, 400), await ReadAsync("renamed"));
        Assert.Equal(Names(400, 300), await ReadAsync("k"));
        await client.SendAsync("RENAME copy renamed", "DEL k");
        Assert.Equal(Names(0, 300), await ReadAsync("renamed"));
        Assert.Equal(["renamed"], await server.KeysAsync());

        async Task<string[]> ReadAsync(string key) =>
            [.. ElementsOf(await client.AskAsync(read.Replace("#", key, StringComparison.Ordinal))).Order()];
    }

    [Fact]
    public async Task A_write_that_changes_nothing_does_not_disturb_a_watch()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("RPUSH l a", "HSET h a 1", "SADD s a", "SADD t a", "ZADD z 1 a", "WATCH l h s z none");
        const string Idle =
            "LPOP l 0|LTRIM l 0 -1|LREM l 0 b|LINSERT l BEFORE b c|LPUSHX none a|LMOVE none l LEFT LEFT|HSETNX h a 2|"
            + "HDEL h b|SADD s a|SREM s b|SPOP s 0|SMOVE s s a|SMOVE t s a|SINTERSTORE none s t|ZADD z 1 a|"
            + "ZADD z GT 0 a|ZADD none XX 1 a|ZINCRBY z 0 a|ZREM z b|ZPOPMIN z 0|ZREMRANGEBYSCORE z 2 3";

        Assert.DoesNotContain(await client.SendAsync(Idle.Split('|')), static reply => reply[0] == '-');
        Assert.Equal("[:1]", (await client.SendAsync("MULTI", "LLEN l", "EXEC"))[^1]);
    }

    [Theory]
    [InlineData("inf", double.PositiveInfinity)]
    [InlineData("+INF", double.PositiveInfinity)]
    [InlineData("-inf", double.NegativeInfinity)]
    [InlineData("--inf", null)]
    [InlineData("+-inf", null)]
    public void An_infinite_score_has_at_most_one_sign(string text, double? expected) =>
        Assert.Equal(expected, Numbers.ParseFloat(Encoding.ASCII.GetBytes(text)));

    private static string[] Names(int first, int count) =>
        [.. Enumerable.Range(first, count).Select(static number => $"e{number:D4}")];

    // Returns the command that adds elements to the key "k". Each value and score is 1.
    private static string Add(string type, string[] names) =>
        type switch
        {
            "list" => $"RPUSH k {string.Join(' ', names)}",
            "hash" => $"HSET k {string.Join(" 1 ", names)} 1",
            "set" => $"SADD k {string.Join(' ', names)}",
            _ => $"ZADD k 1 {string.Join(" 1 ", names)}",
        };

    private static string[] ElementsOf(string reply) =>
        reply.Split([' ', '[', ']'], StringSplitOptions.RemoveEmptyEntries);
}
