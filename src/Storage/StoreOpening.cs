using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;
using Diststore.Storage.Redo;
using Diststore.Storage.Rows;

namespace Diststore.Storage;

/// <summary>What was read from disk.</summary>
/// <param name="Id">The store's id.</param>
/// <param name="StoredPending">The pending batches that RocksDB has.</param>
/// <param name="Redone">The state with the redo log.</param>
/// <param name="Format">The format.</param>
internal sealed record OpenedStore(Guid Id, ImmutableList<Batch> StoredPending, RedoneState Redone, int Format)
{
    /// <summary>The id of this opening; 0 if the store is only read.</summary>
    public long Opening { get; init; }
}

/// <summary>
/// Opens a store in two steps. <see cref="CheckFolder"/> only reads, and checks that the store belongs to this cluster
/// and is intact. <see cref="Open"/> opens the store for writing. That step changes files, because RocksDB replays the
/// write-ahead log into table files.
/// </summary>
internal static class StoreOpening
{
    /// <summary>Checks the folder without changing it. Returns true if a new store has to be created.</summary>
    /// <param name="options">The store's options.</param>
    /// <param name="directory">The locked folder.</param>
    /// <param name="isSalvage">True to accept a store whose watermark the operator has deleted.</param>
    /// <exception cref="StoreOpenException">The existing store must not be opened.</exception>
    public static bool CheckFolder(RocksStoreOptions options, DataDirectory directory, bool isSalvage = false)
    {
        string path = options.Path;
        if (directory.Damage is { } damage)
        {
            throw Damaged(path, damage);
        }

        if (!directory.HasCurrentFile)
        {
            if (directory.HasWatermarkOrDataFiles)
            {
                throw Damaged(path, "its file CURRENT is missing");
            }

            return true;
        }

        // The watermark file records which sequence RocksDB had reached, or 0.
        DurableWatermark watermark = ReadWatermark(path, directory);
        bool mayBeNew = watermark.Sequence == 0 && !directory.HasMoreDataThanNewStore;
        if (mayBeNew && !ReadOrThrow(path, () => RocksDbHandle.HasAllFamilies(path)))
        {
            return true; // the creation of the store was interrupted
        }

        if (watermark.IsManifestCut)
        {
            throw new StoreOpenException(
                StoreOpenProblem.Truncated,
                $"the manifest in the data directory {path} was cut off"
            );
        }

        using RocksDbHandle db = OpenForCheck(options);
        byte[]? identityRow = ReadOrThrow(path, () => db.Get(ColumnFamily.Meta, MetaRows.Identity));
        if (identityRow is null)
        {
            if (db.Sequence == 0 && mayBeNew)
            {
                return true; // the creation of the store was interrupted before the first write
            }

            throw Damaged(path, "its identity is missing, as after an interrupted restore");
        }

        CheckFormat(path, identityRow);
        string cluster = ReadOrThrow(path, () => MetaRows.ReadIdentity(identityRow)).ClusterId;
        if (cluster != options.ClusterId)
        {
            throw new StoreOpenException(
                StoreOpenProblem.OtherCluster,
                $"the data directory {path} belongs to the cluster '{cluster}', not to '{options.ClusterId}'"
            );
        }

        CheckLogs(db, path, watermark);
        if (!isSalvage && ReadOrThrow(path, () => FindWatermarkFault(db, path, watermark)) is { } fault)
        {
            throw Damaged(path, fault);
        }

        return false;
    }

    /// <summary>Returns why the watermark cannot show that the store is complete; null if it can.</summary>
    public static string? FindWatermarkFault(RocksDbHandle db, string path, DurableWatermark watermark)
    {
        if (!watermark.IsWhole)
        {
            // The watermark is on the disk before the first fold. Formats 9 and 10 had neither folds nor a whole one.
            bool hasFolded = MetaRows.ReadRedo(db) != default || RedoLog.Exists(path);
            return hasFolded
                ? $"its file {WatermarkFile.Name} is missing or unreadable, so lost writes would go unnoticed"
                : null;
        }

        // RocksDB replays each later log that it finds in the folder, even if the logs in between are gone.
        long opening = MetaRows.ReadOpening(db);
        return opening == watermark.Opening || opening == watermark.FormerOpening
            ? null
            : "its files are from different times, as after an archive was unpacked into a folder that was not empty";
    }

