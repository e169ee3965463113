using System.Text;
using Diststore.Redis.Resp;

namespace Diststore.RedisApi.PubSub;

/// <summary>
/// Creates the pushes of a process, and limits their memory. Mailboxes share the pushes, so all mailboxes together hold
/// at most <see cref="MaxBytes"/>, and as much again of keyspace events. At that limit, the clients with the oldest
/// pushes are disconnected. Thread-safe.
/// </summary>
internal sealed class PushMessages
{
    /// <summary>
    /// The limit for the total size of the pushes that the process has created, for any client, since the oldest push
    /// that still waits in a mailbox.
    /// </summary>
    public const int MaxBytes = 64 << 20;

    /// <summary>
    /// The limit for the waiting pushes of all mailboxes together. Each takes 8 to 16 bytes in its mailbox, although
    /// the push itself is shared. Beyond it, the clients with more than an equal share are disconnected.
    /// </summary>
    public const int MaxWaiting = 16 << 20;

    // Counted for each push, so that MaxBytes also limits the number of pushes in a mailbox.
    private const int OverheadBytes = 256;

    // The mailboxes are checked for their lag each time that _position passes a multiple of this size.
    private const int CheckEveryBytes = 1 << 20;

    private readonly HashSet<Mailbox> _mailboxes = []; // guarded by a lock on itself
    private long _position; // the total size of all pushes ever created, in bytes; interlocked
    private long _eventBytes; // the part of keyspace events in it; interlocked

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
    /// <param name="tail">The last element of the push, already encoded in RESP.</param>
    /// <param name="isTailCounted">
    /// True if an earlier push shares the tail, so the tail's memory is already counted.
    /// </param>
    /// <param name="isEvent">True for a keyspace event.</param>
    /// <param name="words">The elements in front of the tail, such as "message" and the channel.</param>
    public Push Create(byte[] tail, bool isTailCounted, bool isEvent = false, params ReadOnlySpan<string> words)
    {
        // The header begins with the number of elements, without a type marker in front. The marker differs between
        // RESP2 and RESP3, so RespWriter.Push adds the marker for each receiver.
        int elementCount = words.Length + 1; // the words and the tail
        var header = new RespWriter();
        header.Raw(Encoding.ASCII.GetBytes($"{elementCount}\r\n"));
        foreach (string word in words)
        {
            header.Latin1BulkOrNull(word);
        }

        long bytes = OverheadBytes + header.Length + (isTailCounted ? 0 : tail.Length);
        long position = Interlocked.Add(ref _position, bytes);
        var push = new Push(header.Take(), tail, position, Interlocked.Add(ref _eventBytes, isEvent ? bytes : 0));
        long previousPosition = position - bytes;
        bool isCheckDue = position / CheckEveryBytes != previousPosition / CheckEveryBytes;
        if (isCheckDue)
        {
            CloseLaggingMailboxes(push);
        }

        return push;
    }

    private void CloseLaggingMailboxes(Push newest)
    {
        Mailbox[] lagging;
        lock (_mailboxes)
        {
            bool isFull = _mailboxes.Sum(static mailbox => (long)mailbox.Count) > MaxWaiting;
            int share = isFull ? MaxWaiting / _mailboxes.Count : int.MaxValue;
            lagging =
            [
                .. _mailboxes.Where(mailbox => mailbox.SharedLagBehind(newest) > MaxBytes || mailbox.Count > share),
            ];
        }

        foreach (Mailbox mailbox in lagging)
        {
            mailbox.CloseForLag();
        }
    }
}
