using System.Text;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Handlers;

/// <summary>
/// Executes the commands that concern the connection or describe the server. Keeps the state that these commands set,
/// such as the selected database and the client's name. A command writes its reply and returns null, or returns the
/// failure. Not thread-safe.
/// </summary>
/// <param name="backend">The cluster.</param>
/// <param name="client">The connection.</param>
/// <param name="reply">Receives the replies. This writer also holds the session's version of the protocol.</param>
internal sealed class ServerCommands(Backend backend, IClient client, RespWriter reply)
{
    private const string WrongAccessTokenError = "WRONGPASS invalid username-password pair or user is disabled.";
    private const string NoTokenRequiredError =
        "ERR AUTH <password> called without any password configured for the default user. "
        + "Are you sure your configuration is correct?";
    private const int MaxNameBytes = 256;

    private byte[] _clientName = [];
    private byte[] _libraryName = [];
    private byte[] _libraryVersion = [];

    /// <summary>The id of the session in this process.</summary>
    public int Id { get; } = backend.NextSessionId();

    /// <summary>The selected database.</summary>
    public int Database { get; set; }

    /// <summary>The timestamp at which the session began.</summary>
    public long ConnectedAt { get; } = backend.Cluster.Time.GetTimestamp();

    public byte[] ClientName => _clientName;

    /// <summary>The fields of CLIENT LIST that describe the client's library.</summary>
    public string Library =>
        $"lib-name={Encoding.ASCII.GetString(_libraryName)} lib-ver={Encoding.ASCII.GetString(_libraryVersion)}";

    private static string? CheckName(byte[] name)
    {
        bool isPrintable = !name.AsSpan().ContainsAnyExceptInRange((byte)'!', (byte)'~');
        if (isPrintable && name.Length <= MaxNameBytes)
        {
            return null;
        }

        return "ERR Client names cannot contain spaces, newlines or special characters, "
            + $"or more than {MaxNameBytes} bytes.";
    }

    public Failure? Echo(byte[] text)
    {
        reply.Bulk(text);
        return null;
    }

    public Failure? Time()
    {
        reply.Time(backend.Cluster.Time.GetUtcNow());
        return null;
    }

    public Failure? Role()
    {
        reply.Raw("*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n"u8); // as from a Redis that has never had a replica
        return null;
    }

    public Failure? Function(byte[][] arguments)
    {
        if (Call.Option(arguments[1]) != "FLUSH")
        {
            return Errors.UnknownSubcommand(arguments);
        }

        reply.Ok(); // there are no functions to delete
        return null;
    }

    public Failure? SlowLog(byte[][] arguments) => backend.SlowLog.Execute(client, arguments, reply);

    // AUTH [user] token
    public Failure? Auth(byte[][] arguments)
    {
        if (arguments.Length == 2 && !client.RequiresToken)
        {
            return NoTokenRequiredError;
        }

        if (arguments.Length > 3)
        {
            return Errors.Syntax;
        }

        byte[] user = arguments.Length == 3 ? arguments[1] : "default"u8.ToArray();
        Failure? error = Authenticate(user, token: arguments[^1]);
        if (error is null)
        {
            reply.Ok();
        }

        return error;
    }

    private Failure? Authenticate(byte[] user, byte[] token)
    {
        bool isValid = client.TryAuthenticate(Errors.ToShortText(user), Encoding.UTF8.GetString(token));
        return isValid ? null : Failure.Denied(WrongAccessTokenError);
    }

    public Failure? Select(byte[] index)
    {
        string? error = Databases.Parse(index, out int database);
        if (error is null)
        {
            Database = database;
            reply.Ok();
        }

        return error;
    }

    public void Reset()
    {
        Database = 0;
        reply.Protocol = 2;
        _clientName = [];
        client.LogOut();
        reply.Status("RESET");
    }

