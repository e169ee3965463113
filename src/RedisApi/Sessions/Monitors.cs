using System.Collections.Immutable;
using System.Text;
using Diststore.RedisApi.PubSub;

namespace Diststore.RedisApi.Sessions;

/// <summary>Shows the commands of this process to the clients that have sent MONITOR. Thread-safe.</summary>
internal sealed class Monitors
{
    // Longer lines are cut. Otherwise one long command would be slow to encode, and fill the mailboxes of all monitors.
    private const int MaxLineBytes = 16 << 10;

    // Separate from the pushes of subscribers. Otherwise each line would add to the lag of every subscriber.
    private readonly PushMessages _lines = new();
    private ImmutableList<Mailbox> _mailboxes = []; // interlocked

    public void Add(Mailbox mailbox)
    {
        _lines.Add(mailbox);
        ImmutableInterlocked.Update(ref _mailboxes, all => all.Add(mailbox));
    }

    public void Remove(Mailbox mailbox)
    {
        ImmutableInterlocked.Update(ref _mailboxes, all => all.Remove(mailbox));
        _lines.Remove(mailbox);
    }

    /// <summary>Shows a command that has passed its checks.</summary>
    public void Show(Session session, QueuedCommand command)
    {
        if (_mailboxes.IsEmpty)
        {
            return;
        }

        Push line = _lines.Create(Encode(session, command), isTailCounted: false) with { Header = [] };
        foreach (Mailbox mailbox in _mailboxes)
        {
            mailbox.TryAdd(line);
        }
    }

    private static byte[] Encode(Session session, QueuedCommand command)
    {
        TimeSpan now = session.Services.Cluster.Time.GetUtcNow() - DateTimeOffset.UnixEpoch;
        int database = session.Multi?.Database ?? session.Settings.Database;
        var line = new StringBuilder($"+{now.TotalSeconds:F6} [{database} {session.Peer.Address}]");

        // A client may try CONFIG SET requirepass.
        bool mayHavePassword = command.Spec!.Name is "auth" or "hello" or "config|set";
        for (int i = 0; i < command.Arguments.Length && line.Length < MaxLineBytes; i++)
        {
            line.Append(" \"");
            foreach (byte character in mayHavePassword && i > 0 ? "(redacted)"u8 : command.Arguments[i])
            {
                if (line.Length >= MaxLineBytes)
                {
                    break;
                }

                Append(line, (char)character);
            }

            line.Append('"');
        }

        line.Append(line.Length < MaxLineBytes ? "\r\n" : " \"(truncated)\"\r\n");
        return Encoding.ASCII.GetBytes(line.ToString());
    }

    private static StringBuilder Append(StringBuilder line, char character) =>
        character switch
        {
            '"' or '\\' => line.Append('\\').Append(character),
            '\n' => line.Append(@"\n"),
            '\r' => line.Append(@"\r"),
            '\t' => line.Append(@"\t"),
            < ' ' or > '~' => line.Append(provider: null, $@"\x{(int)character:x2}"),
            _ => line.Append(character),
        };
}
