using System.Globalization;
using Diststore.Cli.Invocation;
using StackExchange.Redis;

namespace Diststore.Cli.Redis;

/// <summary>
/// Collects the names of the keys that change at a server, by <c>CLIENT TRACKING BCAST</c>. The server does not tell
/// their database. After a <i>gap</i>, any key may have changed: a flush, a new connection, or too many names.
/// Thread-safe, but calls of <see cref="WasEmptiedAsync"/> must not overlap.
/// </summary>
internal sealed class ChangedNames(RedisServer server)
{
    // Beyond this size, the names are dropped, and all keys count as changed.
    private const int MaxBytes = 64 << 20;
    private const int NameOverheadBytes = 64;

    private static readonly RedisChannel Channel = RedisChannel.Literal("__redis__:invalidate");

    private readonly ISubscriber _subscriber = server.Connection.GetSubscriber();
    private ChannelMessageQueue _messages = null!; // set by Subscribe

    private readonly Lock _lock = new(); // guards the fields below
    private HashSet<RedisKey> _names = []; // since the last gap, or since they were taken
    private long _bytes;
    private bool _hasGap; // since the names were taken
    private Gap? _unexaminedGap;

    /// <summary>Begins to subscribe. <see cref="WasEmptiedAsync"/> waits for that, and begins the tracking.</summary>
    public void Subscribe()
    {
        // Only the library's queue keeps the order of the messages. The handler runs later, and keeps the queue short.
        _messages = _subscriber.Subscribe(Channel, CommandFlags.FireAndForget);
        _subscriber.Subscribe(Channel, (_, _) => ReadMessages(), CommandFlags.FireAndForget);
    }

    /// <summary>Returns the names that have arrived since the last call; null if any key may have changed.</summary>
    public byte[][]? Take()
    {
        lock (_lock)
        {
            byte[][]? names = _hasGap ? null : [.. _names.Select(static name => (byte[])name!)];

            // The examination of a gap still needs the names.
            if (_unexaminedGap is null)
            {
                _names = [];
                _bytes = 0;
                _hasGap = false;
            }

            return names;
        }
    }

    /// <summary>
    /// Waits for all earlier changes. Returns true if a gap since the last call has left the server without keys.
    /// </summary>
    public async Task<bool> WasEmptiedAsync()
    {
        await RenewTrackingAsync();
        if (Volatile.Read(ref _unexaminedGap) is not { } gap)
        {
            return false;
        }

        bool wasEmptied = gap.HasFlush ? !await HasUnchangedKeyAsync() : await server.IsEmptyAsync();
        lock (_lock)
        {
            if (ReferenceEquals(_unexaminedGap, gap))
            {
                _unexaminedGap = null;
            }
        }

        return wasEmptied;
    }

    // Programs write again right after a flush. So only a key that has not changed since shows that any key was left.
    private async Task<bool> HasUnchangedKeyAsync()
    {
        await foreach (KeyName[] page in server.ScanAsync((await server.CountKeysAsync()).Keys))
        {
            await RenewTrackingAsync();
            lock (_lock)
            {
                if (Array.Exists(page, key => !_names.Contains(key.Bytes)))
                {
                    return true;
                }
            }
        }

        return false;
    }

    private void ReadMessages()
    {
        lock (_lock)
        {
            while (_messages.TryRead(out ChannelMessage message))
            {
                // A null name stands for a flush. As values, the names 7 and 7.0 would be equal.
                RedisValue name = message.Message;
                if (name.IsNull || _bytes > MaxBytes)
                {
                    AddGap(isFlush: name.IsNull);
                }
                else if (_names.Add((byte[])name!))
                {
                    _bytes += name.Length() + NameOverheadBytes;
                }
            }
        }
    }

    private void AddGap(bool isFlush)
    {
        lock (_lock)
        {
            // Otherwise the keys that were written between two flushes would seem to have survived the first one.
            bool followsFlush = _unexaminedGap is { HasFlush: true };
            if (!followsFlush || _bytes > MaxBytes)
            {
                _names = [];
                _bytes = 0;
            }

            _hasGap = true;
            _unexaminedGap = new Gap(HasFlush: isFlush || followsFlush);
        }
    }

    // The library replaces a lost connection silently. After that, the redirect no longer names the subscriber.
    private async Task RenewTrackingAsync()
    {
        long subscriber = await FindSubscriberAsync();
        ReadMessages();
        if ((long)await server.CallAsync(0, "CLIENT", "GETREDIR") != subscriber)
        {
            AddGap(isFlush: false);
            await server.CallAsync(0, "CLIENT", "TRACKING", "OFF");
            await server.CallAsync(0, "CLIENT", "TRACKING", "ON", "REDIRECT", subscriber, "BCAST");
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

    private sealed record Gap(bool HasFlush);
}
