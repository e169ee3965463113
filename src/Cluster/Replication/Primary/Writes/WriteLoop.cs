using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Cleanup;
using Diststore.Cluster.Replication.Primary.Costs;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Cluster.Replication.Primary.Reads;
using Diststore.Cluster.Replication.Primary.Replica;
using Diststore.Core.Concurrency;
using Diststore.Core.Evaluation;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>
/// Takes each batch of writes through all its steps: evaluate, persist on both masters, apply, answer. Writes that
/// arrive meanwhile wait in the <see cref="WriteScheduler"/>. Only one batch is in flight, because concurrent batches
/// would each be smaller, and each would cost both masters an fsync. Node scheduler only.
/// </summary>
/// <remarks>
/// The loop calls <c>onReady</c> once, when the batches of earlier primaries are applied. It calls <c>onApplied</c>
/// with each applied batch, before the batch's writes are acknowledged.
/// </remarks>
internal sealed class WriteLoop(
    NodeContext context,
    PrimaryState primary,
    LogTail log,
    WriteScheduler writeScheduler,
    SpaceReclaimer spaceReclaimer,
    BatchEvaluator evaluator,
    ReplicaProgress replicas,
    PrimaryVerifier verifier,
    PubSubBroker broker,
    ReadLease readLease,
    WriteCosts costs,
    ScriptKiller scriptKiller,
    Action onReady,
    Action<Batch> onApplied
)
{
    private readonly AsyncCondition _changed = new();
    private InFlightBatch? _inFlight;

    /// <summary>True if the batch in flight has waited too long to be applied.</summary>
    public bool IsStalled =>
        _inFlight is { } batch
        && context.TimeSince(batch.BeganAt) > context.Settings.StallLimit
        && !context.LargeBatchGracePeriod.IsActive;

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
        await evaluator.StartAsync();
        onReady();
        while (await writeScheduler.NextAsync(spaceReclaimer) is { } writes)
        {
            bool isCommitted = await WriteBatchAsync(writes);
            scriptKiller.OnBatchEnded(isCommitted);
        }
    }

    /// <summary>
    /// Wakes the loop, because something that it may be waiting for has happened: the other master has persisted more
    /// or is no longer required, or the view has changed.
    /// </summary>
    public void Wake()
    {
        if (_inFlight?.Trace is { } trace && IsPersistedByReplicas(log.Last))
        {
            trace.OnPersistedByOther();
        }

        _changed.NotifyAll();
        writeScheduler.Wake();
    }

    /// <summary>
    /// Answers all waiting writes, because the primary cannot complete them. Writes that added nothing to the log get
    /// <paramref name="outcome"/>. Writes that are in the log get <see cref="WriteOutcome.Unknown"/>. Writes under
    /// evaluation are neither queued nor in flight, and are refused when it ends.
    /// </summary>
    public void FailAll(string reason, WriteOutcome outcome)
    {
        Refuse([.. writeScheduler.TakeAll(), .. _inFlight?.Writes ?? []], outcome, reason);
        _inFlight = null;
        Wake();
    }

    // Returns true if the writes have got a batch, and that batch is committed.
    private async Task<bool> WriteBatchAsync(List<WaitingWrite> writes)
    {
        costs.OnTaken();
        EvaluatedBatch? evaluated = await EvaluateAsync(writes);
        costs.OnOrdered();
        if (Order(writes, evaluated) is not { } appending)
        {
            costs.OnEnded(writes, writeScheduler.CountQueued);
            return false;
        }

        await PersistAsync(appending);
        await CommitAsync(evaluated!.Batch!);

        // After a large write, wait until the other master has applied it too. Meanwhile new writes are refused, and
        // can safely be repeated. In a batch, they would wait for that master, and time out with an unknown outcome.
        while (writes[0].IsLarge && _inFlight is not null && replicas.IsApplying)
        {
            await _changed.WaitAsync();
        }

        if (_inFlight is null)
        {
            return false; // FailAll has answered the writes
        }

        costs.OnEnded(writes, writeScheduler.CountQueued);
        writeScheduler.OnAnswering(writes, _inFlight.BeganAt);
        _inFlight = null;
        evaluator.OnCommitted(evaluated.Keys);
        if (evaluated.Keys.Messages.Count > 0 && !broker.MayHaveSessions)
        {
            writes.ForEach(static write => write.ClearPendingMessages());
        }

        AnswerIfAcknowledgeable(writes);
        return true;
    }

    private async ValueTask<EvaluatedBatch?> EvaluateAsync(List<WaitingWrite> writes)
    {
        try
        {
            return await evaluator.EvaluateAsync(writes, writeScheduler.MayEvaluateLonger);
        }
        catch (StoreFailedException)
        {
            RefuseBeforeAppend(writes, WriteOutcome.NotPrimary, "the primary's store has failed");
            throw;
        }
        catch (Exception e) when (!CommandRunner.IsStoreFailure(e) && !context.Stopping.IsCancellationRequested)
        {
            DiscardBatch(writes, context.Runner.Report(e));
            return null;
        }
    }

    // The read-ahead, the history and the records serve the whole batch, so the request at fault shows only if each
    // is evaluated alone.
    private void DiscardBatch(List<WaitingWrite> writes, string reason)
    {
        if (writes.Count == 1)
        {
            RefuseBeforeAppend(writes, WriteOutcome.EvaluationFailed, reason);
        }
        else if (primary.CanAcknowledgeWrites)
        {
            writeScheduler.RepeatEachAlone(writes);
            writes.Clear();
        }
    }

    // Adds the batch to the log, and returns its append to the store. Returns null if there is no batch to wait for.
    // This method must not be async: its first check has to hold until the append has begun.
    private Task<AppendResult>? Order(List<WaitingWrite> writes, EvaluatedBatch? evaluated)
    {
        // The role may have ended during the evaluation, and the store may have changed under the commands.
        if (evaluated is null || !IsCurrent(evaluated))
        {
            // If too few masters are in sync, no other node would accept the writes either. In all other cases,
            // NotPrimary makes the sender look for the current primary.
            bool hasTooFewInSync = primary.MayOrderWrites && !primary.CanAcknowledgeWrites;
            WriteOutcome outcome = hasTooFewInSync ? WriteOutcome.Unavailable : WriteOutcome.NotPrimary;
            RefuseBeforeAppend(writes, outcome, primary.ReasonNotToAcknowledge);
            return null;
        }

        // The writes that did not fit return to the queue. This must follow the check above, because after the end of
        // the role nothing would answer them there.
        writeScheduler.OnEvaluated(writes, evaluated);
        writes.RemoveAll(static write => write.Evaluation is null);
        if (evaluated.Batch is not { } batch)
        {
            // By accepting a batch, the other master confirms that this node is still the primary. Without a batch, it
            // must be asked separately.
            context.Supervise(VerifyAndAnswerAsync(writes));
            return null;
        }

        _inFlight = new InFlightBatch(writes, context.Timestamp, BatchTrace.Start(context, writes));
        log.Add(batch);
        context.LargeBatchGracePeriod.Begin(batch);
        context.Instruments.BatchOrdered();
        Task<AppendResult> appending = context.Store.AppendAsync(primary.View.Epoch, batch).AsTask();
        replicas.Wake(); // both masters persist the batch at the same time
        return appending;
    }

    private bool IsCurrent(EvaluatedBatch evaluated) =>
        primary.CanAcknowledgeWrites && primary.View == evaluated.View && log.Last == evaluated.LogEnd;

    private async Task PersistAsync(Task<AppendResult> appending)
    {
        AppendResult result = await appending;
        if (result.Status != AppendStatus.Persisted)
        {
            // The store runs its operations in order, and got this append before any newer view. So an old epoch cannot
            // be the reason for the refusal: the store is faulty.
            throw new StoreFailedException(
                $"the store refused a batch of this primary: {result.Status} at {result.Last}"
            );
        }

        _inFlight?.Trace?.OnPersisted();
        costs.OnPersisted();
        if (!IsPersistedByReplicas(log.Last))
        {
            writeScheduler.ReadAhead();
        }
    }

    // Waits until the synchronous replica and the witness have persisted the batch too, and then applies the batch.
    private async Task CommitAsync(Batch batch)
    {
        while (!primary.HasEnded && !IsPersistedByReplicas(batch.Last))
        {
            await _changed.WaitAsync();
        }

        if (primary.HasEnded)
        {
            return;
        }

        costs.OnReplicated();
        context.LargeBatchGracePeriod.Begin(batch);
        StoreState state = await context.Store.ApplyAsync(batch.Last);
        if (state.Applied.Sequence < batch.Last.Sequence)
        {
            throw new StoreFailedException($"the store did not apply {batch.Last}; it is at {state.Applied}");
        }

        if (!primary.HasEnded)
        {
            _inFlight?.Trace?.End((replicas.SynchronousReplica ?? primary.View.Partner)?.Name);
            // Only a learner needs committed batches. Keeping them would make the garbage collector move each entry.
            log.Trim(batch.Last.Sequence, primary.View.OtherInSync ? 0 : LogTail.MaxBytes);
            onApplied(batch);
        }
    }

    // Also true if the primary is alone, because the acknowledged sequence is long.MaxValue then.
    private bool IsPersistedByReplicas(LogPosition position) => replicas.AcknowledgedSequence >= position.Sequence;

    private async Task VerifyAndAnswerAsync(List<WaitingWrite> writes)
    {
        if (await verifier.VerifyAsync())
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

    // A batch that is in the log and not applied yet, with the writes that wait for it.
    private sealed record InFlightBatch(List<WaitingWrite> Writes, long BeganAt, BatchTrace? Trace = null);
}
