using Diststore.Cluster.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Gateways;

/// <summary>
/// Keeps a gateway's local cache fresh: polls a node for changes. The node delays its reply until the next change, for
/// at most a quarter of the staleness bound. So a cache that is in use learns of changes within milliseconds. It is
/// current as of the time at which the poll was <em>sent</em>, minus the age of the node's data in the reply.
/// </summary>
/// <param name="cache">The local cache.</param>
/// <param name="stalenessBound">The maximum age of a cached entry.</param>
/// <param name="time">The clock.</param>
/// <param name="poll">Polls a node, with a timeout. Returns <see langword="null"/> if the node fails.</param>
internal sealed class GatewayInvalidationPoller(
    LocalCache cache,
    TimeSpan stalenessBound,
    TimeProvider time,
    Func<GatewayInvalidationRequest, TimeSpan, Task<GatewayInvalidationReply?>> poll
)
{
    // The two constants below divide the staleness bound. A node may delay its reply for 1/4 of the bound, and the data
    // in the reply may be 1/3 of the bound old. The cache is oldest just before a reply arrives. Its age is then
    // the previous poll's wait (1/4), plus the age in the previous reply (1/3), plus this poll's wait (1/4). The
    // remaining 1/6 of the bound is for the network.
    private const int PollWaitDivisor = 4;
    private const int NodeDataAgeDivisor = 3;

    // The minimum time from a poll that brought changes to the next poll. In a busy cluster, more changes then share
    // one response.
    private static readonly TimeSpan PauseAfterChanges = TimeSpan.FromMilliseconds(2);

    // The minimum time from a poll without changes to the next poll. Prevents a busy loop if a node fails at once.
    private static readonly TimeSpan PauseWithoutChanges = TimeSpan.FromMilliseconds(20);

    // After this time without a look-up, the cache is polled only as often as the staleness bound requires.
    private static readonly TimeSpan IdleTime = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan MinReplyTimeout = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MaxReplyTimeout = TimeSpan.FromSeconds(1);

    private InvalidationNumber _lastInvalidation;

    // The maximum age of the node's data. If its data is older, the node polls the primary before it replies.
    private TimeSpan MaxNodeDataAge => stalenessBound / NodeDataAgeDivisor;

    // How long the node may delay its reply while there are no changes.
    private TimeSpan PollWait => (stalenessBound / PollWaitDivisor).AtMost(GatewayInvalidationRequest.MaxWait);

    // The time that a reply may take in addition to the poll's wait. GatewayInvalidationFeed.HandleAsync assumes this
    // timeout when the node has to poll the primary.
    private TimeSpan ReplyTimeout => MaxNodeDataAge.AtLeast(MinReplyTimeout).AtMost(MaxReplyTimeout);

    /// <summary>Polls until it is cancelled.</summary>
    /// <exception cref="OperationCanceledException">It was cancelled.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        bool hasAllChanges = false;
        Task lookup = cache.WaitForLookupAsync();
        FreshnessTimestamp usedAt = FreshnessTimestamp.Never;
        while (true)
        {
            long began = time.GetTimestamp();

            // If the last reply did not have all changes, the gateway is behind, and the node must reply at once.
            GatewayInvalidationReply? reply = await PollAsync(mayWait: hasAllChanges);
            hasAllChanges = reply is { Page.IsComplete: true };

            // IsBusy means that the node has too many waiting polls and has replied at once. The gateway then waits
            // here.
            TimeSpan pause = reply switch
            {
                { IsBusy: true } => PollWait,
                { Page.Changes.IsEmpty: false } => PauseAfterChanges,
                _ => PauseWithoutChanges,
            };
            pause -= time.GetElapsedTime(began);
            if (pause > TimeSpan.Zero)
            {
                await Task.Delay(pause, time, stopping);
            }

            TimeSpan idlePause = PollWait - time.GetElapsedTime(began);
            if (hasAllChanges && usedAt.Age(time) > IdleTime && idlePause > TimeSpan.Zero)
            {
                await lookup.WaitAsync(idlePause, time, stopping).IgnoreFailure();
            }

            if (lookup.IsCompleted)
            {
                lookup = cache.WaitForLookupAsync();
                usedAt = FreshnessTimestamp.Now(time);
            }

            stopping.ThrowIfCancellationRequested();
        }
    }

    private async Task<GatewayInvalidationReply?> PollAsync(bool mayWait)
    {
        LocalCache.CacheState state = cache.CurrentState;
        TimeSpan wait = mayWait ? PollWait : TimeSpan.Zero;
        var request = new GatewayInvalidationRequest(
            state.Timeline,
            state.CompleteThrough,
            wait,
            MaxAge: MaxNodeDataAge,
            _lastInvalidation
        );
        FreshnessTimestamp sentAt = FreshnessTimestamp.Now(time);
        if (await poll(request, wait + ReplyTimeout) is not { } reply)
        {
            return null;
        }

        _lastInvalidation = reply.LastInvalidation;
        cache.Advance(state, reply.Page, sentAt);
        return reply;
    }
}
