using System.Net.Sockets;
using Diststore.Core.Concurrency;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Connections;

namespace Diststore.RedisApi;

/// <summary>
/// Finds out whether a client has <i>taken over</i> (is now responsible for) the elements of its blocking pops. First,
/// its machine must acknowledge the replies. That the socket has taken them is not enough: a paused process wakes up,
/// and writes to a client that has left. Second, the pop's ack is <i>pending</i> until an <see cref="AckTrigger"/>, and
/// nothing may fail meanwhile. RQ and Celery record a job by further commands, and drop it if one of those fails. In
/// doubt, a duplicate is better than a loss. Not thread-safe.
/// </summary>
/// <param name="connection">The connection.</param>
/// <param name="socket">Its socket.</param>
/// <param name="stats">Counts the sent bytes after TLS encryption, as the socket does.</param>
/// <param name="session">The connection's session.</param>
/// <param name="stalls">Notices the stalls of this process.</param>
internal sealed class PopDeliveryTracker(
    ConnectionContext connection,
    Socket? socket,
    ConnectionStats stats,
    Session session,
    StallMonitor stalls
)
{
    private readonly Queue<PendingAck> _pendingAcks = new(); // of the replies that were sent, the oldest first
    private TaskCompletionSource<bool>? _nextSendResult; // for the replies that are not being sent yet
    private Task _checking = Task.CompletedTask; // ends when all replies that were sent have their result
    private long _inputs; // how often bytes have arrived
    private long? _lastPopAt; // when the last blocking command began, or sent its elements
    private long? _previousPopAt; // the same for the blocking command before it

    // The event at which a pending ack is decided: the pop is then acknowledged or requeued.
    private enum AckTrigger
    {
        Time,
        NextPop,
        ClosedByClient,
        ClosedByServer,
        NotArrived,
    }

    private TimeProvider Time => session.Services.Cluster.Time;

    /// <summary>Returns whether the client takes over the replies of the next send.</summary>
    public Task<bool> ConfirmAsync()
    {
        _nextSendResult ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
        return _nextSendResult.Task;
    }

    /// <summary>Called when a send begins. Its task ends when the transport has taken all bytes.</summary>
    public void OnSending(Task sending)
    {
        if (_nextSendResult is not null)
        {
            var ack = new PendingAck(_inputs, new(TaskCreationOptions.RunContinuationsAsynchronously));
            _pendingAcks.Enqueue(ack);
            _checking = CheckAsync(sending, ack, _nextSendResult, _checking);
            _nextSendResult = null;
        }
    }

    /// <summary>Called when bytes arrive from the client.</summary>
    public void OnInput() => _inputs++;

    /// <summary>
    /// Called when a blocking command begins. Triggers the acks of the replies that were sent before the client's
    /// latest input, because a worker asks for its next job only when it has taken over the last one.
    /// </summary>
    public void OnBlockingCommand()
    {
        _previousPopAt = _lastPopAt;
        _lastPopAt = Time.GetTimestamp();
        while (_pendingAcks.TryPeek(out PendingAck? ack) && ack.InputsBefore < _inputs)
        {
            _pendingAcks.Dequeue().Trigger.SetResult(AckTrigger.NextPop);
        }
    }

    /// <summary>Waits for all results. The socket must stay open until then.</summary>
    /// <param name="isClosedByServer">True if this process has ended the connection, and not the client.</param>
    public Task EndAsync(bool isClosedByServer)
    {
        _nextSendResult?.SetResult(false);
        while (_pendingAcks.TryDequeue(out PendingAck? ack))
        {
            ack.Trigger.SetResult(isClosedByServer ? AckTrigger.ClosedByServer : AckTrigger.ClosedByClient);
        }

        return _checking;
    }

    private async Task CheckAsync(Task sending, PendingAck ack, TaskCompletionSource<bool> result, Task earlier)
    {
        long popAt = Time.GetTimestamp();
        long previousPopAt = _previousPopAt ?? popAt;
        _lastPopAt = popAt;
        ClientGroup group = session.Group;
        await sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool hasArrived = sending.IsCompletedSuccessfully && await WaitForArrivalAsync();
        AckTrigger trigger = hasArrived
            ? await WaitForTriggerAsync(ack.Trigger.Task, group, popAt)
            : AckTrigger.NotArrived;
        result.SetResult(!MustRequeue(trigger, group, popAt, previousPopAt));
        await earlier;
    }

    private async Task<AckTrigger> WaitForTriggerAsync(Task<AckTrigger> trigger, ClientGroup group, long popAt)
    {
        // The two waits add up to AckDelay. If the process stops, only the second one ends early.
        CancellationToken stopping = session.Services.Pops.Stopping;
        await trigger.WaitAsync(WaitTimes.AckDelayAtStop, Time).IgnoreFailure();
        await trigger.WaitAsync(WaitTimes.AckDelay - WaitTimes.AckDelayAtStop, Time, stopping).IgnoreFailure();

        // Only the close shows that a worker gives up after OOM, and Celery first finishes its running tasks.
        if (Affects(group.LastForcedDisconnect, popAt) && !HasFailed(group, popAt))
        {
            await trigger.WaitAsync(WaitTimes.AckDelayAfterForcedDisconnect, Time, stopping).IgnoreFailure();
        }

        return trigger.IsCompleted ? await trigger : AckTrigger.Time;
    }

    private bool MustRequeue(AckTrigger trigger, ClientGroup group, long popAt, long previousPopAt) =>
        trigger switch
        {
            // The worker asks for more, so it still works. Only a failure of this connection since the reply counts.
            AckTrigger.NextPop => session.LastFailure.Age(Time) <= Time.GetElapsedTime(popAt),
            AckTrigger.Time => HasFailed(group, popAt),

            // A busy worker notices a failure only after its previous job. It then closes without reading the reply.
            AckTrigger.ClosedByClient => HasFailed(group, previousPopAt)
                || Affects(group.LastForcedDisconnect, previousPopAt),
            _ => true, // the reply has not arrived, or this process has closed the connection
        };

    // A stall counts as a failure of all groups, because their commands may have timed out.
    private bool HasFailed(ClientGroup group, long popAt) =>
        Affects(group.LastFailure, popAt) || Affects(stalls.Check(), popAt);

    // Returns whether a failure came after the reply of a pop, or shortly before it.
    private bool Affects(LastOccurrence failure, long popAt) =>
        failure.Age(Time) < Time.GetElapsedTime(popAt) + WaitTimes.PopLookBack;

    // Returns whether the client's machine has all that was sent so far.
    private async Task<bool> WaitForArrivalAsync()
    {
        long sentBytes = stats.SentBytes;
        bool wasOpenAfterSend = !connection.ConnectionClosed.IsCancellationRequested;
        long progressAt = Time.GetTimestamp();
        long ackedBefore = 0;
        while (Time.GetElapsedTime(progressAt) < ClientAccount.MaxStall)
        {
            await Task.Delay(WaitTimes.PopCheckPeriod, Time);
            if (TcpInfo.Of(socket) is not { AckedBytes: { } acked } tcp)
            {
                return wasOpenAfterSend;
            }

            // Input after the reply carries the acknowledgement, so a later reset, as from Jedis, is harmless.
            if (acked >= sentBytes || tcp.IsClosed)
            {
                return acked >= sentBytes;
            }

            progressAt = acked > ackedBefore ? Time.GetTimestamp() : progressAt;
            ackedBefore = acked;
        }

        connection.Abort(); // otherwise the client could still get an element that was requeued
        return false;
    }

    // The ack for the replies of one send.
    private sealed record PendingAck(long InputsBefore, TaskCompletionSource<AckTrigger> Trigger);
}
