using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;

namespace Diststore.RedisApi.PubSub;

/// <summary>A message or an invalidation, encoded once for all its receivers.</summary>
/// <param name="Header">
/// The number of elements, followed by all elements but the last. The header lacks the leading type marker, which
/// depends on the receiver's protocol. If the header is empty, the tail is a whole reply.
/// </param>
/// <param name="Tail">The last element: the payload or the keys. Several pushes can share one tail.</param>
/// <param name="Position">
/// The total size of all pushes that this process has created, including this one, in bytes. The difference to the
/// position of the newest push limits the memory that a client keeps in use.
/// </param>
/// <param name="EventBytes">The part of the position that keyspace events have caused.</param>
internal sealed record Push(byte[] Header, byte[] Tail, long Position, long EventBytes)
{
    /// <summary>The size on the wire, without the type marker.</summary>
    public int SizeBytes => Header.Length + Tail.Length;
}

/// <summary>The pushes that wait for one connection. Thread-safe.</summary>
/// <param name="id">The id of the connection's session.</param>
/// <param name="readable">The keys that the client's access token may read.</param>
/// <param name="group">The client's group.</param>
/// <param name="disconnect">Closes the connection soon, because it would miss a push.</param>
/// <param name="forceDisconnect">Closes the connection soon, because it reads too slowly.</param>
internal sealed class Mailbox(long id, PrefixSet readable, ClientGroup group, Action disconnect, Action forceDisconnect)
{
    /// <summary>If the waiting pushes have this many bytes on the wire, the next one disconnects the client.</summary>
    public const int MaxLagBytes = 16 << 20;

    private const int MaxIdleCapacity = 256; // an empty queue shrinks to this many slots

    private readonly Queue<Push> _pushes = new(); // its lock also guards the fields below
    private TaskCompletionSource? _arrived; // completed by the next push; null while no caller waits
    private long _lagBytes;
    private bool _isClosed;

    public long SessionId => id;

    public PrefixSet Readable => readable;

    public ClientGroup Group => group;

    /// <summary>True if the client has ever subscribed to keyspace events.</summary>
    public bool GetsEvents { get; set; }

    /// <summary>Completes when the primary counts the client's subscriptions as they are now.</summary>
    public Task Counted { get; set; } = Task.CompletedTask;

    public bool IsEmpty => Oldest is null;

    public int Count
    {
        get
        {
            lock (_pushes)
            {
                return _pushes.Count;
            }
        }
    }

    private Push? Oldest
    {
        get
        {
            lock (_pushes)
            {
                return _pushes.TryPeek(out Push? push) ? push : null;
            }
        }
    }

    /// <summary>
    /// Returns the size of the pushes for any client since this client's oldest one. Keyspace events count only for
    /// their subscribers.
    /// </summary>
    public long SharedLagBehind(Push newest) =>
        Oldest is { } oldest
            ? newest.Position - oldest.Position - (GetsEvents ? 0 : newest.EventBytes - oldest.EventBytes)
            : 0;

    /// <summary>Adds a push. Returns false if the mailbox is closed, or full.</summary>
    public bool TryAdd(Push push)
    {
        lock (_pushes)
        {
            if (_isClosed)
            {
                return false;
            }

            if (_lagBytes < MaxLagBytes)
            {
                _pushes.Enqueue(push);
                _lagBytes += push.SizeBytes;
                _arrived?.SetResult();
                _arrived = null;
                return true;
            }
        }

        CloseForLag();
        return false;
    }

    /// <summary>Waits until the mailbox has a push.</summary>
    public Task WaitAsync()
    {
        lock (_pushes)
        {
            if (_pushes.Count > 0)
            {
                return Task.CompletedTask;
            }

            _arrived ??= new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            return _arrived.Task;
        }
    }

    /// <summary>
    /// Moves pushes to the replies until the length of the replies reaches <paramref name="maxBytes"/>. If there is no
    /// memory for a push, returns false. Call this method only from the connection's read loop, because the replies
    /// are not thread-safe.
    /// </summary>
    public bool TryMoveTo(RespWriter replies, int maxBytes, Func<int, bool> tryHold)
    {
        bool hasMemory = true;
        lock (_pushes)
        {
            while (hasMemory && replies.Length < maxBytes && _pushes.TryPeek(out Push? push))
            {
                hasMemory = tryHold(push.SizeBytes);
                if (hasMemory)
                {
                    replies.Push(push.Header, push.Tail);
                    _pushes.Dequeue();
                    _lagBytes -= push.SizeBytes;
                }
            }

            if (_pushes.Count == 0 && _pushes.Capacity > MaxIdleCapacity)
            {
                _pushes.TrimExcess(MaxIdleCapacity);
            }
        }

        return hasMemory;
    }

    /// <summary>
    /// Drops all pushes and disconnects the client. Call this method if the client would miss a push.
    /// </summary>
    public void Close()
    {
        Discard();
        disconnect();
    }

    /// <summary>Drops all pushes and disconnects the client, because it reads too slowly.</summary>
    public void CloseForLag()
    {
        Discard();
        forceDisconnect();
    }

    /// <summary>Drops all pushes, and refuses further ones.</summary>
    public void Discard()
    {
        lock (_pushes)
        {
            _isClosed = true;
            _pushes.Clear();
        }
    }
}
