using Diststore.Core.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Polling;

/// <summary>
/// Answers the polls of gateways and of <c>CLIENT TRACKING</c>: lists the latest changes of this node's data, and
/// reports how fresh the data is. A poll can wait for the next change. Node scheduler only.
/// </summary>
internal sealed class GatewayInvalidationFeed(NodeContext context, RoleManager roleManager, InvalidationPoller poller)
{
    /// <summary>The number of polls that can wait. Further ones are answered at once.</summary>
    public const int MaxWaiting = 1024;

    /// <summary>The number of remembered invalidations. Gateways can miss older ones, like datagrams.</summary>
    public const int MaxInvalidations = 1024;

    private readonly Queue<ChangedKey> _invalidations = new();
    private readonly AsyncCondition _changed = new();
    private long _lastNumber; // of the newest invalidation
    private int _waiting;

    // The age of the data that this node serves; null if it serves none. On a master, the list of recent changes has
    // every write that was acknowledged longer ago than this age.
    private TimeSpan? Age
    {
        get
        {
            ReadSource source = roleManager.ReadSource;
            if (source.IsFromStore)
            {
                return source.Age(context.Time);
            }

            LocalCache.CopyState copies = roleManager.Copies.CurrentState;
            if (source.Kind == ReadSourceKind.Copies && copies.CompleteThrough is not null)
            {
                return copies.CurrentAsOf.Age(context.Time);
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
            if (_invalidations.Count == MaxInvalidations)
            {
                _invalidations.Dequeue();
            }

            _invalidations.Enqueue(change);
            _lastNumber++;
        }

        _changed.NotifyAll();
    }

    /// <summary>
    /// Answers a poll when there is a change, or after the requested wait. Returns <see langword="null"/> if this node
    /// serves no data now.
    /// </summary>
    public async Task<GatewayInvalidationReply?> HandleAsync(GatewayInvalidationRequest request)
    {
        TimeSpan wait = LimitToMaxWait(request.Wait);
        bool isUpToDate = Age is not null && HasAllChanges(request);
        bool mayWait = wait > TimeSpan.Zero && isUpToDate;
        bool isBusy = mayWait && _waiting >= MaxWaiting;
        if (mayWait && !isBusy)
        {
            _waiting++;
            try
            {
                await _changed.WaitAsync(wait, context.Time, context.Stopping);
            }
            finally
            {
                _waiting--;
            }
        }

        if ((Age ?? TimeSpan.MaxValue) > request.MaxAge)
        {
            // The gateway allows about MaxAge for the response. A stale response is better than a timeout, after which
            // the gateway would poll another node.
            TimeSpan refreshTimeout = LimitToMaxWait(request.MaxAge) / 2;
            await Task.WhenAny(poller.RefreshAsync(), Task.Delay(refreshTimeout, context.Time));
        }

        if (Age is not { } age)
        {
            return null;
        }

        InvalidationPage page = roleManager.Changes.PageAfter(PositionOf(request), age);
        int missed = (int)Math.Min(CountMissedInvalidations(request), MaxInvalidations);
        page = page with { Changes = [.. page.Changes, .. _invalidations.TakeLast(missed)] };
        var lastInvalidation = new InvalidationNumber(context.Self.IncarnationId, _lastNumber);
        return new GatewayInvalidationReply(page, lastInvalidation, isBusy);
    }

    private static TimeSpan LimitToMaxWait(TimeSpan time) =>
        time < GatewayInvalidationRequest.MaxWait ? time : GatewayInvalidationRequest.MaxWait;

    private bool HasAllChanges(GatewayInvalidationRequest request) =>
        PositionOf(request)?.Sequence >= roleManager.Changes.End.Sequence && CountMissedInvalidations(request) == 0;

    // Returns the position through which the gateway has all changes; null if it follows another history.
    private LogPosition? PositionOf(GatewayInvalidationRequest request) =>
        request.History == roleManager.Changes.History ? request.Since : null;

    // The number of invalidations that have arrived by datagram since the gateway last polled this node.
    private long CountMissedInvalidations(GatewayInvalidationRequest request) =>
        request.LastInvalidation.IncarnationId == context.Self.IncarnationId
            ? _lastNumber - request.LastInvalidation.Number
            : 0;
}
