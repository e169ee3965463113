using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;
using Diststore.Storage.Redo;

namespace Diststore.Storage.Repair;

/// <summary>
/// The readable records of a damaged store's redo log. Other nodes may have the batches of the lost ones.
/// </summary>
internal sealed class SalvagedLog
{
    private readonly StoreState _stored;
    private readonly RedoPosition _start;
    private readonly DurableWatermark _watermark;
    private readonly long _synced; // the number of records that the log must have
    private readonly RedoRecord[] _records;

    /// <param name="folder">The store's folder.</param>
    /// <param name="stored">RocksDB's state, with its pending batches.</param>
    /// <param name="start">RocksDB's position in the log.</param>
    /// <param name="watermark">The store's watermark.</param>
    public SalvagedLog(string folder, StoreState stored, RedoPosition start, DurableWatermark watermark)
    {
        _stored = stored;
        _start = start;
        _watermark = watermark;
        (long readable, _synced) = RedoLog.Count(folder, start, watermark);
        bool lacksRecords = readable < _synced;
        IEnumerable<byte[]> bodies = lacksRecords ? RedoLog.Salvage(folder, start) : RedoLog.Read(folder, start);
        _records = [.. bodies.Select(RedoRecord.Read)];
        Redone = RedoneState.Of(stored, start.Records, _records, watermark.Applied);
        IsWhole = !lacksRecords && !Redone.HasGap;
    }

    /// <summary>The store's state with the batches that are known.</summary>
    public RedoneState Redone { get; private set; }

    /// <summary>True if <see cref="Redone"/> has each batch that the store had synced.</summary>
    public bool IsWhole { get; private set; }

    /// <summary>Fetches the batches of the lost records. Changes nothing unless all of them are found.</summary>
    public async Task FillGapsAsync(IRepairSource source, CancellationToken cancellationToken)
    {
        if (IsWhole || FindEnd() is not { } last)
        {
            return;
        }

        // The search goes backwards, because only its last position identifies a batch. After a failover, two batches
        // can follow the same position.
        ILookup<LogPosition, Batch> own = _records
            .Select(static record => record.Batch)
            .OfType<Batch>()
            .ToLookup(static batch => batch.Last);
        Stack<Batch> batches = [];
        while (last.Sequence > _stored.Last.Sequence)
        {
            cancellationToken.ThrowIfCancellationRequested();
            Batch? batch = own[last].FirstOrDefault() ?? await source.ReadBatchAsync(last);
            if (batch is null)
            {
                return;
            }

            batches.Push(batch);
            last = batch.Before;
        }

        if (last == _stored.Last)
        {
            IEnumerable<AppliedMark> marks = _records.Select(static record => record.Applied);
            Redone = RedoneState.OfWholeLog(_stored, _synced, batches, marks.Append(_watermark.Applied));
            IsWhole = true;
        }
    }

    // Returns the end of the replicated log; null if a lost record may have had the last batch.
    private LogPosition? FindEnd()
    {
        long known = _start.Records; // the number of records that `end` includes
        LogPosition end = _stored.Last;
        if (_watermark.LogEnd is { } recorded && _watermark.Records > known)
        {
            known = _watermark.Records;
            end = recorded;
        }

        // After a power cut the watermark is old. A batch also shows the end of a log with a gap before that batch.
        foreach (RedoRecord record in _records)
        {
            bool followsGap = record.Number > known && record.Number < _synced && record.Batch is not null;
            if (record.Number == known || followsGap)
            {
                known = record.Number + 1;
                end = record.Batch?.Last ?? end;
            }
        }

        return known >= _synced ? end : null;
    }
}
