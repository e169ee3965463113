using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Backups;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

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
    /// <param name="source">Supplies the versions and batches that the damaged store lacks.</param>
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
            await damaged.FillLogAsync(source, cancellationToken);
            using DataDirectory directory = DataDirectory.Acquire(options.Path);
            directory.Clear();
            using var builder = new StoreBuilder(options, directory);
            CopyReadable(damaged, builder, cancellationToken);
            var search = new VersionSearch(damaged, builder, source, onMissing, options.TimeProvider.GetUtcNow());
            await search.RunAsync(cancellationToken);
            StoreState expected = await search.RedoAsync(cancellationToken);

            RepairedStore DescribeResult() =>
                expected.Repaired(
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

            repaired = repaired with { State = await search.RestorePendingAsync(repaired.State) };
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
                builder.Add(dated);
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

        // The changes that only the redo log has. An earlier version of such a key is needed only as the base of a patch.
        private readonly ILookup<string, LoggedEntry> _redone = damaged
            .RedoneBatches.SelectMany(static batch => batch.Entries)
            .ToLookup(static entry => entry.Key);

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

        /// <summary>Writes the changes that only the redo log has. Returns the state that the new store should have.</summary>
        public async Task<StoreState> RedoAsync(CancellationToken cancellationToken)
        {
            StoreState before = builder.CountsSoFar;
            foreach (IGrouping<string, LoggedEntry> changes in _redone)
            {
                cancellationToken.ThrowIfCancellationRequested();
                Entry? copied = builder.Read(changes.Key);
                if (copied?.Version.Sequence >= changes.Last().Version.Sequence)
                {
                    continue; // the newest state was unreadable, and an older one names records that were folded
                }

                if (LoggedEntry.Restore(copied, changes) is { } restored)
                {
                    builder.Put(restored, now);
                }
                else
                {
                    await EnsureVersionAsync(new KeyVersion(changes.Key, changes.Last().Version));
                }
            }

            await FetchQueuedVersionsAsync();

            // The log has no counts of idempotency records, but has each of its records whole.
            (StoreState state, StoreState after) = (damaged.State, builder.CountsSoFar);
            long records = state.Idempotency.Count + after.Idempotency.Count - before.Idempotency.Count;
            long shortRecords =
                state.ShortIdempotency.Count + after.ShortIdempotency.Count - before.ShortIdempotency.Count;
            return state with
            {
                Idempotency = state.Idempotency with { Count = records },
                ShortIdempotency = state.ShortIdempotency with { Count = shortRecords },
            };
        }

        /// <summary>
        /// Returns a state whose pending batches can be applied. A patch without its base gives way to the version from
        /// another node. If none has it, the key stays missing.
        /// </summary>
        public async Task<StoreState> RestorePendingAsync(StoreState state)
        {
            Dictionary<string, long> sequences = [];
            List<Batch> batches = [];
            foreach (Batch batch in state.Pending)
            {
                LoggedEntry[] entries = [.. batch.Entries];
                for (int i = 0; i < entries.Length; i++)
                {
                    (string key, LogPosition version) = (entries[i].Key, entries[i].Version);
                    long former = sequences.TryGetValue(key, out long pending) ? pending : builder.SequenceOf(key);
                    if (entries[i].Patch is { } patch && ValuePatch.BaseOf(patch) != former)
                    {
                        var wanted = new KeyVersion(key, version);
                        Entry? found = (await source.ReadVersionsAsync([wanted]))[0];
                        entries[i] = wanted.Matches(found)
                            ? found!
                            : new Entry(key, Value: null, Format: default, version);
                    }

                    sequences[key] = entries[i].IsTombstone ? 0 : version.Sequence;
                }

                batches.Add(batch with { Entries = [.. entries] });
            }

            return state with
            {
                Pending = [.. batches],
            };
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
            foreach (LoggedEntry entry in damaged.AppliedBatches.SelectMany(static batch => batch.Entries))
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
            else if (!_redone[version.Key].Any(change => change.Version > version.Version))
            {
                FoundAll = false;
                onMissing(version);
            }
        }
    }
}
