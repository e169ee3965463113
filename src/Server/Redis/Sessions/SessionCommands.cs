using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Pushes;
using static Diststore.Server.Redis.Commands.CommandTraits;

namespace Diststore.Server.Redis.Sessions;

/// <summary>The rows of the commands that concern many keys, transactions, messages or the connection.</summary>
internal static class SessionCommands
{
    private const CommandTraits Anytime = BeforeAuthentication | WhileSubscribed | ControlsTransaction;
    private const CommandTraits Authenticates = BeforeAuthentication | ChangesConnection | NotInTransaction;

    public static readonly CommandInfo Exec = Local(
        "exec",
        1,
        static (session, _) => session.Exec(),
        ControlsTransaction
    );

    public static readonly CommandInfo Sentinel = new("sentinel", -2, CommandKind.Listen)
    {
        ExecuteAsync = static (session, arguments) => session.NewSentinel().ExecuteAsync(arguments),
    };

    public static readonly CommandInfo[] Rows =
    [
        Alone("scan", -2, static (session, arguments) => session.NewScan().ScanAsync(arguments)),
        Alone("keys", 2, static (session, arguments) => session.NewScan().KeysAsync(arguments[1])),
        Alone("randomkey", 1, static (session, _) => session.NewScan().RandomKeyAsync(session.Backend)),
        Alone("dbsize", 1, static (session, _) => session.NewScan().CountAsync()),
        Alone(
            "flushdb",
            -1,
            static (session, arguments) => session.FlushAsync(arguments, session.Server.Database),
            Flushes
        ),
        Alone(
            "flushall",
            -1,
            static (session, arguments) => session.FlushAsync(arguments, database: null),
            Flushes | AllDatabases
        ),
        new("watch", -2, CommandKind.ReadAtPrimary, static call => call.Reply.Ok(), Watches, KeySpec.All),
        Local("unwatch", 1, static (session, _) => session.Unwatch()),
        Local("multi", 1, static (session, _) => session.BeginTransaction(), ControlsTransaction),
        Exec,
        Local("discard", 1, static (session, _) => session.Discard(), ControlsTransaction),
        new("publish", 3, CommandKind.Publish, PushCommands.Publish, None, KeySpec.None),
        new("spublish", 3, CommandKind.Publish, PushCommands.Publish, Sharded, KeySpec.None),
        Subscribe("subscribe", SubscriptionKind.Channel),
        Subscribe("psubscribe", SubscriptionKind.Pattern),
        Subscribe("ssubscribe", SubscriptionKind.ShardChannel),
        Unsubscribe("unsubscribe", SubscriptionKind.Channel),
        Unsubscribe("punsubscribe", SubscriptionKind.Pattern),
        Unsubscribe("sunsubscribe", SubscriptionKind.ShardChannel),
        new("pubsub", -2, CommandKind.Listen)
        {
            ExecuteAsync = static (session, arguments) => session.Pushes.DescribeSubscriptionsAsync(arguments),
        },
        Local("hello", -1, static (session, arguments) => session.Hello(arguments), Authenticates),
        Local("auth", -2, static (session, arguments) => session.Server.Auth(arguments), Authenticates),
        Local("select", 2, static (session, arguments) => session.Server.Select(arguments[1])),
        Local("reset", 1, static (session, _) => session.Reset(), Anytime | ChangesConnection),
        Local("quit", -1, static (session, _) => session.Quit(), Anytime),
        Local("ping", -1, static (session, arguments) => session.Ping(arguments), WhileSubscribed),
        Local("echo", 2, static (session, arguments) => session.Server.Echo(arguments[1])),
        Local("time", 1, static (session, _) => session.Server.Time()),
        // Inside MULTI, INFO and CONFIG cannot wait for the primary, so they lack its figures.
        new("info", -1, CommandKind.Session)
        {
            Execute = static (session, arguments) => session.NewInfo().Info(arguments),
            ExecuteAsync = static (session, arguments) => session.NewInfo().InfoAsync(arguments, session.IsSentinel),
            IsSetupWith = static _ => true,
        },
        new("config", -2, CommandKind.Session)
        {
            Execute = static (session, arguments) => session.NewInfo().Config(arguments),
            ExecuteAsync = static (session, arguments) => session.NewInfo().ConfigAsync(arguments),
            IsSetupWith = static _ => true,
        },
        Alone("wait", 3, static (session, arguments) => session.NewInfo().WaitAsync(arguments, countsPrimary: false)),
        Alone("waitaof", 4, static (session, arguments) => session.NewInfo().WaitAsync(arguments, countsPrimary: true)),
        Local("slowlog", -2, static (session, arguments) => session.Server.SlowLog(arguments)),
        Local("command", -1, static (session, arguments) => session.Server.DescribeCommands(arguments)),
        new("client", -2, CommandKind.Session)
        {
            Execute = static (session, arguments) => session.Client(arguments),
            ExecuteAsync = ExecuteClientAsync,
            IsSetupWith = static arguments =>
                ClientCommands.Has(arguments) || Call.Option(arguments[1]) is "TRACKING" or "CACHING" or "GETREDIR",
        },
        Sentinel,
        Local("role", 1, static (session, _) => session.Server.Role()),
        Local("function", -2, static (session, arguments) => session.Server.Function(arguments)),
        Refused("save", 1, "ERR the masters persist each write; for a backup, run 'diststore backup'"),
        Refused("shutdown", -1, "ERR clients cannot stop this process; send it SIGTERM"),
    ];

    private static Task<Failure?> ExecuteClientAsync(Session session, byte[][] arguments)
    {
        if (!ClientCommands.Has(arguments))
        {
            return session.Pushes.TrackAsync(arguments);
        }

        var commands = new ClientCommands(session, session.Backend, session.Connection, session.Replies);
        return Task.FromResult(commands.Execute(arguments));
    }

    private static CommandInfo Local(
        string name,
        int arity,
        Func<Session, byte[][], Failure?> execute,
        CommandTraits traits = None
    ) => new(name, arity, CommandKind.Session, Traits: traits) { Execute = execute };

    private static CommandInfo Refused(string name, int arity, string error) =>
        Local(name, arity, (_, _) => error, NotInTransaction);

    private static CommandInfo Alone(
        string name,
        int arity,
        Func<Session, byte[][], Task<Failure?>> execute,
        CommandTraits traits = None
    ) => new(name, arity, CommandKind.Alone, Traits: traits) { ExecuteAsync = execute };

    private static CommandInfo Subscribe(string name, SubscriptionKind kind) =>
        new(name, -2, CommandKind.Listen, Traits: WhileSubscribed)
        {
            ExecuteAsync = (session, arguments) => session.Pushes.SubscribeAsync(name, kind, arguments[1..]),
            IsSetupWith = static _ => true,
        };

    private static CommandInfo Unsubscribe(string name, SubscriptionKind kind) =>
        new(name, -1, CommandKind.Listen, Traits: WhileSubscribed)
        {
            ExecuteAsync = (session, arguments) => session.Pushes.UnsubscribeAsync(name, kind, arguments[1..]),
            IsSetupWith = static _ => true,
        };
}
