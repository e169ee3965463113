using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

namespace Diststore.Storage;

/// <summary>
/// Builds an intact store from a damaged one and from what other nodes have. The change index of the damaged store has
/// the current version of each key. Only exactly this version is taken from others, so deleted keys do not return.
/// </summary>
internal static class StoreRepair
{
    private const int MaxVersionsPerRequest = 256;

    /// <summary>Writes the repaired store into a folder of its own.</summary>
    /// <param name="open">Opens the damaged store.</param>
    /// <param name="options">The folder of the new store, and its options. An earlier attempt in it is deleted.</param>
    /// <param name="source">Supplies the versions that the damaged store lacks.</param>
    /// <param name="missing">Receives the versions that no node has.</param>
    /// <param name="cancellationToken">Stops the repair.</param>
    /// <exception cref="StoreOpenException">Nothing can be read, or the new store cannot be written.</exception>
    public static async Task<RepairedStore> RunAsync(
        Func<DamagedStore> open,
        RocksStoreOptions options,
        IRepairSource source,
        Action<KeyVersion> missing,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(source);
        ArgumentNullException.ThrowIfNull(missing);
        options.Check();
        try
        {
            using DamagedStore damaged = open();
            using DataDirectory directory = DataDirectory.Acquire(options.Path);
            directory.Clear();
            using var builder = new StoreBuilder(options, directory);
            CopyReadable(damaged, builder, cancellationToken);
            var search = new VersionSearch(damaged, builder, source, missing, options.TimeProvider.GetUtcNow());
            await search.RunAsync(cancellationToken);

            RepairedStore DescribeResult() =>
                damaged.State.Repaired(
                    damaged.Id,
                    newId: Guid.NewGuid(),
                    builder.CountsSoFar,
                    damaged.IsLogIntact,
                    isIndexIntact: search.FoundAll
                );

            RepairedStore repaired = DescribeResult();
            if (!repaired.IsComplete)
            {
                await search.RecoverUnindexedVersionsAsync(cancellationToken);
                repaired = DescribeResult();
            }

            builder.Finish(repaired.Id, repaired.State);
            return repaired;
        }
        catch (Exception e)
            when (e is RocksDbException or StoreFailedException or IOException or UnauthorizedAccessException)
        {
            throw StoreOpenException.Of("the store cannot be repaired", e);
        }
    }

    private static void CopyReadable(DamagedStore damaged, StoreBuilder builder, CancellationToken cancellationToken)
    {
        using ReadableRows rows = damaged.Rows(ColumnFamily.Entries);
        while (rows.MoveNext())
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (damaged.ReadRow(rows.Key, rows.Row) is { } read)
            {
                builder.Put(read.Entry, read.OrderedAt, ExistingRow.None);
            }
        }
    }

    /// <summary>Compares the new store with the change index, and searches the versions that it lacks.</summary>
    private sealed class VersionSearch(
        DamagedStore damaged,
        StoreBuilder builder,
        IRepairSource source,
        Action<KeyVersion> missing,
        DateTimeOffset now
    )
    {
        private readonly List<KeyVersion> _versionsToFetch = [];

        /// <summary>True if the whole change index could be read, and each version was found.</summary>
        public bool FoundAll { get; private set; } = true;

        public async Task RunAsync(CancellationToken cancellationToken)
        {
            using ReadableRows rows = damaged.Rows(ColumnFamily.Changes);
            while (rows.MoveNext())
            {
                cancellationToken.ThrowIfCancellationRequested();
                await EnsureVersionAsync(damaged.ParseIndexKey(rows.Key));
            }

            await FetchQueuedVersionsAsync();
            if (rows.HasGaps)
            {
                FoundAll = false;
            }
        }

        /// <summary>
        /// Searches versions that are missing from the change index itself, because a part of RocksDB's write-ahead log
        /// is lost. The rows of batches that were applied, and the change indexes of other nodes' damaged stores, may
        /// list them. Afterwards, the caller compares digests to see whether any are still missing.
        /// </summary>
        public async Task RecoverUnindexedVersionsAsync(CancellationToken cancellationToken)
        {
            FoundAll = false; // the change index is incomplete, so a tombstone may stay missing unnoticed
            foreach (Entry entry in damaged.AppliedBatches.SelectMany(static batch => batch.Entries))
            {
                await EnsureVersionAsync(new KeyVersion(entry.Key, entry.Version));
            }

            foreach (string node in source.Nodes)
            {
                long after = damaged.State.CompactedThrough;
                while (await source.ReadIndexAsync(node, after) is { Length: > 0 } page)
                {
                    cancellationToken.ThrowIfCancellationRequested();
                    foreach (KeyVersion version in page)
                    {
                        bool isInOwnHistory = damaged.State.Epochs.Contains(version.Version, damaged.State.Applied);
                        if (isInOwnHistory)
                        {
                            await EnsureVersionAsync(version);
                        }
                    }

                    after = page[^1].Version.Sequence;
                }

                await FetchQueuedVersionsAsync();
            }
        }

        // If the new store lacks this version, copies it from the damaged store or queues it for a request to other
        // nodes.
        private async Task EnsureVersionAsync(KeyVersion wanted)
        {
            long copiedSequence = builder.SequenceOf(wanted.Key);
            if (copiedSequence >= wanted.Version.Sequence)
            {
                return;
            }

            if (copiedSequence > 0)
            {
                // The new store has an older version of the key, which reappeared because the damaged store lost the
                // newer row. It must not stay, even if no node has the wanted version.
                builder.Remove(wanted.Key);
            }

            if (damaged.Read(wanted) is { } found)
            {
                builder.Put(found, now);
            }
            else
            {
                _versionsToFetch.Add(wanted);
            }

            if (_versionsToFetch.Count == MaxVersionsPerRequest)
            {
                await FetchQueuedVersionsAsync();
            }
        }

        private async Task FetchQueuedVersionsAsync()
        {
            // The source may answer only the first part of a request.
            int answered = 0;
            while (answered < _versionsToFetch.Count)
            {
                List<KeyVersion> remaining = _versionsToFetch.GetRange(answered, _versionsToFetch.Count - answered);
                IReadOnlyList<Entry?> answers = await source.ReadVersionsAsync(remaining);
                foreach (Entry? answer in answers)
                {
                    PutOrReportMissing(_versionsToFetch[answered], answer);
                    answered++;
                }
            }

            _versionsToFetch.Clear();
        }

        private void PutOrReportMissing(KeyVersion version, Entry? answer)
        {
            if (answer is not null && version.Matches(answer))
            {
                builder.Put(answer, now);
            }
            else
            {
                FoundAll = false;
                missing(version);
            }
        }
    }
}
