using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>Configures the engine so that its memory is bounded for any number of keys.</summary>
internal static class EngineOptions
{
    // Constants of c.h.
    private const int PointInTimeRecovery = 2;
    private const int WarnLevel = 2;
    private const int TwoLevelIndex = 2;
    private const int NoCompression = 0;
    private const int Lz4 = 4;

    private const uint MiB = 1 << 20;
    private const uint WriteBufferBytes = 32 * MiB; // all families together; then the engine flushes the largest
    private const uint MaxLogBytes = 128 * MiB; // limits the replay when the store opens
    private const int MaxOpenFiles = 512;
    private const double UnflushedBloomRatio = 0.02; // of the family's write buffer

    // Number of new change index files that the engine merges at once. During a sync each file spans all sequences, so
    // smaller merges would rewrite most rows many times. RocksDB slows down writes at 20 files.
    private const int MaxLooseChangeFiles = 16;

    private const int DeletionWindowRows = 8192;
    private const uint FilterPartBytes = 8 << 10;
    private const int BloomBitsPerKey = 10; // about 1 % false positives

    public static string Name(ColumnFamily family) =>
        family switch
        {
            ColumnFamily.Meta => "default",
            ColumnFamily.Entries => "entries",
            ColumnFamily.Changes => "changes",
            ColumnFamily.Pending => "pending",
            ColumnFamily.Tombstones => "tombstones",
            ColumnFamily.Local => "local",
            ColumnFamily.Expiries => "expiries",
            ColumnFamily.Values => "values",
            _ => throw new ArgumentOutOfRangeException(nameof(family), family, null),
        };

    public static DatabaseOptions Database()
    {
        var options = new DatabaseOptions();
        nint o = options.Handle;
        Native.rocksdb_options_set_create_if_missing(o, 1);
        Native.rocksdb_options_set_create_missing_column_families(o, 1);
        Native.rocksdb_options_set_paranoid_checks(o, 1);
        Native.rocksdb_options_set_allow_concurrent_memtable_write(o, 0); // there is only one writer thread

        // Drops an incomplete end of the log. The durable watermark shows whether synced writes were lost with it.
        Native.rocksdb_options_set_wal_recovery_mode(o, PointInTimeRecovery);

        // The engine notes each complete log and its length. A log that is missing or cut in the middle then fails the
        // opening. Only the newest log is not noted, and the durable watermark covers its end.
        Native.rocksdb_options_set_track_and_verify_wals_in_manifest(o, 1);
        Native.rocksdb_options_set_max_open_files(o, MaxOpenFiles);
        Native.rocksdb_options_set_max_total_wal_size(o, MaxLogBytes);
        Native.rocksdb_options_set_db_write_buffer_size(o, WriteBufferBytes);
        Native.rocksdb_options_set_max_background_compactions(o, 2);
        Native.rocksdb_options_set_max_background_flushes(o, 1);
        Native.rocksdb_options_set_bytes_per_sync(o, MiB);
        Native.rocksdb_options_set_info_log_level(o, WarnLevel);
        Native.rocksdb_options_set_max_log_file_size(o, MiB);
        Native.rocksdb_options_set_keep_log_file_num(o, 2);
        Native.rocksdb_options_set_stats_dump_period_sec(o, 0);
        return options;
    }

    /// <summary>Returns the options of each family. All families share one block cache.</summary>
    public static DatabaseOptions[] Families(IEnumerable<ColumnFamily> families, long blockCacheBytes)
    {
        nint cache = Native.rocksdb_cache_create_lru((nuint)blockCacheBytes);
        DatabaseOptions[] options = [.. families.Select(family => Options(family, cache))];
        Native.rocksdb_cache_destroy(cache); // the options share it
        return options;
    }

    private static DatabaseOptions Options(ColumnFamily family, nint cache)
    {
        var options = new DatabaseOptions();
        nint o = options.Handle;
        SetTable(o, cache);
        if (family == ColumnFamily.Entries)
        {
            // Most writes look up a row to replace and find none. This filter makes that fast for unflushed rows.
            Native.rocksdb_options_set_memtable_prefix_bloom_size_ratio(o, UnflushedBloomRatio);
            Native.rocksdb_options_set_memtable_whole_key_filtering(o, 1);
        }

        // A scan steps over each deleted row. Therefore compact files with many deletions in a row early.
        Native.rocksdb_options_add_compact_on_deletion_collector_factory_del_ratio(
            o,
            DeletionWindowRows,
            DeletionWindowRows / 2,
            ratio: 0.5
        );
        if (family == ColumnFamily.Changes)
        {
            Native.rocksdb_options_set_level0_file_num_compaction_trigger(o, MaxLooseChangeFiles);
        }

        // Pending batches are deleted soon, and the change index has only keys.
        Native.rocksdb_options_set_compression(
            o,
            family is ColumnFamily.Pending or ColumnFamily.Changes ? NoCompression : Lz4
        );
        Native.rocksdb_options_set_level_compaction_dynamic_level_bytes(o, 1);
        Native.rocksdb_options_set_write_buffer_size(o, BufferBytes(family));
        Native.rocksdb_options_set_max_write_buffer_number(o, 3);
        return options;
    }

    private static void SetTable(nint options, nint cache)
    {
        nint table = Native.rocksdb_block_based_options_create();
        Native.rocksdb_block_based_options_set_block_cache(table, cache);
        Native.rocksdb_block_based_options_set_block_size(table, 8 << 10);
        Native.rocksdb_block_based_options_set_format_version(table, 5);
        nint filter = Native.rocksdb_filterpolicy_create_bloom_full(BloomBitsPerKey);
        Native.rocksdb_block_based_options_set_filter_policy(table, filter); // takes ownership
        Native.rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, 1);
        Native.rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(table, 1);
        Native.rocksdb_block_based_options_set_index_type(table, TwoLevelIndex);

        // The filter of a large file can be larger than a shard of the block cache. Without partitions, each look-up
        // would then read the whole filter from disk.
        Native.rocksdb_block_based_options_set_partition_filters(table, 1);
        Native.rocksdb_block_based_options_set_metadata_block_size(table, FilterPartBytes);
        Native.rocksdb_options_set_block_based_table_factory(options, table);
        Native.rocksdb_block_based_options_destroy(table);
    }

    // Inserting is faster in a small buffer. This matters for the change index, because a sync inserts in random order.
    private static uint BufferBytes(ColumnFamily family) =>
        family switch
        {
            ColumnFamily.Entries or ColumnFamily.Values => 16 * MiB,
            ColumnFamily.Changes => 4 * MiB,
            _ => 8 * MiB,
        };
}
