using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Redis;
using Diststore.Redis.Commands;
using Diststore.Tests.Common.Redis;
using static Diststore.Tests.Common.Redis.TestCommands;

namespace Diststore.Grains.Tests;

/// <summary>A newer gateway sends commands that the node and its primary do not know.</summary>
public sealed class UnknownCommandTests : IAsyncLifetime
{
    private const string Error = "ERR unknown command";

    private readonly GatewayRequests _requests = new(Command.MaxBytes, new CommandEngine());
    private RedisTestServer _server = null!;
    private Func<ClientCommand, ClientCommand> _forge = static command => command;

    // The gateway sends each command that names the key "new" under a name that no node knows.
    public async ValueTask InitializeAsync() =>
        _server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = async request => await node.WriteAsync(Forge(_requests.Check(Change(request, Rename)))),
            OnQuery = async request => await node.QueryAsync(_requests.CheckQuery(Change(request, Rename))),
        });

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Theory]
    [InlineData("SET new 1")]
    [InlineData("TTL new")]
    [InlineData("PUBLISH new message")]
    [InlineData("BLPOP new 0")]
    [InlineData("EVAL return(1) 1 new")]
    public async Task The_other_commands_of_a_pipeline_run(string command)
    {
        using Wire client = await _server.ConnectAsync();

        string[] replies = await client.SendAsync("INCR a", command, "INCR a");

        Assert.StartsWith($"-{Error} 'NEW'", replies[1], StringComparison.Ordinal);
        Assert.Equal([":1", ":2"], [replies[0].Trim(), replies[2].Trim()]);
        Assert.Equal(["a"], await _server.KeysAsync());
    }

    [Theory]
    [InlineData("NEW a")]
    [InlineData("SCRIPT NEW")]
    [InlineData("SCRIPT")]
    [InlineData("PING")]
    [InlineData("GET")]
    [InlineData("GET a NEWOPTION")]
    public async Task The_commands_of_other_clients_in_a_request_run(string text)
    {
        var unknown = new ClientCommand(Array.ConvertAll(text.Split(' '), Encoding.UTF8.GetBytes), Keys: []);
        using Wire client = await _server.ConnectAsync();
        await client.AskAsync("SET a 1");
        var request = new CommandRequest(
            [
                [unknown with { Flags = CommandFlags.Read }],
                [Parse("STRLEN a")],
            ],
            ExpectedCost: CommandRequest.MinCostAlone
        );

        // A request can end early, and its sender then repeats the other pipelines.
        List<PipelineResult> results = [];
        for (int i = 0; i < 2 && results.Count < 2; i++)
        {
            CommandRequest rest = request with { Pipelines = request.Pipelines[results.Count..] };
            results.AddRange((await _server.Node.QueryAsync(_requests.CheckQuery(rest))).Value!);
        }

        Assert.Equal(CommandStatus.Error, results[0].Results[0].Status);
        Assert.StartsWith($"-{Error}", results[0].Results[0].Text(), StringComparison.Ordinal);
        Assert.Equal(":1", results[1].Results[0].Text());
    }

    [Fact]
    public async Task A_transaction_is_discarded_as_a_whole()
    {
        using Wire client = await _server.ConnectAsync();

        string[] replies = await client.SendAsync("MULTI", "SET a 1", "SELECT 1", "SET b new", "EXEC", "SET c 1");

        Assert.StartsWith("-EXECABORT", replies[4], StringComparison.Ordinal);
        Assert.Contains(Error, replies[4], StringComparison.Ordinal);
        Assert.Equal(["c"], await _server.KeysAsync());
    }

    /// <summary>An older node cannot check the flags and keys of a command that only the primary knows.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_primary_runs_no_forged_command_that_a_node_has_passed_on(bool hasWrongFlags)
    {
        using Wire client = await _server.ConnectAsync();
        _forge = command =>
            hasWrongFlags
                ? command with
                {
                    Flags = command.Flags & ~CommandFlags.Grows,
                }
                : command with
                {
                    Keys = ["a", "b"],
                };

        Assert.StartsWith($"-{Error}", await client.AskAsync("SET a 1"), StringComparison.Ordinal);
        Assert.StartsWith(
            "-EXECABORT",
            (await client.SendAsync("MULTI", "SET a 1", "EXEC"))[2],
            StringComparison.Ordinal
        );
        Assert.Empty(await _server.KeysAsync());
    }

    [Fact]
    public async Task The_primary_does_not_require_a_flag_that_only_the_sender_reads()
    {
        using Wire client = await _server.ConnectAsync();
        _forge = static command => command with { Flags = command.Flags & ~CommandFlags.ShortReply };

        Assert.Equal(":1", await client.AskAsync("RPUSH list a"));
    }

    private static ClientCommand Rename(ClientCommand command) =>
        command.Arguments.Any(static argument => argument.AsSpan().SequenceEqual("new"u8))
            ? command with
            {
                Arguments = ["NEW"u8.ToArray(), .. command.Arguments[1..]],
            }
            : command;

    private static CommandRequest Change(CommandRequest request, Func<ClientCommand, ClientCommand> change)
    {
        return request with { Pipelines = Array.ConvertAll(request.Pipelines, ChangeAll) };

        Command[] ChangeAll(Command[] commands) => Array.ConvertAll(commands, ChangeOne);

        Command ChangeOne(Command command) =>
            command switch
            {
                ClientCommand { QueuedCommands: { } queued } exec => exec with { QueuedCommands = ChangeAll(queued) },
                ClientCommand client => change(client),
                _ => command,
            };
    }

    private CommandRequest Forge(CommandRequest request) => Change((CommandRequest)request, _forge);
}
