using System.Collections.Immutable;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Repair;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Repair;

/// <summary>Two masters with the same log, whose files are damaged at different places.</summary>
[Trait("Category", "long")]
public sealed class RepairTests : IDisposable
{
    private const int Keys = 3000;
    private const int SmallWrites = 50; // at the end of the log
    private const int FoldedWrites = 10; // the last of those have records of their own in RocksDB's log
    private const int LogBlockBytes = 32 << 10;

    private readonly TestFolder _folder = new();
    private readonly List<KeyVersion> _missing = [];
    private StoreState _before = StoreState.Empty;
    private Guid _id;

    public static TheoryData<string> Families => ["entries", "values", "changes", "tombstones", "expiries", "local"];

    public void Dispose() => _folder.Dispose();

    [Theory]
    [MemberData(nameof(Families))]
    public async Task A_flipped_byte_in_a_table(string family)
    {
        await MakeMastersAsync();
        FlipInTables("a", family);
        await CheckCompleteAsync();
    }

    [Theory]
    [MemberData(nameof(Families))]
    public async Task A_deleted_table(string family)
    {
        await MakeMastersAsync();
        File.Delete(TablesOf("a", family).Max(StringComparer.Ordinal)!);
        await CheckCompleteAsync();
    }

    /// <summary>
    /// No other node has these rows. The first byte is in a block of rows, and the last one makes the whole file
    /// unreadable.
    /// </summary>
    [Theory]
    [InlineData("default", true)]
    [InlineData("default", false)]
    [InlineData("pending", true)]
    [InlineData("pending", false)]
    public async Task A_flipped_byte_in_the_tables_of_the_state(string family, bool isFirst)
    {
        await MakeMastersAsync(writesOn: true);
        Array.ForEach(TablesOf("a", family), table =>
            OpeningTests.Flip(table, isFirst ? 0 : new FileInfo(table).Length - 1)
        );
        await CheckCompleteAsync();
    }

    /// <summary>
    /// The other master may have applied the batch, so a store without it must not take this one's place.
    /// </summary>
    [Fact]
    public async Task A_store_without_a_pending_batch_is_never_complete()
    {
        await MakeMastersAsync();
        Array.ForEach(TablesOf("a", "pending"), File.Delete);
        Assert.False((await RepairAsync()).IsComplete);
    }

