using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Nodes.Polling;

/// <summary>
/// Answers the polls of gateways and of <c>CLIENT TRACKING</c>: lists the latest changes of this node's data, and
/// reports how fresh the data is. A poll can wait for the next change. Node scheduler only.
/// </summary>
/// <remarks>
/// A reply has changes from two sources. <c>RoleManager.Changes</c>, the node's list of recent changes, has no gaps and
/// is ordered by log position. Invalidations that arrived by datagram can be newer than that list, but may have gaps.
/// This class numbers these invalidations as they arrive.
/// </remarks>
internal sealed class GatewayInvalidationFeed(NodeContext context, RoleManager roleManager, InvalidationPoller poller)
{
    /// <summary>The number of polls that can wait. Further ones are answered at once.</summary>
    public const int MaxWaiting = 1024;

    /// <summary>
    /// Limits the remembered invalidations from datagrams. Forgetting the oldest is harmless, because
    /// <c>RoleManager.Changes</c> delivers the same changes later. This limits their size too, because a datagram
    /// carries only short keys.
    /// </summary>
    public const int MaxInvalidations = 1024;

    private readonly Queue<ChangedKey> _datagramInvalidations = new();
    private readonly AsyncCondition _changed = new();

    // The number of the newest element of _datagramInvalidations.
    private long _lastInvalidationNumber;
    private int _waitingPolls;

    // The age of the data that this node serves; null if it serves none. A reply carries this age, and so promises that
    // roleManager.Changes has every write that was acknowledged more than this age ago. This holds on masters too.
    private TimeSpan? DataAge
    {
        get
        {
            ReadSource source = roleManager.ReadSource;
            if (source.IsFromStore)
            {
                return source.Age(context.Time);
            }

            LocalCache.CacheState cacheState = roleManager.LocalCache.CurrentState;
            if (source.Kind == ReadSourceKind.LocalCache && cacheState.CompleteThrough is not null)
            {
                return cacheState.CurrentAsOf.Age(context.Time);
            }

            return null;
        }
    }

    /// <summary>Wakes all waiting polls. The node's data may have changed.</summary>
    public void OnChanged() => _changed.NotifyAll();

    /// <summary>Forwards the invalidations of a datagram to gateways.</summary>
    public void OnInvalidation(ReadOnlySpan<ChangedKey> changes)
    {
        foreach (ChangedKey change in changes)
        {
            if (_datagramInvalidations.Count == MaxInvalidations)
            {
                _datagramInvalidations.Dequeue();
            }

            _datagramInvalidations.Enqueue(change);
            _lastInvalidationNumber++;
        }

        _changed.NotifyAll();
    }

    /// <summary>
    /// Answers a poll when there is a change, or after the requested wait. Returns <see langword="null"/> if this node
    /// serves no data now.
    /// </summary>
    public async Task<GatewayInvalidationReply?> HandleAsync(GatewayInvalidationRequest request)
    {
        TimeSpan wait = request.Wait.AtMost(GatewayInvalidationRequest.MaxWait);
        TimeSpan replyTimeout = request.MaxAge.AtMost(GatewayInvalidationRequest.MaxWait);

        // Forwards the poll to the primary. This node's InvalidationPoller still polls too, so the node stays fresh and
        // notices a failed primary without this call.
        if (request.IsForPrimary && roleManager.Views.Active is { } view && view.Primary.Name != context.Name)
        {
            TimeSpan timeout = wait + replyTimeout;
            var reply = await context.CallAsync(view.Primary.Name, node => node.Primary.PollAsync(request), timeout);
            return reply?.Value;
        }

        bool isUpToDate = DataAge is not null && HasAllChanges(request);
        bool mayWait = wait > TimeSpan.Zero && isUpToDate;
        bool isBusy = mayWait && _waitingPolls >= MaxWaiting;
        if (mayWait && !isBusy)
        {
            _waitingPolls++;
            try
            {
                await _changed.WaitAsync(wait, context.Time, context.Stopping);
            }
            finally
            {
                _waitingPolls--;
            }
        }

        if ((DataAge ?? TimeSpan.MaxValue) > request.MaxAge)
        {
            // The data is older than the gateway wants, so this node polls the primary first. GatewayInvalidationPoller
            // allows roughly request.MaxAge for a reply, so this node waits only half as long. A reply with old data is
            // better than a timeout, after which the gateway would poll another node.
            await poller.RefreshAsync().WaitAsync(replyTimeout / 2, context.Time).IgnoreFailure();
        }

        if (DataAge is not { } age)
        {
            return null;
        }

        InvalidationPage page = roleManager.Changes.PageAfter(PositionOf(request), age);
        int missedCount = (int)Math.Min(CountMissedInvalidations(request), MaxInvalidations);
        page = page with { Changes = [.. page.Changes, .. _datagramInvalidations.TakeLast(missedCount)] };
        var lastInvalidation = new InvalidationNumber(context.Self.IncarnationId, _lastInvalidationNumber);
        return new GatewayInvalidationReply(page, lastInvalidation, isBusy);
    }

    /// <summary>
    /// Answers a poll for this node's own clients. First brings the node's data up to the reply, because a client that
    /// hears of a change may read the key here at once.
    /// </summary>
    public async Task<GatewayInvalidationReply?> HandleForClientsAsync(GatewayInvalidationRequest request)
    {
        GatewayInvalidationReply? reply = await HandleAsync(request);
        if (reply?.Page is not { } page || roleManager.Role == NodeRole.Primary)
        {
            return reply;
        }

        if (roleManager.Role == NodeRole.Secondary)
        {
            LogPosition newest = page.Changes.Select(static change => change.Version).Append(page.Through).Max();
            await roleManager.Replication.ApplyThroughAsync(newest);
            return reply;
        }

        roleManager.LocalCache.OnAnnouncing(page);
        if (page.RequiresReset)
        {
            poller.PollSoon(); // the cache serves no older entry until then
        }

        return reply;
    }

    private bool HasAllChanges(GatewayInvalidationRequest request) =>
        PositionOf(request)?.Sequence >= roleManager.Changes.End.Sequence && CountMissedInvalidations(request) == 0;

    // Returns the position through which the gateway has all changes; null if it follows another timeline.
    private LogPosition? PositionOf(GatewayInvalidationRequest request) =>
        request.Timeline == roleManager.Changes.Timeline ? request.Since : null;

    // The number of invalidations that have arrived by datagram since the gateway last polled this node. Each
    // incarnation of a node has its own numbering, so the result is 0 if the gateway last polled another one.
    private long CountMissedInvalidations(GatewayInvalidationRequest request) =>
        request.LastInvalidation.IncarnationId == context.Self.IncarnationId
            ? _lastInvalidationNumber - request.LastInvalidation.Number
            : 0;
}
