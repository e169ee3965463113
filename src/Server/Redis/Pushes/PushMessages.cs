using System.Text;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Pushes;

/// <summary>
/// Creates the pushes of a process, and limits their memory. Mailboxes share the pushes, so together they hold at most
/// <see cref="MaxLagBytes"/>. A client that lags behind further is disconnected. Thread-safe.
/// </summary>
internal sealed class PushMessages
{
    /// <summary>
    /// The maximum bytes of pushes that the process may create while an older push waits in a mailbox.
    /// </summary>
    public const int MaxLagBytes = 16 << 20;

    // Counted for each push, so that MaxLagBytes also limits the number of pushes in a mailbox.
    private const int OverheadBytes = 256;
    private const int CheckEveryBytes = 1 << 20;

    private readonly HashSet<Mailbox> _mailboxes = []; // guarded by a lock on itself
    private long _position; // the total bytes of all pushes; interlocked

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
    /// <param name="isTailCounted">True if an earlier push shares the tail, so its memory is already counted.</param>
    /// <param name="words">The elements in front of the tail.</param>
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
        long previousPosition = position - bytes;
        bool isCheckDue = position / CheckEveryBytes != previousPosition / CheckEveryBytes;
        if (isCheckDue)
        {
            CloseLaggingMailboxes(position);
        }

        return new Push(head.Take(), tail, position);
    }

    private void CloseLaggingMailboxes(long position)
    {
        Mailbox[] lagging;
        lock (_mailboxes)
        {
            lagging = [.. _mailboxes.Where(mailbox => mailbox.OldestPosition < position - MaxLagBytes)];
        }

        foreach (Mailbox mailbox in lagging)
        {
            mailbox.Close();
        }
    }
}