    private static void CheckLogs(RocksDbHandle db, string path, DurableWatermark watermark)
    {
        if (db.Sequence < watermark.Sequence)
        {
            throw new StoreOpenException(
                StoreOpenProblem.Truncated,
                $"the log in the data directory {path} was cut off or is damaged: "
                    + $"only {db.Sequence} of its {watermark.Sequence} records can be read"
            );
        }

        RedoPosition start = ReadOrThrow(path, () => MetaRows.ReadRedo(db));
        (long readable, long synced) = RedoLog.Count(path, start, watermark);
        if (readable < synced)
        {
            throw new StoreOpenException(
                StoreOpenProblem.Truncated,
                $"the redo log (diststore.redo.*) in the data directory {path} is missing, cut off or damaged: "
                    + $"only {readable - start.Records} of at least {synced - start.Records} records can be read"
            );
        }
    }

    /// <summary>Opens the store for writing, and creates it if it is new. An older format is upgraded.</summary>
    public static (RocksDbHandle Db, OpenedStore Opened) Open(
        RocksStoreOptions options,
        DataDirectory directory,
        bool isNew
    )
    {
        DurableWatermark watermark = ReadWatermark(options.Path, directory);
        directory.UnshareFiles();
        RocksDbHandle db = OpenDatabase(options, isReadOnly: false);
        try
        {
            if (isNew)
            {
                WriteIdentity(db, options, Guid.NewGuid());
            }

            OpenedStore opened = ReadOrThrow(options.Path, () => Load(db, options.Path, watermark));
            if (opened.Format != MetaRows.Format)
            {
                WriteIdentity(db, options, opened.Id);
            }

            // The numbers of the redo log hold until that log is replayed.
            long former = ReadOrThrow(options.Path, () => MetaRows.ReadOpening(db));
            long opening = RedoLog.DrawOpening();
            directory.Watermark.Open(
                watermark with
                {
                    Sequence = db.Sequence,
                    Opening = opening,
                    FormerOpening = former,
                }
            );
            return (db, opened with { Opening = opening });
        }
        catch (Exception)
        {
            db.Dispose();
            throw;
        }
    }

    /// <summary>Reads the state of an existing store without changing it.</summary>
    public static StoreState ReadState(RocksStoreOptions options, DataDirectory directory)
    {
        using RocksDbHandle db = OpenDatabase(options, isReadOnly: true);
        return ReadOrThrow(options.Path, () =>
            Load(db, options.Path, ReadWatermark(options.Path, directory))
        ).Redone.Last;
    }

    private static void WriteIdentity(RocksDbHandle db, RocksStoreOptions options, Guid storeId)
    {
        using var batch = new WriteBatch();
        void Put(ReadOnlySpan<byte> name, ReadOnlySpan<byte> row) => batch.Put(db[ColumnFamily.Meta], name, row);
        MetaRows.WriteIdentity(Put, options.ClusterId, storeId);
        try
        {
            db.WriteAndFsync(batch);
        }
        catch (RocksDbException e)
        {
            throw ToOpenException(options.Path, e);
        }
    }

    /// <summary>Reads a store with its redo log.</summary>
    public static OpenedStore Load(RocksDbHandle db, string path, DurableWatermark watermark)
    {
        byte[]? identity = db.Get(ColumnFamily.Meta, MetaRows.Identity);
        Guid id = MetaRows.ReadIdentity(identity).StoreId;
        StoreState state = MetaRows.Read(db);
        ImmutableList<Batch>.Builder pending = ImmutableList.CreateBuilder<Batch>();
        using Iterator rows = db.Scan(ColumnFamily.Pending, new RocksDbReadOptions());
        for (rows.Seek([]); rows.IsValid; rows.Next())
        {
            pending.Add(RowFormat.ReadBatch(rows.Row));
        }

        RocksDbException.ThrowIf(rows.TakeError());
        LogPosition last = state.Applied;
        foreach (Batch batch in pending)
        {
            if (batch.Before != last)
            {
                throw new InvalidDataException($"the pending batch {batch.Last} does not follow {last}");
            }

            last = batch.Last;
        }

        state = state with { Pending = pending.ToImmutable() };
        RedoPosition start = MetaRows.ReadRedo(db);
        IEnumerable<RedoRecord> records = RedoLog.Read(path, start).Select(RedoRecord.Read);
        RedoneState redone = RedoneState.Of(state, start.Records, records, watermark.Applied);
        return redone.HasGap
            ? throw new InvalidDataException($"the batches of the redo log do not follow {last}")
            : new OpenedStore(id, state.Pending, redone, MetaRows.ReadFormat(identity));
    }

