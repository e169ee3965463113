using System.Security.Cryptography;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;
using Diststore.Storage.Recent;
using Diststore.Storage.Repair;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Backups;

/// <summary>Writes an open store to a <see cref="BackupFile"/>, and builds a new store from one. Thread-safe.</summary>
internal sealed class StoreBackup(
    RocksDatabase rocksDb,
    RecentWrites recent,
    DiskThreads threads,
    string ownClusterId,
    TimeProvider time
)
{
    private const int BackupChunkBytes = 1 << 20; // held in memory at once

    public async Task<BackupInfo> WriteAsync(Stream destination, CancellationToken cancellationToken)
    {
        rocksDb.Enter();
        try
        {
            using StoreView view = recent.OpenView();
            StoreState state = view.State;
            if (!state.IsFullySynced || state == StoreState.Empty)
            {
                throw new InvalidOperationException(
                    "there is nothing to back up: the store is empty, or a full sync is in progress"
                );
            }

            using EntryIterator rows = await threads.RunAsync(() => SeekFirstRow(view));
            using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
            var chunk = new RowWriter();
            var madeAt = DateTimeOffset.FromUnixTimeSeconds(time.GetUtcNow().ToUnixTimeSeconds());
            byte[] summary = MetaRows.WriteSummary(new RowWriter(), state).Written.ToArray();
            byte[] epochs = MetaRows.WriteEpochs(new RowWriter(), state.Epochs).Written.ToArray();
            BackupFile.WriteHeader(chunk, madeAt, ownClusterId, summary, epochs);
            long writtenBytes = 0;
            bool hasMore;
            do
            {
                cancellationToken.ThrowIfCancellationRequested();
                hasMore = await threads.RunAsync(() => FillChunk(view, rows, chunk));
                hash.AppendData(chunk.Written);
                await destination.WriteAsync(chunk.Written.ToArray(), cancellationToken);
                writtenBytes += chunk.Written.Length;
                chunk.Clear();
            } while (hasMore);
            byte[] checksum = hash.GetHashAndReset();
            await destination.WriteAsync(checksum, cancellationToken);
            return new BackupInfo(ownClusterId, state.Applied, state.Entries, writtenBytes + checksum.Length, madeAt);
        }
        finally
        {
            rocksDb.Exit();
        }
    }

    /// <summary>
    /// Builds a new store from a backup, in <see cref="QuarantineFolders.RepairedPath"/>. Marks the present store for
    /// quarantine. The next <see cref="DataDirectory.Acquire"/> moves the new store into the data directory. The caller
    /// must already act as the owner of the data directory, see <see cref="OwnerImpersonation"/>.
    /// </summary>
    public static BackupInfo RestoreAsOwner(
        Stream file,
        RocksStoreOptions options,
        string fromCluster,
        Func<Entry, bool>? keeps
    )
    {
        using DataDirectory directory = DataDirectory.AcquireStopped(options.Path);
        var folders = new QuarantineFolders(options.Path);
        bool isRestored = false;
        try
        {
            // The present store will be quarantined, and the number of quarantined stores is limited.
            folders.EnsureRoom();
            using var reader = new BackupFile.Reader(file);
            BackupHeader header = reader.ReadHeader();
            if (header.ClusterId != fromCluster)
            {
                throw new StoreOpenException(
                    StoreOpenProblem.OtherCluster,
                    $"the backup is of the cluster '{header.ClusterId}', not of '{fromCluster}'. "
                        + $"To restore it anyway, add --from-cluster {header.ClusterId}"
                );
            }

            // The folder RepairedPath serves both repairs and restores.
            BackupInfo restored = BuildStore(reader, header, options with { Path = folders.RepairedPath }, keeps);
            folders.MarkRepairedReady();
            if (directory.Files().Count > 0)
            {
                using var quarantine = new Quarantine(options);

                // The replaced store is not opened, so its id and state are unknown.
                quarantine.MarkForQuarantine(QuarantineReason.Replaced, "a backup takes its place");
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

    private static BackupInfo BuildStore(
        BackupFile.Reader reader,
        BackupHeader header,
        RocksStoreOptions options,
        Func<Entry, bool>? keeps
    )
    {
        using DataDirectory directory = DataDirectory.Acquire(options.Path);
        directory.Clear(); // the remains of an earlier attempt
        using var builder = new StoreBuilder(options, directory);
        while (reader.ReadEntry() is { } dated)
        {
            if (keeps is null || keeps(dated.Entry))
            {
                builder.Add(dated);
            }
        }

        // A complete store takes the digest from the backup's header, instead of computing a digest from the written
        // entries. So if the backup lacked entries, the next scrub notices that they are missing.
        StoreState state = keeps is null ? header.State : header.State with { Digest = builder.CountsSoFar.Digest };
        StoreState restored = state.Restored(
            timeline: Guid.NewGuid(),
            options.TimeProvider.GetUtcNow(),
            extraEpochs: RandomNumberGenerator.GetInt32(int.MaxValue),
            cluster: Guid.NewGuid()
        );
        state = builder.Finish(id: Guid.NewGuid(), restored);
        return new BackupInfo(header.ClusterId, state.Applied, state.Entries, reader.Bytes, header.MadeAt);
    }

    private static EntryIterator SeekFirstRow(StoreView view)
    {
        EntryIterator rows = view.ScanEntries();
        try
        {
            rows.Seek([]);
            return rows;
        }
        catch (Exception)
        {
            rows.Dispose();
            throw;
        }
    }

    // Appends entries until the chunk is full. Each entry becomes one row that includes the value. Returns true if more
    // entries may follow. After the last entry, appends the end marker and returns false.
    private bool FillChunk(StoreView view, EntryIterator rows, RowWriter chunk)
    {
        ObjectDisposedException.ThrowIf(rocksDb.IsClosing, typeof(RocksStore));
        var row = new RowWriter();
        while (chunk.Written.Length < BackupChunkBytes)
        {
            if (!rows.IsValid)
            {
                BackupFile.WriteEnd(chunk);
                return false;
            }

            Entry entry = view.ReadCurrent(rows);
            RowFormat.AppendEntryRow(row.Clear(), entry, RowFormat.ReadMark(rows.Row));
            BackupFile.WriteEntry(chunk, rows.Key, row.Written);
            rows.Next();
        }

        return true;
    }
}
