using System.Text;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using static Diststore.RedisApi.Sessions.SessionFlags;

namespace Diststore.RedisApi.Handlers;

/// <summary>The commands that set or show the state of the calling connection.</summary>
internal static class ConnectionCommands
{
    private const SessionFlags Anytime = NoAuth | WhileSubscribed | ControlsMulti;
    private const SessionFlags Authenticates = NoAuth | NoMulti | SessionFlags.Barrier;
    private const int MaxNameBytes = 256;

    // Below this version, redis-py refuses to use its near cache. INFO names the version of the commands.
    private const string HelloVersion = "7.4.0";

    public static readonly SessionCommandSpec[] Specs =
    [
        new("hello", -1, Hello, Authenticates),
        new("auth", -2, Auth, Authenticates),
        new("reset", 1, Reset, Anytime | SessionFlags.Barrier),
        new("quit", -1, Quit, Anytime),
        new("ping", -1, Ping, WhileSubscribed),
        new("echo", 2, static (_, arguments, reply) => reply.Bulk(arguments[1])),
        new("client|id", 2, static (session, _, reply) => reply.Integer(session.Id)),
        new("client|getname", 2, static (session, _, reply) =>
            reply.Latin1BulkOrNull(session.Settings.Name is "" ? null : session.Settings.Name)
        ),
        new("client|reply", 3, SetReplyMode, NoMulti),
        new("client|no-evict", 3, IgnoreSwitch), // the limits for the memory of clients have no exceptions
        new("client|no-touch", 3, IgnoreSwitch), // reads never count for eviction
        new("readonly", 1, static (_, _, reply) => reply.Ok()), // each process serves reads and writes
        new("readwrite", 1, static (_, _, reply) => reply.Ok()),
        new("acl|whoami", 2, static (session, _, reply) => reply.Bulk(session.User.Name)),
        new("monitor", 1, StartMonitor, Admin | Setup | NoMulti),
        Setter("select", 2, Select),
        Setter("client|setname", 3, static (settings, arguments) => settings with { Name = ReadName(arguments[2]) }),
        Setter("client|setinfo", 4, SetInfo),
    ];

    private static SessionCommandSpec Setter(
        string name,
        int arity,
        Func<SessionSettings, byte[][], SessionSettings> change
    ) => new(name, arity, (session, arguments, reply) =>
        {
            session.Settings = change(session.Settings, arguments);
            reply.Ok();
        });

    private static SessionSettings Select(SessionSettings settings, byte[][] arguments)
    {
        CommandContext.RequireNoError(Databases.Parse(arguments[1], out int database));
        return settings with { Database = database };
    }

    private static SessionSettings SetInfo(SessionSettings settings, byte[][] arguments) =>
        CommandContext.Option(arguments[2]) switch
        {
            "LIB-NAME" => settings with { LibraryName = ReadName(arguments[3]) },
            "LIB-VER" => settings with { LibraryVersion = ReadName(arguments[3]) },
            _ => throw new CommandException(Errors.UnknownSubcommand(arguments)),
        };

    private static string ReadName(byte[] name)
    {
        bool isPrintable = !name.AsSpan().ContainsAnyExceptInRange((byte)'!', (byte)'~');
        CommandContext.Require(
            isPrintable && name.Length <= MaxNameBytes,
            "ERR Client names cannot contain spaces, newlines or special characters, "
                + $"or more than {MaxNameBytes} bytes."
        );
        return Encoding.ASCII.GetString(name);
    }

    // AUTH [user] token
    private static void Auth(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.Require(
            arguments.Length > 2 || session.RequiresToken,
            "ERR AUTH <password> called without any password configured for the default user. "
                + "Are you sure your configuration is correct?"
        );
        CommandContext.RequireSyntax(arguments.Length <= 3);
        LogIn(session, arguments.Length == 3 ? Errors.ToShortText(arguments[1]) : "default", arguments[^1]);
        reply.Ok();
    }

    private static void LogIn(Session session, string name, byte[] token) =>
        session.LogIn(
            session.Client.Authenticate(name, Encoding.UTF8.GetString(token))
                ?? throw new CommandException("WRONGPASS invalid username-password pair or user is disabled.")
        );

