using System.Text;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Commands;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>Databases, stored keys, and the commands that list and delete them.</summary>
public sealed class DatabaseTests
{
    [Fact]
    public async Task Databases_are_apart_and_database_0_is_shared_with_other_clients()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await server.Node.WriteAsync(new Write("shared", "http"u8.ToArray()));
        await client.SendAsync(
            "SET redis/3/a zero",
            "SET \u00ac\u00ed\0% binary",
            "SELECT 3",
            "SET a three",
            "SET \u00ff binary"
        );

        Assert.Equal(
            ["redis/0/%/%AC%ED%00%25", "redis/0/%/redis/3/a", "redis/3/%/%FF", "redis/3/a", "shared"],
            await server.KeysAsync()
        );
        Assert.Equal(
            ["three", "[\u00ff a]", ":2", "[0 [\u00ff a]]"],
            await client.SendAsync("GET a", "KEYS *", "DBSIZE", "SCAN 0")
        );
        Assert.Equal(
            ["+OK", "zero", "http", "[\u00ac\u00ed\0% redis/3/a shared]", ":3", "[redis/3/a]", "[0 [shared]]"],
            await client.SendAsync(
                "SELECT 0",
                "GET redis/3/a",
                "GET shared",
                "KEYS *",
                "DBSIZE",
                "KEYS redis/*",
                "SCAN 0 MATCH s[a-h]?r* COUNT 5"
            )
        );
        Assert.Equal("-ERR DB index is out of range", await client.AskAsync("SELECT 16"));
        Assert.StartsWith(
            "-ERR the key is longer than 8192 bytes",
            await client.AskAsync($"GET {new string('k', 8193)}"),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_paged_key_moves_with_its_expiry_and_its_copy_has_pages_of_its_own()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: 64);
        using Wire client = await server.ConnectAsync();
        string elements = string.Join(' ', Enumerable.Range(0, 200));
        await client.SendAsync($"RPUSH a {elements}", "EXPIREAT a 4000000000");

        Assert.Equal(
            [":1", ":1", ":0", "+OK", "+OK", "+OK"],
            await client.SendAsync("COPY a b DB 1", "MOVE a 1", "EXISTS a", "SELECT 1", "RENAME a c", "LSET c 100 x")
        );
        Assert.Equal(
            [$"[{elements}]", "[99 x 101]", ":4000000000", ":4000000000"],
            await client.SendAsync("LRANGE b 0 -1", "LRANGE c 99 101", "EXPIRETIME b", "EXPIRETIME c")
        );
    }

    [Theory]
    [InlineData("\0+ %2B%u0041")]
    [InlineData("redis/+")]
    [InlineData("%/a")]
    [InlineData("")]
    public void An_encoded_key_is_decoded_again(string text)
    {
        byte[] key = Encoding.Latin1.GetBytes(text);
        Assert.Equal(key, Databases.FromStored(Databases.ToStored(database: 0, key)!));
        Assert.Equal(key, Databases.FromStored(Databases.ToStored(database: 12, key)!));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Only_a_setting_allows_to_flush_database_0(bool allowsFlush)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(allowsFlush: allowsFlush);
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("SET a 0", "SELECT 1", "SET a 1", "SET \u00ff 1", "SELECT 2", "SET a 2");

        string[] replies = await client.SendAsync("SELECT 1", "FLUSHDB", "SELECT 0", "FLUSHDB ASYNC");

        Assert.Equal("+OK", replies[1]);
        Assert.Contains(allowsFlush ? "+OK" : "Redis:AllowFlush=true", replies[3], StringComparison.Ordinal);
        Assert.Equal(allowsFlush ? ["redis/2/a"] : ["a", "redis/2/a"], await server.KeysAsync());
        Assert.Equal(allowsFlush, await client.AskAsync("FLUSHALL") == "+OK");
        Assert.Equal(allowsFlush ? 0 : 2, (await server.KeysAsync()).Length);
    }

    [Fact]
    public async Task A_scan_returns_every_key_and_ends_although_all_its_keys_are_rewritten_meanwhile()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.SendAsync(Enumerable.Range(0, 3500).Select(static i => $"SET {i} v"));
        var found = new HashSet<string>();
        (string cursor, int calls) = ("12345", 0); // as if from a former primary
        do
        {
            string[] page = (await client.AskAsync($"SCAN {cursor} COUNT 1")).Split(
                ['[', ']', ' '],
                StringSplitOptions.RemoveEmptyEntries
            );
            Assert.InRange(page.Length, 1, 1001);
            found.UnionWith(page[1..]);
            cursor = page[0];
            await client.SendAsync(page[1..].Append($"{3499 - calls}").Select(static key => $"SET {key} again"));
        } while (cursor != "0" && ++calls < 10);

        Assert.Equal((3500, "0"), (found.Count, cursor));
    }

    [Theory]
    [InlineData("h?llo", "hello", true)]
    [InlineData("h[^e]llo", "hello", false)]
    [InlineData("h[a-f]llo*", "hello", true)]
    [InlineData("h\\*", "h*", true)]
    [InlineData("h\\*", "ha", false)]
    [InlineData(
        "*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*b",
        "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
        false
    )]
    public void Patterns_match_as_in_Redis(string pattern, string text, bool expected) =>
        Assert.Equal(expected, Glob.Matches(Encoding.ASCII.GetBytes(pattern), Encoding.ASCII.GetBytes(text)));
}
