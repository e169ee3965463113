using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Costs;
using Diststore.Cluster.Replication.Primary.History;
using Diststore.Cluster.Replication.Primary.Replica;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Storage;

namespace Diststore.Cluster.Replication.Primary.Evaluation;

/// <summary>Turns writes into a batch. It answers no write, and changes nothing. Node scheduler only.</summary>
internal sealed class BatchEvaluator(
    NodeContext context,
    PrimaryState primary,
    LogTail log,
    ReplicaProgress replicas,
    PubSubBroker broker,
    Handover handover,
    HistoryShare historyShare,
    TimeJumpDetector timeJumps,
    CostlyCommands costly,
    Func<bool> hasDiskDebt
)
{
    // The maximum number of idempotency records in the store, including those that have expired and are not purged yet.
    // Short-lived records have a separate limit, NodeSettings.ShortIdempotencyMaxBytes.
    private const long MaxIdempotencyRecords = 1_000_000;

    // A larger batch hardly notices the command thread, and would often have to begin again there.
    private const int MaxTrialKeys = 128;

    private PrefixSet _coveredKeys; // those of the applied HistoryCoverage
    private long _leastBytesWhileFull = long.MaxValue; // of the live data, since a disk became full

    /// <summary>The cluster's flags for keyspace events, as of the last applied batch.</summary>
    public KeyEventMask EventFlags { get; private set; }

    /// <summary>The number of keys that have expired since this node became the primary.</summary>
    public long ExpiredKeys { get; private set; }

    /// <summary>The most live bytes after a batch since this node became the primary.</summary>
    public long PeakBytes { get; private set; }

    /// <summary>The limits of the store that are reached.</summary>
    public PrimaryProblems Problems
    {
        get
        {
            StoreUsage usage = Usage;
            PrimaryProblems growth = usage.GrowthRefusal switch
            {
                WriteRefusal.QuotaReached => PrimaryProblems.QuotaReached,
                WriteRefusal.DiskLow => PrimaryProblems.DiskLow,
                _ => PrimaryProblems.None,
            };
            bool areRecordsFull = usage.Idempotency.IsFull || usage.ShortIdempotency.IsFull;
            return areRecordsFull ? growth | PrimaryProblems.IdempotencyFull : growth;
        }
    }

    private StoreUsage Usage
    {
        get
        {
            StoreState state = context.State;
            long maxShortBytes = context.Settings.ShortIdempotencyMaxBytes;
            var idempotency = new IdempotencyUsage(
                IsFull: state.Idempotency.Count >= MaxIdempotencyRecords,
                state.Idempotency.ExpiredThrough
            );
            var shortIdempotency = new IdempotencyUsage(
                IsFull: state.ShortIdempotencySize >= maxShortBytes,
                state.ShortIdempotency.ExpiredThrough
            );

            bool areScarce = state.ShortIdempotencySize >= maxShortBytes / 4 * 3;
            return new StoreUsage(GrowthRefusal, idempotency, shortIdempotency, areScarce);
        }
    }

    private WriteRefusal GrowthRefusal
    {
        get
        {
            long quota = context.ClusterSettings.DataMaxBytes;
            if (quota > 0 && context.State.KeyBytes >= quota)
            {
                return WriteRefusal.QuotaReached;
            }

            return Space == DiskSpace.Enough ? WriteRefusal.None : WriteRefusal.DiskLow;
        }
    }

    private DiskSpace Space => (DiskSpace)Math.Max((int)context.Store.RecentSpace, (int)replicas.Space);

    /// <summary>Loads the system keys that each batch needs. Call it when earlier primaries' batches are applied.</summary>
    public async ValueTask StartAsync()
    {
        Entry? eventFlags = await ReadAsync(SystemKeys.EventFlags);
        EventFlags = eventFlags is null ? KeyEventMask.None : (KeyEventMask)SystemKeys.ReadSequence(eventFlags);
        _coveredKeys = new HistoryCoverage((await ReadAsync(SystemKeys.HistoryCoverage))?.Value).Keys;

        // Avoids the wait if the entry is in memory. If this primary becomes ready only after a wait, its data counts
        // as fresh only from its next poll.
        ValueTask<Entry?> ReadAsync(string key) =>
            context.Store.TryRead(key, out Entry? entry) ? new(entry) : context.Store.ReadAsync(key);
    }

    /// <summary>Takes over the flags and the figures of a batch that is applied.</summary>
    public void OnCommitted(KeySpace keys)
    {
        EventFlags = keys.EventFlags;
        _coveredKeys = keys.HistoryKeys;
        if (keys.StoredVersionOf(SystemKeys.TimeJump) >= keys.FirstPosition)
        {
            timeJumps.HasJumped = false;
        }
        PeakBytes = Math.Max(PeakBytes, context.State.LiveBytes);
        ExpiredKeys += keys.ExpiredKeys.Count;
        context.Instruments.EntriesExpired(keys.ExpiredKeys.Count);
    }

    /// <summary>
    /// Sets the <see cref="WaitingWrite.Evaluation"/> of the writes that fit into one batch. Returns null if this node
    /// may not order a batch.
    /// </summary>
    public async ValueTask<EvaluatedBatch?> EvaluateAsync(List<WaitingWrite> writes, Func<bool> mayEvaluateLonger)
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
        LogPosition logEnd = log.Last;
        List<WaitingWrite> fitting = writes[..fittingCount];
        DateTimeOffset now = timeJumps.Read();
        bool hasTimeJumped = timeJumps.HasJumped;
        BatchBuilder? builder = fitting.TrueForAll(BatchPlanner.MayBeQuick)
            ? TryEvaluateAtOnce(fitting, states, now)
            : null;
        bool usesCommandThread = builder is null;
        if (builder is null)
        {
            builder = NewBuilder(states, now, writes[0].IsLarge, broker.ListSubscriptions());
            await EvaluateOnThreadAsync(builder, fitting, mayEvaluateLonger);
        }

        await RecordHistoryAsync(builder, hasTimeJumped);
        return new EvaluatedBatch(
            view,
            logEnd,
            builder.ToBatch(),
            builder.Keys,
            context.TimeSince(beganAt),
            usesCommandThread
        );
    }

    private Task EvaluateOnThreadAsync(BatchBuilder builder, List<WaitingWrite> writes, Func<bool> mayEvaluateLonger) =>
        costly.WatchAsync(
            builder.Keys.Clock,
            PipelineEvaluator.RunOnAsync(
                context.Services.CommandThread,
                context,
                builder.Keys,
                evaluator => builder.Evaluate(writes, evaluator),
                handover.RunAsync,
                mayEvaluateLonger
            )
        );

    // Two changes of threads cost more than most commands. Returns null if one needs the disk, or much work.
    private BatchBuilder? TryEvaluateAtOnce(
        List<WaitingWrite> writes,
        Dictionary<string, KeyState> states,
        DateTimeOffset now
    )
    {
        // Light commands with their values cannot fail here, so nothing needs the states as they were.
        bool isSure = !writes.Exists(write => BatchPlanner.NeedsMoreThan(states, write));
        if (!isSure && states.Count > MaxTrialKeys)
        {
            return null;
        }

        BatchBuilder builder = NewBuilder(isSure ? states : new(states), now, isLarge: false, isSure ? [] : null);
        builder.Keys.Store = new MemoryReader(context.Store);
        var evaluator = new PipelineEvaluator(builder.Keys, context, hasTimeLimit: false) { IsTrial = !isSure };
        builder.Evaluate(writes, evaluator);
        if (evaluator.HasFailedTrial)
        {
            writes.ForEach(static write => write.Evaluation = null);
            return null;
        }

        return builder;
    }

    private BatchBuilder NewBuilder(
        Dictionary<string, KeyState> states,
        DateTimeOffset now,
        bool isLarge,
        Subscriptions[]? subscriptions
    )
    {
        StoreUsage usage = Usage;
        var keys = new KeySpace(states, now, context.Time, context.Random.Next())
        {
            TimeDoubt = context.Clock.Doubt,
            HistoryKeys = context.ClusterSettings.HistoryKeys,
            FirstPosition = new LogPosition(primary.View.Epoch, log.Last.Sequence + 1),
            Timeline = primary.View.Timeline,
            GrowthRefusal = usage.GrowthRefusal,
            Room = MeasureRoom(),
            IsBacklogFull = broker.IsFull(),
            Subscriptions = subscriptions,
            EventFlags = EventFlags,
            Limits = isLarge ? context.Settings.LargeLimits! : CommandLimits.Normal,
            MayRunAsLarge = !isLarge && context.Settings.LargeLimits is not null,
        };
        return new BatchBuilder(keys, log.Last, usage);
    }

    private DiskRoom MeasureRoom()
    {
        DiskSpace space = Space;
        long liveBytes = context.State.LiveBytes;
        _leastBytesWhileFull = space == DiskSpace.Full ? Math.Min(_leastBytesWhileFull, liveBytes) : long.MaxValue;
        long free = Math.Min(context.Store.RecentFreeBytes ?? long.MaxValue, replicas.FreeBytes ?? long.MaxValue);
        return new DiskRoom(
            space,
            free / CommandLimits.DiskBytesPerWrittenByte,
            hasDiskDebt(),
            GrowthWhileFull: Math.Max(0, liveBytes - _leastBytesWhileFull)
        );
    }

    private Task RecordHistoryAsync(BatchBuilder builder, bool hasTimeJumped)
    {
        KeySpace keys = builder.Keys;
        bool hasOtherPrefixes = keys.HistoryKeys != _coveredKeys && !builder.IsEmpty;
        if (builder.Replacements.Count == 0 && !hasOtherPrefixes && !hasTimeJumped)
        {
            return Task.CompletedTask;
        }

        var history = new HistoryRecorder(builder, keys, historyShare.RoomIn(builder.Bytes));
        return PipelineEvaluator.RunOnAsync(
            context.Services.CommandThread,
            context,
            keys,
            _ => history.Record(hasTimeJumped),
            handover.RunAsync
        );
    }
}

/// <summary>The result of evaluating writes.</summary>
/// <param name="View">The view in which they were evaluated.</param>
/// <param name="LogEnd">The end of the log at that time.</param>
/// <param name="Batch">The batch; null if they wrote nothing.</param>
/// <param name="Keys">The key space that they have changed.</param>
/// <param name="Time">The time of the evaluation, without the first read of the disk.</param>
/// <param name="UsedCommandThread">True if the node's scheduler was free meanwhile.</param>
internal sealed record EvaluatedBatch(
    MasterView View,
    LogPosition LogEnd,
    Batch? Batch,
    KeySpace Keys,
    TimeSpan Time,
    bool UsedCommandThread
);
