using Diststore.Redis;
using Diststore.Redis.Commands;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.PubSub;
using Diststore.Server.Redis.Sessions;
using static Diststore.Redis.Commands.CommandTraits;

namespace Diststore.Server.Redis.Handlers;

/// <summary>The rows of the commands that concern flushes, transactions, subscriptions or the connection.</summary>
internal static class SessionCommands
{
    private const CommandTraits Anytime = BeforeAuthentication | WhileSubscribed | ControlsTransaction;
    private const CommandTraits Authenticates = BeforeAuthentication | ChangesConnection | NotInTransaction;

    public static readonly SessionCommand Exec = Local(
        "exec",
        1,
        static (session, _) => session.Exec(),
        ControlsTransaction
    );

    public static readonly SessionCommand Sentinel = new("sentinel", -2, CommandKind.Listen)
    {
        ExecuteAsync = static (session, arguments) => session.NewSentinel().ExecuteAsync(arguments),
    };

    private static readonly SessionCommand[] Rows =
    [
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
        Local("unwatch", 1, static (session, _) => session.Unwatch()),
        Local("multi", 1, static (session, _) => session.BeginTransaction(), ControlsTransaction),
        Exec,
        Local("discard", 1, static (session, _) => session.Discard(), ControlsTransaction),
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

    /// <summary>All commands that clients can send.</summary>
    public static CommandTable Table { get; } = new([.. CommandTable.Data.All, .. Rows]);

    private static Task<Failure?> ExecuteClientAsync(Session session, byte[][] arguments)
    {
        if (!ClientCommands.Has(arguments))
        {
            return session.Pushes.TrackAsync(arguments);
        }

        var commands = new ClientCommands(session, session.Backend, session.Connection, session.Replies);
        return Task.FromResult(commands.Execute(arguments));
    }

    private static SessionCommand Local(
        string name,
        int arity,
        Func<Session, byte[][], Failure?> execute,
        CommandTraits traits = None
    ) => new(name, arity, CommandKind.Session, Traits: traits) { Execute = execute };

    private static SessionCommand Refused(string name, int arity, string error) =>
        Local(name, arity, (_, _) => error, NotInTransaction);

    private static SessionCommand Alone(
        string name,
        int arity,
        Func<Session, byte[][], Task<Failure?>> execute,
        CommandTraits traits = None
    ) => new(name, arity, CommandKind.Alone, Traits: traits) { ExecuteAsync = execute };

    private static SessionCommand Subscribe(string name, SubscriptionKind kind) =>
        new(name, -2, CommandKind.Listen, Traits: WhileSubscribed)
        {
            ExecuteAsync = (session, arguments) => session.Pushes.SubscribeAsync(name, kind, arguments[1..]),
            IsSetupWith = static _ => true,
        };

    private static SessionCommand Unsubscribe(string name, SubscriptionKind kind) =>
        new(name, -1, CommandKind.Listen, Traits: WhileSubscribed)
        {
            ExecuteAsync = (session, arguments) => session.Pushes.UnsubscribeAsync(name, kind, arguments[1..]),
            IsSetupWith = static _ => true,
        };
}