    [Theory]
    [InlineData("MANIFEST-*", true)]
    [InlineData("MANIFEST-*", false)]
    [InlineData("CURRENT", true)]
    [InlineData("CURRENT", false)]
    public async Task A_deleted_file(string name, bool flush)
    {
        await MakeMastersAsync(flush);
        File.Delete(Directory.EnumerateFiles(PathOf("a"), name).Single());
        await CheckCompleteAsync();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_damaged_manifest(bool flush)
    {
        await MakeMastersAsync(flush);
        string manifest = Directory.EnumerateFiles(PathOf("a"), "MANIFEST-*").Single();
        OpeningTests.Flip(manifest, new FileInfo(manifest).Length / 2);
        await CheckCompleteAsync();
    }

    [Fact]
    public async Task A_cut_manifest()
    {
        await MakeMastersAsync();
        string manifest = Directory.EnumerateFiles(PathOf("a"), "MANIFEST-*").Single();
        using (FileStream file = File.OpenWrite(manifest))
        {
            file.SetLength(file.Length / 2);
        }

        await CheckCompleteAsync();
    }

    [Fact]
    public async Task Holes_in_both_logs_at_different_places()
    {
        await MakeMastersAsync(flush: false);
        foreach ((string master, double at) in new[] { ("a", 0.4), ("b", 0.7) })
        {
            string log = LongestLogOf(master);
            OpeningTests.Flip(log, (long)(new FileInfo(log).Length * at));
        }

        await CheckCompleteAsync();
    }

    /// <summary>
    /// RocksDB skips the rest of a damaged block, so both masters lose the same writes. If intact blocks follow, the
    /// log still reaches its end, and only the counts and the digest show the loss.
    /// </summary>
    [Theory]
    [InlineData("a", "b", false)]
    [InlineData("b", "a", false)]
    [InlineData("a", "b", true)]
    [InlineData("b", "a", true)]
    public async Task Holes_in_the_same_block_of_both_logs_are_never_complete(
        string first,
        string second,
        bool hasLaterBlocks
    )
    {
        await MakeMastersAsync(flush: false, endsWithLongValue: hasLaterBlocks);
        long firstHole = OffsetInLog(first, "small42");
        long secondHole = OffsetInLog(second, "small46");
        long block = firstHole / LogBlockBytes;
        Assert.Equal(block, secondHole / LogBlockBytes);
        Assert.Equal(hasLaterBlocks, new FileInfo(LongestLogOf("a")).Length > (block + 1) * LogBlockBytes);
        OpeningTests.Flip(LongestLogOf(first), firstHole);
        OpeningTests.Flip(LongestLogOf(second), secondHole);

        await CheckRefusedAsync();
    }

    /// <summary>The other master has lost the end of its log, but still has the writes that this one lacks.</summary>
    [Fact]
    public async Task Holes_in_the_middle_of_this_log_and_in_the_last_block_of_the_other()
    {
        await MakeMastersAsync(flush: false);
        OpeningTests.Flip(LongestLogOf("a"), new FileInfo(LongestLogOf("a")).Length * 7 / 10);
        OpeningTests.Flip(LongestLogOf("b"), OffsetInLog("b", "small46"));

        await CheckCompleteAsync();
    }

    [Fact]
    public async Task A_cut_log_is_never_complete()
    {
        await MakeMastersAsync(flush: false);
        using (FileStream log = File.OpenWrite(LongestLogOf("a")))
        {
            log.SetLength(log.Length / 2);
        }

        await CheckRefusedAsync();
    }

    [Fact]
    public async Task Keys_that_are_damaged_on_both_are_listed()
    {
        await MakeMastersAsync();
        FlipInTables("a", "entries");
        FlipInTables("b", "entries");
        RepairedStore repaired = await RepairAsync();
        Assert.False(repaired.IsComplete);
        Assert.InRange(_missing.Count, 1, Keys / 2);
        await using RocksStore expected = RocksStore.Open(TestFolder.OptionsOf(PathOf("copy"))),
            store = RocksStore.Open(TestFolder.OptionsOf(PathOf("new")));
        for (int i = 0; i < Keys; i++)
        {
            string key = $"k{i:000000}";
            Entry? there = await store.ReadAsync(key);
            Assert.True(
                _missing.Exists(version => version.Key == key)
                    ? there is null
                    : there!.Equals(await expected.ReadAsync(key)),
                key
            );
        }
    }

    private string PathOf(string master) => Path.Combine(_folder.Path, master);

    // Only a forced election makes such a store the primary.
    private async Task CheckRefusedAsync()
    {
        RepairedStore repaired = await RepairAsync();
        Assert.False(repaired.IsComplete);
        Assert.NotEqual(_id, repaired.Id);
        Assert.False(repaired.State.IsFullySynced);
    }

    private async Task CheckCompleteAsync()
    {
        RepairedStore repaired = await RepairAsync();
        Assert.Empty(_missing);
        Assert.True(repaired.IsComplete, $"{repaired}");
        Assert.Equal(_id, repaired.Id);
        await using RocksStore expected = RocksStore.Open(TestFolder.OptionsOf(PathOf("copy"))),
            store = RocksStore.Open(TestFolder.OptionsOf(PathOf("new")));
        Assert.Equal(_id, store.Id);
        Assert.Equal(
            _before with
            {
                LocalOnlyEntries = 0,
                LocalBytes = 0,
                CompactedThrough = store.State.CompactedThrough,
            },
            Comparable(store.State)
        );
        var all = new KeyScan(null, int.MaxValue, int.MaxValue, Tombstones: false);
        Assert.True(
            (await expected.ScanAsync(all)).Entries.SequenceEqual((await store.ScanAsync(all)).Entries),
            "other entries"
        );
        await store.ApplyAsync(store.State.Last);
        Assert.Equal("pending", (await store.ReadAsync("last")).Text());
    }

    private StoreState Comparable(StoreState state) =>
        state with
        {
            Epochs = _before.Epochs,
            Pending = _before.Pending,
        };

    // The other master is damaged, too. Therefore its versions are read like those of a quarantined store.
    private async Task<RepairedStore> RepairAsync()
    {
        using DamagedStore other = DamagedStore.Open(PathOf("b"), 1 << 20);
        return await StoreRepair.RunAsync(
            () => DamagedStore.Open(PathOf("a"), 1 << 20),
            TestFolder.OptionsOf(PathOf("new")),
            new OtherMaster(other),
            _missing.Add
        );
    }

    private async Task MakeMastersAsync(bool flush = true, bool writesOn = false, bool endsWithLongValue = false)
    {
        foreach (string master in new[] { "a", "b", "copy" })
        {
            await using RocksStore store = RocksStore.Open(TestFolder.OptionsOf(PathOf(master)));
            await WriteAsync(store, flush);
            for (int i = 0; writesOn && i < 2; i++)
            {
                await store.ApplyAsync(store.State.Last);
                await store.AppendAsync(1, StoreWrites.Next(store.State.Last, ("last", "pending")));
            }

            if (endsWithLongValue)
            {
                await store.AppendAsync(
                    1,
                    StoreWrites.Next(store.State.Last, ("long", new string('.', LogBlockBytes)))
                );
                await store.ApplyAsync(store.State.Last);
            }

            if (master == "a")
            {
                (_id, _before) = (store.Id, store.State);
            }
        }
    }

    private static async Task WriteAsync(RocksStore store, bool flush)
    {
        var random = new Random(1);
        for (int round = 0; round < 2; round++)
        {
            for (int first = 0; first < Keys; first += 100)
            {
                LogPosition last = store.State.Last;
                ImmutableArray<Entry>.Builder entries = ImmutableArray.CreateBuilder<Entry>();
                for (int i = first; i < first + 100; i++)
                {
                    byte[] value = new byte[i % 10 == 0 ? 3000 : 100];
                    random.NextBytes(value);
                    bool isDeleted = round == 1 && i % 7 == 0;
                    DateTimeOffset? expiry = i % 5 == 0 && !isDeleted ? DateTimeOffset.UnixEpoch.AddYears(200) : null;
                    entries.Add(
                        new Entry(
                            $"k{i:000000}",
                            isDeleted ? null : value,
                            null,
                            new LogPosition(1, last.Sequence + 1 + i - first),
                            expiry
                        )
                    );
                }

                var batch = new Batch(last, entries.Logged(), DateTimeOffset.UnixEpoch);
                await store.AppendAsync(1, batch);
                await store.ApplyAsync(batch.Last);
            }

            await store.PutLocalOnlyAsync(
                new Entry($"local{round}", Encoding.UTF8.GetBytes("1"), null, LogPosition.Zero)
            );
        }

        for (int i = 0; i < SmallWrites; i++)
        {
            Batch batch = StoreWrites.Next(store.State.Last, ($"small{i}", "1"));
            await store.AppendAsync(1, batch);
            await store.ApplyAsync(batch.Last);
            await (i < SmallWrites - FoldedWrites ? Task.CompletedTask : store.FoldAsync());
        }

        await store.AppendAsync(1, StoreWrites.Next(store.State.Last, ("last", "pending")));
        if (flush)
        {
            store.Flush();
        }
    }

    private void FlipInTables(string master, string family)
    {
        foreach (string table in TablesOf(master, family))
        {
            OpeningTests.Flip(table, new FileInfo(table).Length / 3);
        }
    }

    private string LongestLogOf(string master) =>
        Directory.EnumerateFiles(PathOf(master), "*.log").MaxBy(static file => new FileInfo(file).Length)!;

    private long OffsetInLog(string master, string key) =>
        File.ReadAllBytes(LongestLogOf(master)).AsSpan().IndexOf(Encoding.UTF8.GetBytes(key));

    private string[] TablesOf(string master, string family)
    {
        // The properties of a table include the name of its family.
        string[] tables =
        [
            .. Directory
                .EnumerateFiles(PathOf(master), "*.sst")
                .Where(table =>
                    Encoding
                        .Latin1.GetString(File.ReadAllBytes(table))
                        .Contains($"name{family}", StringComparison.Ordinal)
                ),
        ];
        Assert.NotEmpty(tables);
        return tables;
    }
}
