using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Recent;

/// <summary>Each batch changes all keys. Readers run during the applies and the folds.</summary>
public sealed class ConcurrentReadTests : IDisposable
{
    // In key order. Each way of storing a value occurs twice, so that a batch can be seen in part.
    private static readonly string[] Keys = ["a", "b:600", "c:2000", "d", "e:600", "f:2000"];

    private readonly TestFolder _folder = new(inMemory: true);

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData(1)]
    [InlineData(20_000)]
    public async Task No_batch_is_seen_in_part_and_no_value_goes_back(long tableBytes)
    {
        var log = new PatchingLog();
        await using RocksStore store = RocksStore.Open(_folder.Options with { TableBytes = tableBytes });
        await store.WriteAsync(log.Next(Keys));

        Task writing = Task.Run(async () =>
        {
            for (int round = LongRun.Inputs(200); round > 0; round--)
            {
                await store.WriteAsync(log.Next(Keys));
            }
        });
        await Task.WhenAll(writing, Task.Run(() => ReadKeysAsync(store, writing)), ReadMomentsAsync(store, writing));

        Assert.Equal(log.Entries, await PatchingLog.ReadAllAsync(store));
    }

    private static async Task ReadKeysAsync(RocksStore store, Task writing)
    {
        long newest = 0;
        for (int i = 0; !writing.IsCompleted; i++)
        {
            newest = Math.Max(newest, RoundOf(store.State.Applied));
            string key = Keys[i % Keys.Length];
            long round = (i % 5) switch
            {
                0 => RoundOf((await store.ReadHeadersAsync([key]))[0]!.Version),
                1 => RoundOf((await store.ReadManyAsync([key], long.MaxValue)).Entries[0]),
                _ => RoundOf(await store.ReadAsync(key)),
            };
            Assert.True(round >= newest, $"{key} has round {round} after round {newest}");
            newest = round;
            await Task.Yield();
        }
    }

    private static async Task ReadMomentsAsync(RocksStore store, Task writing)
    {
        while (!writing.IsCompleted)
        {
            long applied = RoundOf(store.State.Applied);
            using IKeyReader snapshot = store.OpenSnapshot();
            long first = RoundOf(snapshot.Read(Keys[0], needsValue: false).Header!.Version);

            long scanned = OnlyRoundOf(await PatchingLog.ReadAllAsync(store));
            long read = OnlyRoundOf((await store.ReadSnapshotAsync(Keys, long.MaxValue)).Entries);
            long changed = OnlyRoundOf((await store.ReadChangesAsync(since: 0, int.MaxValue)).Entries);

            long[] rounds = [applied, first, scanned, read, changed];
            Assert.Equal(rounds.Order(), rounds);
            Assert.All(Keys, key =>
            {
                KeyState state = snapshot.Read(key, needsValue: true);
                Assert.Equal(first, RoundOf(new Entry(key, state.Value, Format: default, state.Header!.Version)));
            });
        }
    }

    private static long OnlyRoundOf(IReadOnlyList<Entry?> entries)
    {
        Assert.Equal(Keys, entries.Select(static entry => entry?.Key));
        return Assert.Single(entries.Select(RoundOf).Distinct());
    }

    private static long RoundOf(Entry? entry)
    {
        Assert.Equal((byte)(entry!.Version.Sequence - 1), entry.Value![^1]);
        return RoundOf(entry.Version);
    }

    private static long RoundOf(LogPosition version) => (version.Sequence - 1) / Keys.Length;
}
