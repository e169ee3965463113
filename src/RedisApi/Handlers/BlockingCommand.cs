using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;

namespace Diststore.RedisApi.Handlers;

/// <summary>
/// Executes one blocking command. The session sends the command, which never waits at the primary. If that
/// <em>attempt</em> finds nothing, the session waits for a change of a key, and tries again. An attempt under way is
/// never abandoned, because it may take an element. Not thread-safe.
/// </summary>
/// <param name="session">The client.</param>
/// <param name="spec">Says how the command waits.</param>
internal sealed class BlockingCommand(Session session, BlockSpec spec)
{
    // Timers use a coarse clock, and can fire this much too early.
    private static readonly TimeSpan TimerTolerance = TimeSpan.FromMilliseconds(4);

    // The retry of an earlier waiter can last long, if its key changes all the time or there is no primary.
    private static readonly TimeSpan MaxWaitForEarlierRetry = TimeSpan.FromMilliseconds(250);

    private bool _isConnected = true;
    private bool _isLongElementWaiting; // for its turn as a large command; the timeout must not report an empty key
    private CommandResult? _result; // null until an attempt has found something
    private Failure? _failure; // of the last attempt, or of the wait
    private string? _popId; // of the attempt that has, or may have, left an unacked pop
    private long _attemptAt; // when the last attempt began

    private RedisServices Services => session.Services;

    private TimeProvider Time => Services.Cluster.Time;

    private bool NeedsAck => spec.NeedsAck && Services.RequeuesPops;

    // The outcome is known if nothing was done. With an unacked pop, an unknown outcome can be undone.
    private bool MayTryAgain => _result is null && (_failure is null or { IsNothingDone: true } || _popId is not null);

    /// <summary>Returns the result, or throws <see cref="CommandException"/>.</summary>
    public async Task<CommandResult> ExecuteAsync(ClientCommand command, bool isSilent)
    {
        // Unlike other commands, this one can keep its memory for any time.
        int waiterBytes = command.Keys.Sum(static key => Entry.SizeOfKey(key) + Waiters.KeyBytes);
        CommandContext.Require(session.Client.TryHold(waiterBytes), Failure.NoMemory.Text);
        session.WaitingBytes += waiterBytes;
        session.Client.OnBlockingCommand();
        await TryUntilEndAsync(command);
        session.WaitingBytes -= waiterBytes;
        if (_popId is not null)
        {
            // A client that wants no reply has asked to discard the elements.
            Task<bool> isDelivered =
                _result is null || isSilent
                    ? Task.FromResult(_result is not null)
                    : session.Client.ConfirmPopAsync(_result.Value.Reply!);
            session.LastPopAck = Services.Pops.AckOrRequeueAsync(_popId, isDelivered, Time.GetElapsedTime(_attemptAt));
        }

        if (_result is { } result)
        {
            return result;
        }

        // The client has gone, or the time is up while the outcome of a pop is unknown. Client libraries connect again
        // and repeat a command without a reply. An error would reach the program, and stop some workers.
        if (!_isConnected || _popId is not null)
        {
            session.IsClosing = true;
            if (_isConnected)
            {
                session.OnFailure();
            }

            return new CommandResult(CommandStatus.Ok, Reply: []);
        }

        // If the command's timeout ends during a failover, the client gets the usual null reply, and no error.
        OutageMonitor outages = command.IsQuery ? Services.Cluster.Reads : Services.Writes.Calls.Outages;
        bool isOnlyPause = _failure is { IsNothingDone: true } && !outages.HasTimedOut;
        CommandContext.RequireNoError(isOnlyPause ? null : _failure?.Text);
        var timeout = new RespWriter(command.Protocol);
        timeout.NullArray();
        return new CommandResult(CommandStatus.Ok, timeout.Take());
    }