    // A store of another format can lack a family. It must be refused, and not be quarantined as damaged.
    private static RocksDbHandle OpenForCheck(RocksStoreOptions options)
    {
        try
        {
            return OpenDatabase(options, isReadOnly: true);
        }
        catch (StoreOpenException exception) when (exception.Problem == StoreOpenProblem.Corrupt)
        {
            using RocksDbHandle meta = ReadOrThrow(options.Path, () =>
                RocksDbHandle.OpenMeta(options.Path, options.BlockCacheBytes)
            );
            if (ReadOrThrow(options.Path, () => meta.Get(ColumnFamily.Meta, MetaRows.Identity)) is { } identityRow)
            {
                CheckFormat(options.Path, identityRow);
            }

            throw;
        }
    }

    private static void CheckFormat(string path, byte[] identityRow)
    {
        int format = ReadOrThrow(path, () => MetaRows.ReadFormat(identityRow));
        if (format is < MetaRows.OldestFormat or > MetaRows.Format)
        {
            throw new StoreOpenException(
                StoreOpenProblem.OtherFormat,
                $"the data directory {path} was written by another release "
                    + $"(format {format}, this one reads {MetaRows.OldestFormat} to {MetaRows.Format})"
            );
        }
    }

    private static RocksDbHandle OpenDatabase(RocksStoreOptions options, bool isReadOnly)
    {
        try
        {
            return RocksDbHandle.Open(options.Path, options.BlockCacheBytes, isReadOnly);
        }
        catch (RocksDbException e)
        {
            throw ToOpenException(options.Path, e);
        }
    }

    private static DurableWatermark ReadWatermark(string path, DataDirectory directory)
    {
        try
        {
            return directory.Watermark.Read();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw StoreOpenException.Of($"the data directory {path} cannot be read", e);
        }
    }

    // Runs a read, and turns its errors into a StoreOpenException.
    private static T ReadOrThrow<T>(string path, Func<T> read)
    {
        try
        {
            return read();
        }
        catch (RocksDbException e)
        {
            throw ToOpenException(path, e);
        }
        catch (Exception e) when (RowFormat.IsDamage(e))
        {
            throw Damaged(path, e.Message, e);
        }
    }

    private static StoreOpenException ToOpenException(string path, RocksDbException e)
    {
        if (IsLocked(e.Message))
        {
            return StoreOpenException.InUse(path, e);
        }

        if (IsDamage(e.Message))
        {
            return Damaged(path, e.Message, e);
        }

        bool isDiskFull = RocksDbException.IsDiskFull(e.Message);
        StoreOpenProblem problem = isDiskFull ? StoreOpenProblem.DiskFull : StoreOpenProblem.Unusable;
        return new StoreOpenException(problem, $"the data directory {path} cannot be opened: {e.Message}", e);
    }

    // RocksDB's message includes the path of the data directory, and a path can contain any text. So this method
    // compares only the start and the end of the message.
    private static bool IsLocked(string message)
    {
        bool isLockedByOther =
            message.StartsWith("IO error: While lock file: ", StringComparison.Ordinal)
            && message.EndsWith(": Resource temporarily unavailable", StringComparison.Ordinal);
        bool isLockedHere = message.StartsWith("IO error: lock hold by current process", StringComparison.Ordinal);
        return isLockedByOther || isLockedHere;
    }

    // "No such file" counts as damage, because RocksDB reports a missing table file as an I/O error with that text.
    private static bool IsDamage(string message) =>
        message.StartsWith("Corruption", StringComparison.Ordinal)
        || message.StartsWith("Invalid argument", StringComparison.Ordinal)
        || message.Contains("No such file");

    public static StoreOpenException Damaged(string path, string reason, Exception? inner = null) =>
        new(StoreOpenProblem.Corrupt, $"the store in the data directory {path} is damaged: {reason}", inner);
}
