using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Cleanup;
using Diststore.Cluster.Replication.Primary.Costs;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>
/// Admits writes, and says which ones the <see cref="WriteLoop"/> takes next: a step that makes room, a large command,
/// or a batch from the queue. Node scheduler only.
/// </summary>
internal sealed class WriteScheduler(NodeContext context, PrimaryState primary, CostlyCommands costly)
{
    // If the loop has spent this much time on evaluating writes without waiting for the disk, it pauses, so that the
    // node can answer pings.
    private static readonly TimeSpan MaxEvaluationTime = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan EvaluationPause = TimeSpan.FromMilliseconds(1);

    private static readonly TimeSpan SlowScriptTime = TimeSpan.FromMilliseconds(50);

    // After a command has exceeded a limit, the loop waits this long for it to return as a large command. Workers often
    // send the same script, and without the wait each of them would first run into the limit too.
    private static readonly TimeSpan SecondAttemptDelay = TimeSpan.FromMilliseconds(50);

    private readonly WriteQueue _queue = new();
    private readonly AsyncCondition _changed = new();
    private readonly CommitDelay _delay = new(context.Time);
    private readonly StarvationGuard _starvationGuard = new(context.Time);
    private List<WaitingWrite> _taken = []; // the last batch from the queue
    private volatile bool _mayEvaluateLonger;
    private Task _readingAhead = Task.CompletedTask;
    private TimeSpan _evaluationTime; // time spent on evaluating writes since the loop last waited
    private TimeSpan _deletePause; // after the last batch

    // After an evaluation has delayed other writes, slow writes pause for as long. So they get at most half of the
    // time. A write counts as slow if its client's previous one took long.
    private bool _areSlowWritesPaused; // at the time when the current batch was taken
    private long _slowPauseBeganAt;
    private TimeSpan _slowPause;

    public LargeCommandSlot Large { get; } = new(context);

    public bool HasWaitingWrite => !_queue.IsEmpty || Large.Write is not null;

    public int CountQueued() => _queue.CountPipelines();

    /// <summary>Returns whether the current batch may take more time. A queued write ends that. Thread-safe.</summary>
    public bool MayEvaluateLonger() => _mayEvaluateLonger;

    /// <summary>Checks the epoch of a client's write, queues it, and returns its reply.</summary>
    public Task<WriteReply> WriteAsync(ForwardedWrite request, CancellationToken cancellationToken)
    {
        var write = new WaitingWrite(request.Request, context.Instruments)
        {
            ArrivedAt = context.Timestamp,
            Cancellation = cancellationToken,
            Trace = RequestTrace.Current is { } span ? new WriteTrace(span.Context, context.UtcNow) : null,
        };
        if (request.Epoch != primary.View.Epoch)
        {
            return write.Refuse(WriteOutcome.NotPrimary, primary.NewestView);
        }

        _delay.OnArrived();
        return EnqueueAsync(write);
    }

    /// <summary>Queues a write and returns its reply. A write that cannot be queued is refused at once.</summary>
    public Task<WriteReply> EnqueueAsync(WaitingWrite write)
    {
        context.AssertOnScheduler();
        if (primary.HasEnded)
        {
            return write.Refuse(WriteOutcome.NotPrimary, primary.NewestView);
        }

        if (primary.ReasonToRefuseOnArrival is { } reason)
        {
            return write.Refuse(WriteOutcome.Unavailable, primary.View, reason);
        }

        if (write.IsLarge && context.Settings.LargeLimits is null)
        {
            return write.Refuse(WriteOutcome.TooLarge, primary.View, RefusalText.LargeIsOff);
        }

        if (Large.Write is not null)
        {
            return RefuseForLargeCommand(write);
        }

        if (Large.MustWait(write))
        {
            return write.Refuse(WriteOutcome.Busy, primary.View, RefusalText.LargeMustWait);
        }

        if (write.IsLarge)
        {
            costly.TakeWaiting(); // those of an earlier one
            Large.Write = write;
        }
        else if (_starvationGuard.IsFor(write) && !write.IsSlow)
        {
            _starvationGuard.End();
            _queue.PutFirst(write);
        }
        else if (!_queue.TryAdd(write))
        {
            return write.Refuse(WriteOutcome.Busy, primary.View, "too many writes are waiting");
        }

        _mayEvaluateLonger = false;
        Wake();
        return write.Reply;
    }

