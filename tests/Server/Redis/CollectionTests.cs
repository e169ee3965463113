using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Protocol;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.Redis;

/// <summary>
/// The format and the bounds of values that are no strings. <see cref="ComparisonTests"/> has what their commands
/// reply.
/// </summary>
public sealed class CollectionTests
{
    [Fact]
    public async Task A_hash_is_one_value_in_the_documented_format()
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(
            "HSET h a 1 bc ",
            "SET s 1",
            "SCAN 0 TYPE hash",
            "HSCAN h 0 NOVALUES"
        );

        Entry entry = (await server.Node.GetAsync("h")).Entry!;
        Assert.Equal("application/vnd.diststore.hash", entry.ContentType);
        Assert.Equal("\0\0\0\u0001a\0\0\0\u00011\0\0\0\u0002bc\0\0\0\0"u8.ToArray(), entry.Value);
        Assert.Equal(["[0 [h]]", "[0 [a bc]]"], replies[2..]);
    }

    [Fact]
    public async Task A_change_beyond_256_KiB_is_refused_and_so_is_a_reply_beyond_4_MiB()
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(
            $"HSET h f {new string('x', (256 * 1024) - 9)}",
            "HSET h g 1",
            $"HMGET h{string.Concat(Enumerable.Repeat(" f", 17))}",
            "HRANDFIELD h -17 WITHVALUES",
            "HRANDFIELD h -9223372036854775808",
            "HRANDFIELD h -2",
            "HLEN h"
        );

        Assert.Equal(
            [":1", "-ERR", "-ERR", "-ERR", "-ERR", "[f f]", ":1"],
            replies.Select(static reply => reply[0] == '-' ? reply[..4] : reply)
        );
    }

    [Theory]
    [InlineData("HRANDFIELD h -10000 WITHVALUES")]
    [InlineData(
        "HSCAN h 0 MATCH *xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxy"
    )]
    public async Task The_work_of_a_command_counts_for_its_transaction_although_it_fails(string command)
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(
            $"HSET h {new string('x', 200_000)} 1",
            "MULTI",
            command,
            command,
            "EXEC"
        );

        Assert.StartsWith("-EXECABORT", replies[^1], StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_set_keeps_the_order_of_its_members_and_a_sorted_set_checks_its_scores()
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await server.Node.WriteAsync(
            Transaction.Of(new Write("z", "\0\0\0\u0001a\0\0\0\u0001x"u8.ToArray(), "application/vnd.diststore.zset"))
        );

        Assert.Equal(
            [":2", "[b a]", "[0 [a]]", "+zset", $"-{Errors.Malformed}"],
            await client.SendAsync("SADD s b a b", "SMEMBERS s", "SSCAN s 0 MATCH a", "TYPE z", "ZRANGE z 0 -1")
        );
    }

    [Theory]
    [InlineData("inf", double.PositiveInfinity)]
    [InlineData("+INF", double.PositiveInfinity)]
    [InlineData("-inf", double.NegativeInfinity)]
    [InlineData("--inf", null)]
    [InlineData("+-inf", null)]
    public void An_infinite_score_has_at_most_one_sign(string text, double? expected) =>
        Assert.Equal(expected, Numbers.ParseFloat(Encoding.ASCII.GetBytes(text)));

    [Theory]
    [InlineData("")]
    [InlineData("00")]
    [InlineData("0000000161")]
    [InlineData("FFFFFFFF61")]
    [InlineData("00000001610000000261")]
    public async Task Malformed_bytes_are_an_error(string hex)
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await server.Node.WriteAsync(
            Transaction.Of(new Write("h", Convert.FromHexString(hex), "application/vnd.diststore.hash"))
        );

        Assert.Equal(
            [$"-{Errors.Malformed}", $"-{Errors.Malformed}", ":1"],
            await client.SendAsync("HGETALL h", "HSET h a 1", "DEL h")
        );
    }
}
