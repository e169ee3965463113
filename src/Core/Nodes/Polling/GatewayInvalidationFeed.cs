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

    // How old the data is that this node serves; null if it serves none. A master's recent changes include every write
    // that was acknowledged before the moment from which its age counts.
    private TimeSpan? Age =>
        roleManager.ReadSource is { IsFromStore: true } master ? master.Age(context.Time)
        : roleManager
            is { ReadSource.Kind: ReadSourceKind.Copies, Copies.CurrentState: { CompleteThrough: not null } copies }
            ? copies.CurrentAsOf.Age(context.Time)
        : null;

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
        TimeSpan wait =
            request.Wait < GatewayInvalidationRequest.MaxWait ? request.Wait : GatewayInvalidationRequest.MaxWait;
        bool isUpToDate =
            Age is not null && SinceOf(request)?.Sequence >= roleManager.Changes.End.Sequence && MissedBy(request) == 0;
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
            TimeSpan patience =
                request.MaxAge < GatewayInvalidationRequest.MaxWait
                    ? request.MaxAge / 2
                    : GatewayInvalidationRequest.MaxWait / 2;
            await Task.WhenAny(poller.RefreshAsync(), Task.Delay(patience, context.Time));
        }

        if (Age is not { } age)
        {
            return null;
        }

        InvalidationPage page = roleManager.Changes.PageAfter(SinceOf(request), age);
        return new GatewayInvalidationReply(
            page with
            {
                Changes =
                [
                    .. page.Changes,
                    .. _invalidations.TakeLast((int)Math.Min(MissedBy(request), MaxInvalidations)),
                ],
            },
            new InvalidationNumber(context.Self.IncarnationId, _lastNumber),
            isBusy
        );
    }

    private LogPosition? SinceOf(GatewayInvalidationRequest request) =>
        request.History == roleManager.Changes.History ? request.Since : null;

    // The number of relayed invalidations since the gateway's last poll here.
    private long MissedBy(GatewayInvalidationRequest request) =>
        request.LastInvalidation.IncarnationId == context.Self.IncarnationId
            ? _lastNumber - request.LastInvalidation.Number
            : 0;
}
