using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Storage;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Contract;

/// <summary><content>Expiry and the size of live entries.</content></summary>
public abstract partial class StoreContract
{
    private static readonly DateTimeOffset Noon = new(2030, 1, 1, 12, 0, 0, TimeSpan.Zero);

    [Fact]
    public async Task Expired_entries_are_returned_earliest_first_up_to_the_limit()
    {
        await ApplyAsync(
            Mortal("c", 30),
            Mortal("a", 20),
            Mortal("d", 10),
            Mortal("b", 20),
            Local("immortal", "1"),
            Mortal("later", 41)
        );

        IReadOnlyList<EntryHeader> expired = await Store.ReadExpiredAsync(Noon.AddSeconds(40), 100);

        Assert.Equal(["d", "a", "b", "c"], expired.Select(static entry => entry.Key));
        Assert.Equal(
            new int[] { 10, 20, 20, 30 },
            expired.Select(static entry => (int)(entry.ExpiresAt!.Value - Noon).TotalSeconds)
        );
        Assert.Equal(
            ["d", "a"],
            (await Store.ReadExpiredAsync(Noon.AddSeconds(40), 2)).Select(static entry => entry.Key)
        );
        Assert.Equal(["d"], (await Store.ReadExpiredAsync(Noon.AddSeconds(10), 100)).Select(static entry => entry.Key));
        Assert.Empty(await Store.ReadExpiredAsync(Noon.AddSeconds(10).AddTicks(-1), 100));
    }

    [Fact]
    public async Task Fewer_expired_entries_are_returned_if_their_keys_are_long()
    {
        const int PerStep = KeyRules.MaxCharactersPerStep / KeyRules.MaxBytes;
        await ApplyAsync([
            .. Enumerable.Range(0, 2 * PerStep).Select(i => Mortal($"{i}".PadLeft(KeyRules.MaxBytes), 1)),
        ]);

        Assert.Equal(PerStep, (await Store.ReadExpiredAsync(DateTimeOffset.MaxValue, 1000)).Count);
    }

    [Fact]
    public async Task Pending_and_local_only_entries_do_not_expire()
    {
        await Store.PutLocalOnlyAsync(Mortal("local", 1));
        Batch batch = Ordered(Mortal("a", 1));
        await Store.AppendAsync(1, batch);
        Assert.Empty(await Store.ReadExpiredAsync(DateTimeOffset.MaxValue, 100));

        Store = await ReopenTrackedAsync(Store);
        await Store.ApplyAsync(batch.Last);

        Assert.Equal(
            EntryHeader.Of(batch.WholeEntries()[0]),
            Assert.Single(await Store.ReadExpiredAsync(DateTimeOffset.MaxValue, 100))
        );
    }

    [Fact]
    public async Task A_replaced_or_deleted_entry_has_no_old_expiry_time()
    {
        await ApplyAsync(
            Mortal("later", 1),
            Mortal("never", 1),
            Mortal("gone", 1),
            Mortal("twice", 1),
            Mortal("twice", 5)
        );
        await ApplyAsync(Mortal("later", 9), Local("never", "1"), new Entry("gone", null, null, LogPosition.Zero));

        Assert.Empty(await Store.ReadExpiredAsync(Noon.AddSeconds(4), 100));
        Assert.Equal(
            ["twice", "later"],
            (await Store.ReadExpiredAsync(DateTimeOffset.MaxValue, 100)).Select(static entry => entry.Key)
        );
    }

    [Fact]
    public async Task A_tombstone_does_not_expire()
    {
        await ApplyAsync(new Entry("a", null, null, LogPosition.Zero, Noon));

        Assert.Empty(await Store.ReadExpiredAsync(DateTimeOffset.MaxValue, 100));
        Assert.Equal(0, Store.State.LiveBytes);
        await Store.CollectTombstonesAsync(DateTimeOffset.MaxValue, long.MaxValue);
        Assert.Null(await Store.ReadAsync("a"));
    }

