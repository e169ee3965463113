using System.Globalization;
using Diststore.Cli.Invocation;
using StackExchange.Redis;

namespace Diststore.Cli.Redis;

/// <summary>
/// Collects the names of the keys that change at a server, by <c>CLIENT TRACKING BCAST</c>. The server does not tell
/// their database. Thread-safe.
/// </summary>
internal sealed class ChangedNames(RedisServer server)
{
    // Beyond this size, the names are dropped, and all keys count as changed.
    private const int MaxBytes = 64 << 20;
    private const int NameOverheadBytes = 64;

    private readonly Lock _lock = new();
    private readonly ISubscriber _subscriber = server.Connection.GetSubscriber();
    private HashSet<RedisKey>? _names; // null if any key may have changed; guarded by _lock
    private long _bytes; // guarded by _lock

    /// <summary>Begins to subscribe. <see cref="TakeAsync"/> waits until the library has connected for that.</summary>
    public void Subscribe() =>
        _subscriber.Subscribe(
            RedisChannel.Literal("__redis__:invalidate"),
            (_, name) => Add(name),
            CommandFlags.FireAndForget
        );

    /// <summary>Returns the names since the last call; null if any key may have changed.</summary>
    public async Task<byte[][]?> TakeAsync()
    {
        await server.RepeatAsync(RenewTrackingAsync);
        lock (_lock)
        {
            byte[][]? names = _names?.Select(static name => (byte[])name!).ToArray();
            _names = [];
            _bytes = 0;
            return names;
        }
    }

    // A null name stands for a flush. As values, the names 7 and 7.0 would be equal.
    private void Add(RedisValue name)
    {
        lock (_lock)
        {
            if (name.IsNull || _bytes > MaxBytes)
            {
                _names = null;
            }
            else if (_names?.Add((byte[])name!) == true)
            {
                _bytes += name.Length() + NameOverheadBytes;
            }
        }
    }

    // The library replaces a lost connection silently. After that, the redirect no longer names the subscriber.
    private async Task RenewTrackingAsync()
    {
        long subscriber = await FindSubscriberAsync();
        if ((long)await server.CallAsync(0, "CLIENT", "GETREDIR") != subscriber)
        {
            Add(RedisValue.Null);
            await server.CallAsync(0, "CLIENT", "TRACKING", "OFF");
            await server.CallAsync(0, "CLIENT", "TRACKING", "ON", "REDIRECT", subscriber, "BCAST");
        }
    }

    // Returns the id of the newest connection that has subscribed. Its reply to the ping follows all earlier names.
    private async Task<long> FindSubscriberAsync()
    {
        string message = $"the subscription at {server.Name} is lost";
        try
        {
            await _subscriber.PingAsync();
        }
        catch (Exception exception) when (exception is RedisConnectionException or RedisTimeoutException)
        {
            throw new CommandFailedException(ExitCode.Unavailable, message, exception);
        }

        string clients = (string)(await server.CallAsync(0, "CLIENT", "LIST", "TYPE", "pubsub"))!;
        long? id = clients
            .Split('\n')
            .Where(client => client.Contains(server.Connection.ClientName, StringComparison.Ordinal))
            .Max(static client => (long?)long.Parse(client.Split('=', ' ')[1], CultureInfo.InvariantCulture));
        return id ?? throw new CommandFailedException(ExitCode.Unavailable, message);
    }
}
