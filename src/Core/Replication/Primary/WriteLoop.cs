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
/// arrive meanwhile form the next batch. With several under way, each would be smaller and would cost both masters an
/// fsync. Node scheduler only.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="primary">The role, which says whether the loop may order.</param>
/// <param name="onApplied">Called with each applied batch, before its writes are acknowledged.</param>
internal sealed class WriteLoop(NodeContext context, PrimaryRole primary, Action<Batch> onApplied)
{
    // Includes expired ones, but not short-lived ones: NodeSettings.ShortIdempotencyMaxBytes limits those.
    private const long MaxIdempotencyRecords = 1_000_000;

    // After evaluating for so long without waiting for the disk, the loop pauses, so that the node can answer pings.
    private static readonly TimeSpan MaxEvaluationTime = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan EvaluationPause = TimeSpan.FromMilliseconds(1);

    private readonly WriteQueue _queue = new();
    private readonly AsyncCondition _changed = new();
    private UnderWay? _current;
    private TimeSpan _evaluationTime; // since the loop last waited

    /// <summary>
    /// Why the loop acknowledges no writes now: a limit of the store, or a batch that takes too long.
    /// </summary>
    public PrimaryProblems Problems =>
        (Limits.IsFull ? PrimaryProblems.QuotaReached : PrimaryProblems.None)
        | (Limits.IsNearlyFull ? PrimaryProblems.RedisQuotaReached : PrimaryProblems.None)
        | (
            Limits.Idempotency.IsFull || Limits.ShortIdempotency.IsFull
                ? PrimaryProblems.IdempotencyFull
                : PrimaryProblems.None
        )
        | (
            _current is { } current && context.Time.GetElapsedTime(current.BeganAt) > context.Settings.StallLimit
                ? PrimaryProblems.Stalled
                : PrimaryProblems.None
        );

    private WriteLimits Limits
    {
        get
        {
            StoreState state = context.Store.State;
            long quota = context.Settings.DataMaxBytes > 0 ? context.Settings.DataMaxBytes : long.MaxValue;
            (long records, long maxRecords) = (state.ShortIdempotencySize, context.Settings.ShortIdempotencyMaxBytes);
            return new WriteLimits(
                state.LiveBytes >= quota,
                new IdempotencyLimits(
                    state.Idempotency.Count >= MaxIdempotencyRecords,
                    state.Idempotency.ExpiredThrough
                ),
                new IdempotencyLimits(
                    records >= maxRecords,
                    state.ShortIdempotency.ExpiredThrough,
                    records >= maxRecords / 2
                ),
                state.LiveBytes >= quota - (quota / 10)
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
        return request.Epoch == primary.View.Epoch
            ? EnqueueAsync(write)
            : write.Refuse(WriteOutcome.NotPrimary, primary.Newest);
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
            _current = new UnderWay([], context.Time.GetTimestamp());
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
            else if (TakeAwaitedWrites() is { Count: > 0 } writes)
            {
                await WriteBatchAsync(writes);
            }
        }
    }

    /// <summary>
    /// Answers all writes when the primary can do no more. Writes that added nothing to the log get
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
            Refuse(
                writes,
                primary.MayOrder ? WriteOutcome.Unavailable : WriteOutcome.NotPrimary,
                primary.AcknowledgementRefusal
            );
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
        for (; taken < fitting && !builder.IsFull; taken++)
        {
            writes[taken].Evaluation = builder.Evaluate(writes[taken]);
        }

        _evaluationTime += context.Time.GetElapsedTime(began);
        _queue.PutBack(writes[taken..]); // not earlier: after the end of the role they would get no answer
        writes = writes[..taken];
        Batch? batch = builder.ToBatch();
        if (batch is not null)
        {
            _current = new UnderWay(writes, context.Time.GetTimestamp(), BatchTrace.Start(context, writes));
            _evaluationTime = TimeSpan.Zero;
            await PersistAsync(batch);
            await CommitAsync(batch);
            if (_current is null)
            {
                return; // FailAll has answered the writes
            }

            _current = null;
        }

        // Without a batch, nothing has shown that this node is still the primary.
        if (batch is null)
        {
            context.RunInBackground(VerifyAndAnswerAsync(writes));
        }
        else
        {
            Answer(writes);
        }
    }

    private async Task PersistAsync(Batch batch)
    {
        primary.Log.Add(batch);
        context.Instruments.BatchOrdered();
        ValueTask<AppendResult> append = context.Store.AppendAsync(primary.View.Epoch, batch);
        primary.OtherMaster.Wake(); // both masters persist the batch at the same time
        if (await append is { Status: not AppendStatus.Persisted } result)
        {
            // The batch was queued before any higher epoch, so the store should have accepted it.
            throw new StoreFailedException(
                $"the store refused a batch of this primary: {result.Status} at {result.Last}"
            );
        }

        _current?.Trace?.OnPersisted();
    }

    // Waits until all required masters have persisted a batch that is in this store. It is committed then, and applied.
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
    private sealed record UnderWay(List<WaitingWrite> Writes, long BeganAt, BatchTrace? Trace = null);
}
