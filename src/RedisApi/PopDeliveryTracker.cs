using System.Net.Sockets;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Redis;
using Diststore.Redis.Commands;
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
    // A client that has sent input this recently is not on a machine that has restarted.
    private static readonly TimeSpan RecentInput = TimeSpan.FromSeconds(1);

    private readonly List<PendingAck> _unsentAcks = []; // of the replies that are not being sent yet
    private readonly Queue<PendingAck> _pendingAcks = new(); // of the replies that were sent, the oldest first
    private readonly TaskCompletionSource<bool> _isReset = new(); // completes at the end of the connection
    private Task _checking = Task.CompletedTask; // ends when all replies that were sent have their result
    private long _inputs; // how often bytes have arrived
    private long _lastInputAt;
    private long _groupPopsBeforeInput; // GroupPops.Total at that time
    private long? _lastPopAt; // when the last blocking command began, or sent its elements
    private long? _previousPopAt; // the same for the blocking command before it

    private TimeProvider Time => session.Services.Cluster.Time;

    /// <summary>Returns whether the client takes over the elements of a reply in the next send.</summary>
    public async Task<bool> ConfirmAsync(byte[] reply)
    {
        var ack = new PendingAck(session.Settings.Database, reply);
        GroupPops pops = session.Group.Pops;
        _unsentAcks.Add(ack);
        pops.Add(ack);
        bool isDelivered = await ack.IsDelivered.Task;
        pops.Remove(ack);
        return isDelivered;
    }

    /// <summary>Called when a send begins. Its task ends when the transport has taken all bytes.</summary>
    public void OnSending(Task sending)
    {
        foreach (PendingAck ack in _unsentAcks)
        {
            ack.InputsBefore = _inputs;
            _pendingAcks.Enqueue(ack);
            _checking = CheckAsync(sending, ack, _checking);
        }

        _unsentAcks.Clear();
    }

    /// <summary>Called when bytes arrive from the client.</summary>
    public void OnInput()
    {
        _inputs++;
        _lastInputAt = session.ReceivedAt;
        _groupPopsBeforeInput = session.Group.Pops.Total;
    }

    /// <summary>
    /// Called when a command has ended. A successful write <i>settles</i> the earlier pops whose elements its client
    /// evidently has. Otherwise a failure would add a permit to a semaphore, or bring a deleted key back.
    /// </summary>
    public void OnFinished(QueuedCommand command)
    {
        if (_groupPopsBeforeInput > 0 && command is { Result.Status: CommandStatus.Ok, Data: { IsQuery: false } data })
        {
            foreach (ClientCommand write in (data.QueuedCommands ?? [data]).Where(static one => !one.IsQuery))
            {
                Settle(write);
            }
        }
    }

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
            _pendingAcks.Dequeue().Trigger.TrySetResult(AckTrigger.NextPop);
        }
    }

    /// <summary>Waits for all results. The socket must stay open until then.</summary>
    /// <param name="isClosedByServer">True if this process has ended the connection, and not the client.</param>
    /// <param name="isReset">True if the client has reset the connection, without a FIN before.</param>
    public Task EndAsync(bool isClosedByServer, bool isReset)
    {
        _isReset.SetResult(isReset);
        _unsentAcks.ForEach(static ack => ack.IsDelivered.SetResult(false));
        while (_pendingAcks.TryDequeue(out PendingAck? ack))
        {
            ack.Trigger.TrySetResult(isClosedByServer ? AckTrigger.ClosedByServer : AckTrigger.ClosedByClient);
        }

        return _checking;
    }

    // Any write of this connection settles its pops of that key. A push of the same element also settles the pop of
    // another connection of the group, as in a pool. Each element of a push settles only one pop.
    private void Settle(ClientCommand write)
    {
        int settled = _pendingAcks.Count(ack =>
            ack.InputsBefore < _inputs
            && write.Keys.Contains(ack.Taken.Key)
            && ack.Trigger.TrySetResult(AckTrigger.Settled)
        );
        if (DataCommands.Table.Find(write.Arguments)?.Name is "lpush" or "rpush")
        {
            foreach (byte[] element in write.Arguments.Skip(2 + settled))
            {
                session.Group.Pops.SettleOne(write.Keys[0], element, _groupPopsBeforeInput);
            }
        }
    }

    private async Task CheckAsync(Task sending, PendingAck ack, Task earlier)
    {
        long popAt = Time.GetTimestamp();
        long previousPopAt = _previousPopAt ?? popAt;
        _lastPopAt = popAt;
        ClientGroup group = session.Group;
        bool isPrompt = Time.GetElapsedTime(_lastInputAt) < RecentInput;
        await sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool hasArrived = sending.IsCompletedSuccessfully && await WaitForArrivalAsync(isPrompt);
        AckTrigger trigger = hasArrived
            ? await WaitForTriggerAsync(ack.Trigger.Task, group, popAt)
            : AckTrigger.NotArrived;
        ack.IsDelivered.SetResult(!MustRequeue(trigger, group, popAt, previousPopAt));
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
            AckTrigger.Settled => false,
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
    private async Task<bool> WaitForArrivalAsync(bool isPrompt)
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

            // Jedis closes by a reset, which can overtake the delayed acknowledgement of a reply that it has read. But
            // a machine that has restarted also answers with a reset, and so does a client that had already closed.
            if (acked >= sentBytes || tcp.IsClosed)
            {
                return acked >= sentBytes || (isPrompt && tcp.SentBytes >= sentBytes && await _isReset.Task);
            }

            progressAt = acked > ackedBefore ? Time.GetTimestamp() : progressAt;
            ackedBefore = acked;
        }

        connection.Abort(); // otherwise the client could still get an element that was requeued
        return false;
    }
}
