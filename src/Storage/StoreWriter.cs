using System.Collections.Immutable;
using System.Text;

namespace Diststore.Storage;

/// <summary>
/// Implements the write operations. Each writes one atomic batch, by the rules of <see cref="StoreState"/>. When an
/// operation returns, its batch is visible but not synced, see <see cref="GroupCommitter"/>. Writer thread only.
/// </summary>
internal sealed partial class StoreWriter
{
    private readonly Engine _engine;
    private readonly EntryCache _cache;
    private readonly DataDirectory _directory;
    private readonly StorageInstruments _instruments;
    private readonly TimeProvider _time;
    private readonly string _clusterId;
    private readonly Guid _id;
    private readonly ExpiryScanWatermark _expiries;
    private readonly RowWriter _row = new();
    private readonly Dictionary<string, StoredRow?> _table = RowBatch.NewTable();
    private volatile StoreState _state;
    private long _manifestLength = -1; // when all meta rows were written last
    private RangeCleanup? _cleanup; // of the page that is being written in several operations

    public StoreWriter(
        Engine engine,
        EntryCache cache,
        DataDirectory directory,
        StorageInstruments instruments,
        RocksStoreOptions options,
        ExpiryScanWatermark expiries,
        OpenedStore opened)
    {
        _engine = engine;
        _cache = cache;
        _directory = directory;
        _instruments = instruments;
        _time = options.TimeProvider;
        _clusterId = options.ClusterId;
        _expiries = expiries;
        (_id, _state) = opened;
    }

    /// <summary>The last written state, synced or not. Thread-safe.</summary>
    public StoreState State => _state;

    public StoreState Adopt(MasterView view, bool asPrimary)
    {
        using var batch = NewBatch();

        // Writes even if nothing changes, because a node adopts its view again to test whether the disk accepts writes.
        Write(batch, State.WithView(view, asPrimary, Highest), always: true);
        return State;
    }

    public bool ForgetView(long epoch, Guid cluster)
    {
        using var batch = NewBatch();
        Write(batch, State.WithoutView(epoch, cluster));
        return true;
    }

    public AppendResult Append(long epoch, Batch appended)
    {
        AppendStatus status = State.EvaluateAppend(epoch, appended);
        if (status == AppendStatus.Persisted && State.WithAppended(appended) is var next && !ReferenceEquals(next, State))
        {
            using var batch = NewBatch();
            batch.PutPending(appended);
            Write(batch, next);
        }

        return new AppendResult(status, State.Last);
    }

    public bool Align(long epoch, EpochHistory epochs, LogPosition end)
    {
        if (State.AlignedTo(epoch, epochs, end) is not { } next)
        {
            return false;
        }

        using var batch = NewBatch();
        Write(batch, next);
        return true;
    }

    public StoreState Apply(LogPosition commit)
    {
        (ImmutableList<Batch> applied, StoreState next) = State.ApplyThrough(commit);
        using var rows = NewBatch();
        foreach (Batch batch in applied)
        {
            foreach (Entry entry in batch.Entries)
            {
                rows.Put(entry, batch.OrderedAt);
            }
        }

        Write(rows, next);
        return State;
    }

    public bool RememberCandidate(long epoch, MasterId candidate)
    {
        using var batch = NewBatch();
        Write(batch, State.WithCandidate(epoch, candidate));
        return true;
    }

    public WriteOutcome PutLocal(Entry entry, long maxBytes)
    {
        (long? old, long bytes) = (LocalBytesOf(entry.Key), RowFormat.LiveBytes(entry));
        WriteOutcome outcome = State.EvaluateLocal(old, bytes, maxBytes);
        if (outcome != WriteOutcome.OverQuota)
        {
            using var batch = NewBatch();
            batch.PutLocal(entry);
            Write(batch, State.WithLocal(old, bytes));
        }

        return outcome;
    }

    public bool DeleteLocal(string key)
    {
        long? old = LocalBytesOf(key);
        if (old is not null)
        {
            using var batch = NewBatch();
            batch.DeleteLocal(key);
            Write(batch, State.WithLocal(old, null));
        }

        return old is not null;
    }

    private long? LocalBytesOf(string key)
    {
        byte[] bytes = RowFormat.Key(key);
        return _engine.Get<long?>(ColumnFamily.Local, bytes, row => RowFormat.ReadStored(bytes.Length, row).LiveBytes);
    }

    private RowBatch NewBatch() => new(_engine, _table);

    private LogPosition Highest()
    {
        using RowIterator changes = _engine.Scan(ColumnFamily.Changes, null, fillCache: false);
        changes.SeekToLast();
        if (!changes.IsValid)
        {
            return LogPosition.Zero;
        }

        ReadOnlySpan<byte> key = changes.Key[sizeof(long)..];
        int length = key.Length;
        return _engine.Get<StoredRow?>(ColumnFamily.Entries, key, row => RowFormat.ReadStored(length, row)) is { } header
            ? header.Version
            : throw _engine.Fail("reading", $"the change index names '{Encoding.UTF8.GetString(key)}', which has no entry", isDamage: true);
    }

    // Replaces the counts in `next` by those of the batch, and deletes the rows of batches that are no longer pending.
    // The cache drops the entries before the batch becomes visible.
    private void Write(RowBatch batch, StoreState next, bool always = false)
    {
        StoreState old = State;
        next = batch.WithCounts(next, old);
        if (batch.IsEmpty && next == old && !always)
        {
            return;
        }

        if (next.Pending.Count < old.Pending.Count)
        {
            foreach (Batch dropped in old.Pending.Except(next.Pending))
            {
                batch.DeletePending(dropped);
            }
        }

        WriteMeta(batch, old, next);
        _expiries.Lower(batch.EarliestExpiry);
        _cache.StartChange(batch.Keys);
        try
        {
            batch.Write();
        }
        finally
        {
            _cache.EndChange(batch.Keys);
            _expiries.Written();
        }

        _state = next;
        _directory.MarkWritten(_engine.Sequence);
        _instruments.OnBatchWritten(batch.Bytes);
    }

    // After the engine has written table files, the log gets all rows again. Otherwise one table would have the only copy of the store's id and
    // epochs. No other node has them, so a repair would fail if that table is damaged.
    private void WriteMeta(RowBatch batch, StoreState old, StoreState next)
    {
        if (_manifestLength == _directory.ManifestLength)
        {
            MetaRows.Write(_row, batch.PutMeta, old, next);
        }
        else
        {
            MetaRows.WriteAll(_row, batch.PutMeta, _clusterId, _id, next);
            _manifestLength = _directory.ManifestLength;
        }
    }
}
