namespace Diststore.Core.Primary;

/// <summary>Takes writes from the queue in batches, orders and acknowledges them. Node scheduler only.</summary>
internal sealed class WriteSequencer
{
    /// <summary>
    /// Batches that are ordered but not yet applied. While one is in flight, all new writes gather in the next. More
    /// batches would be smaller, and each costs both masters a sync and the primary a message.
    /// </summary>
    private const int MaxBatchesInFlight = 1;

    // Includes expired ones, but not short-lived ones: NodeSettings.ShortIdempotencyMaxBytes limits those.
    private const long MaxIdempotencyRecords = 1_000_000;

    private readonly NodeContext _context;
    private readonly PrimaryStatus _status;
    private readonly PrimaryLog _log;
    private readonly ReplicaProgress _otherMaster;
    private readonly PrimaryVerifier _verifier;
    private readonly Action<Batch> _onApplied;
    private readonly WriteQueue _queue = new();
    private readonly Queue<InFlightBatch> _inFlight = new();
    private readonly UncommittedOverlay _overlay;
    private readonly AsyncAutoResetEvent _work = new();

    /// <param name="context">The node's services.</param>
    /// <param name="status">The primary's status, which says whether it may order.</param>
    /// <param name="log">The log that batches are added to.</param>
    /// <param name="otherMaster">The other master, which persists each batch too.</param>
    /// <param name="verifier">Verifies the primary before it answers writes that changed nothing.</param>
    /// <param name="onApplied">Called with each applied batch, before its writes are acknowledged.</param>
    public WriteSequencer(
        NodeContext context, PrimaryStatus status, PrimaryLog log, ReplicaProgress otherMaster, PrimaryVerifier verifier, Action<Batch> onApplied)
    {
        _context = context;
        _status = status;
        _log = log;
        _otherMaster = otherMaster;
        _verifier = verifier;
        _onApplied = onApplied;
        _overlay = new UncommittedOverlay(context.Store);
        foreach (Batch batch in context.Store.State.Pending)
        {
            _overlay.Add(batch);
            _inFlight.Enqueue(new InFlightBatch([], batch.Last.Sequence, WroteNothing: false, batch));
        }
    }

    /// <summary>Limits of the store that make the primary refuse writes now.</summary>
    public PrimaryProblems Problems =>
        (Limits.IsFull ? PrimaryProblems.QuotaReached : PrimaryProblems.None)
        | (Limits.Idempotency.IsFull || Limits.ShortIdempotency.IsFull ? PrimaryProblems.IdempotencyFull : PrimaryProblems.None);

    private WriteLimits Limits
    {
        get
        {
            StoreState state = _context.Store.State;
            bool isFull = _context.Settings.DataMaxBytes is > 0 and long most && state.LiveBytes >= most;
            return new WriteLimits(
                isFull,
                new IdempotencyLimits(state.Idempotency.Count >= MaxIdempotencyRecords, state.Idempotency.ExpiredThrough),
                new IdempotencyLimits(state.ShortIdempotencySize >= _context.Settings.ShortIdempotencyMaxBytes, state.ShortIdempotency.ExpiredThrough));
        }
    }

    /// <summary>Whether all ordered writes are answered.</summary>
    public bool IsIdle => _inFlight.Count == 0;

    /// <summary>Orders a write. Completes when it is acknowledged or refused, or its outcome is unknown.</summary>
    public Task<WriteReply> WriteAsync(WriteRequest request)
    {
        var write = new WaitingWrite(request.Transaction, _context.Instruments)
        {
            Trace = RequestTrace.Current is { } span ? new WriteTrace(span.Context, _context.Time.GetUtcNow()) : null,
        };
        if (request.Epoch == _status.View.Epoch)
        {
            return EnqueueAsync(write);
        }

        write.Answer(WriteOutcome.NotPrimary, _status.Newest);
        return write.Reply;
    }

    /// <summary>Adds a write to the queue and returns its reply. If that is not possible, refuses it at once.</summary>
    public Task<WriteReply> EnqueueAsync(WaitingWrite write)
    {
        if (_status.HasEnded)
        {
            write.Answer(WriteOutcome.NotPrimary, _status.Newest);
        }
        else if (_status.WriteRefusal is { } reason)
        {
            write.Answer(WriteOutcome.Unavailable, _status.View, reason);
        }
        else if (_queue.TryAdd(write))
        {
            _work.Set();
        }
        else
        {
            write.Answer(WriteOutcome.Busy, _status.View, "too many writes are waiting");
        }

        return write.Reply;
    }

    /// <summary>Makes the loop check again whether it may order.</summary>
    public void Wake() => _work.Set();

    /// <summary>Orders batches until the role ends. Writes that arrive meanwhile form the next batch.</summary>
    public async Task RunAsync()
    {
        while (!_status.HasEnded)
        {
            if (!_status.MayOrder || _queue.IsEmpty || _inFlight.Count >= MaxBatchesInFlight)
            {
                await _work.WaitAsync();
                continue;
            }

            await OrderAsync(_queue.TakeBatch());
        }
    }

