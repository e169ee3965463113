using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Replication.Primary;

/// <summary>
/// Takes each batch of writes through all its steps: evaluate, persist on both masters, apply, answer. Writes that
/// arrive meanwhile form the next batch. Only one batch is in flight, because concurrent batches would each be smaller,
/// and each would cost both masters an fsync. Node scheduler only.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="primary">The primary role, which says whether the loop may order and acknowledge writes.</param>
/// <param name="lease">The node's lease.</param>
/// <param name="onApplied">Called with each applied batch, before the batch's writes are acknowledged.</param>
internal sealed class WriteLoop(NodeContext context, PrimaryRole primary, ReadLease lease, Action<Batch> onApplied)
{
    // The maximum number of idempotency records in the store, including those that have expired and are not purged yet.
    // Short-lived records do not count: they have a limit of their own, NodeSettings.ShortIdempotencyMaxBytes.
    private const long MaxIdempotencyRecords = 1_000_000;

    // If the loop has spent this much time on evaluating writes without waiting for the disk, it pauses, so that the
    // node can answer pings.
    private static readonly TimeSpan MaxEvaluationTime = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan EvaluationPause = TimeSpan.FromMilliseconds(1);

    private readonly WriteQueue _queue = new();
    private readonly AsyncCondition _changed = new();
    private InFlightBatch? _inFlight;
    private Task _readingAhead = Task.CompletedTask;
    private TimeSpan _evaluationTime; // time spent on evaluating writes since the loop last waited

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

            if (usage.IsRedisQuotaReached)
            {
                problems |= PrimaryProblems.RedisQuotaReached;
            }

            if (usage.Idempotency.IsFull || usage.ShortIdempotency.IsFull)
            {
                problems |= PrimaryProblems.IdempotencyFull;
            }

            if (_inFlight is { } batch && context.Time.GetElapsedTime(batch.BeganAt) > context.Settings.StallLimit)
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
            StoreState state = context.Store.State;
            long quota = context.Settings.DataMaxBytes > 0 ? context.Settings.DataMaxBytes : long.MaxValue;
            long maxShortBytes = context.Settings.ShortIdempotencyMaxBytes;
            var idempotency = new IdempotencyUsage(
                IsFull: state.Idempotency.Count >= MaxIdempotencyRecords,
                state.Idempotency.ExpiredThrough
            );
            var shortIdempotency = new IdempotencyUsage(
                IsFull: state.ShortIdempotencySize >= maxShortBytes,
                state.ShortIdempotency.ExpiredThrough,
                IsHalfFull: state.ShortIdempotencySize >= maxShortBytes / 2
            );

