using System.Globalization;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Replication.Primary;

namespace Diststore.Core.Replication.Idempotency;

/// <summary>
/// Expires one kind of idempotency records at the primary: the short-lived ones, or the others. It writes an internal
/// row with the sequence up to which records are expired; each master then purges them by itself. A record's age counts
/// from when this primary first saw it applied, on the monotonic clock. Therefore no clock change expires records too
/// early, and after a failover they are kept for longer. Node scheduler only.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="primary">The role, which writes the internal row.</param>
/// <param name="isShort">True for the short-lived records, false for the others.</param>
internal sealed class IdempotencyRangeExpiry(NodeContext context, PrimaryRole primary, bool isShort)
{
    // The maximum number of checkpoints (see _checkpoints) in one retention time. A record expires with the first
    // checkpoint after it. So it expires late by at most the time between two checkpoints, and never early.
    private const int MaxCheckpoints = 1000;

    // Each checkpoint says that the log was applied through a sequence at a time. The oldest comes first.
    private readonly Queue<(long Sequence, long Timestamp)> _checkpoints = new();

    // Records nothing, so that the writes of the internal row do not appear in the metrics of users' writes.
    private readonly NodeInstruments _noMetrics = new(context.Settings.Name, meters: null);
    private long? _lastCheckpointAt;

    // True if a record was applied since the last checkpoint. It starts as true, because the store may hold records of
    // a former primary.
    private bool _hasNewRecords = true;

    // The sequence through which records are due to expire. The internal row has a lower one until it is written.
    private long _expiredThrough;

    private TimeSpan Retention =>
        isShort ? context.Settings.ShortIdempotencyRetention : context.Settings.IdempotencyRetention;

    private IdempotencyRange Records =>
        isShort ? context.Store.State.ShortIdempotency : context.Store.State.Idempotency;

    /// <summary>Records that a batch is applied.</summary>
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
        long dueThrough = 0;
        while (
            _checkpoints.TryPeek(out (long Sequence, long Timestamp) oldest)
            && context.Time.GetElapsedTime(oldest.Timestamp) >= Retention
        )
        {
            dueThrough = _checkpoints.Dequeue().Sequence;
        }

        // If the store has no records, there is nothing to expire, and 0 prevents a needless write. If the primary
        // cannot write now, _expiredThrough keeps the sequence, and a later call writes the row.
        IdempotencyRange records = Records;
        _expiredThrough = records.Count == 0 ? 0 : Math.Max(_expiredThrough, dueThrough);
        if (_expiredThrough > records.ExpiredThrough && primary.CanAcknowledgeWrites)
        {
            await WriteExpiredThroughAsync(_expiredThrough);
        }
    }

    private bool IsRecord(Entry entry) =>
        isShort ? InternalKeys.IsShortIdempotencyRecord(entry.Key) : InternalKeys.IsIdempotencyRecord(entry.Key);

    private void TakeCheckpointIfDue()
    {
        bool isDue =
            _lastCheckpointAt is not { } last || context.Time.GetElapsedTime(last) >= Retention / MaxCheckpoints;
        if (primary.IsReady && isDue && _hasNewRecords && Records.Count > 0)
        {
            _hasNewRecords = false;
            _lastCheckpointAt = context.Time.GetTimestamp();
            _checkpoints.Enqueue((context.Store.State.Applied.Sequence, _lastCheckpointAt.Value));
        }
    }

    private Task<WriteReply> WriteExpiredThroughAsync(long through)
    {
        string row = isShort ? InternalKeys.ShortIdempotencyExpiredThrough : InternalKeys.IdempotencyExpiredThrough;
        byte[] value = Encoding.ASCII.GetBytes(through.ToString(CultureInfo.InvariantCulture));
        return primary.Writes.EnqueueAsync(new WaitingWrite(Transaction.Of(new Write(row, value)), _noMetrics));
    }
}
