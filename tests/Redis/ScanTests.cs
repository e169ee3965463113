using System.Globalization;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Keys;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>The cursors of scans, and the keys that scans read.</summary>
[Trait("Category", "long")]
public sealed class ScanTests
{
    private static readonly KeyScope Scope = new(Database: 0, KeyRights.All);

    [Fact]
    public async Task A_cursor_survives_the_numbers_of_Lua_and_works_in_scripts_and_on_any_connection()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire first = await server.ConnectAsync();
        using Wire second = await server.ConnectAsync(usesLocalCache: true);
        await first.AskAsync($"MSET {Pairs(2500)}");
        string script = Wire.Quote(
            "local page = redis.call('scan', tonumber(ARGV[1])) return {tostring(tonumber(page[1]) + 0.0), page[2]}"
        );

        string[] start = Words(await first.AskAsync("SCAN 0"));
        string[] middle = Words(await second.AskAsync($"EVAL {script} 0 {start[0]}"));
        string[] end = Words(await first.AskAsync($"SCAN {middle[0]}"));

        Assert.InRange(long.Parse(middle[0], CultureInfo.InvariantCulture), 1, 1L << 53);
        Assert.Equal(middle, Words(await second.AskAsync($"SCAN {start[0]}")));
        Assert.Equal("0", end[0]);
        Assert.Equal(Names(2500), start[1..].Concat(middle[1..]).Concat(end[1..]));
    }

    [Theory]
    [InlineData("RENAME {0} z{0}")]
    [InlineData("SET z{0} 1")]
    public async Task A_scan_ends_although_its_client_adds_a_later_key_for_each_key(string format)
    {
        const int MaxReplies = 10;
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.AskAsync($"MSET {Pairs(2500)}");
        List<string[]> pages = [];
        string cursor = "0";

        do
        {
            string[] reply = Words(await client.AskAsync($"SCAN {cursor}"));
            cursor = reply[0];
            pages.Add(reply[1..]);
            await client.SendAsync(reply[1..].Select(key => format.Replace("{0}", key, StringComparison.Ordinal)));
        } while (cursor != "0" && pages.Count < MaxReplies);

        Assert.Equal("0", cursor);
        Assert.Equal([1000, 1000, 1000, 1000, 2000, 2500], pages.Select(static page => page.Length));
        Assert.Equal(Names(2500), pages.SelectMany(static page => page).Take(2500));
    }

    [Fact]
    public async Task A_reply_that_catches_up_with_added_keys_is_limited_by_bytes()
    {
        const int KeyBytes = 1000;
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.AskAsync($"MSET {Pairs(1001)}");
        string cursor = Words(await client.AskAsync("SCAN 0"))[0];
        foreach (string[] names in Names(20_000).Chunk(1000))
        {
            IEnumerable<string> pairs = names.Select(static name => $"{name.PadLeft(KeyBytes, 'z')} 1");
            await client.AskAsync($"MSET {string.Join(' ', pairs)}");
        }

        List<int> counts = [];
        while (cursor != "0" && counts.Count < 20)
        {
            string[] reply = Words(await client.AskAsync($"SCAN {cursor}"));
            cursor = reply[0];
            counts.Add(reply.Length - 1);
        }

        // Without the limit, one reply would have 8,000 keys. A reply ends with the page that passes 4 MiB.
        Assert.Equal(20_001, counts.Sum());
        Assert.InRange(counts.Max() * KeyBytes, 4 << 20, 5 << 20);
    }

    [Fact]
    public void Equal_positions_share_a_cursor_and_so_displace_no_other()
    {
        var cursors = new ScanCursors();
        string busy = new('k', 1000);
        long slow = cursors.Add(Scope, new("slow", KeysLeft: 0));

        Assert.Single(Enumerable.Range(0, 20_000).Select(left => cursors.Add(Scope, new(busy, left))).Distinct());
        Assert.Equal("slow", cursors.Find(Scope, slow)?.After);
        Assert.Null(cursors.Find(Scope with { Rights = KeyRights.Of([new(TokenRole.Read, "other/")]) }, slow));
    }

    [Theory]
    [InlineData(10, "old")]
    [InlineData(1000, null)]
    public void The_table_of_cursors_is_limited_by_bytes(int keyLength, string? expected)
    {
        var cursors = new ScanCursors();
        long old = cursors.Add(Scope, new("old", KeysLeft: 0));

        foreach (string name in Names(20_000))
        {
            cursors.Add(Scope, new(name.PadRight(keyLength), KeysLeft: 0));
        }

        Assert.Equal(expected, cursors.Find(Scope, old)?.After);
    }

    [Fact]
    public async Task The_scans_of_database_0_jump_over_the_other_databases()
    {
        var read = new HashSet<string>(); // one query at a time adds to it
        await using RedisTestServer server = await RedisTestServer.StartAsync(disk: store => Spy.On(store, OnResult));
        using Wire client = await server.ConnectAsync();
        string fill = $"MSET {Pairs(1100)}";
        await client.SendAsync(
            "MSET a 1 redis/b 1 z 1",
            "SELECT 1",
            fill,
            "SELECT 9",
            fill,
            "SELECT 15",
            fill,
            "SELECT 0"
        );

        string[] page = Words(await client.AskAsync("SCAN 0"));

        Assert.Equal(["a", "redis/b"], page[1..]);
        Assert.Equal(["[0 [z]]", "[a redis/b z]"], await client.SendAsync($"SCAN {page[0]}", "KEYS *"));
        Assert.Contains("z", await client.SendAsync(Enumerable.Repeat("RANDOMKEY", 10)));
        Assert.InRange(read.Count, 3, 1003);

        object? OnResult(object?[] arguments, object? result)
        {
            if (result is HeaderPage scanned)
            {
                read.UnionWith(scanned.Headers.Select(static header => header.Key));
            }

            return result is IKeyReader snapshot ? Spy.On(snapshot, OnResult) : result;
        }
    }

    [Theory]
    [InlineData(128, 128, 128)]
    [InlineData(129, 129, 10)]
    [InlineData(513, 10, 10)]
    public async Task A_scan_of_more_than_512_fields_or_128_members_heeds_its_count(int count, int fields, int members)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string[] names = Names(count);
        await client.SendAsync(
            $"HSET h {Pairs(count)}",
            $"SADD s {string.Join(' ', names)}",
            $"ZADD z 1 {string.Join(" 1 ", names)}"
        );

        foreach (string scan in (string[])["HSCAN h", "SSCAN s", "ZSCAN z"])
        {
            int pageLength = scan == "HSCAN h" ? fields : members;
            List<string> found = [];
            string cursor = "0";
            do
            {
                string[] page = Words(await client.AskAsync($"{scan} {cursor} COUNT 10"));
                string[] elements = Array.FindAll(page, static word => word[0] == 'k');

                // Elements with the same hash stay in one page.
                Assert.InRange(elements.Length, Math.Min(pageLength, count - found.Count), pageLength + 1);
                found.AddRange(elements);
                cursor = page[0];
            } while (cursor != "0" && found.Count <= count);

            Assert.Equal(names, found.Order());
        }
    }

    [Fact]
    public async Task A_hash_keeps_the_order_of_insertion_up_to_512_fields()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string[] names = [.. Names(512).Reverse()];
        await client.SendAsync(names.Select(static name => $"HSET h {name} 1"));
        await client.AskAsync($"HSET h {names[300]} 2");

        Assert.Equal(names, Words(await client.AskAsync("HKEYS h")));
        Assert.Equal(":1", await client.AskAsync("HSET h last 1"));
        Assert.DoesNotContain("$-1", await client.SendAsync(names.Select(static name => $"HGET h {name}")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task DBSIZE_and_KEYS_see_exactly_the_writes_before_them(bool isTransaction)
    {
        const string Commands = "SET a 1|SET kept 2|DBSIZE|KEYS *|DEL old|MOVE a 1|DBSIZE|KEYS *|SET b 1";
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.AskAsync("MSET kept 1 old 1");

        string[] replies = await client.SendAsync((isTransaction ? $"MULTI|{Commands}|EXEC" : Commands).Split('|'));

        Assert.Equal(
            "[+OK +OK :3 [a kept old] :1 :1 :1 [kept] +OK]",
            isTransaction ? replies[^1] : $"[{string.Join(' ', replies)}]"
        );
    }

    [Fact]
    public void The_time_of_a_scan_that_finds_nothing_counts_for_its_script()
    {
        var time = new TestTime();
        IKeyReader slow = Spy.On(new MemoryStore(Guid.Empty, time).OpenSnapshot(), (_, result) =>
        {
            time.Advance(TimeSpan.FromMilliseconds(10));
            return result;
        });
        var keys = new KeySpace([], now: default, time, seed: 1) { Store = slow };
        Command script = TestCommands.Parse("EVAL for\ti=1,300\tdo\tredis.call('scan',0)end 0");

        Assert.EndsWith("more than 1 s", new CommandEngine().Run(script, keys).Text(), StringComparison.Ordinal);
    }

    private static string[] Names(int count) =>
        [.. Enumerable.Range(0, count).Select(static number => $"k{number:D4}")];

    private static string Pairs(int count) => $"{string.Join(" 1 ", Names(count))} 1";

    private static string[] Words(string reply) => reply.Split([' ', '[', ']'], StringSplitOptions.RemoveEmptyEntries);
}
