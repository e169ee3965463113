using System.Globalization;
using System.Text;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// The commands that concern the connection or describe the server, with what they set. Not thread-safe.
/// </summary>
/// <param name="backend">The cluster.</param>
/// <param name="client">The connection.</param>
/// <param name="reply">Receives the replies. Its protocol is that of the session.</param>
internal sealed class ServerCommands(Backend backend, IClient client, RespWriter reply)
{
    // Clients choose their commands by it.
    private const string RedisVersion = "7.4.0";
    private const string DefaultUser = "default";
    private const string WrongToken = "WRONGPASS invalid username-password pair or user is disabled.";
    private const string NoTokens =
        "ERR AUTH <password> called without any password configured for the default user. "
        + "Are you sure your configuration is correct?";
    private const int MaxNameBytes = 256;

    private static readonly (string Name, string Value)[] Settings =
    [
        ("databases", $"{Databases.Count}"),
        ("maxmemory-policy", "noeviction"),
        ("timeout", "0"),
        ("save", ""),
        ("appendonly", "yes"),
    ];

    // The reply to COMMAND, which is the same in RESP2 and RESP3.
    private static readonly byte[] AllDescribed = RespWriter.Encode(static reply =>
        Describe(reply, [.. CommandTable.All])
    );

    private byte[] _name = [];
    private byte[] _library = [];
    private byte[] _libraryVersion = [];

    /// <summary>The id of the session in this process.</summary>
    public int Id { get; } = backend.NextId();

    /// <summary>The selected database.</summary>
    public int Database { get; set; }

    // Every process says that it is a master: clients refuse to write to a replica.
    private (string Name, string Text)[] Sections =>
        [
            (
                "Server",
                $"redis_version:{RedisVersion}\r\nredis_mode:standalone\r\nserver_name:diststore\r\narch_bits:64"
            ),
            ("Memory", "maxmemory_policy:noeviction"),
            ("Persistence", backend.Store.HasLostPrimary ? "loading:1" : "loading:0"),
            ("Replication", "role:master\r\nconnected_slaves:0"),
            ("Cluster", "cluster_enabled:0"),
        ];

    /// <summary>Executes a command whose number of arguments was checked.</summary>
    public void Execute(string name, byte[][] arguments)
    {
        string? error = null;
        switch (name, arguments.Length > 1 ? Call.Option(arguments[1]) : "", arguments.Length)
        {
            case ("ping", _, 1):
                reply.Raw("+PONG\r\n"u8);
                break;
            case ("ping" or "echo", _, 2):
                reply.Bulk(arguments[1]);
                break;
            case ("ping", _, _):
                error = Errors.Arity(name);
                break;
            case ("hello", _, _):
                error = Hello(arguments);
                break;
            case ("auth", _, 2) when !client.RequiresToken:
                error = NoTokens;
                break;
            case ("auth", _, _):
                error =
                    arguments.Length > 3
                        ? Errors.Syntax
                        : Authenticate(arguments.Length == 3 ? arguments[1] : null, arguments[^1]) ?? Ok();
                break;
            case ("select", _, _):
                error = Databases.Parse(arguments[1], out int database) ?? Ok();
                Database = error is null ? database : Database;
                break;
            case ("reset", _, _):
                (Database, reply.Protocol, _name) = (0, 2, []);
                client.LogOut();
                reply.Status("RESET");
                break;
            case ("time", _, _):
                WriteTime(reply, backend.Time.GetUtcNow());
                break;
            case ("info", _, _):
                Info([.. arguments.Skip(1).Select(Call.Option)]);
                break;
            case ("config", "GET", > 2):
                Config(arguments[2..]);
                break;
            case ("client", _, _):
                error = Client(arguments);
                break;
            case ("command", _, _):
                error = Describe(arguments);
                break;
            case ("function", "FLUSH", _) or ("unwatch", _, _): // there are no functions, and EXEC ends the watch anyway
                reply.Ok();
                break;
            case ("save", _, _):
                error = "ERR the masters persist each write; for a backup, run 'diststore backup'";
                break;
            case ("shutdown", _, _):
                error = "ERR clients cannot stop this process; send it SIGTERM";
                break;
            default:
                error = Errors.UnknownSubcommand(arguments);
                break;
        }

        if (error is not null)
        {
            reply.Error(error);
        }
    }

    /// <summary>Writes the reply to TIME.</summary>
    public static void WriteTime(RespWriter reply, DateTimeOffset now)
    {
        (long seconds, long ticks) = Math.DivRem((now - DateTimeOffset.UnixEpoch).Ticks, TimeSpan.TicksPerSecond);
        reply.Array(2);
        reply.Bulk(seconds.ToString(CultureInfo.InvariantCulture));
        reply.Bulk((ticks / TimeSpan.TicksPerMicrosecond).ToString(CultureInfo.InvariantCulture));
    }

    private static string? CheckName(byte[] name) =>
        name.Length > MaxNameBytes || name.AsSpan().ContainsAnyExceptInRange((byte)'!', (byte)'~')
            ? $"ERR Client names cannot contain spaces, newlines or special characters, or more than {MaxNameBytes} bytes."
            : null;

    private string? Ok()
    {
        reply.Ok();
        return null;
    }

    private string? Authenticate(byte[]? name, byte[] token) =>
        client.TryAuthenticate(name is null ? DefaultUser : Errors.Quote(name), Encoding.UTF8.GetString(token))
            ? null
            : WrongToken;

