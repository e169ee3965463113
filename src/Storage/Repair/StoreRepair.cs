using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Backups;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Repair;

/// <summary>
/// Builds an intact store from a damaged one and from the entries of other nodes. The change index of the damaged store
/// names the current version of each key. The repair accepts only that version from other nodes, so deleted keys do not
/// return.
/// </summary>
internal static class StoreRepair
{
    private const int MaxVersionsPerRequest = 256;

    /// <summary>Writes the repaired store into a folder of its own.</summary>
    /// <param name="open">Opens the damaged store.</param>
    /// <param name="options">
    /// The options of the new store. Any earlier attempt in the store's folder is deleted.
    /// </param>
    /// <param name="source">Supplies the versions that the damaged store lacks.</param>
    /// <param name="onMissing">Receives the versions that no node has.</param>
    /// <param name="cancellationToken">Stops the repair.</param>
    /// <exception cref="StoreOpenException">Nothing can be read, or the new store cannot be written.</exception>
    public static async Task<RepairedStore> RunAsync(
        Func<DamagedStore> open,
        RocksStoreOptions options,
        IRepairSource source,
        Action<KeyVersion> onMissing,
        CancellationToken cancellationToken = default
    )
    {
        options.Check();
        try
        {
            using DamagedStore damaged = open();
            using DataDirectory directory = DataDirectory.Acquire(options.Path);
            directory.Clear();
            using var builder = new StoreBuilder(options, directory);
            CopyReadable(damaged, builder, cancellationToken);
            var search = new VersionSearch(damaged, builder, source, onMissing, options.TimeProvider.GetUtcNow());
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
            if (damaged.ReadRow(rows.Key, rows.Row) is { } dated)
            {
                builder.Put(dated.Entry, dated.OrderedAt, ExistingRow.None);
            }
        }
    }

    /// <summary>
    /// Compares the new store with the damaged store's change index, and fetches the versions that the new store lacks.
    /// </summary>
    private sealed class VersionSearch(
        DamagedStore damaged,
        StoreBuilder builder,
        IRepairSource source,
        Action<KeyVersion> onMissing,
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
        /// Looks for versions that the change index itself lacks, because a part of RocksDB's write-ahead log is lost.
        /// Two places may still list such versions: <see cref="DamagedStore.AppliedBatches"/>, and the change indexes
        /// of other nodes' damaged stores. Afterwards, <c>StoreState.Repaired</c> compares digests to see whether
        /// entries are still missing.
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
                        bool isInOwnTimeline = damaged.State.Epochs.Contains(version.Version, damaged.State.Applied);
                        if (isInOwnTimeline)
                        {
                            await EnsureVersionAsync(version);
                        }
                    }

                    after = page[^1].Version.Sequence;
                }

                await FetchQueuedVersionsAsync();
            }
        }

        // If the new store lacks the wanted version, copies that version from the damaged store. If the damaged store
        // lacks the version too, queues a request to other nodes.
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
                // newer row. The older version must not stay, even if no node has the wanted version.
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
                onMissing(version);
            }
        }
    }
}
