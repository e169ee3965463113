using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Storage.Bindings;
using Diststore.Storage.Redo;

namespace Diststore.Storage.Rows;

/// <summary>
/// The rows of the column family <see cref="ColumnFamily.Meta"/>: the store's identity and state.
/// </summary>
internal static class MetaRows
{
    /// <summary>Increase this if the layout of any row changes. Older releases then refuse the store.</summary>
    public const int Format = 12;

    /// <summary>
    /// The oldest format that opens. Format 9 lacks the witness at the end of the view's row, and its file. Formats 9 and
    /// 10 lack the rows that <see cref="Read"/> finds missing, the witness's last flag, patches, and the redo log.
    /// Formats 9 to 11 lack the id of the opening, and have a shorter watermark and a shorter header in the witness's
    /// log.
    /// </summary>
    public const int OldestFormat = 9;

    // The keys of the rows. The strings are part of the format on disk and must not change, even where they differ from
    // the names of the properties. The row Identity has the format number, the cluster's name and the store's id.
    // Candidate is the learner that the primary has asked to add to the in-sync set. Cursor and SyncedThrough are the
    // progress of a learner's unfinished sync.
    public static ReadOnlySpan<byte> Identity => "identity"u8;

    public static ReadOnlySpan<byte> Summary => "point"u8;

    private static ReadOnlySpan<byte> Epochs => "epochs"u8;

    private static ReadOnlySpan<byte> View => "view"u8;

    private static ReadOnlySpan<byte> AppliedAt => "time"u8;
    private static ReadOnlySpan<byte> HistoryBytes => "history"u8;
    private static ReadOnlySpan<byte> NeedsTwoDisks => "two-disks"u8;
    private static ReadOnlySpan<byte> Candidate => "candidate"u8;

    private static ReadOnlySpan<byte> Cursor => "cursor"u8;

    private static ReadOnlySpan<byte> SyncedThrough => "pulled"u8;

    private static ReadOnlySpan<byte> ClusterIdentity => "cluster"u8;

    private static ReadOnlySpan<byte> Groups => "groups"u8;

    private static ReadOnlySpan<byte> Redo => "redo"u8;

    private static ReadOnlySpan<byte> Opening => "opening"u8;

    /// <summary>Stores a row under its key, <paramref name="name"/>.</summary>
    public delegate void Put(ReadOnlySpan<byte> name, ReadOnlySpan<byte> row);

    public static void WriteIdentity(Put put, string clusterId, Guid storeId) =>
        put(Identity, new RowWriter().Int(Format).Text(clusterId).Id(storeId).Written);

    // The format is the first field, so that all releases can read it.
    public static int ReadFormat(ReadOnlySpan<byte> row) => new RowReader(row).Int();

    public static (string ClusterId, Guid StoreId) ReadIdentity(ReadOnlySpan<byte> row)
    {
        var reader = new RowReader(row);
        reader.Int(); // skips the format
        string clusterId = reader.Text()!;
        return (clusterId, reader.Id());
    }

    /// <summary>Writes the identity and the state, without its pending batches.</summary>
    public static void Write(Put put, string clusterId, Guid storeId, StoreState state)
    {
        var row = new RowWriter();
        WriteIdentity(put, clusterId, storeId);
        put(Summary, WriteSummary(row, state).Written);
        put(Epochs, WriteEpochs(row.Clear(), state.Epochs).Written);
        row.Clear();
        Array.ForEach(state.KeyCounts.Values, count => row.Long(count));
        put(Groups, row.Written);
        if (state.AppliedAt is { } appliedAt)
        {
            put(AppliedAt, row.Clear().Long(appliedAt.UtcTicks).Written);
        }

        put(HistoryBytes, row.Clear().Long(state.HistoryBytes).Written);
        put(ClusterIdentity, row.Clear().Id(state.ClusterIdentity).Written);
        WriteView(row.Clear(), state.View);
        put(View, row.Written);
        put(NeedsTwoDisks, row.Clear().Flag(state.View?.NeedsTwoDisks == true).Written);
        WriteMaster(row.Clear().Long(state.CandidateEpoch).Flag(state.Candidate is not null), state.Candidate);
        put(Candidate, row.Written);
        row.Clear().Flag(state.Cursor is not null);
        if (state.Cursor is { } cursor)
        {
            row.Long(cursor.FirstSequence).Text(cursor.After);
        }

        put(Cursor, row.Written);
        row.Clear().Flag(state.SyncedThrough is not null).Position(state.SyncedThrough ?? LogPosition.Zero);
        put(SyncedThrough, row.Written);
    }