            // Redis commands that add data are refused at 90 % of the quota. The last 10 % are reserved for HTTP
            // writes.
            return new StoreUsage(
                IsQuotaReached: state.LiveBytes >= quota,
                idempotency,
                shortIdempotency,
                IsRedisQuotaReached: state.LiveBytes >= quota - (quota / 10)
            );
        }
    }

    /// <summary>Orders a write. Completes when it is acknowledged or refused, or its outcome is unknown.</summary>
    public Task<WriteReply> WriteAsync(WriteRequest request, CancellationToken cancellationToken)
    {
        var write = new WaitingWrite(request.Transaction, context.Instruments)
        {
            ArrivedAt = context.Time.GetTimestamp(),
            Cancellation = cancellationToken,
            Trace = RequestTrace.Current is { } span ? new WriteTrace(span.Context, context.Time.GetUtcNow()) : null,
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

        if (!_queue.TryAdd(write))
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
        await lease.WaitUntilGrantsHaveEndedAsync();
        if (primary.HasEnded)
        {
            return;
        }

        foreach (Batch batch in context.Store.State.Pending)
        {
            _inFlight = new InFlightBatch(Writes: [], context.Time.GetTimestamp());
            await CommitAsync(batch);
        }

        _inFlight = null;
        primary.SetReady();
        while (!primary.HasEnded)
        {
            if (!primary.MayOrderWrites || _queue.IsEmpty)
            {
                _evaluationTime = TimeSpan.Zero;
                await _changed.WaitAsync();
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
            }
        }
    }

    /// <summary>
    /// Answers all waiting writes, because the primary cannot complete them. Writes that added nothing to the log get
    /// <paramref name="outcome"/>. Writes that are in the log get <see cref="WriteOutcome.Unknown"/>.
    /// </summary>
    public void FailAll(string reason, WriteOutcome outcome)
    {
        Refuse([.. _queue.TakeAll(), .. _inFlight?.Writes ?? []], outcome, reason);
        _inFlight = null;
        Wake();
    }

    // Takes the writes of the next batch from the queue. Refuses and omits those whose sender no longer waits for the
    // reply. Otherwise the writes of clients that have left could occupy the primary for minutes.
    private List<WaitingWrite> TakeBatchAndRefuseAbandoned()
    {
        List<WaitingWrite> writes = _queue.TakeBatch();
        long now = context.Time.GetTimestamp();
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
        Dictionary<string, KeyState> states;
        int fittingCount;
        try
        {
            (states, fittingCount) = await BatchPlanner.ReadAsync(context.Store, writes, context.Time.GetUtcNow());
        }
        catch (StoreFailedException)
        {
            Refuse(writes, WriteOutcome.NotPrimary, "the primary's store has failed");
            throw;
        }

        // The role or the view may have changed while BatchPlanner waited for the disk, so CanAcknowledgeWrites is
        // checked only now. The result stays valid until the batch is appended to the store, because nothing is awaited
        // in between.
        if (!primary.CanAcknowledgeWrites)
        {
            // If this node may still order writes, then too few masters are in sync, and no other node would accept the
            // writes either. Otherwise NotPrimary makes the sender look for the current primary.
            WriteOutcome outcome = primary.MayOrderWrites ? WriteOutcome.Unavailable : WriteOutcome.NotPrimary;
            Refuse(writes, outcome, primary.ReasonNotToAcknowledge);
            return;
        }

        var builder = new BatchBuilder(
            states,
            primary.Log.Last,
            primary.View.Epoch,
            context.Time.GetUtcNow(),
            Usage,
            context.Settings.Commands
        )
        {
            History = primary.View.History,
        };
        long evaluationBeganAt = context.Time.GetTimestamp();
        int evaluatedCount = 0;
        while (evaluatedCount < fittingCount && !builder.HasReachedCommandLimit)
        {
            writes[evaluatedCount].Evaluation = builder.Evaluate(writes[evaluatedCount]);
            evaluatedCount++;
        }

        _evaluationTime += context.Time.GetElapsedTime(evaluationBeganAt);

        // The writes that did not fit return to the queue. This is safe only because CanAcknowledgeWrites has just
        // shown that the role has not ended: after the end of the role, nothing would answer a queued write.
        _queue.PutBack(writes[evaluatedCount..]);
        writes = writes[..evaluatedCount];
        Batch? batch = builder.ToBatch();
        if (batch is null)
        {
            // The writes changed nothing, so there is no batch. By accepting a batch, the other master confirms that
            // this node is still the primary. Without a batch, the other master must be asked separately.
            context.RunInBackground(VerifyAndAnswerAsync(writes));
            return;
        }

        _inFlight = new InFlightBatch(writes, context.Time.GetTimestamp(), BatchTrace.Start(context, writes));
        _evaluationTime = TimeSpan.Zero;
        await PersistAsync(batch);
        ReadAhead();
        await CommitAsync(batch);
        if (_inFlight is null)
        {
            return; // FailAll has answered the writes
        }

        _inFlight = null;
        AnswerIfAcknowledgeable(writes);
    }

    private async Task PersistAsync(Batch batch)
    {
        primary.Log.Add(batch);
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
            _readingAhead = context.Store.ReadHeadsAsync(_queue.PeekKeys()).AsTask();
            context.RunInBackground(_readingAhead);
        }
    }

    // Waits until the required acknowledger has persisted the batch too, and then applies the batch.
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

        StoreState state = await context.Store.ApplyAsync(batch.Last);
        if (state.Applied.Sequence < batch.Last.Sequence)
        {
            throw new StoreFailedException($"the store did not apply {batch.Last}; it is at {state.Applied}");
        }

        if (!primary.HasEnded)
        {
            _inFlight?.Trace?.End(primary.OtherMaster.RequiredAcknowledger?.Name);
            primary.Log.Trim(batch.Last.Sequence);
            onApplied(batch);
        }
    }

    // Also true if there is no required acknowledger, because the acknowledged sequence is long.MaxValue then.
    private bool IsPersistedByOther(LogPosition position) =>
        primary.OtherMaster.AcknowledgedSequence >= position.Sequence;

    private async Task VerifyAndAnswerAsync(List<WaitingWrite> writes)
    {
        bool mayUseLease = writes.TrueForAll(static write => write.Transaction.IsRead);
        if ((mayUseLease && lease.IsHeldIn(primary.View)) || await primary.Verifier.VerifyAsync())
        {
            AnswerIfAcknowledgeable(writes);
        }
        else
        {
            Refuse(writes, WriteOutcome.NotPrimary, "whether this node is still the primary could not be verified");
        }
    }

    // Sends each write its evaluated outcome. Refuses the writes instead if the view has meanwhile become contested, or
    // too few masters are in sync.
    private void AnswerIfAcknowledgeable(List<WaitingWrite> writes)
    {
        if (primary.ReasonNotToAcknowledge is { } refusal)
        {
            Refuse(writes, WriteOutcome.Unavailable, refusal);
        }
        else
        {
            var committed = new CommittedPosition(primary.View.History, context.Store.State.Applied.Sequence);
            writes.ForEach(write => write.AnswerAsEvaluated(primary.View, committed));
        }
    }

    private void Refuse(List<WaitingWrite> writes, WriteOutcome outcome, string? reason) =>
        writes.ForEach(write => write.Refuse(outcome, primary.NewestView, reason));

    // A batch that is in the log and not applied yet, with the writes that wait for it.
    private sealed record InFlightBatch(List<WaitingWrite> Writes, long BeganAt, BatchTrace? Trace = null);
}
