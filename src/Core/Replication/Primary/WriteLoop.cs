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
/// arrive meanwhile form the next batch. Only one batch is in flight, because more batches would be smaller, and each
/// would cost both masters an fsync. Node scheduler only.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="primary">The role, which says whether the loop may order.</param>
/// <param name="onApplied">Called with each applied batch, before its writes are acknowledged.</param>
internal sealed class WriteLoop(NodeContext context, PrimaryRole primary, Action<Batch> onApplied)
{
    // This limit counts expired records too. NodeSettings.ShortIdempotencyMaxBytes limits the short-lived records.
    private const long MaxIdempotencyRecords = 1_000_000;

    // If the loop has evaluated this long without waiting for the disk, it pauses, so that the node can answer pings.
    private static readonly TimeSpan MaxEvaluationTime = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan EvaluationPause = TimeSpan.FromMilliseconds(1);

    private readonly WriteQueue _queue = new();
    private readonly AsyncCondition _changed = new();
    private InFlightBatch? _current;
    private TimeSpan _evaluationTime; // since the loop last waited

    /// <summary>The reasons why the loop refuses or delays writes: limits of the store, or a stalled batch.</summary>
    public PrimaryProblems Problems
    {
        get
        {
            WriteLimits limits = Limits;
            PrimaryProblems problems = PrimaryProblems.None;
            if (limits.IsFull)
            {
                problems |= PrimaryProblems.QuotaReached;
            }

            if (limits.IsNearlyFull)
            {
                problems |= PrimaryProblems.RedisQuotaReached;
            }

            if (limits.Idempotency.IsFull || limits.ShortIdempotency.IsFull)
            {
                problems |= PrimaryProblems.IdempotencyFull;
            }

            if (_current is { } current && context.Time.GetElapsedTime(current.BeganAt) > context.Settings.StallLimit)
            {
                problems |= PrimaryProblems.Stalled;
            }

            return problems;
        }
    }

    private WriteLimits Limits
    {
        get
        {
            StoreState state = context.Store.State;
            long quota = context.Settings.DataMaxBytes > 0 ? context.Settings.DataMaxBytes : long.MaxValue;
            long maxShortBytes = context.Settings.ShortIdempotencyMaxBytes;
            var idempotency = new IdempotencyLimits(
                IsFull: state.Idempotency.Count >= MaxIdempotencyRecords,
                state.Idempotency.ExpiredThrough
            );
            var shortIdempotency = new IdempotencyLimits(
                IsFull: state.ShortIdempotencySize >= maxShortBytes,
                state.ShortIdempotency.ExpiredThrough,
                IsHalfFull: state.ShortIdempotencySize >= maxShortBytes / 2
            );
            return new WriteLimits(
                IsFull: state.LiveBytes >= quota,
                idempotency,
                shortIdempotency,
                IsNearlyFull: state.LiveBytes >= quota - (quota / 10)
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
            return write.Refuse(WriteOutcome.NotPrimary, primary.Newest);
        }

        return EnqueueAsync(write);
    }

    /// <summary>Adds a write to the queue and returns its reply. If that is not possible, refuses it at once.</summary>
    public Task<WriteReply> EnqueueAsync(WaitingWrite write)
    {
        if (primary.HasEnded)
        {
            return write.Refuse(WriteOutcome.NotPrimary, primary.Newest);
        }

        if (primary.WriteRefusal is { } reason)
        {
            return write.Refuse(WriteOutcome.Unavailable, primary.View, reason);
        }

        if (!_queue.TryAdd(write))
        {
            return write.Refuse(WriteOutcome.Busy, primary.View, "too many writes are waiting");
        }

        if (_current is null)
        {
            Wake();
        }

        return write.Reply;
    }

    /// <summary>
    /// Makes the loop check again: the other master has persisted more or is no longer required, or the view has
    /// changed.
    /// </summary>
    public void Wake()
    {
        if (_current?.Trace is { } trace && IsPersistedByOther(primary.Log.Last))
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
        foreach (Batch batch in context.Store.State.Pending)
        {
            _current = new InFlightBatch(Writes: [], context.Time.GetTimestamp());
            await CommitAsync(batch);
        }

        _current = null;
        primary.SetReady();
        while (!primary.HasEnded)
        {
            if (!primary.MayOrder || _queue.IsEmpty)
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
                List<WaitingWrite> writes = TakeAwaitedWrites();
                if (writes.Count > 0)
                {
                    await WriteBatchAsync(writes);
                }
            }
        }
    }