    /// <summary>Records what the masters have persisted, if writes of the oldest batch are traced.</summary>
    public void TraceProgress(long persisted, long persistedByOther)
    {
        if (_inFlight.TryPeek(out InFlightBatch? inFlight) && inFlight.Trace is { } trace)
        {
            trace.OnProgress(persisted >= inFlight.Sequence, persistedByOther >= inFlight.Sequence);
        }
    }

    /// <summary>Answers the writes of all applied batches.</summary>
    public void AnswerApplied()
    {
        while (_inFlight.TryPeek(out InFlightBatch? inFlight) && inFlight.Sequence <= _log.Applied)
        {
            _inFlight.Dequeue();
            inFlight.Trace?.End(_otherMaster.RequiredAcknowledger?.Name);
            if (inFlight.Batch is { } batch)
            {
                _overlay.Remove(batch);
                _onApplied(batch);
            }

            if (inFlight.WroteNothing || _verifier.NeedsRegistry)
            {
                _context.RunInBackground(VerifyAndAnswerAsync(inFlight));
            }
            else
            {
                Answer(inFlight);
            }
        }

        _work.Set();
    }

    /// <summary>
    /// Answers all writes when the primary can do no more. Writes that added nothing to the log get
    /// <paramref name="status"/>. The outcome of the others is unknown.
    /// </summary>
    public void FailAll(string reason, WriteOutcome status)
    {
        foreach (WaitingWrite write in _queue.TakeAll())
        {
            write.Answer(status, _status.Newest, reason);
        }

        foreach (WaitingWrite write in _inFlight.SelectMany(static inFlight => inFlight.Writes))
        {
            write.Answer(write.Evaluation!.Wrote ? WriteOutcome.Unknown : status, _status.Newest, reason);
        }

        _inFlight.Clear();
        _work.Set();
    }

    // Evaluates writes against the newest state, uncommitted entries included. The reads may wait for the disk, so
    // check afterwards whether ordering is still allowed. Nothing is awaited after that check, and only then do writes
    // that do not fit return to the queue: after the end of the role, nobody takes them from there.
    private async Task OrderAsync(List<WaitingWrite> writes)
    {
        Dictionary<string, KeyState> states;
        List<WaitingWrite> fitting;
        try
        {
            states = await _overlay.ReadAsync(writes.SelectMany(static write => write.Keys));
            fitting = writes[..BatchPlanner.CountFitting(writes, states, _context.Time.GetUtcNow())];
            await _overlay.ReadValuesAsync(states, BatchPlanner.KeysOfValues(fitting, states));
        }
        catch (StoreFailedException)
        {
            // These writes were not ordered, so it is certain that they were not done.
            writes.ForEach(write => write.Answer(WriteOutcome.NotPrimary, _status.Newest, "the primary's store has failed"));
            throw;
        }

        if (!_status.MayOrder)
        {
            writes.ForEach(write => write.Answer(WriteOutcome.NotPrimary, _status.Newest));
            return;
        }

        if (_status.AcknowledgementRefusal is { } reason)
        {
            writes.ForEach(write => write.Answer(WriteOutcome.Unavailable, _status.View, reason));
            return;
        }

        _queue.PutBack(writes[fitting.Count..]);
        Order(fitting, states);
    }

    private void Order(List<WaitingWrite> writes, Dictionary<string, KeyState> states)
    {
        var builder = new BatchBuilder(states, _log.Last, _status.View.Epoch, _context.Time.GetUtcNow(), Limits);
        foreach (WaitingWrite write in writes)
        {
            write.Evaluation = builder.Evaluate(write);
        }

        Batch? batch = builder.ToBatch();
        if (batch is not null)
        {
            _log.Add(batch);
            _overlay.Add(batch);
            _context.Instruments.BatchOrdered();
        }

        _inFlight.Enqueue(new InFlightBatch(writes, _log.Last.Sequence, batch is null, batch, batch is null ? null : BatchTrace.Start(_context, writes)));
        if (batch is null)
        {
            AnswerApplied();
        }
        else
        {
            // Both masters persist the batch at the same time.
            _context.RunInBackground(_log.PersistAsync(batch));
            _otherMaster.Pump();
        }
    }

    private async Task VerifyAndAnswerAsync(InFlightBatch inFlight)
    {
        if (await _verifier.VerifyAsync())
        {
            Answer(inFlight);
            return;
        }

        foreach (WaitingWrite write in inFlight.Writes)
        {
            WriteOutcome status = write.Evaluation!.Wrote ? WriteOutcome.Unknown : WriteOutcome.NotPrimary;
            write.Answer(status, _status.Newest, "whether this node is still the primary could not be verified");
        }
    }

    private void Answer(InFlightBatch inFlight)
    {
        string? refusal = _status.AcknowledgementRefusal;
        foreach (WaitingWrite write in inFlight.Writes)
        {
            if (refusal is null)
            {
                write.AnswerAsEvaluated(_status.View);
            }
            else
            {
                write.Answer(write.Evaluation!.Wrote ? WriteOutcome.Unknown : WriteOutcome.Unavailable, _status.View, refusal);
            }
        }
    }
}