    /// <summary>
    /// Ends the wait of <see cref="NextAsync"/>, because a write has arrived or the role has changed.
    /// </summary>
    public void Wake() => _changed.NotifyAll();

    /// <summary>
    /// Waits for the next writes. Returns null when the role has ended. The loop must be done with the previous ones.
    /// </summary>
    public async ValueTask<List<WaitingWrite>?> NextAsync(SpaceReclaimer spaceReclaimer)
    {
        Large.ReleaseIfBegun();
        _mayEvaluateLonger = false;

        // A reservation puts its transaction first in the next batch. So none begins while writes wait that did not fit
        // into the last batch. Otherwise a transaction that fills a whole batch could displace them each time.
        if (!_queue.HasPutBack && _starvationGuard.TryBegin(_taken))
        {
            await WaitForEndOfReservationAsync();
        }

        if (_taken.Exists(static write => write.Evaluation is { IsOverLimit: true }))
        {
            await context.Delay(SecondAttemptDelay);
        }

        if (_deletePause >= EvaluationPause)
        {
            await context.Delay(_deletePause);
        }

        _deletePause = TimeSpan.Zero;
        _taken = [];
        while (_taken.Count == 0)
        {
            if (await spaceReclaimer.NextAsync() is { } step)
            {
                return [step];
            }

            TimeSpan slowPauseLeft = _slowPause - context.TimeSince(_slowPauseBeganAt);
            _areSlowWritesPaused = _slowPause > TimeSpan.Zero && slowPauseLeft >= EvaluationPause;
            if (primary.HasEnded)
            {
                return null;
            }

            if (primary.MayOrderWrites && Large.Write is { } large)
            {
                BeginLargeCommand();
                return [large];
            }

            if (!primary.MayOrderWrites || _queue.IsEmpty)
            {
                _evaluationTime = TimeSpan.Zero;
                await _changed.WaitAsync();
            }
            else if (_areSlowWritesPaused && !_queue.HasQuickWrites)
            {
                await _changed.WaitAsync(slowPauseLeft, context.Time, context.Stopping);
            }
            else if (_delay.Remaining is { Ticks: > 0 } delay && _queue.MayGrow)
            {
                await _changed.WaitAsync(delay, context.Time, context.Stopping);
            }
            else if (_evaluationTime > MaxEvaluationTime)
            {
                _evaluationTime = TimeSpan.Zero;
                await context.Delay(EvaluationPause);
            }
            else
            {
                _taken = TakeBatchAndRefuseAbandoned();
            }
        }

        // A longer evaluation delays all writes of the batch. So only a single pipeline gets more time, or a batch that
        // has only scripts, because a job queue sends those on several connections.
        bool isOnePipeline = _taken is [{ Request.Pipelines: [_] }];
        _mayEvaluateLonger = _queue.IsEmpty && (isOnePipeline || _taken.TrueForAll(HasOnlyScripts));
        return _taken;
    }

    /// <summary>Counts the time of an evaluation, and takes back the writes that did not fit into its batch.</summary>
    public void OnEvaluated(List<WaitingWrite> writes, EvaluatedBatch evaluated)
    {
        if (evaluated.UsedCommandThread)
        {
            PauseSlowWritesIfOthersWaited(writes, evaluated.Time);
        }
        else
        {
            _evaluationTime += evaluated.Time;
        }

        if (evaluated.Batch is not null)
        {
            _evaluationTime = TimeSpan.Zero; // the loop now waits for the disk
        }

        Large.IsKilled = evaluated.Keys.Clock.IsKilled;
        _deletePause = DeletePace.PauseAfter(evaluated);
        ReturnToQueue(writes);
    }

    /// <summary>Takes back the writes of a batch whose evaluation has failed. Each gets a batch of its own.</summary>
    public void RepeatEachAlone(List<WaitingWrite> writes)
    {
        foreach (WaitingWrite write in writes)
        {
            write.Evaluation = null;
            write.RunsAlone = true;
            _queue.PutBack(write);
        }
    }

    /// <summary>
    /// Updates the commit delay. Call it just before the writes of a committed batch get their replies.
    /// </summary>
    public void OnAnswering(List<WaitingWrite> writes, long beganAt) =>
        _delay.OnAnswering(writes.Count(static write => write.ArrivedAt is not null), beganAt);

