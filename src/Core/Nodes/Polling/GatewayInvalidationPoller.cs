using Diststore.Core.Caching;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Nodes.Polling;

/// <summary>
/// Keeps a gateway's copies fresh: polls a node for changes. The node holds a poll until the next change, for at most a
/// quarter of the bound, so the gateway learns of changes within milliseconds. The copies are current as of the time at
/// which the poll was *sent*, less the age in the response.
/// </summary>
/// <param name="copies">The copies.</param>
/// <param name="bound">The maximum age of a copy.</param>
/// <param name="time">The clock.</param>
/// <param name="poll">Polls a node, with a timeout. Returns <see langword="null"/> if the node fails.</param>
internal sealed class GatewayInvalidationPoller(
    LocalCache copies,
    TimeSpan bound,
    TimeProvider time,
    Func<GatewayInvalidationRequest, TimeSpan, Task<GatewayInvalidationReply?>> poll
)
{
    // Copies are at most 1/4 + 1/3 + 1/4 = 0.83 of the bound old: the wait of one poll, the age of the node's data, and
    // the wait of the next poll. The rest is for the network.
    private const int WaitDivisor = 4;
    private const int AgeDivisor = 3;

    // Collects the changes of a busy cluster in one response.
    private static readonly TimeSpan PauseAfterChanges = TimeSpan.FromMilliseconds(2);

    // Prevents a busy loop if a node fails at once.
    private static readonly TimeSpan PauseWithoutChanges = TimeSpan.FromMilliseconds(20);

    private static readonly TimeSpan MinReplyTimeout = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MaxReplyTimeout = TimeSpan.FromSeconds(1);

    private InvalidationNumber _lastInvalidation;

    private TimeSpan PollWait =>
        bound / WaitDivisor < GatewayInvalidationRequest.MaxWait
            ? bound / WaitDivisor
            : GatewayInvalidationRequest.MaxWait;

    private TimeSpan ReplyTimeout
    {
        get
        {
            TimeSpan third = bound / AgeDivisor;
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
        bool isComplete = false;
        while (true)
        {
            long began = time.GetTimestamp();
            GatewayInvalidationReply? reply = await PollAsync(mayWait: isComplete);
            isComplete = reply is { Page.IsComplete: true };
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
            bound / AgeDivisor,
            _lastInvalidation
        );
        FreshnessTimestamp sent = FreshnessTimestamp.Now(time);
        if (await poll(request, wait + ReplyTimeout) is not { } reply)
        {
            return null;
        }

        _lastInvalidation = reply.LastInvalidation;
        copies.Advance(state, reply.Page, sent);
        return reply;
    }
}
