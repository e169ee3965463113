using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

namespace Diststore.Storage;

/// <summary>
/// Builds a whole store from a damaged one and from what other nodes have. The change index of the damaged store has
/// the current version of each key. Only exactly this version is taken from others, so deleted keys do not return.
/// </summary>
internal static class StoreRepair
{
    private const int MaxWanted = 256; // versions that are asked for at once

    /// <summary>Writes the repaired store into a folder of its own.</summary>
    /// <param name="open">Opens the damaged store.</param>
    /// <param name="options">The folder of the new store, and its options. An earlier attempt in it is deleted.</param>
    /// <param name="source">Has what the damaged store lacks.</param>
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
            var search = new Search(damaged, builder, source, missing, options.TimeProvider.GetUtcNow());
            await search.RunAsync(cancellationToken);
            RepairedStore Describe() =>
                damaged.State.Repaired(
                    damaged.Id,
                    Guid.NewGuid(),
                    builder.Counted,
                    damaged.IsLogIntact,
                    isIndexIntact: search.FoundAll
                );
            RepairedStore repaired = Describe();
            if (!repaired.IsComplete)
            {
                await search.FillHolesAsync(cancellationToken);
                repaired = Describe();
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
    private sealed class Search(
        DamagedStore damaged,
        StoreBuilder builder,
        IRepairSource source,
        Action<KeyVersion> missing,
        DateTimeOffset now
    )
    {
        private readonly List<KeyVersion> _wanted = [];

        /// <summary>Whether the index was read as a whole, and each version was found.</summary>
        public bool FoundAll { get; private set; } = true;

        public async Task RunAsync(CancellationToken cancellationToken)
        {
            using ReadableRows rows = damaged.Rows(ColumnFamily.Changes);
            while (rows.MoveNext())
            {
                cancellationToken.ThrowIfCancellationRequested();
                await CompareAsync(damaged.ReadVersion(rows.Key));
            }

            await AskAsync();
            FoundAll &= !rows.HasGaps;
        }

        /// <summary>
        /// Searches versions that the change index lacks, too, because the log has a hole. Other damaged stores may
        /// have them in their indexes. The digest shows whether any are still missing.
        /// </summary>
        public async Task FillHolesAsync(CancellationToken cancellationToken)
        {
            FoundAll = false;
            foreach (Entry entry in damaged.Overtaken.SelectMany(static batch => batch.Entries))
            {
                await CompareAsync(new KeyVersion(entry.Key, entry.Version));
            }

            foreach (string node in source.Nodes)
            {
                long after = damaged.State.CompactedThrough;
                while (await source.ReadIndexAsync(node, after) is { Length: > 0 } page)
                {
                    cancellationToken.ThrowIfCancellationRequested();
                    foreach (
                        KeyVersion version in page.Where(row =>
                            damaged.State.Epochs.Contains(row.Version, damaged.State.Applied)
                        )
                    )
                    {
                        await CompareAsync(version);
                    }

                    after = page[^1].Version.Sequence;
                }

                await AskAsync();
            }
        }

        private async Task CompareAsync(KeyVersion version)
        {
            long sequence = builder.SequenceOf(version.Key);
            if (sequence >= version.Version.Sequence)
            {
                return;
            }

            if (sequence > 0)
            {
                builder.Remove(version.Key); // the store has lost the newer row
            }

            if (damaged.Read(version) is { } skipped)
            {
                builder.Put(skipped, now);
            }
            else
            {
                _wanted.Add(version);
            }

            if (_wanted.Count == MaxWanted)
            {
                await AskAsync();
            }
        }

        private async Task AskAsync()
        {
            for (int asked = 0; asked < _wanted.Count; )
            {
                IReadOnlyList<Entry?> answers = await source.ReadVersionsAsync(
                    _wanted.GetRange(asked, _wanted.Count - asked)
                );
                foreach (Entry? answer in answers)
                {
                    Take(_wanted[asked++], answer);
                }
            }

            _wanted.Clear();
        }

        private void Take(KeyVersion version, Entry? answer)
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
