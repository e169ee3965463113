using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>Configures RocksDB so that its memory is bounded for any number of keys.</summary>
internal static class RocksDbOptions
{
    /// <summary>The number of RocksDB's own compactions that can run at the same time.</summary>
    public const int MaxCompactions = 2;

    // Values of enums in RocksDB's C header, c.h.
    private const int PointInTimeRecovery = 2;
    private const int WarnLevel = 2;
    private const int TwoLevelIndex = 2;
    private const int NoCompression = 0;
    private const int Lz4 = 4;

    private const uint MiB = 1 << 20;
    private const long MaxFileBytes = 64 * MiB; // RocksDB's default
    private const long MaxBaseLevelBytes = 256 * MiB; // RocksDB's default
    private const int MinFilesPerCompaction = 8;
    private const int MaxOpenFiles = 512;
    private const double UnflushedBloomRatio = 0.02; // size of the Bloom filter, as a share of the write buffer

    // The number of new table files of the change index that RocksDB compacts at once. A learner's full sync writes
    // entries in key order, so each new file has sequences from the whole range and overlaps all others. Compacting
    // fewer at once would rewrite most rows many times. Keep this number below 20, because RocksDB slows down writes at
    // 20 new files.
    private const int ChangeFilesPerCompaction = 16;

    private const int DeletionWindowRows = 8192;

    // Of an index or a filter. A partition must hold several of the longest keys, because it begins with a whole key.
    private const uint PartitionBytes = 32 << 10;
    private const int IndexKeysPerWholeKey = 16; // the others are stored without the prefix of their predecessor
    private const int BloomBitsPerKey = 10; // about 1 % false positives

    /// <summary>The names of the column families on disk, indexed by <see cref="ColumnFamily"/>.</summary>
    public static readonly string[] Names =
    [
        "default",
        "entries",
        "changes",
        "pending",
        "tombstones",
        "local",
        "expiries",
        "values",
        "lengths",
    ];

    /// <summary>Returns the options of the whole database.</summary>
    public static DatabaseOptions Database(DiskBudget? budget = null)
    {
        budget ??= new DiskBudget(diskBytes: long.MaxValue, blockCacheBytes: 0);
        var options = new DatabaseOptions();
        nint handle = options.Handle;
        Native.rocksdb_options_set_create_if_missing(handle, 1);
        Native.rocksdb_options_set_create_missing_column_families(handle, 1);
        Native.rocksdb_options_set_paranoid_checks(handle, 1);
        Native.rocksdb_options_set_allow_concurrent_memtable_write(handle, 0); // only one thread writes

        // At its start, RocksDB silently drops an incomplete end of the WAL. To detect a loss of fsynced writes,
        // StoreOpening.CheckFolder compares the WAL with the WatermarkFile.
        Native.rocksdb_options_set_wal_recovery_mode(handle, PointInTimeRecovery);

        // RocksDB records the length of each finished WAL file in the manifest, the list of the database's files. The
        // database then does not open if such a WAL file is missing or too short. The manifest does not list the newest
        // WAL file; the watermark file covers that one.
        Native.rocksdb_options_set_track_and_verify_wals_in_manifest(handle, 1);
        Native.rocksdb_options_set_max_open_files(handle, MaxOpenFiles);
        Native.rocksdb_options_set_max_total_wal_size(handle, (ulong)budget.LogBytes); // limits the replay at a start
        Native.rocksdb_options_set_db_write_buffer_size(handle, (nuint)budget.WriteBufferBytes);
        Native.rocksdb_options_set_max_background_compactions(handle, MaxCompactions);
        Native.rocksdb_options_set_max_background_flushes(handle, 1);
        Native.rocksdb_options_set_bytes_per_sync(handle, MiB);

        // These four settings concern RocksDB's text log, the file LOG.
        Native.rocksdb_options_set_info_log_level(handle, WarnLevel);
        Native.rocksdb_options_set_max_log_file_size(handle, MiB);
        Native.rocksdb_options_set_keep_log_file_num(handle, 2);
        Native.rocksdb_options_set_stats_dump_period_sec(handle, 0);
        return options;
    }

    /// <summary>Returns the options of each family. All families share one block cache.</summary>
    public static DatabaseOptions[] Families(
        IEnumerable<ColumnFamily> families,
        long blockCacheBytes,
        DiskBudget budget
    )
    {
        nint cache = Native.rocksdb_cache_create_lru((nuint)blockCacheBytes);
        DatabaseOptions[] options = [.. families.Select(family => FamilyOptions(family, cache, budget))];
        Native.rocksdb_cache_destroy(cache); // releases only this reference; the options keep the cache alive
        return options;
    }

