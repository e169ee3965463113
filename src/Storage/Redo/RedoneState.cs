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

    /// <summary>Adds the bodies of records to RocksDB's state.</summary>
    /// <param name="stored">RocksDB's state, with its pending batches.</param>
    /// <param name="records">The number of records that this state includes.</param>
    /// <param name="bodies">The bodies, in order.</param>
    /// <param name="lastApply">The mark from the watermark, which also knows the apply after the last record.</param>
    public static RedoneState Of(StoreState stored, long records, IEnumerable<byte[]> bodies, AppliedMark lastApply)
    {
        ImmutableList<Batch>.Builder batches = stored.Pending.ToBuilder();
        List<AppliedMark> marks = [lastApply];
        LogPosition end = stored.Last;
        bool hasGap = false;
        foreach (RedoRecord record in bodies.Select(RedoRecord.Read))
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

        // Pending batches must follow each other, so a store with a gap has none.
        HashSet<LogPosition> ends = [.. batches.Select(static batch => batch.Last)];
        AppliedMark applied = hasGap
            ? marks[^1] with
            {
                Position = end,
            }
            : marks
                .Where(mark => ends.Contains(mark.Position))
                .Append(AppliedMark.Of(stored))
                .MaxBy(static mark => mark.Position);
        return new RedoneState(stored with { Pending = batches.ToImmutable() }, applied, records, hasGap);
    }
}
