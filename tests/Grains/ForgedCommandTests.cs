using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Redis;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Serialization;
using static Diststore.Tests.Common.Redis.TestCommands;

namespace Diststore.Grains.Tests;

/// <summary>A node does not trust the commands of a gateway.</summary>
public sealed class ForgedCommandTests
{
    private static readonly ClientCommand Set = Parse("SET a 1");
    private static readonly ClientCommand Script = Parse("EVAL return(1) 0");
    private static readonly ClientCommand Exec = new(
        ["EXEC"u8.ToArray()],
        Keys: [],
        CommandFlags.Write | CommandFlags.ReadAtPrimary | CommandFlags.Slow,
        QueuedCommands: [Set],
        Versions: []
    );

    private static readonly ClientCommand Unknown = Set with { Arguments = ["NEW"u8.ToArray()] };

    private static readonly Dictionary<string, Command> Forged = new()
    {
        ["no command"] = null!,
        ["no arguments"] = Set with { Arguments = [] },
        ["a null argument"] = Set with { Arguments = [.. Set.Arguments, null!] },
        ["null for the keys"] = Set with { Keys = null! },
        ["too few keys"] = Set with { Keys = [] },
        ["a system key"] = Set with { Keys = [SystemKeys.PagesOf("1")] },
        ["a write as a read"] = Set with { Flags = Set.Flags & ~CommandFlags.Write },
        ["a write that evades the quota"] = Set with { Flags = Set.Flags & ~CommandFlags.Grows },
        ["heavy work as light work"] = Parse("SUNION a b") with { Flags = CommandFlags.ReadsValues },
        ["a script as a write"] = Script with { Flags = CommandFlags.Write | CommandFlags.Slow | CommandFlags.Scans },
        ["a database that does not exist"] = Script with { Scope = new KeyScope(Databases.Count, KeyRights.All) },
        ["a light transaction"] = Exec with { Flags = Exec.Flags & ~CommandFlags.Slow },
        ["a write in a query"] = Exec with { Flags = Exec.Flags & ~CommandFlags.Write },
        ["a hidden script"] = Exec with { QueuedCommands = [Script] },
        ["a nested transaction"] = Exec with { QueuedCommands = [Exec] },
        ["a forged part"] = Exec with { QueuedCommands = [Set with { Keys = [] }] },
        ["a task as a part"] = Exec with { QueuedCommands = [UnackedPops.RequeueNow("0/a")] },
        ["an unknown command with a system key"] = Unknown with { Keys = [SystemKeys.PagesOf("1")] },
        ["an unknown command with a null argument"] = Unknown with { Arguments = [.. Unknown.Arguments, null!] },
        ["an unknown write in a query"] = Exec with
        {
            Flags = Exec.Flags & ~CommandFlags.Write,
            QueuedCommands = [Unknown],
        },
        ["a watched key without a version"] = Exec with { Keys = ["a"] },
        ["a task of the primary"] = new ResumeTask(TaskKind.DropTree, "1"),
        ["an extension without an id"] = new ExtendAckDeadline(null!, TimeSpan.Zero),
        ["an ack without an id"] = new AckPop(null!),
        ["a flush of system keys"] = new DeletePage(new([SystemKeys.PagesOf("1")], SparedKeys.None), Limit: 1),
        ["no immediate reply"] = new ImmediateReply(null!),
    };

    private readonly GatewayRequests _requests = new(Command.MaxBytes, new CommandEngine());

    public static TheoryData<string> Forgeries => [.. Forged.Keys];

    [Theory]
    [MemberData(nameof(Forgeries))]
    public void A_forged_command_is_refused(string name)
    {
        var request = new CommandRequest([
            [Forged[name]],
        ]);

        Assert.Throws<ArgumentException>(() => _requests.Check(request));
        Assert.Throws<ArgumentException>(() => _requests.CheckQuery(request));
    }

    [Fact]
    public void A_valid_write_is_refused_as_a_query()
    {
        Command[] writes =
        [
            Set,
            Script,
            Parse("SCRIPT LOAD return(1)"),
            Exec,
            new DeletePage(new(["a"], SparedKeys.None), Limit: 1),
            new AckPop("0/a"),
            new ExtendAckDeadline("0/a", TimeSpan.Zero),
            UnackedPops.RequeueNow("0/a"),
        ];
        foreach (Command write in writes)
        {
            var request = new CommandRequest([
                [Parse("GET a")],
                [write],
            ]);

            Assert.Same(request, _requests.Check(request));
            Assert.Throws<ArgumentException>(() => _requests.CheckQuery(request));
        }
    }

    [Fact]
    public void A_query_without_a_command_is_refused() =>
        Assert.Throws<ArgumentException>(() =>
            _requests.CheckQuery(
                new CommandRequest([
                    [],
                ])
            )
        );

    [Fact]
    public async Task The_requests_of_a_session_survive_serialization_and_are_valid()
    {
        const string Commands =
            "SET a 1 GET|WATCH a|MULTI|PING|GET a|DBSIZE|EXEC|MULTI|EXEC|MULTI|INCR a|PUBLISH c m|"
            + "EVAL return(1) 0|EXEC|MULTI|PUBLISH c m|EXEC|SCAN 0|TTL a|SCRIPT LOAD return(1)|RPUSH l a|"
            + "BLPOP l 0|XREAD STREAMS s 0|FLUSHALL";
        await using ServiceProvider services = new ServiceCollection().AddSerializer().BuildServiceProvider();
        Serializer serializer = services.GetRequiredService<Serializer>();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            allowsFlush: true,
            store: node => new SlowStore(node)
            {
                OnWrite = async request =>
                    Carry(await node.WriteAsync(_requests.Check(Carry<CommandRequest>(request)))),
                OnQuery = async request => Carry(await node.QueryAsync(_requests.CheckQuery(Carry(request)))),
            }
        );
        using Wire client = await server.ConnectAsync();

        foreach (string command in Commands.Split('|'))
        {
            Assert.NotEqual('-', (await client.AskAsync(command))[0]);
        }

        // The primary reports a wrong number of keys, so the check must let it pass.
        foreach (
            string command in (string[])["SINTERCARD 0 a", "ZUNION x a", "EVAL return(1) 5", "XREAD STREAMS a b c"]
        )
        {
            Assert.StartsWith("-ERR", await client.AskAsync(command), StringComparison.Ordinal);
        }

        T Carry<T>(T message) => serializer.Deserialize<T>(serializer.SerializeToArray(message))!;
    }
}
