using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Pushes;

/// <summary>A message or an invalidation, encoded once for all its receivers.</summary>
/// <param name="Head">The number of its elements, and all but the last one.</param>
/// <param name="Tail">The last element.</param>
/// <param name="Position">The bytes of all pushes of this process up to this one.</param>
internal sealed record Push(byte[] Head, byte[] Tail, long Position);

/// <summary>The pushes that wait for one connection. Thread-safe.</summary>
/// <param name="id">The id of its session.</param>
/// <param name="client">The connection.</param>
internal sealed class Mailbox(int id, IClient client)
{
    private const int MaxKeptPushes = 256;

    private readonly Queue<Push> _pushes = new(); // locks itself and the fields below
    private TaskCompletionSource? _arrived;
    private bool _isClosed;

    public int Id => id;

    public IClient Client => client;

    public bool IsEmpty => Oldest == long.MaxValue;

    /// <summary>The position of the oldest push; <see cref="long.MaxValue"/> without one.</summary>
    public long Oldest
    {
        get
        {
            lock (_pushes)
            {
                return _pushes.TryPeek(out Push? push) ? push.Position : long.MaxValue;
            }
        }
    }

    /// <summary>Adds a push. Returns false if the mailbox is closed.</summary>
    public bool TryAdd(Push push)
    {
        lock (_pushes)
        {
            if (!_isClosed)
            {
                _pushes.Enqueue(push);
                _arrived?.SetResult();
                _arrived = null;
            }

            return !_isClosed;
        }
    }

    /// <summary>Waits until a push is here.</summary>
    public Task WaitAsync()
    {
        lock (_pushes)
        {
            return _pushes.Count > 0
                ? Task.CompletedTask
                : (_arrived ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
        }
    }

    /// <summary>Moves pushes to the replies until these have so many bytes. Only the session may call it.</summary>
    public void MoveTo(RespWriter replies, int maxBytes)
    {
        bool fits = true;
        lock (_pushes)
        {
            while (fits && replies.Length < maxBytes && _pushes.TryDequeue(out Push? push))
            {
                fits = client.TryHoldReplies(replies.Length + push.Head.Length + push.Tail.Length);
                if (fits)
                {
                    replies.Push(push.Head, push.Tail);
                }
            }

            if (_pushes is { Count: 0, Capacity: > MaxKeptPushes })
            {
                _pushes.TrimExcess(MaxKeptPushes);
            }
        }

        if (!fits)
        {
            Close();
        }
    }

    /// <summary>Disconnects the client, because it misses a push. It gets no later one.</summary>
    public void Close()
    {
        lock (_pushes)
        {
            _isClosed = true;
            _pushes.Clear();
        }

        client.Disconnect();
    }
}
