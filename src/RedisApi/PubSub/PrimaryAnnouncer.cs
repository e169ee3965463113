using Diststore.Core.Model.Health;
using Diststore.RedisApi.Cluster;
using Diststore.Server.Calls;
using Microsoft.Extensions.Logging;

namespace Diststore.RedisApi.PubSub;

/// <summary>
/// Chooses the address that clients of Redis Sentinel get as their master, and tells them when it changes. Every
/// process accepts writes, so a null address stands for the one to which the client has connected. Thread-safe.
/// </summary>
internal sealed partial class PrimaryAnnouncer(
    RedisCalls cluster,
    IRedisLocator? locator,
    MessageRouter messages,
    Func<IEnumerable<ClientGroup>> groups,
    Action onPrimaryLost
)
{
    /// <summary>The name of the master for clients that ask without a name.</summary>
    public const string DefaultName = "mymaster";

    private bool _isWatching; // interlocked

    /// <summary>The address of this process; null if only its clients know it.</summary>
    public Uri? OwnAddress { get; private set; }

    /// <summary>Begins to watch the node, unless an earlier connection has begun that.</summary>
    public void StartOnce(Uri? ownAddress)
    {
        OwnAddress = ownAddress;
        if (locator is not null && !Interlocked.Exchange(ref _isWatching, value: true))
        {
            RedisLocations first = Locate();
            bool isLost = cluster.HasLostPrimary;
            ClusterCalls.RunInBackground(() => WatchAsync(first, isLost));
        }
    }

    /// <summary>
    /// Returns the known Redis addresses. A gateway knows none, because its clients may not reach the nodes.
    /// </summary>
    public RedisLocations Locate() => locator?.Locate() ?? new RedisLocations(HasView: true, Primary: null, Others: []);

    /// <summary>Returns the address of another node; null if it is a loopback address for remote clients.</summary>
    public Uri? AddressOf(string? url)
    {
        Uri? address = url is null ? null : new Uri(url);
        bool isUnreachable = address is { IsLoopback: true } && OwnAddress is not { IsLoopback: true };
        return isUnreachable ? null : address;
    }

    public Uri? MasterOf(RedisLocations locations) => AddressOf(locations.Primary) ?? OwnAddress;

    private async Task WatchAsync(RedisLocations before, bool wasLost)
    {
        using var timer = new PeriodicTimer(WaitTimes.CheckPeriod, cluster.Time);
        while (await timer.WaitForNextTickAsync() && !cluster.Stopping.IsCancellationRequested)
        {
            RedisLocations now = Locate();
            bool isLost = cluster.HasLostPrimary;
            if (isLost && !wasLost)
            {
                LogPrimaryLost(cluster.Logger);
                onPrimaryLost();
            }

            if (MasterOf(before) is { } former && MasterOf(now) is { } master)
            {
                if (former != master)
                {
                    Send("+switch-master", name => $"{name} {TextOf(former)} {TextOf(master)}");
                }

                // node-redis does not subscribe to +switch-master, but asks again after these events.
                if (former != master || isLost != wasLost)
                {
                    Send(isLost ? "+sdown" : "-sdown", name => $"master {name} {TextOf(master)}");
                }
            }

            before = now;
            wasLost = isLost;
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
        "Disconnected the clients of Redis:Port, because this node is cut off, or has waited too long for a primary."
    )]
    private static partial void LogPrimaryLost(ILogger logger);
}
