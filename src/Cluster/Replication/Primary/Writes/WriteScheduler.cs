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
/// or a batch from the queue. <see cref="WritePacing"/> decides when. Node scheduler only.
/// </summary>
internal sealed class WriteScheduler(NodeContext context, PrimaryState primary, CostlyCommands costly)
{
    private static readonly TimeSpan SlowScriptTime = TimeSpan.FromMilliseconds(50);

    private readonly WriteQueue _queue = new();
    private readonly AsyncCondition _changed = new();
    private readonly CommitDelay _delay = new(context.Time);
    private readonly WritePacing _pacing = new();
    private readonly long _createdAt = context.Timestamp;
    private List<WaitingWrite> _taken = []; // the last batch from the queue
    private double _diskShare; // of the last batch
    private volatile bool _mayEvaluateLonger;
    private Task _readingAhead = Task.CompletedTask;

    public LargeCommandSlot Large { get; } = new(context);

    public bool HasWaitingWrite => !_queue.IsEmpty || Large.Write is not null;

    private TimeSpan Now => context.TimeSince(_createdAt);

    private QueueFacts Waiting =>
        primary.MayOrderWrites
            ? new QueueFacts(
                HasLargeCommand: Large.Write is not null,
                _queue.HasQuickWrites,
                _queue.HasSlowWrites,
                CommitDelay: _queue.MayGrow ? _delay.Remaining : TimeSpan.Zero
            )
            : default;

    public int CountQueued() => _queue.CountPipelines();

    /// <inheritdoc cref="DiskRoom.HasDebt"/>
    public bool HasDiskDebt() => _pacing.HasDebt(Now);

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

        // A repeated request may only ask for the outcome of the write that has caused the pause.
        if (write.IsLarge && !write.Request.IsRepeat && !_pacing.MayAdmitLarge(Now))
        {
            return write.Refuse(WriteOutcome.Busy, primary.View, RefusalText.LargeMustWait);
        }

        if (write.IsLarge)
        {
            costly.TakeWaiting(); // those of an earlier one
            Large.Write = write;
        }
        else if (write.ReservationId is not null && _pacing.OnArrived(write, Now))
        {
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
        EndBatch();
        while (!primary.HasEnded)
        {
            PacingStep? next = _pacing.NextHold(Now);
            if (next is null && await spaceReclaimer.NextAsync() is { } step)
            {
                return [step];
            }

            switch (next ?? _pacing.Next(Waiting, Now))
            {
                case PacingStep.TakeLarge:
                    return [BeginLargeCommand()];
                case PacingStep.Take take when TakeBatch(take.WithSlow):
                    return _taken;
                case PacingStep.Wait { EndsOnArrival: false, Time: { } time }:
                    await context.Delay(time);
                    break;
                case PacingStep.Wait wait when !primary.HasEnded:
                    if (!await _changed.WaitAsync(wait.Time, context.Time, context.Stopping))
                    {
                        _pacing.OnWaitedInFull(Now);
                    }

                    break;
            }
        }

        return null;
    }

    /// <summary>Counts the time of an evaluation, and takes back the writes that did not fit into its batch.</summary>
    public void OnEvaluated(List<WaitingWrite> writes, EvaluatedBatch evaluated)
    {
        var facts = new EvaluationFacts(
            evaluated.Time,
            evaluated.UsedCommandThread,
            HasBatch: evaluated.Batch is not null,
            HasDelayedOthers: writes.Count > 1 || _queue.HasQuickWrites
        );
        _pacing.OnEvaluated(facts, Now);
        Large.IsKilled = evaluated.Keys.Clock.Running?.IsKilled == true;
        _diskShare = DiskUse.ShareOf(evaluated.Batch, evaluated.Keys.Room);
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

    private void EndBatch()
    {
        // A reservation puts its transaction first in the next batch. So none begins while writes wait that did not fit
        // into the last batch. Otherwise a transaction that fills a whole batch could displace them each time.
        WaitingWrite? starved = _queue.HasPutBack
            ? null
            : _taken.Find(static write => write is { ReservationId: not null, Evaluation.IsAborted: true });
        bool needsSecondAttempt = _taken.Exists(static write => write.Evaluation is { IsOverLimit: true });
        _pacing.OnBatch(
            new BatchFacts(_diskShare, starved?.ReservationId, needsSecondAttempt, Large.ReleaseIfBegun()),
            Now
        );
        _diskShare = 0;
        _taken = [];
        _mayEvaluateLonger = false;
    }

    private Task<WriteReply> RefuseForLargeCommand(WaitingWrite write)
    {
        costly.OnRefused(write.Request);
        return write.RefuseForLargeCommand(primary.View);
    }

    // Refuses all queued writes. The large command runs even if its sender no longer waits. Otherwise a client whose
    // timeout is shorter than the command could never complete it.
    private WaitingWrite BeginLargeCommand()
    {
        foreach (WaitingWrite write in _queue.TakeAll())
        {
            RefuseForLargeCommand(write);
        }

        Large.Begin();
        return Large.Write!;
    }

    // Returns false if all writes of the batch were abandoned.
    private bool TakeBatch(bool withSlow)
    {
        _taken = _queue.TakeBatch(withSlow);
        RefuseAbandoned(_taken);

        // A longer evaluation delays all writes of the batch. So only a single pipeline gets more time, or a batch that
        // has only scripts, because a job queue sends those on several connections.
        bool isOnePipeline = _taken is [{ Request.Pipelines: [_] }];
        _mayEvaluateLonger = _queue.IsEmpty && (isOnePipeline || _taken.TrueForAll(HasOnlyScripts));
        return _taken.Count > 0;
    }

    // Refuses and removes the writes whose sender no longer waits for the reply. Otherwise the writes of clients that
    // have left could occupy the primary for minutes.
    private void RefuseAbandoned(List<WaitingWrite> writes)
    {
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
}
