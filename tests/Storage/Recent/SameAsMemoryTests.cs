using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Tests.Contract;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Recent;

/// <summary>Whether a row is in a table, in RocksDB or in both, each read gives what the store in memory gives.</summary>
public sealed class SameAsMemoryTests
{
    private static readonly string[] Prefixes = ["a", "a/very/long/common/prefix/", "a\U00010000", "a\uFFFD", "b/"];

    [Theory]
    [InlineData(1, null)]
    [InlineData(2, 20_000L)]
    [InlineData(3, 1L)]
    public async Task Reads_and_scans_agree(int seed, long? tableBytes)
    {
        var random = new Random(seed);
        var time = new TestTime();
        using var folder = new TestFolder();
        await using RocksStore store = RocksStore.Open(
            folder.Options with
            {
                TimeProvider = time,
                TableBytes = tableBytes,
            }
        );
        await using var model = new MemoryStore(Guid.NewGuid(), time);
        DateTimeOffset now = time.GetUtcNow();
        for (int step = 0; step < 150; step++)
        {
            using IKeyReader expected = model.OpenSnapshot();
            using IKeyReader actual = store.OpenSnapshot();
            now += TimeSpan.FromSeconds(1);
            Batch batch = await NextAsync(random, model, now);
            await model.WriteAsync(batch);
            await store.WriteAsync(batch.WithPatchesOnly());
            if (random.Next(20) == 0)
            {
                await store.FoldAsync();
            }

            if (random.Next(20) == 0)
            {
                await model.CollectTombstonesAsync(now.AddSeconds(-30), long.MaxValue);
                await store.CollectTombstonesAsync(now.AddSeconds(-30), long.MaxValue);
            }

            CompareSnapshots(random, expected, actual, batch);
            await CompareAsync(random, model, store, now);
        }

        Assert.Null((await StoreContract.ScrubAsync(store)).Difference);
        await CompareAsync(random, model, store, now);
    }

    private static string KeyOf(Random random) =>
        random.Next(20) == 0
            ? SystemKeys.OfTask(TaskKind.DropTree, $"{random.Next(5)}")
            : $"{Prefixes[random.Next(Prefixes.Length)]}{random.Next(60)}";

    private static async Task<Batch> NextAsync(Random random, MemoryStore model, DateTimeOffset now)
    {
        List<LoggedEntry> entries = [];
        Dictionary<string, Entry> written = [];
        LogPosition last = model.State.Last;
        for (int count = random.Next(1, 30); count > 0; count--)
        {
            string key = KeyOf(random);
            Entry? former = written.GetValueOrDefault(key) ?? await model.ReadAsync(key);
            byte[]? value = random.Next(5) switch
            {
                0 => null,
                1 => random.GetItems<byte>([1, 2, 3], random.Next(500, 1500)),
                2 => [(byte)count],
                _ => [.. former?.Value ?? [], (byte)count],
            };
            ValueFormat format =
                value is not null && random.Next(3) == 0 ? new(Type: 2, null, Length: random.Next(300)) : default;
            DateTimeOffset? expiry =
                value is not null && random.Next(2) == 0
                    ? now.AddTicks(random.NextInt64(20 * TimeSpan.TicksPerSecond))
                    : null;
            written[key] = new Entry(key, value, format, new LogPosition(1, last.Sequence + entries.Count + 1), expiry);
            entries.Add(LoggedEntry.Replacing(KeyState.Of(former), written[key]));
        }

        return new Batch(last, [.. entries], now);
    }

    // Both were opened before the batch.
    private static void CompareSnapshots(Random random, IKeyReader expected, IKeyReader actual, Batch batch)
    {
        string prefix = Prefixes[random.Next(Prefixes.Length)];
        var scan = new HeaderScan(
            prefix,
            random.Next(2) == 0 ? null : KeyOf(random),
            random.Next(1, 100),
            int.MaxValue
        );
        Assert.Equal(expected.KeyCounts, actual.KeyCounts);
        Assert.Equal(expected.ScanHeaders(scan).Headers, actual.ScanHeaders(scan).Headers.AsEnumerable());
        Assert.Equal(expected.ReadLongest(type: 2, prefix, limit: 5), actual.ReadLongest(type: 2, prefix, limit: 5));
        foreach (LoggedEntry entry in batch.Entries)
        {
            Assert.Equal(
                expected.Read(entry.Key, needsValue: false).Live,
                actual.Read(entry.Key, needsValue: false).Live
            );
            Assert.Equal(
                expected.Read(entry.Key, needsValue: true).Value,
                actual.Read(entry.Key, needsValue: true).Value
            );
        }
    }

    private static async Task CompareAsync(Random random, MemoryStore model, RocksStore store, DateTimeOffset now)
    {
        Assert.Equal(model.State with { Epochs = store.State.Epochs }, store.State);
        var scan = new KeyScan(KeyOf(random), random.Next(1, 100), int.MaxValue, Tombstones: random.Next(2) == 0);
        Assert.Equal((await model.ScanAsync(scan)).Entries, (await store.ScanAsync(scan)).Entries.AsEnumerable());
        long since = Math.Max(0, model.State.Applied.Sequence - random.Next(400));
        Assert.Equal(
            (await model.ReadChangesAsync(since, 20_000)).Entries,
            (await store.ReadChangesAsync(since, 20_000)).Entries.AsEnumerable()
        );
        foreach (TaskKind kind in (TaskKind[])[TaskKind.None, TaskKind.DropTree])
        {
            Assert.Equal(await model.ReadExpiredAsync(now, 10, kind), await store.ReadExpiredAsync(now, 10, kind));
        }

        string[] keys = [.. Enumerable.Range(0, 20).Select(_ => KeyOf(random))];
        IReadOnlyList<Entry?> entries = (await model.ReadManyAsync(keys, long.MaxValue)).Entries;
        Assert.Equal(entries, (await store.ReadManyAsync(keys, long.MaxValue)).Entries);
        Assert.Equal(entries, (await store.ReadSnapshotAsync(keys, long.MaxValue)).Entries);
        Assert.Equal(await model.ReadHeadersAsync(keys), await store.ReadHeadersAsync(keys));
    }
}