    private async Task TryUntilEndAsync(ClientCommand command)
    {
        string[] keys = spec.IsMove ? command.Keys[..1] : [.. command.Keys.Distinct()];
        var waiter = new Waiter(session.Id, keys, spec.WaitQueue);
        TimeSpan timeout = spec.Timeout == TimeSpan.Zero ? Timeout.InfiniteTimeSpan : spec.Timeout + TimerTolerance;
        using ITimer timer = Time.CreateTimer(
            _ => waiter.End(failure: null),
            state: null,
            timeout,
            Timeout.InfiniteTimeSpan
        );
        Task earlierRetry = Services.Waiters.AddAsync(waiter);
        session.Pipelines.Blocked = waiter;
        try
        {
            await earlierRetry.WaitAsync(MaxWaitForEarlierRetry, Time).IgnoreFailure();
            session.ReceivedAt = Time.GetTimestamp(); // no wait counts as latency
            do
            {
                waiter.BeginAttempt();
                bool mayPop = !NeedsAck || !Services.Pops.Stopping.IsCancellationRequested;
                if (mayPop && (_popId is null || await TryUndoAsync(_popId)))
                {
                    command = await AttemptAsync(command);
                }
            } while (MayTryAgain && await WaitAsync(waiter));
        }
        finally
        {
            session.Pipelines.Blocked = null;
            Services.Waiters.Remove(waiter, hasFoundNothing: _result is null && _failure is null);
        }
    }

    // Returns the command for the next attempt.
    private async Task<ClientCommand> AttemptAsync(ClientCommand command)
    {
        string id = Services.Pops.NewId(session.Settings.Database);
        _attemptAt = Time.GetTimestamp();
        TimeSpan? timeout = NeedsAck ? Services.Cluster.Times.VisibilityTimeout : null;
        PipelineOutcome outcome = await SendAsync(command with { AttemptId = id, VisibilityTimeout = timeout });
        _failure = outcome.Failure;
        if (outcome.Result is null)
        {
            _popId = NeedsAck && _failure!.IsUnknown ? id : null;
            return command;
        }

        CommandResult result = outcome.Result.Results[0];
        if (result.Status == CommandStatus.WouldBlock)
        {
            byte[][] arguments = WouldBlockReply.Read(result.Reply!);
            return command with { Arguments = arguments is [] ? command.Arguments : arguments, HasWaited = true };
        }

        _result = result;
        _popId = NeedsAck && result.Status == CommandStatus.Ok ? id : null;
        return command;
    }

    // An attempt that exceeds a limit runs again as a large command. Otherwise one long element would stop its queue.
    private async ValueTask<PipelineOutcome> SendAsync(ClientCommand attempt)
    {
        PipelineOutcome outcome = await session.Pipelines.SendWithLargeRetryAsync(attempt);

        // Another large command may take the same element, so the next attempt is a normal one again.
        _isLongElementWaiting = outcome.IsPostponed;
        return outcome;
    }

    // Puts back what an attempt with an unknown outcome may have taken. ClientPipelines first makes sure that the
    // attempt cannot take effect later.
    private async Task<bool> TryUndoAsync(string id)
    {
        PipelineOutcome outcome = await session.Pipelines.SendAsync([UnackedPops.RequeueNow(id)]);
        if (outcome.Result is not null)
        {
            _popId = null;
        }

        return _popId is null;
    }

    // Returns true if another attempt is due.
    private async Task<bool> WaitAsync(Waiter waiter)
    {
        if (!session.Client.TryBecomeSubscriber())
        {
            _failure ??= new Failure(Failure.MaxClients);
            return false;
        }

        Services.Waiters.Block(waiter);
        Services.Tracker.PollForWaiters();
        Task wakeUp = _failure is null ? waiter.WakeUp : Task.Delay(WaitTimes.RetryPause, Time);
        _isConnected =
            await session.Client.WaitAsync(wakeUp)
            && !session.Peer.Gone.IsCancellationRequested
            && !session.Pipelines.IsAbandoned;
        session.ReceivedAt = Time.GetTimestamp();
        _failure = _failure is null or { IsNothingDone: true } ? waiter.Failure ?? _failure : _failure;
        return _isConnected && (!waiter.HasEnded || _isLongElementWaiting);
    }
}
