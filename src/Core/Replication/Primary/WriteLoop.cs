using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Replication.Primary;

/// <summary>
/// Takes each batch of writes through all its steps: evaluate, persist on both masters, apply, answer. Writes that
/// arrive meanwhile form the next batch. Only one batch is in flight, because concurrent batches would each be smaller,
/// and each would cost both masters an fsync. Node scheduler only.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="primary">The primary role, which says whether the loop may order and acknowledge writes.</param>
/// <param name="readLease">The node's read lease.</param>
/// <param name="onApplied">Called with each applied batch, before the batch's writes are acknowledged.</param>
internal sealed class WriteLoop(NodeContext context, PrimaryRole primary, ReadLease readLease, Action<Batch> onApplied)
{
    // The maximum number of idempotency records in the store, including those that have expired and are not purged yet.
    // Short-lived records have a separate limit, NodeSettings.ShortIdempotencyMaxBytes.
    private const long MaxIdempotencyRecords = 1_000_000;

    // If the loop has spent this much time on evaluating writes without waiting for the disk, it pauses, so that the
    // node can answer pings.
    private static readonly TimeSpan MaxEvaluationTime = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan EvaluationPause = TimeSpan.FromMilliseconds(1);

    private static readonly TimeSpan SlowScriptTime = TimeSpan.FromMilliseconds(50);

    // After a command has exceeded a limit, its second attempt gets this time to arrive. Otherwise the same script of
    // each other worker would run into the limit first.
    private static readonly TimeSpan SecondAttemptDelay = TimeSpan.FromMilliseconds(50);

    // The time for which making room may delay a batch. It is longer if writes would otherwise be refused.
    private static readonly TimeSpan MaxEvictionTime = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MaxUrgentEvictionTime = TimeSpan.FromSeconds(1);
    private const int MinUrgentEvictionSteps = 8; // so that a stall of the disk or the process causes no OOM

    private readonly WriteQueue _queue = new();
    private readonly AsyncCondition _changed = new();
    private InFlightBatch? _inFlight;
    private Task _readingAhead = Task.CompletedTask;
    private TimeSpan _evaluationTime; // time spent on evaluating writes since the loop last waited

    // After an evaluation has delayed other writes, slow writes pause for as long. So they get at most half of the
    // time. A write counts as slow if its client's previous one took long.
    private bool _areSlowWritesPaused; // at the time when the current batch was taken
    private long _slowPauseBeganAt;
    private TimeSpan _slowPause;

    public LargeWriteSlot Large { get; } = new(context);

    /// <summary>The cluster's flags for keyspace events, as of the last applied batch.</summary>
    public KeyEventMask EventFlags { get; private set; }

    /// <summary>The number of keys that have expired since this node became the primary.</summary>
    public long ExpiredKeys { get; private set; }

    /// <summary>The most live bytes after a batch since this node became the primary.</summary>
    public long PeakBytes { get; private set; }

    /// <summary>The reasons why the loop refuses or delays writes: limits of the store, or a stalled batch.</summary>
    public PrimaryProblems Problems
    {
        get
        {
            StoreUsage usage = Usage;
            PrimaryProblems problems = PrimaryProblems.None;
            if (usage.IsQuotaReached)
            {
                problems |= PrimaryProblems.QuotaReached;
            }

            if (usage.Idempotency.IsFull || usage.ShortIdempotency.IsFull)
            {
                problems |= PrimaryProblems.IdempotencyFull;
            }

            bool isLate = _inFlight is { } batch && context.TimeSince(batch.BeganAt) > context.Settings.StallLimit;
            if (isLate && !context.HasAllowance)
            {
                problems |= PrimaryProblems.Stalled;
            }

            return problems;
        }
    }

    // Says which limits of the store are reached now, and how far idempotency records have expired.
    private StoreUsage Usage
    {
        get
        {
            StoreState state = context.State;
            long quota = context.Settings.DataMaxBytes > 0 ? context.Settings.DataMaxBytes : long.MaxValue;
            long maxShortBytes = context.Settings.ShortIdempotencyMaxBytes;
            var idempotency = new IdempotencyUsage(
                IsFull: state.Idempotency.Count >= MaxIdempotencyRecords,
                state.Idempotency.ExpiredThrough
            );
            var shortIdempotency = new IdempotencyUsage(
                IsFull: state.ShortIdempotencySize >= maxShortBytes,
                state.ShortIdempotency.ExpiredThrough
            );

            return new StoreUsage(IsQuotaReached: state.LiveBytes >= quota, idempotency, shortIdempotency);
        }
    }