    // HELLO [protocol [AUTH user token] [SETNAME name]]
    public Failure? Hello(byte[][] arguments)
    {
        long protocol = reply.Protocol;
        if (arguments.Length > 1 && !Numbers.TryParse(arguments[1], out protocol))
        {
            return "ERR Protocol version is not an integer or out of range";
        }

        if (protocol is not (2 or 3))
        {
            return "NOPROTO unsupported protocol version";
        }

        byte[] name = _clientName;
        int position = 2; // the options begin after HELLO and the protocol
        while (position < arguments.Length)
        {
            string option = Call.Option(arguments[position]);
            int valuesLeft = arguments.Length - position - 1;
            Failure? error;
            if (option == "AUTH" && valuesLeft >= 2)
            {
                error = Authenticate(user: arguments[position + 1], token: arguments[position + 2]);
                position += 3;
            }
            else if (option == "SETNAME" && valuesLeft >= 1)
            {
                name = arguments[position + 1];
                error = CheckName(name);
                position += 2;
            }
            else
            {
                error = $"ERR Syntax error in HELLO option '{Errors.ToShortText(arguments[position])}'";
            }

            if (error is not null)
            {
                return error;
            }
        }

        if (client.Rights == Rights.None)
        {
            return Failure.Denied(
                "NOAUTH HELLO must be called with the client already authenticated, "
                    + "otherwise the HELLO <proto> AUTH <user> <pass> option "
                    + "can be used to authenticate the client and select the RESP protocol version at the same time"
            );
        }

        reply.Protocol = (int)protocol;
        _clientName = name;
        reply.Map(pairs: 7);
        reply.Bulks("server", "redis");
        reply.Bulks("version", ServerInfo.RedisVersion);
        reply.Bulk("proto");
        reply.Integer(protocol);
        reply.Bulk("id");
        reply.Integer(Id);
        reply.Bulks("mode", "standalone");
        reply.Bulks("role", "master");
        reply.Bulk("modules");
        reply.Array(0);
        return null;
    }

    public Failure? Client(byte[][] arguments)
    {
        switch (Call.Option(arguments[1]))
        {
            case "ID" when arguments.Length == 2:
                reply.Integer(Id);
                return null;
            case "GETNAME" when arguments.Length == 2:
                reply.BulkOrNull(_clientName.Length == 0 ? null : _clientName);
                return null;
            case "SETNAME" when arguments.Length == 3:
                return SetName(ref _clientName, arguments[2]);
            case "SETINFO" when arguments.Length == 4 && Call.Option(arguments[2]) == "LIB-NAME":
                return SetName(ref _libraryName, arguments[3]);
            case "SETINFO" when arguments.Length == 4 && Call.Option(arguments[2]) == "LIB-VER":
                return SetName(ref _libraryVersion, arguments[3]);
            default:
                return Errors.UnknownSubcommand(arguments);
        }
    }

    private string? SetName(ref byte[] target, byte[] name)
    {
        string? error = CheckName(name);
        if (error is null)
        {
            target = name;
            reply.Ok();
        }

        return error;
    }

    public Failure? DescribeCommands(byte[][] arguments)
    {
        // COMMAND without a subcommand is the same as COMMAND INFO. The arguments after COMMAND INFO name the commands
        // to describe.
        string subcommand = arguments.Length > 1 ? Call.Option(arguments[1]) : "INFO";
        switch (subcommand)
        {
            case "COUNT":
                reply.Integer(SessionCommands.Table.All.Count);
                return null;
            case "LIST" when arguments.Length == 2:
                reply.Array(SessionCommands.Table.All.Count);
                foreach (CommandInfo command in SessionCommands.Table.All)
                {
                    reply.Bulk(command.Name);
                }

                return null;
            case "INFO" when arguments.Length <= 2:
                WriteDescriptions([.. SessionCommands.Table.All]);
                return null;
            case "INFO" when arguments.Length <= 2 + SessionCommands.Table.All.Count:
                WriteDescriptions([.. arguments.Skip(2).Select(static name => SessionCommands.Table.Find(name))]);
                return null;
            default:
                return Errors.UnknownSubcommand(arguments);
        }
    }

    private void WriteDescriptions(CommandInfo?[] commands)
    {
        reply.Array(commands.Length);
        Array.ForEach(commands, WriteDescription);
    }

    // A description has the name, the arity, the flags, the positions of the first and the last key, and the step
    // between keys.
    private void WriteDescription(CommandInfo? command)
    {
        if (command is null)
        {
            reply.Null();
            return;
        }

        reply.Array(6);
        reply.Bulk(command.Name);
        reply.Integer(command.Arity);
        reply.Array(1); // the flags: always exactly one
        reply.Status(FlagOf(command));
        KeySpec keys = command.Keys;
        if (keys.Count == 0)
        {
            reply.Raw(":0\r\n:0\r\n:0\r\n"u8);
            return;
        }

        reply.Integer(keys.First);
        reply.Integer(keys.Count < 0 ? keys.Count : keys.PositionOf(keys.Count - 1));
        reply.Integer(Math.Max(1, keys.Step));
    }

    private static string FlagOf(CommandInfo command)
    {
        if (command.Kind == CommandKind.Session)
        {
            return "fast";
        }

        return command.MayWrite ? "write" : "readonly";
    }
}