    /// <summary>Writes the position of the first record in the redo log that the other rows do not include.</summary>
    public static void WriteRedo(Put put, RedoPosition position) =>
        put(Redo, new RowWriter().Long(position.Generation).Long(position.Records).Written);

    /// <summary>Reads that position. A store without one has had no records.</summary>
    public static RedoPosition ReadRedo(RocksDbHandle db)
    {
        if (db.Get(ColumnFamily.Meta, Redo) is not { } row)
        {
            return default;
        }

        var reader = new RowReader(row);
        return new RedoPosition(reader.Long(), reader.Long());
    }

    /// <summary>Writes the id of the opening that writes the other rows.</summary>
    public static void WriteOpening(Put put, long opening) => put(Opening, new RowWriter().Long(opening).Written);

    /// <summary>Reads that id; 0 if the store has none.</summary>
    public static long ReadOpening(RocksDbHandle db) =>
        db.Get(ColumnFamily.Meta, Opening) is { } row ? new RowReader(row).Long() : 0;

    public static RowWriter WriteEpochs(RowWriter row, EpochHistory epochs)
    {
        row.Int(epochs.Starts.Length);
        foreach (EpochStart start in epochs.Starts)
        {
            row.Long(start.Epoch).Long(start.FirstSequence);
        }

        return row;
    }

    /// <summary>Reads the state without its pending batches.</summary>
    public static StoreState Read(RocksDbHandle db)
    {
        byte[]? Get(ReadOnlySpan<byte> name) => db.Get(ColumnFamily.Meta, name);
        if (Get(Summary) is not { } summaryRow)
        {
            return StoreState.Empty;
        }

        StoreState state = ReadSummary(summaryRow);
        if (Get(Epochs) is { } epochs)
        {
            state = state with { Epochs = ReadEpochs(epochs) };
        }

        if (Get(Groups) is { } groups)
        {
            state = state with { KeyCounts = ReadKeyCounts(groups) };
        }

        if (Get(AppliedAt) is { } time)
        {
            state = state with { AppliedAt = new DateTimeOffset(new RowReader(time).Long(), TimeSpan.Zero) };
        }

        state = state with
        {
            HistoryBytes = Get(HistoryBytes) is { } bytes ? new RowReader(bytes).Long() : CountHistoryBytes(db),
        };
        if (Get(ClusterIdentity) is { } cluster)
        {
            state = state with { ClusterIdentity = new RowReader(cluster).Id() };
        }

        if (Get(View) is { Length: > 0 } view)
        {
            bool needsTwoDisks = Get(NeedsTwoDisks) is { } flag && new RowReader(flag).Flag();
            state = state with
            {
                View = ReadView(view) with { ClusterIdentity = state.ClusterIdentity, NeedsTwoDisks = needsTwoDisks },
            };
        }

        if (Get(Candidate) is { } candidate)
        {
            var reader = new RowReader(candidate);
            state = state with { CandidateEpoch = reader.Long() };
            state = state with { Candidate = reader.Flag() ? ReadMaster(ref reader) : null };
        }

        if (Get(Cursor) is { } cursor)
        {
            state = state with { Cursor = ReadCursor(cursor) };
        }

        if (Get(SyncedThrough) is { } syncedThrough)
        {
            var reader = new RowReader(syncedThrough);
            state = state with { SyncedThrough = reader.Flag() ? reader.Position() : null };
        }

        return state;
    }

