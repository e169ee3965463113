using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Redis.Cluster;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// Keeps the latest commands of this process that were slow at the primary. AUTH and HELLO
/// never go there, so no entry has an access token. Thread-safe.
/// </summary>
internal sealed class SlowLog
{
    public const int MaxEntries = 128;

    private const int MaxArguments = 32;
    private const int MaxArgumentBytes = 128;
    private const int DefaultCount = 10;

    public static readonly TimeSpan MinTime = TimeSpan.FromMilliseconds(10);

    // The newest first. The lock of this list also guards _nextId.
    private readonly List<(Owner Owner, byte[] Reply)> _entries = [];
    private long _nextId;

    /// <summary>Adds a command if it was slow.</summary>
    public void OnEvaluated(Session session, ClientCommand command, TimeSpan time)
    {
        if (time < MinTime)
        {
            return;
        }

        lock (_entries)
        {
            var entry = new RespWriter();
            entry.Array(6);
            entry.Integer(_nextId);
            entry.Integer(session.Backend.Cluster.Time.GetUtcNow().ToUnixTimeSeconds());
            entry.Integer((long)time.TotalMicroseconds);
            entry.Array(Math.Min(command.Arguments.Length, MaxArguments));
            foreach (byte[] argument in command.Arguments.Take(MaxArguments))
            {
                entry.Bulk(argument.AsSpan(0, Math.Min(argument.Length, MaxArgumentBytes)));
            }

            entry.Bulk(session.Connection.Address);
            entry.Bulk(session.Server.ClientName);
            _nextId++;
            _entries.Insert(0, (Owner.Of(session.Connection), entry.Take()));
            if (_entries.Count > MaxEntries)
            {
                _entries.RemoveAt(MaxEntries);
            }
        }
    }

    /// <summary>Executes SLOWLOG on the entries that the client may see.</summary>
    public Failure? Execute(IClient client, byte[][] arguments, RespWriter reply)
    {
        long count = DefaultCount;
        lock (_entries)
        {
            List<(Owner Owner, byte[] Reply)> visible = _entries.FindAll(entry => entry.Owner.IsVisibleTo(client));
            switch (Call.Option(arguments[1]))
            {
                case "GET" when arguments.Length == 2 || Numbers.TryParse(arguments[2], out count):
                    int length = count < 0 ? visible.Count : (int)Math.Min(count, visible.Count);
                    reply.Array(length);
                    visible[..length].ForEach(entry => reply.Raw(entry.Reply));
                    return null;
                case "LEN":
                    reply.Integer(visible.Count);
                    return null;
                case "RESET" when client.Rights != Rights.Admin:
                    return Failure.NoAdmin;
                case "RESET":
                    _entries.Clear();
                    reply.Ok();
                    return null;
                default:
                    return Errors.UnknownSubcommand(arguments);
            }
        }
    }
}