    private static DatabaseOptions FamilyOptions(ColumnFamily family, nint cache, DiskBudget budget)
    {
        var options = new DatabaseOptions();
        nint handle = options.Handle;
        SetTableOptions(handle, cache);
        if (family == ColumnFamily.Entries)
        {
            // Each write looks up the key's old row, which is usually not in the write buffer. A Bloom filter saves the
            // search of that buffer.
            Native.rocksdb_options_set_memtable_prefix_bloom_size_ratio(handle, UnflushedBloomRatio);
            Native.rocksdb_options_set_memtable_whole_key_filtering(handle, 1);
        }

        if (family == ColumnFamily.Changes)
        {
            // Each overwrite deletes a row here. Compacting because of deletions would rewrite the index all the time.
            Native.rocksdb_options_set_level0_file_num_compaction_trigger(handle, ChangeFilesPerCompaction);
        }
        else
        {
            // A scan has to step over each deleted row that is not yet compacted. So RocksDB compacts a file early if
            // deletions are half of the file's rows, or half of any DeletionWindowRows consecutive rows.
            Native.rocksdb_options_add_compact_on_deletion_collector_factory_del_ratio(
                handle,
                windowRows: DeletionWindowRows,
                deletions: DeletionWindowRows / 2,
                ratio: 0.5
            );
        }

        // Compression does not pay for pending batches, which are deleted soon, or for the change index, which has only
        // keys.
        bool isCompressed = family is not (ColumnFamily.Pending or ColumnFamily.Changes);
        Native.rocksdb_options_set_compression(handle, isCompressed ? Lz4 : NoCompression);
        Native.rocksdb_options_set_level_compaction_dynamic_level_bytes(handle, 1);
        Native.rocksdb_options_set_write_buffer_size(handle, (nuint)WriteBufferBytesOf(family, budget));
        Native.rocksdb_options_set_max_write_buffer_number(handle, 3);

        // A compaction of the newly flushed files rewrites the whole base level, so that level is limited too.
        long fileBytes = Math.Min(MaxFileBytes, budget.CompactionBytes / MinFilesPerCompaction);
        long baseLevelBytes = Math.Min(MaxBaseLevelBytes, budget.CompactionBytes);
        Native.rocksdb_options_set_max_compaction_bytes(handle, (ulong)budget.CompactionBytes);
        Native.rocksdb_options_set_target_file_size_base(handle, (ulong)fileBytes);
        Native.rocksdb_options_set_max_bytes_for_level_base(handle, (ulong)baseLevelBytes);
        return options;
    }

    private static void SetTableOptions(nint options, nint cache)
    {
        nint tableOptions = Native.rocksdb_block_based_options_create();
        Native.rocksdb_block_based_options_set_block_cache(tableOptions, cache);
        Native.rocksdb_block_based_options_set_block_size(tableOptions, 8 << 10);
        Native.rocksdb_block_based_options_set_format_version(tableOptions, 5);
        nint filter = Native.rocksdb_filterpolicy_create_bloom_full(BloomBitsPerKey);
        Native.rocksdb_block_based_options_set_filter_policy(tableOptions, filter); // RocksDB frees the filter
        Native.rocksdb_block_based_options_set_cache_index_and_filter_blocks(tableOptions, 1);
        Native.rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(tableOptions, 1);
        Native.rocksdb_block_based_options_set_index_type(tableOptions, TwoLevelIndex);

        // By default, an index holds a whole key for each block. With long keys that share a prefix, such as the texts
        // of queries, it would be as large as the data, and its top level is pinned in memory.
        Native.rocksdb_block_based_options_set_index_block_restart_interval(tableOptions, IndexKeysPerWholeKey);

        // The filter of a large file can be larger than a shard of the block cache. Without partitions, each look-up
        // would then read the whole filter from disk.
        Native.rocksdb_block_based_options_set_partition_filters(tableOptions, 1);
        Native.rocksdb_block_based_options_set_metadata_block_size(tableOptions, PartitionBytes);
        Native.rocksdb_options_set_block_based_table_factory(options, tableOptions);
        Native.rocksdb_block_based_options_destroy(tableOptions);
    }

    // Inserting is faster in a small buffer. This matters for the change index, because a learner's full sync inserts
    // sequences in random order.
    private static long WriteBufferBytesOf(ColumnFamily family, DiskBudget budget)
    {
        long total = budget.WriteBufferBytes;
        return family switch
        {
            ColumnFamily.Entries or ColumnFamily.Values => total / 2,
            ColumnFamily.Changes => total / 8,
            ColumnFamily.Lengths => Math.Min(MiB, total / 4), // a scan steps over the deleted rows in the buffer
            _ => total / 4,
        };
    }
}