    // For a store of format 10. An error only ends the count, because a repair reads the state of damaged stores too.
    private static long CountHistoryBytes(RocksDbHandle db)
    {
        long bytes = 0;
        byte[] prefix = RowFormat.EncodeKey(SystemKeys.HistoryRecordPrefix);
        using Iterator rows = db.Scan(ColumnFamily.Entries, new RocksDbReadOptions());
        for (rows.Seek(prefix); rows.IsValid && rows.Key.StartsWith(prefix); rows.Next())
        {
            bytes += RowFormat.ReadRowMetadata(rows.Key.Length, rows.Row).LiveBytes;
        }

        return bytes;
    }

    public static RowWriter WriteSummary(RowWriter row, StoreState state)
    {
        row.Position(state.Applied)
            .Long(state.CompactedThrough)
            .Flag(state.IsFullySynced)
            .Long(state.HighestEpoch)
            .Id(state.Timeline)
            .Long(state.Entries)
            .Long(state.LocalOnlyEntries)
            .Long(state.LiveBytes)
            .Long(state.LocalBytes);
        WriteIdempotencyRange(row, state.Idempotency);
        WriteIdempotencyRange(row, state.ShortIdempotency);
        return row.Long(state.ShortIdempotencyBytes).Long(state.Digest).Position(state.Last);
    }

    public static StoreState ReadSummary(ReadOnlySpan<byte> row)
    {
        var reader = new RowReader(row);

        // The members are in the order of the row's fields. The last field, the end of the log, is not read here,
        // because StoreState.Last is computed from the pending batches. ReadLogEnd reads that field.
        return StoreState.Empty with
        {
            Applied = reader.Position(),
            CompactedThrough = reader.Long(),
            IsFullySynced = reader.Flag(),
            HighestEpoch = reader.Long(),
            Timeline = reader.Id(),
            Entries = reader.Long(),
            LocalOnlyEntries = reader.Long(),
            LiveBytes = reader.Long(),
            LocalBytes = reader.Long(),
            Idempotency = ReadIdempotencyRange(ref reader),
            ShortIdempotency = ReadIdempotencyRange(ref reader),
            ShortIdempotencyBytes = reader.Long(),
            Digest = reader.Long(),
        };
    }

    /// <summary>
    /// Returns the end of the replicated log as a summary row records it. If the store's pending batches end before
    /// this position, the store has lost batches.
    /// </summary>
    public static LogPosition ReadLogEnd(ReadOnlySpan<byte> summary)
    {
        const int PositionBytes = 2 * sizeof(long);
        ReadOnlySpan<byte> lastField = summary[^PositionBytes..];
        return new RowReader(lastField).Position();
    }

    private static void WriteIdempotencyRange(RowWriter row, IdempotencyRange range) =>
        row.Long(range.Count).Long(range.ExpiredThrough).Long(range.PurgedThrough);

    private static IdempotencyRange ReadIdempotencyRange(ref RowReader reader)
    {
        long count = reader.Long();
        long expiredThrough = reader.Long();
        long purgedThrough = reader.Long();
        return new IdempotencyRange(count, expiredThrough, purgedThrough);
    }

    public static EpochHistory ReadEpochs(ReadOnlySpan<byte> row)
    {
        var reader = new RowReader(row);
        int count = reader.Int();

        // The row may come from a damaged backup. So the count is checked before the array is allocated.
        ArgumentOutOfRangeException.ThrowIfNotEqual(reader.Rest.Length, 2L * sizeof(long) * count, nameof(row));
        var starts = new EpochStart[count];
        for (int i = 0; i < starts.Length; i++)
        {
            long epoch = reader.Long();
            starts[i] = new EpochStart(epoch, reader.Long());
        }

        return new EpochHistory(ImmutableArray.Create(starts));
    }

    private static KeyCounts ReadKeyCounts(ReadOnlySpan<byte> row) =>
        new([.. row.ToArray().Chunk(sizeof(long)).Select(static count => new RowReader(count).Long())]);

