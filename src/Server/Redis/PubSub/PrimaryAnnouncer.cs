using Diststore.Core.Model.Health;
using Diststore.Server.Redis.Cluster;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis.PubSub;

/// <summary>
/// Chooses the address that clients of Redis Sentinel get as their master, and tells them when it changes. Every
/// process accepts writes, so a null address stands for the one to which the client has connected. Thread-safe.
/// </summary>
internal sealed partial class PrimaryAnnouncer(
    ClusterCalls cluster,
    MessageRouter messages,
    Func<IEnumerable<ClientGroup>> groups,
    Action onPrimaryLost
)
{
    /// <summary>The name of the master for clients that ask without a name.</summary>
    public const string DefaultName = "mymaster";

    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(100);

    private bool _isWatching; // interlocked

    /// <summary>The address of this process; null if only its clients know it.</summary>
    public Uri? OwnAddress { get; private set; }

    /// <summary>Begins to watch the node, unless an earlier connection has begun that.</summary>
    public void StartOnce(Uri? ownAddress)
    {
        OwnAddress = ownAddress;
        if (cluster.Store is IRedisLocator && !Interlocked.Exchange(ref _isWatching, value: true))
        {
            RedisLocations first = Locate();
            ClusterCalls.RunInBackground(() => WatchAsync(first));
        }
    }

    /// <summary>
    /// Returns the known Redis addresses. A gateway knows none, because its clients may not reach the nodes.
    /// </summary>
    public RedisLocations Locate() =>
        cluster.Store is IRedisLocator node
            ? node.Locate()
            : new RedisLocations(HasView: true, cluster.Store.HasLostPrimary, Primary: null, Others: []);

    /// <summary>Returns the address of another node; null if it is a loopback address for remote clients.</summary>
    public Uri? AddressOf(string? url)
    {
        Uri? address = url is null ? null : new Uri(url);
        bool isUnreachable = address is { IsLoopback: true } && OwnAddress is not { IsLoopback: true };
        return isUnreachable ? null : address;
    }

    public Uri? MasterOf(RedisLocations locations) => AddressOf(locations.Primary) ?? OwnAddress;

    private async Task WatchAsync(RedisLocations before)
    {
        using var timer = new PeriodicTimer(Period, cluster.Time);
        while (await timer.WaitForNextTickAsync() && !cluster.Stopping.IsCancellationRequested)
        {
            RedisLocations now = Locate();
            if (now.IsPrimaryLost && !before.IsPrimaryLost)
            {
                LogPrimaryLost(cluster.Logger);
                cluster.LastFailure.Record(cluster.Time);
                onPrimaryLost();
            }

            if (MasterOf(before) is { } former && MasterOf(now) is { } master)
            {
                if (former != master)
                {
                    Send("+switch-master", name => $"{name} {TextOf(former)} {TextOf(master)}");
                }

                // node-redis does not subscribe to +switch-master, but asks again after these events.
                if (former != master || now.IsPrimaryLost != before.IsPrimaryLost)
                {
                    Send(now.IsPrimaryLost ? "+sdown" : "-sdown", name => $"master {name} {TextOf(master)}");
                }
            }

            before = now;
        }
    }

    private static string TextOf(Uri address) => $"{address.IdnHost} {address.Port}";

    private void Send(string channel, Func<string, string> textFor)
    {
        foreach (string name in groups().SelectMany(static group => group.MasterNames).Prepend(DefaultName).Distinct())
        {
            messages.SendEvent(channel, textFor(name), mailbox =>
                name == DefaultName || mailbox.Group.MasterNames.Contains(name)
            );
        }
    }

    [LoggerMessage(
        1220,
        LogLevel.Warning,
        "Disconnected the clients of Redis:Port, because this node has reached no primary for 3 s."
    )]
    private static partial void LogPrimaryLost(ILogger logger);
}