    private string? Hello(byte[][] arguments)
    {
        long protocol = reply.Protocol;
        byte[] name = _name;
        string? error =
            arguments.Length > 1 && !Numbers.TryParse(arguments[1], out protocol)
                ? "ERR Protocol version is not an integer or out of range"
            : protocol is not (2 or 3) ? "NOPROTO unsupported protocol version"
            : null;
        for (int i = 2; i < arguments.Length && error is null; i++)
        {
            error = (Call.Option(arguments[i]), arguments.Length - 1 - i) switch
            {
                ("AUTH", >= 2) => Authenticate(arguments[++i], arguments[++i]),
                ("SETNAME", >= 1) => CheckName(name = arguments[++i]),
                _ => $"ERR Syntax error in HELLO option '{Errors.Quote(arguments[i])}'",
            };
        }

        if (error is not null || client.Rights == Rights.None)
        {
            return error
                ?? "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option "
                    + "can be used to authenticate the client and select the RESP protocol version at the same time";
        }

        (reply.Protocol, _name) = ((int)protocol, name);
        reply.Map(7);
        Array.ForEach(["server", "redis", "version", RedisVersion, "proto"], reply.Bulk);
        reply.Integer(protocol);
        reply.Bulk("id");
        reply.Integer(Id);
        Array.ForEach(["mode", "standalone", "role", "master", "modules"], reply.Bulk);
        reply.Array(0);
        return null;
    }

    private void Info(string[] asked)
    {
        bool isAll = asked.Length == 0 || asked.Any(static section => section is "ALL" or "DEFAULT" or "EVERYTHING");
        reply.Verbatim(
            string.Join(
                "\r\n",
                Sections
                    .Where(section => isAll || asked.Contains(section.Name, StringComparer.OrdinalIgnoreCase))
                    .Select(static section => $"# {section.Name}\r\n{section.Text}\r\n")
            )
        );
    }

    private void Config(byte[][] patterns)
    {
        (string Name, string Value)[] found = Array.FindAll(Settings, setting =>
            patterns.Any(pattern =>
                Glob.Matches(
                    Encoding.UTF8.GetBytes(Errors.Quote(pattern).ToLowerInvariant()),
                    Encoding.ASCII.GetBytes(setting.Name)
                )
            )
        );
        reply.Map(found.Length);
        Array.ForEach([.. found.SelectMany(static setting => new[] { setting.Name, setting.Value })], reply.Bulk);
    }

    private string? Client(byte[][] arguments)
    {
        switch (Call.Option(arguments[1]), arguments.Length)
        {
            case ("ID", 2):
                reply.Integer(Id);
                return null;
            case ("GETNAME", 2):
                reply.BulkOrNull(_name.Length == 0 ? null : _name);
                return null;
            case ("SETNAME", 3):
                return Set(ref _name, arguments[2]);
            case ("SETINFO", 4) when Call.Option(arguments[2]) is ("LIB-NAME" or "LIB-VER") and var attribute:
                return Set(ref attribute == "LIB-NAME" ? ref _library : ref _libraryVersion, arguments[3]);
            case ("INFO", 2):
                reply.Verbatim(
                    $"id={Id} addr={client.Address} name={Encoding.ASCII.GetString(_name)} db={Database} resp={reply.Protocol} "
                        + $"lib-name={Encoding.ASCII.GetString(_library)} lib-ver={Encoding.ASCII.GetString(_libraryVersion)}\n"
                );
                return null;
            default:
                return Errors.UnknownSubcommand(arguments);
        }

        string? Set(ref byte[] field, byte[] value)
        {
            field = CheckName(value) is null ? value : field;
            return CheckName(value) ?? Ok();
        }
    }

    private string? Describe(byte[][] arguments)
    {
        switch (arguments.Length > 1 ? Call.Option(arguments[1]) : "INFO")
        {
            case "COUNT":
                reply.Integer(CommandTable.All.Count);
                return null;
            case "LIST" when arguments.Length == 2:
                reply.Array(CommandTable.All.Count);
                Array.ForEach([.. CommandTable.All.Select(static command => command.Name)], reply.Bulk);
                return null;
            case "INFO" when arguments.Length <= 2:
                reply.Raw(AllDescribed);
                return null;
            case "INFO" when arguments.Length <= 2 + CommandTable.All.Count:
                Describe(reply, [.. arguments.Skip(2).Select(static name => CommandTable.Find(name))]);
                return null;
            default:
                return Errors.UnknownSubcommand(arguments);
        }
    }

    private static void Describe(RespWriter reply, CommandInfo?[] commands)
    {
        reply.Array(commands.Length);
        Array.ForEach(commands, command => Describe(reply, command));
    }

    private static void Describe(RespWriter reply, CommandInfo? command)
    {
        if (command is null)
        {
            reply.BulkOrNull(null);
            return;
        }

        reply.Array(6);
        reply.Bulk(command.Name);
        reply.Integer(command.Arity);
        reply.Array(1);
        reply.Status(
            command.Kind == CommandKind.Session ? "fast"
            : command.Writes ? "write"
            : "readonly"
        );
        reply.Integer(command.LastKey != 0);
        reply.Integer(command.LastKey);
        reply.Integer(command.LastKey == 0 ? 0 : command.KeyStep);
    }
}