    // An empty row means no view. The view's ClusterIdentity and NeedsTwoDisks have rows of their own.
    private static void WriteView(RowWriter row, MasterView? view)
    {
        if (view is not null)
        {
            row.Long(view.Epoch)
                .Id(view.Timeline)
                .Flag(view.OtherInSync)
                .Flag(view.IsForced)
                .Flag(view.IsSplitBrain)
                .Flag(view.Other is not null);
            WriteMaster(row, view.Primary);
            WriteMaster(row, view.Other);
            WriteRestartGraceAndMaintenance(row, view);
            if (view.Witness is { } witness)
            {
                WriteMaster(row, witness.Node);
                WriteMaster(row, witness.Former);
                row.Long(witness.LogId).Flag(witness.IsRecovering).Flag(witness.LacksBase);
            }
        }
    }

    private static MasterView ReadView(ReadOnlySpan<byte> row)
    {
        var reader = new RowReader(row);
        long epoch = reader.Long();
        Guid timeline = reader.Id();
        bool otherInSync = reader.Flag();
        bool isForced = reader.Flag();
        bool isSplitBrain = reader.Flag();
        bool hasOther = reader.Flag();
        MasterId primary = ReadMaster(ref reader);
        MasterId? other = hasOther ? ReadMaster(ref reader) : null;
        var view = new MasterView(epoch, timeline, primary, other, otherInSync, isForced, isSplitBrain);
        view = ReadRestartGraceAndMaintenance(ref reader, view);
        if (reader.Rest.IsEmpty)
        {
            return view;
        }

        var witness = new Witness(ReadMaster(ref reader), ReadMaster(ref reader), reader.Long(), reader.Flag());
        return view with { Witness = witness with { LacksBase = !reader.Rest.IsEmpty && reader.Flag() } };
    }

    private static void WriteRestartGraceAndMaintenance(RowWriter row, MasterView view)
    {
        row.Flag(view.RestartGrace is not null);
        if (view.RestartGrace is { } grace)
        {
            row.Text(grace.Name).Id(grace.StoreId).Position(grace.AppliedThrough).Long(grace.Duration.Ticks);
        }

        Maintenance[] maintenances = [.. Maintenance.All(view.Maintenance)];
        row.Int(maintenances.Length);
        foreach (Maintenance item in maintenances)
        {
            row.Id(item.StoreId).Long(item.Duration.Ticks);
        }
    }

    private static MasterView ReadRestartGraceAndMaintenance(ref RowReader reader, MasterView view)
    {
        bool hasRestartGrace = reader.Flag();
        RestartGrace? grace = hasRestartGrace ? ReadRestartGrace(ref reader) : null;
        var maintenances = new Maintenance[reader.Int()];
        for (int i = 0; i < maintenances.Length; i++)
        {
            maintenances[i] = new Maintenance(reader.Id(), TimeSpan.FromTicks(reader.Long()));
        }

        // Builds the linked list from its end.
        Maintenance? list = null;
        for (int i = maintenances.Length - 1; i >= 0; i--)
        {
            list = maintenances[i] with { Next = list };
        }

        return view with
        {
            RestartGrace = grace,
            Maintenance = list,
        };
    }

    private static RestartGrace ReadRestartGrace(ref RowReader reader)
    {
        string name = reader.Text()!;
        Guid storeId = reader.Id();
        LogPosition appliedThrough = reader.Position();
        TimeSpan duration = TimeSpan.FromTicks(reader.Long());
        return new RestartGrace(name, storeId, appliedThrough, duration);
    }

    private static SyncCursor? ReadCursor(ReadOnlySpan<byte> row)
    {
        var reader = new RowReader(row);
        if (!reader.Flag())
        {
            return null;
        }

        long firstSequence = reader.Long();
        return new SyncCursor(After: reader.Text(), firstSequence);
    }

    // Writes nothing for null. If `master` can be null, the caller first writes a flag that says whether a master
    // follows.
    private static void WriteMaster(RowWriter row, MasterId? master)
    {
        if (master is not null)
        {
            row.Text(master.Name).Id(master.StoreId).Id(master.IncarnationId);
        }
    }

    private static MasterId ReadMaster(ref RowReader reader)
    {
        string name = reader.Text()!;
        Guid store = reader.Id();
        Guid incarnation = reader.Id();
        return new MasterId(name, store, incarnation);
    }
}
