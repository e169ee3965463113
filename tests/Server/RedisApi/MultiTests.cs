using Diststore.Redis.Commands;
using Diststore.RedisApi.Handlers;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>Nothing of a transaction happens unless EXEC runs it.</summary>
public sealed class MultiTests
{
    [Fact]
    public async Task SCRIPT_KILL_is_queued_and_finds_no_script()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync("MULTI", "SCRIPT KILL", "INCR a", "EXEC");

        Assert.Equal(["+OK", "+QUEUED", "+QUEUED", "[-NOTBUSY No scripts in execution right now. :1]"], replies);
    }

    [Theory]
    [InlineData("PING", "DISCARD", false)]
    [InlineData("PING", "GET|EXEC", false)]
    [InlineData("WATCH w|INCR w", "EXEC", false)]
    [InlineData("WATCH w", "EXEC", true)]
    public async Task The_session_changes_only_if_the_transaction_runs(string before, string end, bool runs)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(
            $"SET a zero|{before}|MULTI|CLIENT SETNAME x|SELECT 1|SET a one|{end}|CLIENT GETNAME|GET a".Split('|')
        );

        string[] expected = runs ? ["x", "one"] : ["$-1", "zero"];
        Assert.Equal(expected, replies[^2..]);
    }

    [Fact]
    public async Task A_subcommand_with_a_wrong_number_of_arguments_aborts_the_transaction()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        IEnumerable<string> commands = SessionCommands
            .Table.All.SelectMany(static spec => spec.Subcommands?.All ?? [])
            .Where(static spec => spec.Arity is > 0 or < -2)
            .Select(WithWrongArity);

        foreach (string command in commands.Append("XGROUP CREATE x g"))
        {
            string[] replies = await client.SendAsync("MULTI", "SET a 1", command, "EXEC");

            Assert.StartsWith("-ERR wrong number of arguments", replies[2], StringComparison.Ordinal);
            Assert.StartsWith("-EXECABORT", replies[3], StringComparison.Ordinal);
        }

        Assert.Empty(await server.KeysAsync());
    }

    private static string WithWrongArity(CommandSpec spec)
    {
        int count = spec.Arity > 0 ? spec.Arity + 1 : -spec.Arity - 1;
        return string.Join(' ', spec.Name.Split('|').Concat(Enumerable.Repeat("x", count - 2)));
    }
}