    /// <summary>
    /// Brings the keys of the next batch into the store's caches. The result is not used, because the batch in flight
    /// may change the same keys.
    /// </summary>
    public void ReadAhead()
    {
        if (!_queue.IsEmpty && _readingAhead.IsCompleted)
        {
            _readingAhead = context.Store.ReadHeadersAsync(_queue.PeekKeys()).AsTask();
            context.Supervise(_readingAhead);
        }
    }

    /// <summary>Refuses the queued writes, and a large command that has not begun.</summary>
    public void RefuseQueued(WriteOutcome outcome, string? reason)
    {
        foreach (WaitingWrite write in _queue.TakeAll())
        {
            write.Refuse(outcome, primary.View, reason);
        }

        Large.TakeIfWaiting()?.Refuse(outcome, primary.View, reason);
    }

    /// <summary>Empties the queue. Returns its writes, and the large command.</summary>
    public IEnumerable<WaitingWrite> TakeAll() =>
        Large.Write is { } large ? [.. _queue.TakeAll(), large] : _queue.TakeAll();

    private static bool HasOnlyScripts(WaitingWrite write) =>
        write.Request.Commands.All(static command => command.Cost == CostClass.Script);

    private async Task WaitForEndOfReservationAsync()
    {
        bool isWoken = true;
        while (isWoken && !primary.HasEnded)
        {
            isWoken = await _changed.WaitAsync(_starvationGuard.Remaining, context.Time, context.Stopping);
        }

        _starvationGuard.End();
    }

    private Task<WriteReply> RefuseForLargeCommand(WaitingWrite write)
    {
        costly.OnRefused(write.Request);
        return write.RefuseForLargeCommand(primary.View);
    }

    // Refuses all queued writes. The large command runs even if its sender no longer waits. Otherwise a client whose
    // timeout is shorter than the command could never complete it.
    private void BeginLargeCommand()
    {
        foreach (WaitingWrite write in _queue.TakeAll())
        {
            RefuseForLargeCommand(write);
        }

        Large.Begin();
    }

    // Takes the writes of the next batch from the queue. Refuses and omits those whose sender no longer waits for the
    // reply. Otherwise the writes of clients that have left could occupy the primary for minutes.
    private List<WaitingWrite> TakeBatchAndRefuseAbandoned()
    {
        List<WaitingWrite> writes = _queue.TakeBatch(takesSlowWrite: !_areSlowWritesPaused);
        long now = context.Timestamp;
        foreach (WaitingWrite write in writes)
        {
            bool isLate =
                write.ArrivedAt is { } arrived
                && context.Time.GetElapsedTime(arrived, now) >= context.Settings.WriteTimeout;
            if (isLate || write.Cancellation.IsCancellationRequested)
            {
                write.Refuse(WriteOutcome.Unavailable, primary.View, RefusalText.Abandoned);
            }
        }

        writes.RemoveAll(static write => write.Reply.IsCompleted);
        return writes;
    }

    // Returns the writes that were not evaluated to the queue. If a slow script has ended the batch, the scripts after
    // it count as slow too. Otherwise many new clients with endless scripts would all come before the other writes.
    private void ReturnToQueue(List<WaitingWrite> writes)
    {
        WaitingWrite? last = writes.FindLast(static write => write.Evaluation?.Pipelines?.Length > 0);
        TimeSpan lastTime = last?.Evaluation!.Pipelines![^1].Results.LastOrDefault().Time ?? TimeSpan.Zero;
        foreach (WaitingWrite write in writes.Where(static write => write.Evaluation is null))
        {
            bool becomesSlow = lastTime > SlowScriptTime && !write.IsSlow && write.Request.HasScript;
            if (becomesSlow)
            {
                write.ExpectedTime = lastTime;
            }

            if (!becomesSlow || !_queue.TryAdd(write))
            {
                _queue.PutBack(write);
            }
        }
    }

    // A batch that began during a pause causes no further one. Otherwise steady load would starve the slow writes.
    private void PauseSlowWritesIfOthersWaited(List<WaitingWrite> writes, TimeSpan elapsed)
    {
        // A quick batch, such as a step of a deferred task, must not end a longer pause.
        bool isLonger = elapsed > _slowPause - context.TimeSince(_slowPauseBeganAt);
        if (!_areSlowWritesPaused && isLonger && (writes.Count > 1 || _queue.HasQuickWrites))
        {
            _slowPauseBeganAt = context.Timestamp;
            TimeSpan maxPause = CommandLimits.Normal.Time;
            _slowPause = elapsed.AtMost(maxPause); // the process may have been paused
        }
    }
}
