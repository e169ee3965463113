using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Storage.Files;
using Diststore.Storage.Recent;
using Diststore.Storage.Redo;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Writes;

/// <summary>
/// Implements the write operations of <see cref="IStore"/>, by the rules of <see cref="StoreState"/>. When an operation
/// returns, its changes are visible in <see cref="RecentWrites"/>, but not on the disk. <see cref="GroupCommitter"/> runs
/// the operations, and then syncs. The committer needs a return value, also of an operation that has no
/// result. Writer thread only.
/// </summary>
internal sealed class StoreWriter(
    RocksDatabase rocksDb,
    RecentWrites recent,
    TableWriter table,
    WriteBehind disk,
    WatermarkFile watermark,
    TimeProvider time
)
{
    /// <summary>The last written state, on the disk or not. Thread-safe.</summary>
    public StoreState State => recent.State;

    public WriteBehind Disk => disk;

    public SyncWriter Syncs { get; } = new(recent, table, disk, time);

    public Purger Purges => field ??= new(rocksDb, recent, table, disk, Syncs);

    /// <summary>Applies again what only the redo log has, and folds, so that the log can begin anew.</summary>
    public void Recover(LogPosition applied)
    {
        // Each published batch frees the long values that it replaces. The patches of one log can restore gigabytes.
        foreach (Batch batch in State.ApplyThrough(applied).Applied)
        {
            ApplyToTable(State.ApplyThrough(batch.Last));
        }

        disk.OnUnloggedChange();
        disk.Sync();
    }

    public AppendResult Append(long epoch, Batch appended)
    {
        AppendStatus status = State.EvaluateAppend(epoch, appended);
        StoreState next = status == AppendStatus.Persisted ? State.WithAppended(appended) : State;

        // WithAppended returns the same state if the log already has the batch, as after a repeated call.
        if (!ReferenceEquals(next, State))
        {
            disk.Log(appended);
            recent.Publish(next);
            disk.OnChanged();
        }

        return new AppendResult(status, State.Last);
    }

    // Goes batch by batch, with folds between them. A learner can have many, and a short patch can give a long value.
    public StoreState Apply(LogPosition commit)
    {
        int count = State.Pending.FindIndex(batch => batch.Last == commit) + 1;
        for (int i = 0; i < count; i++)
        {
            ApplyToTable(State.ApplyThrough(State.Pending[0].Last));
            watermark.RecordApplied(AppliedMark.Of(State));
            disk.OnChanged();
            disk.FoldIfDue(appliesMore: i < count - 1);
        }

        return State;
    }

    public StoreState Adopt(MasterView view, bool asPrimary)
    {
        // A node tests whether its disk accepts writes by adopting the same view again.
        if (!Publish(State.WithView(view, asPrimary, ReadHighestVersion)))
        {
            disk.Log(batch: null);
        }

        return State;
    }

    public bool ForgetView(long epoch, Guid cluster) => Publish(State.WithoutView(epoch, cluster));

    public bool RememberCandidate(long epoch, MasterId candidate) => Publish(State.WithCandidate(epoch, candidate));

    public bool ReconcileLog(long epoch, EpochHistory epochs, LogPosition end)
    {
        if (State.ReconciledWith(epoch, epochs, end) is not { } next)
        {
            return false;
        }

        Publish(next);
        return true;
    }

    public WriteOutcome PutLocal(Entry entry, long maxBytes)
    {
        long? oldBytes = LocalBytesOf(entry.Key);
        long newBytes = RowFormat.LiveBytes(entry);
        WriteOutcome outcome = State.EvaluateLocalOnlyWrite(oldBytes, newBytes, maxBytes);
        if (outcome != WriteOutcome.OverQuota)
        {
            ChangeLocal(entry.Key, entry, State.WithLocalOnlyChange(oldBytes, newBytes));
        }

        return outcome;
    }

    public bool DeleteLocal(string key)
    {
        long? oldBytes = LocalBytesOf(key);
        if (oldBytes is not null)
        {
            ChangeLocal(key, entry: null, State.WithLocalOnlyChange(oldBytes, bytes: null));
        }

        return oldBytes is not null;
    }

    /// <summary>Writes all meta rows again, so that they have a second copy after a compaction.</summary>
    public bool RepeatMeta()
    {
        disk.OnUnloggedChange();
        return true;
    }

    private void ApplyToTable(ApplyDecision decision)
    {
        (ImmutableList<Batch> applied, StoreState next) = decision;
        foreach (Batch batch in applied)
        {
            foreach (LoggedEntry entry in batch.Entries)
            {
                table.Apply(entry, batch.OrderedAt);
            }
        }

        table.Publish(next);
    }

    // Returns false if the state is the same.
    private bool Publish(StoreState next)
    {
        bool hasChanged = table.Publish(next);
        if (hasChanged)
        {
            disk.OnUnloggedChange();
        }

        return hasChanged;
    }

    private void ChangeLocal(string key, Entry? entry, StoreState next)
    {
        recent.Table.LocalEntries[key] = entry;
        recent.Publish(next);
        disk.OnUnloggedChange();
    }

    // Returns the size in bytes of a local-only entry's key and value, or null if there is no such entry.
    private long? LocalBytesOf(string key)
    {
        if (
            recent.Table.LocalEntries.TryGetValue(key, out Entry? entry)
            || recent.Table.Frozen?.LocalEntries.TryGetValue(key, out entry) == true
        )
        {
            return entry is null ? null : RowFormat.LiveBytes(entry);
        }

        byte[] encodedKey = RowFormat.EncodeKey(key);
        return rocksDb.Get<long?>(ColumnFamily.Local, encodedKey, row =>
            RowFormat.ReadRowMetadata(encodedKey.Length, row).LiveBytes
        );
    }

    // Returns the version of the entry with the highest sequence.
    private LogPosition ReadHighestVersion()
    {
        disk.Fold();
        using RowIterator changes = rocksDb.Scan(ColumnFamily.Changes);
        changes.SeekToLast();
        if (!changes.IsValid)
        {
            return LogPosition.Zero;
        }

        // In the change index, the entry's key follows its sequence.
        string key = RowFormat.DecodeText(changes.Key[sizeof(long)..]);
        return table.ReadMetadata(key)?.Version
            ?? throw rocksDb.Fail(
                "reading",
                $"the change index names '{SystemKeys.NameOf(key)}', which has no entry",
                isDamage: true
            );
    }
}
