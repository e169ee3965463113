using System.Text;
using Diststore.Core.Model.Monitoring;
using Diststore.Redis.Resp;

namespace Diststore.RedisApi.Sessions;

/// <summary>
/// Keeps the latest data commands of this process that were slow at the primary, or for their client. AUTH and HELLO
/// are not data commands, so no entry has an access token. Thread-safe.
/// </summary>
internal sealed class SlowLog
{
    public const int MaxEntries = 128;

    private const int MaxArguments = 32;
    private const int MaxArgumentBytes = 128;

    public static readonly TimeSpan MinTime = TimeSpan.FromMilliseconds(10);

    // A client also waits for the disks, and during a failover.
    public static readonly TimeSpan MinClientTime = TimeSpan.FromMilliseconds(250);

    // The newest first. The lock of this list also guards _nextId.
    private readonly List<(User User, byte[] Reply, SlowCommand Summary)> _entries = [];
    private long _nextId;

    /// <summary>Adds a command if it was slow.</summary>
    public void OnFinished(Session session, QueuedCommand command)
    {
        // All commands of a pipeline wait equally long. Only the first counts, or they would displace all entries.
        bool hasWaited = command.Duration >= MinClientTime && session.SlowInputAt != session.ReceivedAt;
        TimeSpan time = hasWaited ? command.Duration : command.Result?.Time ?? TimeSpan.Zero;
        if (time < MinTime || command.Data is null)
        {
            return;
        }

        session.SlowInputAt = session.ReceivedAt;

        DateTimeOffset now = session.Services.Cluster.Time.GetUtcNow();
        var summary = new SlowCommand(
            now,
            command.Spec!.Name,
            command.Keys.FirstOrDefault(),
            (long)time.TotalMilliseconds
        );
        lock (_entries)
        {
            var entry = new RespWriter();
            entry.Array(6);
            entry.Integer(_nextId);
            entry.Integer(now.ToUnixTimeSeconds());
            entry.Integer((long)time.TotalMicroseconds);
            WriteArguments(entry, command.Arguments);
            entry.Bulk($"{session.Peer.Address}");
            entry.Bulk(session.Settings.Name);
            _nextId++;
            _entries.Insert(0, (session.User, entry.Take(), summary));
            if (_entries.Count > MaxEntries)
            {
                _entries.RemoveAt(MaxEntries);
            }
        }
    }

    /// <summary>Returns the encoded entries that a user may see, the newest first.</summary>
    public byte[][] EntriesFor(User user)
    {
        lock (_entries)
        {
            return [.. _entries.Where(entry => user.MaySee(entry.User)).Select(static entry => entry.Reply)];
        }
    }

    public SlowCommand[] Latest()
    {
        lock (_entries)
        {
            return [.. _entries.Take(CommandStats.MaxSlow).Select(static entry => entry.Summary)];
        }
    }

    public void Clear()
    {
        lock (_entries)
        {
            _entries.Clear();
        }
    }

    // Cuts as Redis does: the note about further arguments takes the last place.
    private static void WriteArguments(RespWriter entry, byte[][] arguments)
    {
        int shown = arguments.Length > MaxArguments ? MaxArguments - 1 : arguments.Length;
        entry.Array(Math.Min(arguments.Length, MaxArguments));
        foreach (byte[] argument in arguments.AsSpan(0, shown))
        {
            entry.Bulk(Cut(argument));
        }

        if (shown < arguments.Length)
        {
            entry.Bulk($"... ({arguments.Length - shown} more arguments)");
        }
    }

    private static byte[] Cut(byte[] argument)
    {
        if (argument.Length <= MaxArgumentBytes)
        {
            return argument;
        }

        byte[] note = Encoding.ASCII.GetBytes($"... ({argument.Length - MaxArgumentBytes} more bytes)");
        return [.. argument.AsSpan(0, MaxArgumentBytes), .. note];
    }
}
