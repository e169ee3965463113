using Diststore.Core.Caching;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Nodes.Polling;

/// <summary>
/// Keeps a gateway's copies fresh: polls a node for changes. The node holds a poll until the next change, for at most a
/// quarter of the staleness bound. So the gateway learns of changes within milliseconds. The copies are current as of
/// the time at which the poll was <em>sent</em>, less the age in the response.
/// </summary>
/// <param name="copies">The copies.</param>
/// <param name="stalenessBound">The maximum age of a copy.</param>
/// <param name="time">The clock.</param>
/// <param name="poll">Polls a node, with a timeout. Returns <see langword="null"/> if the node fails.</param>
internal sealed class GatewayInvalidationPoller(
    LocalCache copies,
    TimeSpan stalenessBound,
    TimeProvider time,
    Func<GatewayInvalidationRequest, TimeSpan, Task<GatewayInvalidationReply?>> poll
)
{
    // A node may hold a poll for 1/4 of the staleness bound, and its data may be 1/3 of that bound old. Just before a
    // reply arrives, the copies are oldest: the wait of the previous poll, the age of the node's data in its reply, and
    // the wait of this poll. That is 1/4 + 1/3 + 1/4 = 0.83 of the bound. The rest is for the network.
    private const int PollWaitDivisor = 4;
    private const int NodeDataAgeDivisor = 3;

    // The minimum time from a poll that brought changes to the next poll. In a busy cluster, more changes then share
    // one response.
    private static readonly TimeSpan PauseAfterChanges = TimeSpan.FromMilliseconds(2);

    // The minimum time from any other poll to the next one. Prevents a busy loop if a node fails at once.
    private static readonly TimeSpan PauseWithoutChanges = TimeSpan.FromMilliseconds(20);

    private static readonly TimeSpan MinReplyTimeout = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MaxReplyTimeout = TimeSpan.FromSeconds(1);

    private InvalidationNumber _lastInvalidation;

    private TimeSpan PollWait =>
        stalenessBound / PollWaitDivisor < GatewayInvalidationRequest.MaxWait
            ? stalenessBound / PollWaitDivisor
            : GatewayInvalidationRequest.MaxWait;

    // The time for a reply in addition to the poll's wait. It is about the MaxAge of the request, and the node relies
    // on that when it refreshes its data before it replies.
    private TimeSpan ReplyTimeout
    {
        get
        {
            TimeSpan third = stalenessBound / NodeDataAgeDivisor;
            if (third < MinReplyTimeout)
            {
                return MinReplyTimeout;
            }

            return third > MaxReplyTimeout ? MaxReplyTimeout : third;
        }
    }

    /// <summary>Polls until it is cancelled.</summary>
    /// <exception cref="OperationCanceledException">It was cancelled.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        bool hasAllChanges = false;
        while (true)
        {
            long began = time.GetTimestamp();

            // The node may hold the poll only if the last reply had all changes. Otherwise the gateway is behind.
            GatewayInvalidationReply? reply = await PollAsync(mayWait: hasAllChanges);
            hasAllChanges = reply is { Page.IsComplete: true };

            // A busy node has too many waiting polls and has answered at once, so the gateway waits here instead.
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

            stopping.ThrowIfCancellationRequested();
        }
    }

    private async Task<GatewayInvalidationReply?> PollAsync(bool mayWait)
    {
        LocalCache.CopyState state = copies.CurrentState;
        TimeSpan wait = mayWait ? PollWait : TimeSpan.Zero;
        var request = new GatewayInvalidationRequest(
            state.History,
            state.CompleteThrough,
            wait,
            stalenessBound / NodeDataAgeDivisor,
            _lastInvalidation
        );
        FreshnessTimestamp sentAt = FreshnessTimestamp.Now(time);
        if (await poll(request, wait + ReplyTimeout) is not { } reply)
        {
            return null;
        }

        _lastInvalidation = reply.LastInvalidation;
        copies.Advance(state, reply.Page, sentAt);
        return reply;
    }
}
