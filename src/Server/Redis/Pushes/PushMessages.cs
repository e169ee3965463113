using System.Text;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Pushes;

/// <summary>
/// Creates the pushes of a process, and limits their memory. Mailboxes share them, so all together hold at most
/// <see cref="MaxLagBytes"/>. A client that lags behind further is disconnected. Thread-safe.
/// </summary>
internal sealed class PushMessages
{
    /// <summary>The bytes of later pushes after which one must have left its mailbox.</summary>
    public const int MaxLagBytes = 16 << 20;

    // It also limits the length of a mailbox's queue.
    private const int OverheadBytes = 256;
    private const int CheckEveryBytes = 1 << 20;

    private readonly HashSet<Mailbox> _mailboxes = []; // locks itself
    private long _position; // interlocked

    public void Add(Mailbox mailbox)
    {
        lock (_mailboxes)
        {
            _mailboxes.Add(mailbox);
        }
    }

    public void Remove(Mailbox mailbox)
    {
        lock (_mailboxes)
        {
            _mailboxes.Remove(mailbox);
        }
    }

    /// <summary>Creates a push.</summary>
    /// <param name="tail">Its last element.</param>
    /// <param name="isTailCounted">Whether an earlier push shares that.</param>
    /// <param name="words">The elements in front of it.</param>
    public Push Create(byte[] tail, bool isTailCounted, params ReadOnlySpan<string> words)
    {
        var head = new RespWriter();
        head.Raw(Encoding.ASCII.GetBytes($"{words.Length + 1}\r\n"));
        foreach (string word in words)
        {
            head.Item(word);
        }

        long bytes = OverheadBytes + head.Length + (isTailCounted ? 0 : tail.Length);
        long position = Interlocked.Add(ref _position, bytes);
        if (position / CheckEveryBytes != (position - bytes) / CheckEveryBytes)
        {
            Mailbox[] late;
            lock (_mailboxes)
            {
                late = [.. _mailboxes.Where(mailbox => mailbox.Oldest < position - MaxLagBytes)];
            }

            Array.ForEach(late, static mailbox => mailbox.Close());
        }

        return new Push(head.Take(), tail, position);
    }
}