    /// <summary>Orders a write. Completes when it is acknowledged or refused, or its outcome is unknown.</summary>
    public Task<WriteReply> WriteAsync(WriteRequest request, CancellationToken cancellationToken)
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

        return EnqueueAsync(write);
    }

    /// <summary>Queues a write and returns its reply. A write that cannot be queued is refused at once.</summary>
    public Task<WriteReply> EnqueueAsync(WaitingWrite write)
    {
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

        if (Large.ReasonToRefuse(write) is { } reasonToWait)
        {
            return write.Refuse(WriteOutcome.Busy, primary.View, reasonToWait);
        }

        if (write.IsLarge)
        {
            Large.Write = write;
        }
        else if (!_queue.TryAdd(write))
        {
            return write.Refuse(WriteOutcome.Busy, primary.View, "too many writes are waiting");
        }

        if (_inFlight is null)
        {
            Wake();
        }

        return write.Reply;
    }

    /// <summary>
    /// Wakes the loop, because something that it may be waiting for has happened: a write has arrived, the other master
    /// has persisted more or is no longer required, or the view has changed.
    /// </summary>
    public void Wake()
    {
        if (_inFlight?.Trace is { } trace && IsPersistedByOther(primary.Log.Last))
        {
            trace.OnPersistedByOther();
        }

        _changed.NotifyAll();
    }

    /// <summary>
    /// Runs until the role ends. First commits the batches that this store holds from earlier primaries.
    /// </summary>
    public async Task RunAsync()
    {
        // A former primary may still answer reads, and would not show the batches that this node applies.
        await readLease.WaitUntilGrantsHaveEndedAsync();
        if (primary.HasEnded)
        {
            return;
        }

        foreach (Batch batch in context.State.Pending)
        {
            _inFlight = new InFlightBatch(Writes: [], context.Timestamp);
            await CommitAsync(batch);
        }

        _inFlight = null;

        // A primary that becomes ready only after a wait counts its data as fresh only from its next poll.
        if (!context.Store.TryRead(SystemKeys.EventFlags, out Entry? eventFlags))
        {
            eventFlags = await context.Store.ReadAsync(SystemKeys.EventFlags);
        }

        EventFlags = eventFlags is null ? KeyEventMask.None : (KeyEventMask)SystemKeys.ReadSequence(eventFlags);
        primary.SetReady();
        await MakeRoomAsync();
        while (!primary.HasEnded)
        {
            TimeSpan slowPauseLeft = _slowPause - context.TimeSince(_slowPauseBeganAt);
            _areSlowWritesPaused = _slowPause > TimeSpan.Zero && slowPauseLeft >= EvaluationPause;
            if (primary.MayOrderWrites && Large.Write is { } large)
            {
                await WriteLargeAsync(large);
            }
            else if (!primary.MayOrderWrites || _queue.IsEmpty)
            {
                _evaluationTime = TimeSpan.Zero;
                await _changed.WaitAsync();
            }
            else if (_areSlowWritesPaused && !_queue.HasQuickWrites)
            {
                await _changed.WaitAsync(slowPauseLeft, context.Time, context.Stopping);
            }
            else if (_evaluationTime > MaxEvaluationTime)
            {
                _evaluationTime = TimeSpan.Zero;
                await context.Delay(EvaluationPause);
            }
            else
            {
                List<WaitingWrite> writes = TakeBatchAndRefuseAbandoned();
                if (writes.Count > 0)
                {
                    await WriteBatchAsync(writes);
                }

                if (writes.Exists(static write => write.Evaluation is { IsOverLimit: true }))
                {
                    await context.Delay(SecondAttemptDelay);
                }
            }

            await MakeRoomAsync();
        }
    }

    /// <summary>
    /// Answers all waiting writes, because the primary cannot complete them. Writes that added nothing to the log get
    /// <paramref name="outcome"/>. Writes that are in the log get <see cref="WriteOutcome.Unknown"/>.
    /// </summary>
    public void FailAll(string reason, WriteOutcome outcome)
    {
        Refuse([.. _queue.TakeAll(), .. _inFlight?.Writes ?? []], outcome, reason);
        _ = Large.Write?.Refuse(outcome, primary.NewestView, reason);
        _inFlight = null;
        Wake();
    }

    // Once begun, a large write is not cancelled. Otherwise a client with a short timeout would never get it done.
    private async Task WriteLargeAsync(WaitingWrite write)
    {
        Refuse([.. _queue.TakeAll()], WriteOutcome.Busy, RefusalText.LargeWriteRuns);
        Large.Begin();
        await WriteBatchAsync([write]);
        Large.Release();
    }

    // Deletes the B+tree pages of deleted collections, and evicts keys. Neither waits in the queue, where fast writers
    // would outrun it.
    private async Task MakeRoomAsync()
    {
        long beganAt = context.Timestamp;
        int steps = 0;
        while (primary.CanAcknowledgeWrites && await NextStepForRoomAsync() is { } step)
        {
            MasterView view = primary.View;
            var write = new WaitingWrite(step) { IsEviction = step is Transaction };
            await WriteBatchAsync([write]);
            WriteReply reply = await write.Reply;
            primary.Eviction.OnDone(reply);
            steps++;

            // A step that was refused because the view has changed is repeated. The next batch could get OOM otherwise.
            bool hasFailed = reply.Status != WriteOutcome.Done && primary.View == view;
            TimeSpan elapsed = context.TimeSince(beganAt);
            bool isTimeUp = Usage.IsQuotaReached
                ? elapsed >= MaxUrgentEvictionTime && steps >= MinUrgentEvictionSteps
                : elapsed >= MaxEvictionTime;
            bool hasWaitingWrite = !_queue.IsEmpty || Large.Write is not null;
            if (hasFailed || (isTimeUp && hasWaitingWrite))
            {
                return;
            }
        }
    }

    // The pages of deleted collections are deleted first. Otherwise eviction would empty the evictable databases to
    // make room for them.
    private async ValueTask<PrimaryRequest?> NextStepForRoomAsync() =>
        await primary.Tasks.NextPageDeletionsAsync(primary.Eviction.NeedsRoom)
        ?? await primary.Eviction.NextStepAsync();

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

    private async Task WriteBatchAsync(List<WaitingWrite> writes)
    {
        EvaluatedBatch? evaluated;
        try
        {
            evaluated = await EvaluateAsync(writes);
        }
        catch (StoreFailedException)
        {
            RefuseBeforeAppend(writes, WriteOutcome.NotPrimary, "the primary's store has failed");
            throw;
        }

        // The role may have ended during the evaluation, and the store may have changed under the commands. The result
        // of this check stays valid until the batch is appended to the store, because nothing is awaited in between.
        if (evaluated is null || !IsCurrent(evaluated))
        {
            // If this node may still order writes, but too few masters are in sync, no other node would accept the
            // writes either. Otherwise NotPrimary makes the sender look for the current primary.
            bool hasTooFewInSync = primary.MayOrderWrites && !primary.CanAcknowledgeWrites;
            WriteOutcome outcome = hasTooFewInSync ? WriteOutcome.Unavailable : WriteOutcome.NotPrimary;
            RefuseBeforeAppend(writes, outcome, primary.ReasonNotToAcknowledge);
            return;
        }

        // The writes that did not fit return to the queue. This is safe only because IsCurrent has just shown that
        // the role has not ended: after the end of the role, nothing would answer a queued write.
        ReturnToQueue(writes);
        writes.RemoveAll(static write => write.Evaluation is null);
        Batch? batch = evaluated.Batch;
        if (batch is null)
        {
            // The writes changed nothing, so there is no batch. By accepting a batch, the other master confirms that
            // this node is still the primary. Without a batch, the other master must be asked separately.
            context.RunInBackground(VerifyAndAnswerAsync(writes));
            return;
        }

        _inFlight = new InFlightBatch(writes, context.Timestamp, BatchTrace.Start(context, writes));
        _evaluationTime = TimeSpan.Zero;
        await PersistAsync(batch);
        ReadAhead();
        await CommitAsync(batch);

        // Otherwise the next writes would wait behind the other master's apply, and end with an unknown outcome.
        while (writes[0].IsLarge && _inFlight is not null && primary.OtherMaster.IsApplying)
        {
            await _changed.WaitAsync();
        }

        if (_inFlight is null)
        {
            return; // FailAll has answered the writes
        }

        _inFlight = null;
        OnCommitted(evaluated.Keys, writes);

        AnswerIfAcknowledgeable(writes);
    }

    private void OnCommitted(KeySpace keys, List<WaitingWrite> writes)
    {
        EventFlags = keys.EventFlags;
        PeakBytes = Math.Max(PeakBytes, context.State.LiveBytes);
        ExpiredKeys += keys.ExpiredKeys.Count;
        context.Instruments.EntriesExpired(keys.ExpiredKeys.Count);
        if (keys.Messages.Count > 0 && !primary.Broker.MayHaveSessions)
        {
            writes.ForEach(static write => write.ClearPendingMessages());
        }
    }

    // Evaluates the writes that fit into one batch. Returns null if this node may not order the batch.
    private async ValueTask<EvaluatedBatch?> EvaluateAsync(List<WaitingWrite> writes)
    {
        (Dictionary<string, KeyState> states, int fittingCount) = await BatchPlanner.ReadAsync(
            context.Store,
            writes,
            context.UtcNow
        );

        // The role or the view may have changed while BatchPlanner waited for the disk.
        if (!primary.CanAcknowledgeWrites)
        {
            return null;
        }

        long beganAt = context.Timestamp;
        MasterView view = primary.View;
        LogPosition logEnd = primary.Log.Last;
        StoreUsage usage = Usage;
        List<WaitingWrite> fitting = writes[..fittingCount];
        List<WaitingWrite> commands = fitting.FindAll(static write => write.Request is CommandRequest);

        // Another thread must not use the node's random number generator.
        bool isLarge = writes[0].IsLarge;
        bool needsCommandThread = isLarge || commands.Exists(write => BatchPlanner.NeedsCommandThread(write, states));
        Random random = needsCommandThread ? new Random(context.Random.Next()) : context.Random;
        var keys = new KeySpace(states, context.UtcNow, context.Time, random)
        {
            FirstPosition = new LogPosition(view.Epoch, logEnd.Sequence + 1),
            IsQuotaReached = usage.IsQuotaReached,
            IsBacklogFull = primary.Broker.IsFull(),
            EventFlags = EventFlags,
            Limits = isLarge ? context.Settings.LargeLimits! : CommandLimits.Normal,
        };
        var builder = new BatchBuilder(keys, logEnd, usage) { Timeline = view.Timeline };

        // All writes of a batch are concurrent, so the commands may come last.
        foreach (WaitingWrite write in fitting.Where(static write => write.Request is Transaction))
        {
            write.Evaluation = builder.Evaluate(write);
        }

        if (needsCommandThread)
        {
            await PipelineEvaluator.RunOnAsync(
                context.Settings.CommandThread,
                context,
                keys,
                evaluator => builder.Evaluate(commands, evaluator),
                primary.HandOverAsync
            );
            PauseSlowWritesIfOthersWaited(writes, beganAt);
        }
        else
        {
            builder.Evaluate(commands, new PipelineEvaluator(keys, context, hasTimeLimit: false));
            _evaluationTime += context.TimeSince(beganAt);
        }

        return new EvaluatedBatch(view, logEnd, builder.ToBatch(), keys);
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

    private bool IsCurrent(EvaluatedBatch evaluated) =>
        primary.CanAcknowledgeWrites && primary.View == evaluated.View && primary.Log.Last == evaluated.LogEnd;

    // A batch that began during a pause causes no further one. Otherwise steady load would starve the slow writes.
    private void PauseSlowWritesIfOthersWaited(List<WaitingWrite> writes, long beganAt)
    {
        // A quick batch, such as a step of a deferred task, must not end a longer pause.
        TimeSpan elapsed = context.TimeSince(beganAt);
        bool isLonger = elapsed > _slowPause - context.TimeSince(_slowPauseBeganAt);
        if (!_areSlowWritesPaused && isLonger && (writes.Count > 1 || _queue.HasQuickWrites))
        {
            _slowPauseBeganAt = context.Timestamp;
            TimeSpan maxPause = CommandLimits.Normal.Time;
            _slowPause = elapsed < maxPause ? elapsed : maxPause; // the process may have been paused
        }
    }

    private async Task PersistAsync(Batch batch)
    {
        primary.Log.Add(batch);
        context.BeginAllowance(batch);
        context.Instruments.BatchOrdered();
        ValueTask<AppendResult> append = context.Store.AppendAsync(primary.View.Epoch, batch);
        primary.OtherMaster.Wake(); // both masters persist the batch at the same time
        AppendResult result = await append;
        if (result.Status != AppendStatus.Persisted)
        {
            // The store runs its operations in order, and got this append before any newer view. So an old epoch cannot
            // be the reason for the refusal: the store is faulty.
            throw new StoreFailedException(
                $"the store refused a batch of this primary: {result.Status} at {result.Last}"
            );
        }

        _inFlight?.Trace?.OnPersisted();
    }

    // Brings the keys of the next batch into the store's caches, while the other master persists this batch. The result
    // is not used, because this batch may change the same keys.
    private void ReadAhead()
    {
        if (!_queue.IsEmpty && _readingAhead.IsCompleted && !IsPersistedByOther(primary.Log.Last))
        {
            _readingAhead = context.Store.ReadHeadersAsync(_queue.PeekKeys()).AsTask();
            context.RunInBackground(_readingAhead);
        }
    }

    // Waits until the synchronous replica has persisted the batch too, and then applies the batch.
    private async Task CommitAsync(Batch batch)
    {
        while (!primary.HasEnded && !IsPersistedByOther(batch.Last))
        {
            await _changed.WaitAsync();
        }

        if (primary.HasEnded)
        {
            return;
        }

        context.BeginAllowance(batch);
        StoreState state = await context.Store.ApplyAsync(batch.Last);
        if (state.Applied.Sequence < batch.Last.Sequence)
        {
            throw new StoreFailedException($"the store did not apply {batch.Last}; it is at {state.Applied}");
        }

        if (!primary.HasEnded)
        {
            _inFlight?.Trace?.End(primary.OtherMaster.SynchronousReplica?.Name);
            primary.Log.Trim(batch.Last.Sequence);
            onApplied(batch);
        }
    }

    // Also true if there is no synchronous replica, because the acknowledged sequence is long.MaxValue then.
    private bool IsPersistedByOther(LogPosition position) =>
        primary.OtherMaster.AcknowledgedSequence >= position.Sequence;

    private async Task VerifyAndAnswerAsync(List<WaitingWrite> writes)
    {
        if (await primary.Verifier.VerifyAsync())
        {
            AnswerIfAcknowledgeable(writes);
        }
        else
        {
            Refuse(writes, WriteOutcome.NotPrimary, "whether this node is still the primary could not be verified");
        }
    }

    // Sends each write its evaluated outcome. Refuses the writes instead if a split brain was detected meanwhile, or
    // too few masters are in sync.
    private void AnswerIfAcknowledgeable(List<WaitingWrite> writes)
    {
        if (primary.ReasonNotToAcknowledge is { } refusal)
        {
            Refuse(writes, WriteOutcome.Unavailable, refusal);
        }
        else
        {
            var committed = new CommittedPosition(primary.View.Timeline, context.State.Applied.Sequence);
            writes.ForEach(write => write.AnswerAsEvaluated(primary.View, committed));
        }
    }

    private void Refuse(List<WaitingWrite> writes, WriteOutcome outcome, string? reason) =>
        writes.ForEach(write => write.Refuse(outcome, primary.NewestView, reason));

    // Refuses writes that may have been evaluated, but whose batch never reaches the log.
    private void RefuseBeforeAppend(List<WaitingWrite> writes, WriteOutcome outcome, string? reason)
    {
        writes.ForEach(static write => write.Evaluation = null);
        Refuse(writes, outcome, reason);
    }

    // The result of writes that were evaluated in a view and at an end of the log. Batch is null if they wrote nothing.
    private sealed record EvaluatedBatch(MasterView View, LogPosition LogEnd, Batch? Batch, KeySpace Keys);

    // A batch that is in the log and not applied yet, with the writes that wait for it.
    private sealed record InFlightBatch(List<WaitingWrite> Writes, long BeganAt, BatchTrace? Trace = null);
}
