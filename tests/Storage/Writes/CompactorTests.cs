using System.Collections.Concurrent;
using System.Security.Cryptography;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging;

namespace Diststore.Storage.Tests.Writes;

/// <summary>A quiet <see cref="RocksStore"/> returns the space of deleted entries.</summary>
[Trait("Category", "long")]
public sealed class CompactorTests : IDisposable
{
    private const int DataBytes = 80 << 20;
    private const int LongValueBytes = 100_000;
    private const int StartedEvent = 20;
    private const int CompactedEvent = 21;
    private const int NoRoomEvent = 22;

    private readonly TestFolder _folder = new();
    private readonly TestTime _time = new();
    private readonly EventLog _log = new();

    private RocksStoreOptions Options => _folder.Options with { TimeProvider = _time, Logger = _log };

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData(1000)]
    [InlineData(LongValueBytes)]
    public async Task Deleting_all_keys_frees_most_of_the_disk(int valueBytes)
    {
        await using (RocksStore store = RocksStore.Open(Options))
        {
            await FillAsync(store, valueBytes);
            await DeleteAsync(store, valueBytes);

            await UntilSpaceIsFreeAsync(Options);
        }

        await using RocksStore reopened = RocksStore.Open(Options);
        Assert.Equal("1", (await reopened.ReadAsync("kept")).Text());
        Assert.Equal(1, reopened.State.Entries);
    }

    [Fact]
    public async Task An_older_snapshot_keeps_its_values_and_the_space_returns_after_its_release()
    {
        await using RocksStore store = RocksStore.Open(Options);
        await FillAsync(store, LongValueBytes);
        using (IKeyReader snapshot = store.OpenSnapshot())
        {
            await DeleteAsync(store, LongValueBytes);
            for (int i = 0; i < 20; i++)
            {
                _time.AdvanceSeconds(1);
                await store.WriteAsync(("kept", "1"));
                Assert.NotNull(snapshot.Read($"k{i:000000}", needsValue: true).Header);
            }

            Assert.DoesNotContain(StartedEvent, _log.Events);
        }

        await UntilSpaceIsFreeAsync(Options);
    }

    [Fact]
    public async Task A_restart_does_not_mistake_the_indexes_of_long_keys_for_deleted_data()
    {
        const int KeyLength = 4000;
        const int KeysPerBatch = 200;
        await using (RocksStore store = RocksStore.Open(Options))
        {
            while (store.State.LiveBytes < DataBytes)
            {
                Batch batch = StoreWrites.Next(
                    store.State.Last,
                    [
                        .. Enumerable
                            .Range(0, KeysPerBatch)
                            .Select(static _ => (RandomNumberGenerator.GetHexString(KeyLength), (string?)"1")),
                    ]
                );
                DateTimeOffset tomorrow = _time.GetUtcNow().AddDays(1);
                batch = batch with
                {
                    Entries = [.. batch.WholeEntries().Select(entry => entry with { ExpiresAt = tomorrow })],
                };
                await store.WriteAsync(batch);
            }

            store.Flush();
        }

        await using RocksStore reopened = RocksStore.Open(Options);
        for (int i = 0; i < 20; i++)
        {
            _time.AdvanceSeconds(1);
            await reopened.WriteAsync(("kept", "1"));
        }

        Assert.DoesNotContain(StartedEvent, _log.Events);
    }

    [Theory]
    [InlineData(1000)]
    [InlineData(LongValueBytes)]
    public async Task A_restart_after_the_deletes_still_frees_the_disk(int valueBytes)
    {
        await using (RocksStore store = RocksStore.Open(Options))
        {
            await FillAsync(store, valueBytes);
            await DeleteAsync(store, valueBytes);
        }

        await using RocksStore reopened = RocksStore.Open(Options);

        // RocksDB's own compactions may be the first to free the space, so nothing need be logged.
        await UntilFolderIsSmallAsync(Options);
    }

    [Fact]
    public async Task A_scrub_begins_again_instead_of_keeping_the_space()
    {
        await using RocksStore store = RocksStore.Open(Options);
        await FillAsync(store, LongValueBytes);
        Assert.Null(await store.ScrubAsync(restart: true));
        await DeleteAsync(store, LongValueBytes);
        await store.FoldAsync();

        ScrubResult? result = await store.ScrubAsync(restart: false);
        Assert.Equal(store.State.Applied, result?.Applied);
        Assert.Null(result?.Difference);
        await UntilSpaceIsFreeAsync(Options);
    }

    [Fact]
    public async Task Writes_pass_a_compaction_and_stopping_cancels_it()
    {
        using var mayCompact = new ManualResetEventSlim();
        _log.OnStarted = () => mayCompact.Wait(Eventually.Timeout);
        await using (RocksStore store = RocksStore.Open(Options))
        {
            // RocksDB's own compactions may free the deleted values too, so the free space proves nothing. But only a
            // whole compaction rewrites the single file of the local-only entries.
            await store.PutLocalOnlyAsync(new Entry("local", [1], null, LogPosition.Zero));
            store.Flush();
            string[] firstFiles = Directory.GetFiles(Options.Path, "*.sst");
            await FillAsync(store, LongValueBytes);
            await DeleteAsync(store, LongValueBytes);
            await UntilLoggedAsync(StartedEvent);
            await store.WriteAsync(("kept", "2"));

            // The compactor stops its timer after it has canceled the compaction. The other timer checks for stalls.
            Task stopping = store.DisposeAsync().AsTask();
            await Eventually.TrueAsync(() => _time.CountTimers(TimeSpan.FromSeconds(1)) == 1);
            mayCompact.Set();
            await stopping;

            Assert.Null(store.Failure);
            Assert.DoesNotContain(CompactedEvent, _log.Events);
            Assert.Equal(LogLevel.Information, _log.HighestLevel);
            Assert.Contains(firstFiles, File.Exists);
        }

        await using RocksStore reopened = RocksStore.Open(Options);
        Assert.Equal("2", (await reopened.ReadAsync("kept")).Text());
    }

    [Fact]
    public async Task On_a_nearly_full_disk_the_compaction_waits_for_room()
    {
        string disk = Needs.MediumDisk();
        RocksStoreOptions options = Options with { Path = Path.Combine(disk, "data") };
        string ballast = Path.Combine(disk, "ballast");
        await using (RocksStore store = RocksStore.Open(options))
        {
            await FillAsync(store, LongValueBytes);
        }

        // The restart frees the log now, and not after the disk was filled.
        await using (RocksStore store = RocksStore.Open(options))
        {
            await DeleteAsync(store, LongValueBytes);
            await File.WriteAllBytesAsync(ballast, new byte[new DriveInfo(disk).AvailableFreeSpace - (1 << 20)]);

            await UntilLoggedAsync(NoRoomEvent);
            Assert.DoesNotContain(StartedEvent, _log.Events);

            File.Delete(ballast);
            await UntilSpaceIsFreeAsync(options);
            Assert.Null(store.Failure);
        }

        RocksStore.Wipe(options.Path);
    }

    [Fact]
    public async Task At_the_reserve_a_flush_of_a_part_of_the_keys_frees_their_space_before_its_end()
    {
        string disk = Needs.MediumDisk();
        RocksStoreOptions options = Options with { Path = Path.Combine(disk, "data") };
        string ballast = Path.Combine(disk, "ballast");
        await using (RocksStore store = RocksStore.Open(options))
        {
            await FillAsync(store, LongValueBytes);
        }

        await using (RocksStore store = RocksStore.Open(options))
        {
            // There is no room for a copy of the 52 MiB that stay.
            await File.WriteAllBytesAsync(ballast, new byte[new DriveInfo(disk).AvailableFreeSpace - (45 << 20)]);
            await _time.AdvanceUntilAsync(() => Task.FromResult(store.RecentSpace == DiskSpace.Low));

            var scan = new HeaderScan("k", After: null, MaxKeys: 290, MaxBytes: 1 << 20);
            HeaderPage page = await store.ScanHeadersAsync(scan);
            await store.WriteAsync([.. page.Headers.Select(static header => (header.Key, (string?)null))]);

            await UntilLoggedAsync(StartedEvent);
            await UntilLoggedAsync(CompactedEvent);
            await _time.AdvanceUntilAsync(() => Task.FromResult(store.RecentSpace == DiskSpace.Enough));
            Assert.Null(store.Failure);
        }

        File.Delete(ballast);
        RocksStore.Wipe(options.Path);
    }

    [Fact]
    public async Task At_the_reserve_a_scrub_gives_way_however_often_it_has_done_so_before()
    {
        string disk = Needs.MediumDisk();
        RocksStoreOptions options = Options with { Path = Path.Combine(disk, "data") };
        string ballast = Path.Combine(disk, "ballast");
        await using (RocksStore store = RocksStore.Open(options))
        {
            // Each round deletes more than a 32nd of the disk, and leaves more than the steps of a scrub read.
            int deleted = (int)(new DriveInfo(disk).TotalSize / 25 / LongValueBytes);
            for (int round = 0; round < 10; round++)
            {
                await store.FillAsync(deleted + 50, LongValueBytes, perBatch: 10);
                await store.WriteAsync([
                    .. Enumerable.Range(50, deleted).Select(static i => ($"k{i:000000}", (string?)null)),
                ]);
                await store.FoldAsync();
                Assert.Null(await store.ScrubAsync(restart: round == 0));
            }

            // RocksDB's own compactions may still free some space.
            await _time.AdvanceUntilAsync(async () =>
            {
                long surplus = new DriveInfo(disk).AvailableFreeSpace - (48 << 20);
                await File.AppendAllBytesAsync(ballast, new byte[Math.Max(0, surplus)]);
                return store.RecentSpace == DiskSpace.Low;
            });
            Assert.DoesNotContain(StartedEvent, _log.Events);

            Assert.Null(await store.ScrubAsync(restart: false));
            await UntilLoggedAsync(CompactedEvent);
        }

        File.Delete(ballast);
        RocksStore.Wipe(options.Path);
    }

    private static async Task FillAsync(RocksStore store, int valueBytes)
    {
        await store.FillAsync(DataBytes / valueBytes, valueBytes, perBatch: (1 << 20) / valueBytes);
        await store.WriteAsync(("kept", "1"));
    }

    private static async Task DeleteAsync(RocksStore store, int valueBytes) =>
        await store.WriteAsync([
            .. Enumerable.Range(0, DataBytes / valueBytes).Select(static i => ($"k{i:000000}", (string?)null)),
        ]);

    // FileInfo.Exists caches the length, so a file that RocksDB deletes meanwhile causes no error.
    private static long FolderBytes(RocksStoreOptions options) =>
        new DirectoryInfo(options.Path).EnumerateFiles().Sum(static file => file.Exists ? file.Length : 0);

    private Task UntilLoggedAsync(int eventId) =>
        _time.AdvanceUntilAsync(() => Task.FromResult(_log.Events.Contains(eventId)));

    private Task UntilFolderIsSmallAsync(RocksStoreOptions options) =>
        _time.AdvanceUntilAsync(() => Task.FromResult(FolderBytes(options) < DataBytes / 4));

    private async Task UntilSpaceIsFreeAsync(RocksStoreOptions options)
    {
        await UntilFolderIsSmallAsync(options);
        await UntilLoggedAsync(CompactedEvent);
    }

    private sealed class EventLog : ILogger<RocksStore>
    {
        private readonly ConcurrentQueue<(int Id, LogLevel Level)> _events = [];

        /// <summary>Runs on the compaction's thread, just before the compaction.</summary>
        public Action? OnStarted { get; set; }

        public IEnumerable<int> Events => _events.Select(static logged => logged.Id);

        public LogLevel HighestLevel => _events.Max(static logged => logged.Level);

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel,
            EventId eventId,
            TState state,
            Exception? exception,
            Func<TState, Exception?, string> formatter
        )
        {
            _events.Enqueue((eventId.Id, logLevel));
            if (eventId.Id == StartedEvent)
            {
                OnStarted?.Invoke();
            }
        }
    }
}
