using Diststore.Redis.Commands;
using Diststore.Redis.Resp;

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

    public static readonly TimeSpan MinTime = TimeSpan.FromMilliseconds(10);

    // The newest first. The lock of this list also guards _nextId.
    private readonly List<(User User, byte[] Reply)> _entries = [];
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
            entry.Integer(session.Services.Cluster.Time.GetUtcNow().ToUnixTimeSeconds());
            entry.Integer((long)time.TotalMicroseconds);
            entry.Array(Math.Min(command.Arguments.Length, MaxArguments));
            foreach (byte[] argument in command.Arguments.Take(MaxArguments))
            {
                entry.Bulk(argument.AsSpan(0, Math.Min(argument.Length, MaxArgumentBytes)));
            }

            entry.Bulk($"{session.Peer.Address}");
            entry.Bulk(session.Settings.Name);
            _nextId++;
            _entries.Insert(0, (session.User, entry.Take()));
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

    public void Clear()
    {
        lock (_entries)
        {
            _entries.Clear();
        }
    }
}
