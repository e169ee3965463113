using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Redo;

/// <summary>What RocksDB's state and the records of the redo log say together.</summary>
/// <param name="Stored">RocksDB's state, with the batches of the records as further pending ones.</param>
/// <param name="Applied">How far the store had applied these batches.</param>
/// <param name="Records">The number of records that the store has had.</param>
/// <param name="HasGap">True if a record is missing. The batches before the gap count as applied.</param>
internal sealed record RedoneState(StoreState Stored, AppliedMark Applied, long Records, bool HasGap)
{
    /// <summary>The batches that the store had applied, and that RocksDB lacks.</summary>
    public ImmutableList<Batch> AppliedBatches => Stored.ApplyThrough(Applied.Position).Applied;

    /// <summary>The store's last state. Of its counts, only the entries and the digest include the applied batches.</summary>
    public StoreState Last =>
        Stored.ApplyThrough(Applied.Position).Next with
        {
            Entries = Applied.Entries,
            Digest = Applied.Digest,
        };

    /// <summary>Adds records to RocksDB's state.</summary>
    /// <param name="stored">RocksDB's state, with its pending batches.</param>
    /// <param name="records">The number of records that this state includes.</param>
    /// <param name="later">The later records, in order.</param>
    /// <param name="lastApply">The mark from the watermark, which also knows the apply after the last record.</param>
    public static RedoneState Of(StoreState stored, long records, IEnumerable<RedoRecord> later, AppliedMark lastApply)
    {
        List<Batch> batches = [];
        List<AppliedMark> marks = [lastApply];
        LogPosition end = stored.Last;
        bool hasGap = false;
        foreach (RedoRecord record in later)
        {
            hasGap |= record.Number != records || record.Batch?.Before != end && record.Batch is not null;
            records = record.Number + 1;
            marks.Add(record.Applied);
            if (record.Batch is { } batch)
            {
                batches.Add(batch);
                end = batch.Last;
            }
        }

        if (!hasGap)
        {
            return OfWholeLog(stored, records, batches, marks);
        }

        // Pending batches must follow each other, so a store with a gap has none.
        StoreState withBatches = stored with { Pending = stored.Pending.AddRange(batches) };
        return new RedoneState(withBatches, marks[^1] with { Position = end }, records, HasGap: true);
    }

    /// <summary>Adds the batches that follow RocksDB's state without a gap.</summary>
    /// <param name="stored">RocksDB's state, with its pending batches.</param>
    /// <param name="records">The number of records that the store has had.</param>
    /// <param name="batches">The batches, in order.</param>
    /// <param name="marks">The applies that are known.</param>
    public static RedoneState OfWholeLog(
        StoreState stored,
        long records,
        IEnumerable<Batch> batches,
        IEnumerable<AppliedMark> marks
    )
    {
        ImmutableList<Batch> pending = stored.Pending.AddRange(batches);
        HashSet<LogPosition> ends = [.. pending.Select(static batch => batch.Last)];
        AppliedMark applied = marks
            .Where(mark => ends.Contains(mark.Position))
            .Append(AppliedMark.Of(stored))
            .MaxBy(static mark => mark.Position);
        return new RedoneState(stored with { Pending = pending }, applied, records, HasGap: false);
    }
}