    // HELLO [protocol [AUTH user token] [SETNAME name]]
    private static void Hello(Session session, byte[][] arguments, RespWriter reply)
    {
        long protocol = reply.Protocol;
        CommandContext.Require(
            arguments.Length == 1 || Numbers.TryParse(arguments[1], out protocol),
            "ERR Protocol version is not an integer or out of range"
        );
        CommandContext.Require(protocol is 2 or 3, "NOPROTO unsupported protocol version");
        CommandContext.Require(
            protocol == 3 || session.Tracking?.RedirectSessionId != 0,
            "ERR RESP2 has no invalidations; send CLIENT TRACKING OFF first"
        );
        CommandContext.Require(
            protocol == 3 || !session.IsRedirectTarget,
            "ERR this connection gets the invalidations of another one, which needs RESP3; send RESET first"
        );
        string name = session.Settings.Name;
        for (int at = 2; at < arguments.Length; at += 2)
        {
            switch (CommandContext.Option(arguments[at]))
            {
                case "AUTH" when at + 2 < arguments.Length:
                    LogIn(session, Errors.ToShortText(arguments[at + 1]), arguments[at + 2]);
                    at++;
                    break;
                case "SETNAME" when at + 1 < arguments.Length:
                    name = ReadName(arguments[at + 1]);
                    break;
                default:
                    throw new CommandException(
                        $"ERR Syntax error in HELLO option '{Errors.ToShortText(arguments[at])}'"
                    );
            }
        }

        CommandContext.Require(
            session.User.Rights > Rights.None,
            "NOAUTH HELLO must be called with the client already authenticated, "
                + "otherwise the HELLO <proto> AUTH <user> <pass> option "
                + "can be used to authenticate the client and select the RESP protocol version at the same time"
        );
        session.Settings = session.Settings with { Name = name };
        session.Replies.Protocol = (int)protocol;
        reply.Protocol = (int)protocol;
        reply.Map(pairs: 7);
        reply.Bulks("server", "redis");
        reply.Bulks("version", HelloVersion);
        reply.Bulk("proto");
        reply.Integer(protocol);
        reply.Bulk("id");
        reply.Integer(session.Id);
        reply.Bulks("mode", "standalone");
        reply.Bulks("role", "master");
        reply.Bulk("modules");
        reply.Array(0);
    }

    private static void Reset(Session session, byte[][] arguments, RespWriter reply)
    {
        session.EndMulti();
        session.StopListening();
        session.ReplyMode = ReplyMode.On;
        session.Replies.Protocol = 2;
        session.Settings = session.Settings with { Database = 0, Name = "" };
        session.LogIn(session.Client.Authenticate("default", token: null)!);
        reply.Status("RESET");
    }

    private static void Quit(Session session, byte[][] arguments, RespWriter reply)
    {
        session.IsClosing = true;
        reply.Ok();
    }

    private static void Ping(Session session, byte[][] arguments, RespWriter reply)
    {
        if (arguments.Length > 2)
        {
            throw new CommandException(Errors.Arity("ping"));
        }

        RedisCalls cluster = session.Services.Cluster;
        if (cluster.HasLostPrimary && !session.IsSubscribed && session.Multi is null)
        {
            string? reason = cluster.Store.NotReadyReason;
            throw new CommandException(reason is null ? Errors.LostPrimary : $"LOADING {reason}");
        }

        if (session.IsResp2Subscriber)
        {
            reply.Array(2);
            reply.Bulk("pong");
            reply.Bulk(arguments.ElementAtOrDefault(1));
        }
        else if (arguments.Length == 2)
        {
            reply.Bulk(arguments[1]);
        }
        else
        {
            reply.Raw("+PONG\r\n"u8);
        }
    }

    private static void IgnoreSwitch(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.RequireSyntax(CommandContext.Option(arguments[2]) is "ON" or "OFF");
        reply.Ok();
    }

    private static void StartMonitor(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.Require(
            !session.IsListening && !session.IsRedirectTarget,
            "ERR MONITOR needs a connection without subscriptions and invalidations"
        );
        session.BecomeSubscriber();
        session.StartMonitor();
        reply.Ok();
    }

    private static void SetReplyMode(Session session, byte[][] arguments, RespWriter reply)
    {
        session.ReplyMode = CommandContext.Option(arguments[2]) switch
        {
            "ON" => ReplyMode.On,
            "SKIP" when session.ReplyMode != ReplyMode.Off => ReplyMode.Skip,
            "OFF" or "SKIP" => ReplyMode.Off,
            _ => throw new CommandException(Errors.Syntax),
        };
        reply.Ok();
    }
}
