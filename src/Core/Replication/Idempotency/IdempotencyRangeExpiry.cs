using System.Globalization;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Replication.Primary;

namespace Diststore.Core.Replication.Idempotency;

/// <summary>
/// Expires one range of idempotency records at the primary. It writes an internal row with the sequence up to which
/// records are expired; each master then purges them by itself. A record's age counts from when this primary first saw
/// it applied, on the monotonic clock. Therefore no clock change expires records too early, and a new primary keeps
/// them for longer. Node scheduler only.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="primary">The role, which writes the internal row.</param>
/// <param name="isShort">Whether this is the range of short-lived records.</param>
internal sealed class IdempotencyRangeExpiry(NodeContext context, PrimaryRole primary, bool isShort)
{
    // Positions noted in one retention time. Records expire late by one such interval at most, and never early.
    private const int MaxNotes = 1000;

    private readonly Queue<(long Sequence, long Timestamp)> _applied = new(); // ascending

    // These writes are not counted as users' writes.
    private readonly NodeInstruments _noMetrics = new(context.Settings.Name, meters: null);
    private long? _notedAt; // timestamp of the last note
    private bool _hasNewRecords = true; // since the last note; at first, the records of a former primary
    private long _expiredThrough; // by age; the row may not be written yet

    private TimeSpan Retention =>
        isShort ? context.Settings.ShortIdempotencyRetention : context.Settings.IdempotencyRetention;

    private IdempotencyRange Records =>
        isShort ? context.Store.State.ShortIdempotency : context.Store.State.Idempotency;

    /// <summary>Records that a batch is applied.</summary>
    public void OnApplied(Batch batch) =>
        _hasNewRecords =
            _hasNewRecords
            || batch.Entries.Any(entry =>
                isShort ? InternalKeys.IsShortIdempotencyRecord(entry.Key) : InternalKeys.IsIdempotencyRecord(entry.Key)
            );

    /// <summary>Notes the applied position, and expires the records that were applied for the retention time.</summary>
    public async Task ExpireAsync()
    {
        NoteApplied();
        long through = 0;
        while (
            _applied.TryPeek(out (long Sequence, long Timestamp) oldest)
            && context.Time.GetElapsedTime(oldest.Timestamp) >= Retention
        )
        {
            through = _applied.Dequeue().Sequence;
        }

        // If the primary cannot write now, a later call writes the row.
        IdempotencyRange records = Records;
        _expiredThrough = records.Count == 0 ? 0 : Math.Max(_expiredThrough, through);
        if (_expiredThrough > records.ExpiredThrough && primary.CanAcknowledgeWrites)
        {
            await WriteExpiredThroughAsync(_expiredThrough);
        }
    }

    private void NoteApplied()
    {
        bool isDue = _notedAt is not { } last || context.Time.GetElapsedTime(last) >= Retention / MaxNotes;
        if (primary.IsReady && isDue && _hasNewRecords && Records.Count > 0)
        {
            _hasNewRecords = false;
            _notedAt = context.Time.GetTimestamp();
            _applied.Enqueue((context.Store.State.Applied.Sequence, _notedAt.Value));
        }
    }

    private Task<WriteReply> WriteExpiredThroughAsync(long through)
    {
        string row = isShort ? InternalKeys.ShortIdempotencyExpiredThrough : InternalKeys.IdempotencyExpiredThrough;
        byte[] value = Encoding.ASCII.GetBytes(through.ToString(CultureInfo.InvariantCulture));
        return primary.Writes.EnqueueAsync(new WaitingWrite(Transaction.Of(new Write(row, value)), _noMetrics));
    }
}
