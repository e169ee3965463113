using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;
using Diststore.Storage.Recent;
using Diststore.Storage.Redo;

namespace Diststore.Storage.Writes;

/// <summary>
/// Brings the changes in <see cref="RecentWrites"/> to the disk: a batch through the <see cref="RedoLog"/>, and all else
/// through a fold. Each fold begins a new table and a new generation of the log, and waits for the fold before it. So two
/// tables and two files are enough. Writer thread only.
/// </summary>
internal sealed class WriteBehind(
    RecentWrites recent,
    RedoLog log,
    TableFolding folding,
    long tableBytes,
    long logBytes,
    WatermarkFile watermark,
    StorageInstruments instruments,
    TimeProvider time
)
{
    private const long MaxIdleLogBytes = 1 << 20; // of records without a batch

    // The fold of so many tables still fits into RocksDB's log, see DiskBudget.LogBytes.
    private const int MaxTablesPerApply = 4;

    /// <summary>The longest time for which RocksDB lacks a change, apart from the fold itself.</summary>
    public static readonly TimeSpan FoldPeriod = TimeSpan.FromSeconds(5);

    // After this time without changes, the files of the log give their space back.
    private static readonly TimeSpan IdleTime = TimeSpan.FromSeconds(15);

    // With a new thread for each fold, glibc would keep the memory of a large write batch in each of its arenas.
    private DiskThreads? _thread;

    private Task _fold = Task.CompletedTask;
    private long _foldBeganAt = time.GetTimestamp();
    private long _frozenStamp; // of the last change that a fold has taken
    private long? _changedAt; // the timestamp of the first change that no fold has taken
    private bool _hasUnloggedChange; // true until a fold has brought it to the disk
    private bool _isTrimmed;

    /// <summary>True if a change that must survive a crash is not on the disk yet.</summary>
    public bool NeedsSync => _hasUnloggedChange || log.NeedsSync;

    /// <summary>Notes a change that the log has, or that a crash may undo whatever follows it.</summary>
    public void OnChanged() => _changedAt ??= time.GetTimestamp();

    /// <summary>Notes a change that must be on the disk before the next record, because that may depend on it.</summary>
    public void OnUnloggedChange()
    {
        OnChanged();
        _hasUnloggedChange = true;
    }

    /// <summary>Writes a record for a batch that is about to be published, or an empty one.</summary>
    public void Log(Batch? batch)
    {
        if (_hasUnloggedChange)
        {
            Fold();
        }

        FoldIfDue();
        instruments.OnBatchWritten(log.Append(AppliedMark.Of(recent.State), batch));
    }

    /// <summary>Waits until each change that must survive a crash is on the disk.</summary>
    public void Sync()
    {
        if (_hasUnloggedChange)
        {
            Fold();
        }

        SyncLog();
    }

    /// <summary>
    /// Begins a fold if the table or the log is full, or a change is old. It may have to wait for the last fold. So the
    /// memory is bounded, and a fold that hangs shows as a write that hangs.
    /// </summary>
    /// <param name="appliesMore">
    /// True if further batches are applied at once. The table may then be larger, because they may replace its values.
    /// Otherwise a few long values that are patched in turn would be written once for each patch.
    /// </param>
    public void FoldIfDue(bool appliesMore = false)
    {
        if (!_fold.IsCompleted && time.GetElapsedTime(_foldBeganAt) >= FoldPeriod)
        {
            _fold.GetAwaiter().GetResult(); // otherwise the probes of an idle node would succeed
        }

        bool isOld = _changedAt is { } changedAt && time.GetElapsedTime(changedAt) >= FoldPeriod;
        long maxLogBytes = _changedAt is null ? Math.Min(MaxIdleLogBytes, logBytes) : logBytes;
        long maxTableBytes = appliesMore ? MaxTablesPerApply * tableBytes : tableBytes;
        if (isOld || recent.Table.Bytes >= maxTableBytes || log.Bytes >= maxLogBytes)
        {
            BeginFold();
        }
    }

    /// <summary>Returns a fold to wait for; null once RocksDB has all changes through a stamp. Does not wait.</summary>
    public Task? NextFoldThrough(long stamp)
    {
        if (_fold.IsCompleted && _changedAt is not null && _frozenStamp < stamp)
        {
            BeginFold();
        }

        return _fold.IsCompletedSuccessfully && (_changedAt is null || _frozenStamp >= stamp) ? null : _fold;
    }

    /// <summary>Returns when RocksDB has all changes on its disk.</summary>
    public void Fold()
    {
        _fold.GetAwaiter().GetResult();
        if (_changedAt is not null)
        {
            instruments.OnWalFsynced(Freeze()());
            watermark.RecordApplied(AppliedMark.Of(recent.State));
        }

        _hasUnloggedChange = false;
    }

    /// <summary>Does what is due without a write. Call it about once a second. Returns true.</summary>
    public bool Maintain()
    {
        FoldIfDue();
        if (_fold.IsCompletedSuccessfully && !_isTrimmed)
        {
            _isTrimmed = _changedAt is null && time.GetElapsedTime(_foldBeganAt) >= IdleTime;
            log.Trim(keptBytes: _isTrimmed ? 0 : logBytes);
        }

        return true;
    }

    /// <summary>Folds unless the store has failed, and closes the log.</summary>
    public void Close(bool hasFailed)
    {
        using (log)
        using (_thread)
        {
            if (hasFailed)
            {
                Task.WaitAny(_fold);
                return;
            }

            if (log.Bytes > 0)
            {
                OnChanged(); // otherwise damage to the record of a probe would condemn a store that RocksDB has whole
            }

            Fold();
            log.Trim(keptBytes: 0);
        }
    }

    private void BeginFold()
    {
        _fold.GetAwaiter().GetResult();
        _thread ??= new DiskThreads("store-fold", threads: 1);
        _fold = _thread.RunAsync(Freeze());
    }

    // Returns the fold, which any thread may run.
    private Func<TimeSpan> Freeze()
    {
        SyncLog(); // a power cut must not leave a record of the next generation without those before it
        RedoPosition position = log.BeginGeneration();
        recent.Freeze();
        (WriteTable next, StoreState state) = (recent.Table, recent.State);
        (_frozenStamp, _foldBeganAt, _changedAt, _isTrimmed) = (recent.Stamp, time.GetTimestamp(), null, false);
        return () => folding.Fold(next, state, position, time);
    }

    private void SyncLog()
    {
        if (log.NeedsSync)
        {
            long startedAt = time.GetTimestamp();
            log.Sync();
            instruments.OnWalFsynced(time.GetElapsedTime(startedAt));
            watermark.RecordLogged(log.Records, recent.State.Last);
        }
    }
}
