using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Idempotency;

/// <summary>
/// Expires one kind of idempotency records at the primary: the normal or the short-lived ones. Writes a system key
/// with the sequence through which records have expired. Each master then purges those records by itself. A record's
/// age counts from the first checkpoint of this primary that includes the record. A checkpoint is the applied sequence
/// at a time of the monotonic clock. Therefore no clock change expires records too early, and after a failover records
/// are kept for longer. Node scheduler only.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="primary">The state of the primary role.</param>
/// <param name="writeScheduler">Queues the write of the system key.</param>
/// <param name="isShortLived">True for the short-lived records, false for the normal ones.</param>
internal sealed class IdempotencyRangeExpiry(
    NodeContext context,
    PrimaryState primary,
    WriteScheduler writeScheduler,
    bool isShortLived
)
{
    // The maximum number of checkpoints in one retention time. A record expires when its checkpoint is as old as the
    // retention time. So a record expires late by at most the time between two checkpoints, and never early.
    private const int MaxCheckpoints = 1000;

    // Each checkpoint says that the log was applied through a sequence at a time. The oldest comes first.
    private readonly Queue<(long Sequence, long Timestamp)> _checkpoints = new();

    private long? _lastCheckpointAt;

    // True if a record was applied since the last checkpoint. Initially true, because the store may hold records of a
    // former primary.
    private bool _hasNewRecords = true;

    // The sequence through which records are due to expire. It is ahead of the system key until that key is written.
    private long _dueThrough;

    private TimeSpan Retention =>
        isShortLived ? context.Settings.ShortIdempotencyRetention : context.ClusterSettings.IdempotencyRetention;

    private IdempotencyRange Records => isShortLived ? context.State.ShortIdempotency : context.State.Idempotency;

    /// <summary>Notes whether an applied batch contains new idempotency records.</summary>
    public void OnApplied(Batch batch)
    {
        if (!_hasNewRecords)
        {
            _hasNewRecords = batch.Entries.Any(IsRecord);
        }
    }

    /// <summary>
    /// Takes a checkpoint if one is due, and expires the records that are older than the retention time.
    /// </summary>
    public async Task ExpireAsync()
    {
        TakeCheckpointIfDue();
        long newlyDueThrough = 0;
        while (
            _checkpoints.TryPeek(out (long Sequence, long Timestamp) oldest)
            && context.TimeSince(oldest.Timestamp) >= Retention
        )
        {
            newlyDueThrough = _checkpoints.Dequeue().Sequence;
        }

        // If the store has no records, there is nothing to expire, and 0 prevents a needless write. If the primary
        // cannot write now, _dueThrough keeps the sequence, and a later call writes the key.
        IdempotencyRange records = Records;
        _dueThrough = records.Count == 0 ? 0 : Math.Max(_dueThrough, newlyDueThrough);
        if (_dueThrough > records.ExpiredThrough && primary.CanAcknowledgeWrites)
        {
            await WriteExpiredThroughAsync(_dueThrough);
        }
    }

    private bool IsRecord(LoggedEntry entry) =>
        isShortLived ? SystemKeys.IsShortIdempotencyRecord(entry.Key) : SystemKeys.IsIdempotencyRecord(entry.Key);

    private void TakeCheckpointIfDue()
    {
        bool isDue = _lastCheckpointAt is not { } last || context.TimeSince(last) >= Retention / MaxCheckpoints;
        if (primary.IsReady && isDue && _hasNewRecords && Records.Count > 0)
        {
            _hasNewRecords = false;
            _lastCheckpointAt = context.Timestamp;
            _checkpoints.Enqueue((context.State.Applied.Sequence, _lastCheckpointAt.Value));
        }
    }

    private Task<WriteReply> WriteExpiredThroughAsync(long through)
    {
        string key = isShortLived ? SystemKeys.ShortIdempotencyExpiredThrough : SystemKeys.IdempotencyExpiredThrough;
        byte[] value = IntegerValue.Format(through);
        return writeScheduler.EnqueueAsync(new WaitingWrite(CommandRequest.Of(Transaction.Of(new Write(key, value)))));
    }
}