    /// <summary>
    /// Answers all waiting writes, because the primary cannot complete them. Writes that added nothing to the log get
    /// <paramref name="outcome"/>. The outcome of the others is unknown.
    /// </summary>
    public void FailAll(string reason, WriteOutcome outcome)
    {
        Refuse([.. _queue.TakeAll(), .. _current?.Writes ?? []], outcome, reason);
        _current = null;
        Wake();
    }

    // Refuses the writes whose sender no longer waits. Otherwise clients that have left could occupy the primary for
    // minutes.
    private List<WaitingWrite> TakeAwaitedWrites()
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
        int fitting;
        try
        {
            (states, fitting) = await BatchPlanner.ReadAsync(context.Store, writes, context.Time.GetUtcNow());
        }
        catch (StoreFailedException)
        {
            Refuse(writes, WriteOutcome.NotPrimary, "the primary's store has failed");
            throw;
        }

        // The reads may wait for the disk, so this check comes after them. Nothing is awaited between it and the
        // append.
        if (!primary.CanAcknowledgeWrites)
        {
            WriteOutcome outcome = primary.MayOrder ? WriteOutcome.Unavailable : WriteOutcome.NotPrimary;
            Refuse(writes, outcome, primary.AcknowledgementRefusal);
            return;
        }

        var builder = new BatchBuilder(
            states,
            primary.Log.Last,
            primary.View.Epoch,
            context.Time.GetUtcNow(),
            Limits,
            context.Settings.Commands
        )
        {
            History = primary.View.History,
        };
        long began = context.Time.GetTimestamp();
        int taken = 0;
        while (taken < fitting && !builder.IsFull)
        {
            writes[taken].Evaluation = builder.Evaluate(writes[taken]);
            taken++;
        }

        _evaluationTime += context.Time.GetElapsedTime(began);

        // This must follow the check above. If the role had ended, writes in the queue would never get an answer.
        _queue.PutBack(writes[taken..]);
        writes = writes[..taken];
        Batch? batch = builder.ToBatch();
        if (batch is null)
        {
            // No batch is replicated, so the other master must confirm separately that this node is the primary.
            context.RunInBackground(VerifyAndAnswerAsync(writes));
            return;
        }

        _current = new InFlightBatch(writes, context.Time.GetTimestamp(), BatchTrace.Start(context, writes));
        _evaluationTime = TimeSpan.Zero;
        await PersistAsync(batch);
        await CommitAsync(batch);
        if (_current is null)
        {
            return; // FailAll has answered the writes
        }

        _current = null;
        Answer(writes);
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
            // The batch was queued before any higher epoch, so the store should have accepted it.
            throw new StoreFailedException(
                $"the store refused a batch of this primary: {result.Status} at {result.Last}"
            );
        }

        _current?.Trace?.OnPersisted();
    }

    // Waits until the required acknowledger has persisted a batch that this store has. Then applies the batch.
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
            _current?.Trace?.End(primary.OtherMaster.RequiredAcknowledger?.Name);
            primary.Log.Trim(batch.Last.Sequence);
            onApplied(batch);
        }
    }

    private bool IsPersistedByOther(LogPosition position) => primary.OtherMaster.Acknowledged >= position.Sequence;

    private async Task VerifyAndAnswerAsync(List<WaitingWrite> writes)
    {
        if (await primary.Verifier.VerifyAsync())
        {
            Answer(writes);
        }
        else
        {
            Refuse(writes, WriteOutcome.NotPrimary, "whether this node is still the primary could not be verified");
        }
    }

    private void Answer(List<WaitingWrite> writes)
    {
        if (primary.AcknowledgementRefusal is { } refusal)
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
        writes.ForEach(write => write.Refuse(outcome, primary.Newest, reason));

    // A batch that is in the log and not applied yet, with the writes that wait for it.
    private sealed record InFlightBatch(List<WaitingWrite> Writes, long BeganAt, BatchTrace? Trace = null);
}
