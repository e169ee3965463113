using System.Globalization;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Writes;

/// <summary>
/// RocksDB stalls a write while its buffers wait for a flush. These tests force that by taking away its background
/// threads. All stores of the process share those, so the tests run alone. A test disposes its store only if it
/// passes, because disposing waits for the write.
/// </summary>
[Collection(nameof(WriteStallTests))]
[CollectionDefinition(nameof(WriteStallTests), DisableParallelization = true)]
public sealed class WriteStallTests : IDisposable
{
    private readonly TestFolder _folder = new();
    private readonly TestTime _time = new();

    public void Dispose()
    {
        ResumeFlushes();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_stalled_write_goes_on_after_the_flush()
    {
        RocksStore store = Open();
        Task writes = await StartStalledWritesAsync(store);

        _time.AdvanceSeconds(5); // the store checks the stall
        ResumeFlushes();

        await writes.WaitAsync(Eventually.Timeout);
        Assert.Null(store.Failure);
        await store.DisposeAsync();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_stalled_write_fails_if_the_flush_meets_a_full_disk(bool isClosing)
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "needs /dev/full");
        RocksStore store = Open();
        Task writes = await StartStalledWritesAsync(store);
        string[] nextTables = [.. Enumerable.Range(1, 200).Select(number => PathOf($"{number:000000}.sst"))];
        Array.ForEach(nextTables, static table => File.CreateSymbolicLink(table, "/dev/full"));
        Task closed = isClosing ? store.DisposeAsync().AsTask() : Task.CompletedTask;

        ResumeFlushes();

        await _time.AdvanceUntilAsync(() => Task.FromResult(writes.IsCompleted && closed.IsCompleted));
        // While a fold stalls, the writes go on until the table is full. So the next one may find the store closed.
        Exception? thrown = await Record.ExceptionAsync(() => writes);
        Assert.True(thrown is StoreFailedException || (isClosing && thrown is ObjectDisposedException), $"{thrown}");
        Assert.True(store.Failure!.IsDiskFull, $"{store.Failure}");
        long acknowledged = store.State.Last.Sequence;
        await closed;
        await store.DisposeAsync();

        Array.ForEach(nextTables, File.Delete);
        await using RocksStore again = _folder.Open();
        Assert.InRange(again.State.Last.Sequence, acknowledged, long.MaxValue);
        await again.WriteAsync(("after", "1"));
    }

    [Fact]
    public async Task A_stalled_write_goes_on_if_the_disk_was_full_only_earlier()
    {
        Needs.Linux("/dev/full");
        RocksDbHandle handle = RocksDbHandle.Open(_folder.Options.Path, blockCacheBytes: 1 << 20);
        var database = new RocksDatabase(handle, onFailed: static (_, _) => { });
        await FailOneFlushAsync(handle);
        database.EndStallAfterError();
        SetBackgroundThreads(flushes: 0, compactions: 0);
        Task writes = Task.Run(() =>
        {
            for (byte key = 0; key < 100; key++)
            {
                using var batch = new WriteBatch();
                database.Put(batch, ColumnFamily.Values, [key], new byte[1 << 20]);
                database.Write(batch);
            }
        });
        await Eventually.TrueAsync(() => ReadTextLog().Contains("Stopping writes", StringComparison.Ordinal));

        database.EndStallAfterError();
        database.EndStallAfterError();
        ResumeFlushes();

        await writes.WaitAsync(Eventually.Timeout);
        Assert.Null(database.Failure);
        database.Dispose();
    }

    // Uses the bindings alone, so that only RocksDB notices the error. Returns when it has recovered.
    private async Task FailOneFlushAsync(RocksDbHandle handle)
    {
        var options = new WriteOptions();
        Assert.True(TryWrite());
        int lastNumber = Directory
            .GetFiles(_folder.Options.Path)
            .Select(static file => "0" + string.Concat(Path.GetFileName(file).Where(char.IsAsciiDigit)))
            .Max(static digits => int.Parse(digits, CultureInfo.InvariantCulture));
        for (int number = lastNumber + 1; number <= lastNumber + 2; number++) // a new log takes a number too
        {
            File.CreateSymbolicLink(PathOf($"{number:000000}.sst"), "/dev/full");
        }

        nint flush = Native.rocksdb_flushoptions_create();
        nint error = 0;
        Native.rocksdb_flush_cf(handle.Handle, flush, handle[ColumnFamily.Values], ref error);
        Native.rocksdb_flushoptions_destroy(flush);
        _ = RocksDbException.TakeMessage(error); // there is none if the recovery was quick
        await Eventually.TrueAsync(() => HasMetError() && TryWrite());

        bool HasMetError() =>
            Native.rocksdb_property_int_cf(
                handle.Handle,
                handle[ColumnFamily.Meta],
                "rocksdb.background-errors",
                out long count
            ) == 0
            && count > 0;

        bool TryWrite()
        {
            using var batch = new WriteBatch();
            batch.Put(handle[ColumnFamily.Values], "key"u8, "value"u8);
            nint failure = 0;
            Native.rocksdb_write(handle.Handle, options.Handle, batch.Handle, ref failure);
            return RocksDbException.TakeMessage(failure) == "";
        }
    }

    private static void ResumeFlushes() => SetBackgroundThreads(flushes: 1, RocksDbOptions.MaxCompactions);

    private static void SetBackgroundThreads(int flushes, int compactions) =>
        RocksDbSharp.Env.CreateDefaultEnv().SetHighPriorityBackgroundThreads(flushes).SetBackgroundThreads(compactions);

    private RocksStore Open() => RocksStore.Open(_folder.Options with { TimeProvider = _time });

    private async Task<Task> StartStalledWritesAsync(RocksStore store)
    {
        SetBackgroundThreads(flushes: 0, compactions: 0);
        Task writes = store.FillAsync(count: 100, valueBytes: 1 << 20, perBatch: 4);
        await Eventually.TrueAsync(() => ReadTextLog().Contains("Stopping writes", StringComparison.Ordinal));
        Assert.False(writes.IsCompleted);
        return writes;
    }

    private string ReadTextLog()
    {
        using var reader = new StreamReader(
            File.Open(PathOf("LOG"), FileMode.Open, FileAccess.Read, FileShare.ReadWrite)
        );
        return reader.ReadToEnd();
    }

    private string PathOf(string name) => Path.Combine(_folder.Options.Path, name);
}
