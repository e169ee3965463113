using System.Globalization;
using Diststore.Cli.Invocation;
using StackExchange.Redis;

namespace Diststore.Cli.Redis;

/// <summary>
/// Collects the names of the keys that change at a server, by <c>CLIENT TRACKING BCAST</c>. The server does not tell
/// their database. Thread-safe.
/// </summary>
internal sealed class ChangedNames(RedisClient server)
{
    // Beyond this size, the names are dropped, and all keys count as changed.
    private const int MaxBytes = 64 << 20;
    private const int NameOverheadBytes = 64;

    private static readonly RedisChannel Channel = RedisChannel.Literal("__redis__:invalidate");

    private readonly Lock _lock = new();
    private readonly ISubscriber _subscriber = server.Connection.GetSubscriber();
    private ChannelMessageQueue _messages = null!; // set by Subscribe
    private HashSet<RedisKey>? _names; // null if any key may have changed; guarded by _lock
    private long _bytes; // guarded by _lock
    private long _gaps; // written under _lock

    /// <summary>The number of flushes, swaps and new connections so far. Their changes have no names.</summary>
    public long Gaps => Volatile.Read(ref _gaps);

    /// <summary>Begins to subscribe. <see cref="CatchUpAsync"/> fails until the library has connected.</summary>
    public void Subscribe()
    {
        // Only the library's queue keeps the order of the messages. The handler runs later, and keeps the queue short.
        _messages = _subscriber.Subscribe(Channel, CommandFlags.FireAndForget);
        _subscriber.Subscribe(Channel, (_, _) => ReadMessages(), CommandFlags.FireAndForget);
    }

    /// <summary>Waits for the names of all earlier changes. One caller at a time.</summary>
    public async Task CatchUpAsync()
    {
        long subscriber = await FindSubscriberAsync();
        ReadMessages();

        // The library replaces a lost connection silently. After that, the redirect no longer names the subscriber.
        if ((long)await server.CallAsync(0, "CLIENT", "GETREDIR") != subscriber)
        {
            AddGap();
            await server.CallAsync(0, "CLIENT", "TRACKING", "OFF");
            await server.CallAsync(0, "CLIENT", "TRACKING", "ON", "REDIRECT", subscriber, "BCAST");
        }
    }

    /// <summary>Returns the names since the last call; null if any key may have changed.</summary>
    public byte[][]? Take()
    {
        lock (_lock)
        {
            byte[][]? names = _names?.Select(static name => (byte[])name!).ToArray();
            _names = [];
            _bytes = 0;
            return names;
        }
    }

    /// <summary>Notes that keys have changed without a report of their names.</summary>
    public void AddGap()
    {
        lock (_lock)
        {
            _names = null;
            _gaps++;
        }
    }

    private void ReadMessages()
    {
        lock (_lock)
        {
            while (_messages.TryRead(out ChannelMessage message))
            {
                // A null name stands for a flush. As values, the names 7 and 7.0 would be equal.
                RedisValue name = message.Message;
                if (name.IsNull)
                {
                    AddGap();
                }
                else if (_bytes > MaxBytes)
                {
                    _names = null;
                }
                else if (_names?.Add((byte[])name!) == true)
                {
                    _bytes += name.Length() + NameOverheadBytes;
                }
            }
        }
    }

    // Returns the id of the newest connection that has subscribed. Its reply to the ping follows all earlier names.
    private async Task<long> FindSubscriberAsync()
    {
        await server.AwaitReplyAsync("PING", _subscriber.PingAsync());
        string clients = (string)(await server.CallAsync(0, "CLIENT", "LIST", "TYPE", "pubsub"))!;
        long? id = clients
            .Split('\n')
            .Where(client => client.Contains(server.Connection.ClientName, StringComparison.Ordinal))
            .Max(static client => (long?)long.Parse(client.Split('=', ' ')[1], CultureInfo.InvariantCulture));
        return id
            ?? throw new CommandFailedException(ExitCode.Unavailable, $"the subscription at {server.Name} is lost");
    }
}
