using System.Security.Cryptography;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

namespace Diststore.Storage;

/// <summary>Writes an open store to a <see cref="BackupFile"/>, and builds a new store from one. Thread-safe.</summary>
internal sealed class StoreBackup(Engine engine, EntryRows entries, ReadThreads threads, string ownClusterId)
{
    private const int BackupChunkBytes = 1 << 20; // held in memory at once

    public async Task<BackupInfo> WriteAsync(Stream destination, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(destination);
        engine.Enter();
        try
        {
            using Snapshot snapshot = engine.Snapshot();
            using RowIterator rows = engine.Scan(ColumnFamily.Entries, snapshot, fillCache: false);
            using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
            var chunk = new RowWriter();
            EngineReadOptions options = new EngineReadOptions()
                .SetVerifyChecksums(true)
                .SetFillCache(false)
                .SetSnapshot(snapshot);
            StoreState state = await threads.RunAsync(() => StartBackup(snapshot, rows, chunk));
            long bytes = 0;
            bool more;
            do
            {
                cancellationToken.ThrowIfCancellationRequested();
                more = await threads.RunAsync(() => FillChunk(rows, chunk, options));
                hash.AppendData(chunk.Written);
                await destination.WriteAsync(chunk.Written.ToArray(), cancellationToken);
                bytes += chunk.Written.Length;
                chunk.Clear();
            } while (more);
            byte[] checksum = hash.GetHashAndReset();
            await destination.WriteAsync(checksum, cancellationToken);
            return new BackupInfo(ownClusterId, state.Applied, state.Entries, bytes + checksum.Length);
        }
        finally
        {
            engine.Exit();
        }
    }

    public static BackupInfo RestoreAsOwner(Stream file, RocksStoreOptions options)
    {
        using DataDirectory directory = DataDirectory.AcquireStopped(options.Path);
        var folders = new QuarantineFolders(options.Path);
        bool isRestored = false;
        try
        {
            folders.EnsureRoom();
            long start = file.Position;
            (string clusterId, _, _) = BackupFile.Check(file);
            if (clusterId != options.ClusterId)
            {
                throw new StoreOpenException(
                    StoreOpenProblem.OtherCluster,
                    $"the backup is of the cluster '{clusterId}', not of '{options.ClusterId}'"
                );
            }

            file.Position = start;
            BackupInfo restored = Build(file, options with { Path = folders.RepairedPath });
            folders.UseRepaired();
            if (directory.Files().Count > 0)
            {
                using var kept = new Quarantine(options);
                kept.Keep(QuarantineReason.Replaced, "a backup takes its place", Guid.Empty, StoreState.Empty);
            }

            isRestored = true;
            return restored;
        }
        catch (InvalidDataException e)
        {
            throw new StoreOpenException(StoreOpenProblem.Corrupt, $"the file cannot be restored: {e.Message}", e);
        }
        catch (Exception e)
            when (e is RocksDbException or StoreFailedException or IOException or UnauthorizedAccessException)
        {
            throw new StoreOpenException(
                StoreOpenProblem.Unusable,
                $"the data directory {options.Path} cannot be written to: {e.Message}",
                e
            );
        }
        finally
        {
            if (!isRestored)
            {
                folders.DiscardRepaired();
            }
        }
    }

    private static BackupInfo Build(Stream file, RocksStoreOptions options)
    {
        using DataDirectory directory = DataDirectory.Acquire(options.Path);
        directory.Clear(); // the remains of an earlier attempt
        using var reader = new BackupFile.Reader(file);
        (string clusterId, StoreState state) = reader.ReadHead();
        using var builder = new StoreBuilder(options, directory);
        while (reader.ReadEntry() is { } read)
        {
            builder.Put(read.Entry, read.OrderedAt, ExistingRow.None);
        }

        // The digest stays that of the backed-up store. So a scrub finds whether the backup had all its entries.
        state = builder.Finish(
            Guid.NewGuid(),
            state.Restored(Guid.NewGuid(), RandomNumberGenerator.GetInt32(int.MaxValue), Guid.NewGuid())
        );
        return new BackupInfo(clusterId, state.Applied, state.Entries, file.Position);
    }

    private StoreState StartBackup(Snapshot snapshot, RowIterator rows, RowWriter chunk)
    {
        EngineReadOptions options = new EngineReadOptions().SetVerifyChecksums(true).SetSnapshot(snapshot);
        byte[]? summary = engine.Get(ColumnFamily.Meta, MetaRows.Summary, options);
        StoreState state = summary is null ? StoreState.Empty : MetaRows.ReadSummary(summary);
        if (summary is null || !state.IsFullySynced)
        {
            throw new InvalidOperationException(
                "there is nothing to back up: the store is empty, or a full sync is in progress"
            );
        }

        byte[] epochs = engine.Get(ColumnFamily.Meta, MetaRows.Epochs, options)
            ?? new RowWriter().Int(0).Written.ToArray();
        BackupFile.WriteHead(chunk, ownClusterId, summary, epochs);
        rows.Seek([]);
        return state;
    }

    // Writes each entry as one row that includes its value.
    private bool FillChunk(RowIterator rows, RowWriter chunk, EngineReadOptions options)
    {
        ObjectDisposedException.ThrowIf(engine.IsClosing, typeof(RocksStore));
        var row = new RowWriter();
        for (; chunk.Written.Length < BackupChunkBytes; rows.Next())
        {
            if (!rows.IsValid)
            {
                BackupFile.WriteEnd(chunk);
                return false;
            }

            Entry entry = entries.Read(RowFormat.Text(rows.Key), rows.Key, rows.Row, options);
            BackupFile.WriteEntry(
                chunk,
                rows.Key,
                RowFormat.Entry(row.Clear(), entry, RowFormat.Mark(rows.Row)).Written
            );
        }

        return true;
    }
}