    [Fact]
    public async Task Pages_of_a_sync_bring_and_take_times_and_bytes()
    {
        await ApplyAsync(Mortal("a", 1), Mortal("b", 2), Local("z", "123"));
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);
        Entry kept = Applied("a", 5) with { ExpiresAt = Noon.AddSeconds(7) };
        await Store.WritePageAsync(1, null, Page(5, more: false, kept));

        Assert.Equal([EntryHeader.Of(kept)], await Store.ReadExpiredAsync(DateTimeOffset.MaxValue, 100));
        Assert.Equal(1 + 1, Store.State.LiveBytes);

        Entry changed = Applied("a", 6) with { ExpiresAt = Noon.AddSeconds(3) };
        Entry other = Applied("c", 7) with { ExpiresAt = Noon.AddSeconds(4) };
        await Store.WriteChangesAsync(1, Changes(7, true, 7, changed, other));
        Store = await ReopenTrackedAsync(Store);

        Assert.Equal(
            [EntryHeader.Of(changed), EntryHeader.Of(other)],
            await Store.ReadExpiredAsync(DateTimeOffset.MaxValue, 100)
        );
        Assert.Equal(4, Store.State.LiveBytes);
    }

    [Fact]
    public async Task Live_bytes_are_those_of_keys_and_values_that_are_there()
    {
        await WriteAsync(Store, 1, Put("a", "12345"), Put("ä", "1"), Put("a", "123"));
        Assert.Equal(4 + 3, Store.State.LiveBytes);
        await AppendAsync(Store, 1, Put("b", "12"));
        await Store.PutLocalOnlyAsync(Local("l", "1"));
        Assert.Equal(7, Store.State.LiveBytes);
        await Store.ApplyAsync(Store.State.Last);
        Assert.Equal(10, Store.State.LiveBytes);

        Store = await ReopenTrackedAsync(Store);
        Assert.Equal(10, Store.State.LiveBytes);
        await WriteAsync(Store, 1, Delete("a"));
        Assert.Equal(6, Store.State.LiveBytes);
        await Store.CollectTombstonesAsync(DateTimeOffset.MaxValue, long.MaxValue);
        Assert.Equal(6, Store.State.LiveBytes);
    }

    [Fact]
    public async Task Times_outlive_a_restart_with_the_entry()
    {
        await ApplyAsync(Mortal("a", 1) with { Format = default }, Mortal("b", 2));
        Entry before = (await Store.ReadAsync("a"))!;

        Store = await ReopenTrackedAsync(Store);

        Assert.Equal(before, await Store.ReadAsync("a"));
        Assert.Equal(Noon.AddSeconds(1), before.ExpiresAt);
        Assert.Equal(
            ["a", "b"],
            (await Store.ReadExpiredAsync(DateTimeOffset.MaxValue, 100)).Select(static entry => entry.Key)
        );
        await ApplyAsync(new Entry("a", null, null, LogPosition.Zero));
        Assert.Equal(
            ["b"],
            (await Store.ReadExpiredAsync(DateTimeOffset.MaxValue, 100)).Select(static entry => entry.Key)
        );
    }

    [Fact]
    public async Task A_scrub_finds_a_store_whole_that_changes_meanwhile()
    {
        for (int i = 0; i < 10; i++)
        {
            await WriteAsync(
                Store,
                1,
                [.. Enumerable.Range(0, 500).Select(number => Put($"k{i}{number:000}", $"{i}"))]
            );
        }

        int step = 0;
        ScrubResult result = await ScrubAsync(Store, async () =>
        {
            await WriteAsync(
                Store,
                1,
                Put("k0100", $"{step}"),
                Delete($"k5{step:000}"),
                Put($"k9{step:000}", "new"),
                Put($"l{step}", "1")
            );
            step++;
        });

        Assert.Null(result.Difference);
        Assert.InRange(step, 1, 100);
        Assert.Equal(DigestOf((await Store.ScanAsync(All)).Entries), Store.State.Digest);
    }

    [Fact]
    public async Task A_step_of_a_scrub_reads_few_long_values()
    {
        const int Values = 4;
        for (int i = 0; i < Values; i++)
        {
            await WriteAsync(Store, 1, Put($"k{i}", new string('v', 1 << 20)));
        }

        int pauses = 0;
        await ScrubAsync(Store, () => Task.FromResult(pauses++));

        Assert.InRange(pauses, Values - 1, 100);
    }

    /// <summary>Runs a complete pass.</summary>
    internal static async Task<ScrubResult> ScrubAsync(IStore store, Func<Task>? betweenSteps = null)
    {
        ScrubResult? result = await store.ScrubAsync(restart: true);
        while (result is null)
        {
            await (betweenSteps?.Invoke() ?? Task.CompletedTask);
            result = await store.ScrubAsync(restart: false);
        }

        return result;
    }

    private static long DigestOf(IEnumerable<Entry> entries) =>
        entries
            .Where(static entry => !entry.IsTombstone && SystemKeys.IsInDigest(entry.Key))
            .Aggregate(0L, static (sum, entry) =>
                unchecked(sum + EntryHash.Of(Encoding.UTF8.GetBytes(entry.Key), entry))
            );

    private static long LiveBytes(Entry entry) =>
        entry.IsTombstone ? 0 : Encoding.UTF8.GetByteCount(entry.Key) + entry.Value!.Length;

    [Fact]
    public async Task The_longest_queues_are_found_by_their_type_and_prefix()
    {
        const byte List = 2;
        await ApplyAsync(
            Collection("a/long", List, 5000),
            Collection("a/short", List, LengthIndex.MinLength - 1),
            Collection("b/gone", List, 90_000),
            Collection("b/grows", List, 40),
            Collection("b/shrinks", List, 70_000),
            Collection("c/text", List, 800),
            Collection("hash", type: 1, 90_000),
            Collection("stream", type: 5, 90_000)
        );
        await ApplyAsync(
            Collection("b/grows", List, 100),
            Collection("b/grows", List, 9000),
            Collection("b/shrinks", List, 50),
            Local("b/gone", "") with
            {
                Value = null,
            },
            Local("c/text", "text")
        );
        Store = await ReopenTrackedAsync(Store);
        await ApplyAsync(Collection("a/long", List, 600));

        using IKeyReader reader = Store.OpenSnapshot();
        Assert.Equal(["b/grows", "a/long", "b/shrinks"], reader.ReadLongest(List, "", limit: 9));
        Assert.Equal(["b/grows"], reader.ReadLongest(List, "", limit: 1));
        Assert.Equal(["b/grows", "b/shrinks"], reader.ReadLongest(List, "b/", limit: 9));
        Assert.Equal(["a/long"], reader.ReadLongest(List, "a/", limit: 9));
        Assert.Empty(reader.ReadLongest(type: 1, "", limit: 9));

        static Entry Collection(string key, byte type, long length) =>
            Local(key, "") with
            {
                Format = new ValueFormat(type, ContentType: null, Length: length),
            };
    }

    private static Entry Mortal(string key, int seconds) =>
        Local(key, $"{seconds}") with
        {
            ExpiresAt = Noon.AddSeconds(seconds),
        };

    private Batch Ordered(params Entry[] entries)
    {
        LogPosition last = Store.State.Last;
        return new Batch(
            last,
            [.. entries.Select((entry, i) => entry with { Version = new LogPosition(1, last.Sequence + 1 + i) })],
            Time.GetUtcNow()
        );
    }

    private async Task ApplyAsync(params Entry[] entries)
    {
        Batch batch = Ordered(entries);
        Assert.Equal(AppendStatus.Persisted, (await Store.AppendAsync(1, batch)).Status);
        await Store.ApplyAsync(batch.Last);
    }
}
