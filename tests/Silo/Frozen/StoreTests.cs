using System.Reflection;
using System.Security.Cryptography;
using System.Text;
using Diststore.Cluster.Replication.Idempotency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Types;
using Diststore.Storage;
using Diststore.Storage.Bindings;
using Diststore.Storage.Rows;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using static Diststore.Silo.Tests.Frozen.StoreSamples;

namespace Diststore.Silo.Tests.Frozen;

/// <summary>Opens copies of the frozen stores and of the backup, reads all their data, and writes on.</summary>
public sealed class StoreTests : IClassFixture<StoreSamples>
{
    private readonly TestTime _time = new() { Start = RecordedAt.AddMinutes(1), Runs = true };

    [Fact]
    public void The_sample_has_rows_in_every_family_and_every_meta_row()
    {
        using TempDirectory copy = FrozenFiles.Copy("primary");
        using RocksDbHandle db = RocksDbHandle.Open(copy.Path, blockCacheBytes: 1 << 20, isReadOnly: true);
        foreach (ColumnFamily family in Enum.GetValues<ColumnFamily>())
        {
            using Iterator rows = db.Scan(family, new RocksDbReadOptions());
            rows.Seek([]);
            Assert.True(rows.IsValid, $"the sample has no row in {family}");
        }

        using TempDirectory learnerCopy = FrozenFiles.Copy("learner");
        using RocksDbHandle learner = RocksDbHandle.Open(learnerCopy.Path, blockCacheBytes: 1 << 20, isReadOnly: true);
        MetaRows.Write(AssertStored, clusterId: "", Guid.Empty, StoreState.Empty);
        MetaRows.WriteRedo(AssertStored, position: default);
        MetaRows.WriteOpening(AssertStored, opening: 0);

        void AssertStored(ReadOnlySpan<byte> name, ReadOnlySpan<byte> row) =>
            Assert.True(
                (db.Get(ColumnFamily.Meta, name) ?? learner.Get(ColumnFamily.Meta, name)) is not null,
                $"no sample has the row {RowFormat.DecodeText(name)}"
            );
    }

    [Theory]
    [MemberData(nameof(FrozenFiles.Complete), MemberType = typeof(FrozenFiles))]
    public async Task The_deployment_of_the_sample_is_read_and_refuses_an_older_one(string release)
    {
        using TempDirectory copy = FrozenFiles.Copy("primary", release);
        await using RocksStore store = RocksStore.Open(OptionsOf(copy.Path, _time));
        using IKeyReader snapshot = store.OpenSnapshot();
        var keys = new KeySpace([], RecordedAt, _time, seed: 0) { Store = snapshot };

        byte[] json = new ReadDeployments("", PrefixSet.All, Limit: 1, MaxValueBytes: 1).Evaluate(keys);

        Assert.Contains(
            """
            "prefix":"deployed/","time":"2026-01-02T03:04:05Z","token":null,"changes":1,"complete":true,"note":{"message":"message","commit":"commit","author":"author","subject":"subject","uncommitted":true}
            """,
            Encoding.UTF8.GetString(json),
            StringComparison.Ordinal
        );
        Assert.NotNull(DeploymentFence.Load(keys).FindConflict(new("deployed/", After: default, new())));
    }

    [Theory]
    [InlineData(FrozenFiles.SecondRelease)]
    [MemberData(nameof(FrozenFiles.Complete), MemberType = typeof(FrozenFiles))]
    public async Task The_history_of_the_sample_is_read_and_counted(string release)
    {
        using TempDirectory copy = FrozenFiles.Copy("primary", release);
        await using RocksStore store = RocksStore.Open(OptionsOf(copy.Path, _time));
        using IKeyReader snapshot = store.OpenSnapshot();
        var keys = new KeySpace([], RecordedAt, _time, seed: 0) { Store = snapshot };

        CommandResult result = new Redis.CommandEngine().Execute(
            new ReadHistory("config/", IsKey: false, PrefixSet.All),
            keys
        );

        string json = Encoding.UTF8.GetString(result.Reply!);
        Assert.StartsWith(
            """{"now":"2026-01-02T03:04:05Z","completeSince":"2025-12-03T03:04:05Z",""",
            json,
            StringComparison.Ordinal
        );
        Assert.Matches(
            """\[{"time":"2026-01-02T03:04:05Z",.*"deleted":true,.*"value":"Zm9ybWVy","kept":true}},{.*"deleted":false}]""",
            json
        );
        KeyPage all = await store.ScanAsync(new KeyScan(After: null, int.MaxValue, int.MaxValue, Tombstones: false));
        IEnumerable<Entry> history = all.Entries.Where(static entry => SystemKeys.IsHistory(entry.Key));
        Assert.Equal(history.Sum(RowFormat.LiveBytes), store.State.HistoryBytes);
    }

    [Theory]
    [MemberData(nameof(FrozenFiles.Complete), MemberType = typeof(FrozenFiles))]
    public async Task The_pending_flush_of_the_sample_hides_its_key_from_writes(string release)
    {
        using TempDirectory copy = FrozenFiles.Copy("primary", release);
        await using RocksStore store = RocksStore.Open(OptionsOf(copy.Path, _time));

        PendingFlushes flushes = PendingFlushes.Decode((await store.ReadAsync(PendingFlushes.Key))!.Value);

        var old = new Entry("flushed/a", [1], Format: default, new LogPosition(1, 1));
        Assert.Equal("cleaner", flushes.Find(EntryHeader.Of(old))?.Writer);
    }

    [Fact]
    public async Task The_sample_has_every_kind_of_entry()
    {
        using TempDirectory copy = FrozenFiles.Copy("primary");
        await using RocksStore store = RocksStore.Open(OptionsOf(copy.Path, _time));
        Entry[] entries = await ReadLiveEntriesAsync(store);

        foreach (ValueKind kind in Enum.GetValues<ValueKind>())
        {
            Entry[] ofKind = Array.FindAll(entries, entry => entry.Format.Type == (byte)kind);
            Assert.True(ofKind.Any(static entry => entry.Format.Tree is null), $"no inline {kind}");
            bool isPaged = ofKind.Any(static entry => entry.Format.Tree is not null);
            Assert.True(isPaged || kind == ValueKind.String, $"no paged {kind}");
        }

        IEnumerable<TaskKind> tasks = entries.Select(static entry => SystemKeys.TaskKindOf(entry.Key));
        Assert.Equal(Enum.GetValues<TaskKind>(), tasks.Distinct().Order());

        IEnumerable<string> prefixes = Constants<string>(typeof(SystemKeys), "").Where(SystemKeys.IsSystem);
        Assert.All(prefixes.Append(SystemKeys.EvictedThrough([])), prefix =>
            Assert.Contains(entries, entry => entry.Key.StartsWith(prefix, StringComparison.Ordinal))
        );

        IEnumerable<byte> formats = entries
            .Where(static entry =>
                SystemKeys.IsIdempotencyRecord(entry.Key) || SystemKeys.IsShortIdempotencyRecord(entry.Key)
            )
            .Select(static entry => entry.Value![0]);
        Assert.Equal(Constants<byte>(typeof(IdempotencyRecord), "Format").Order(), formats.Distinct().Order());

        static IEnumerable<T> Constants<T>(Type type, string suffix) =>
            type.GetFields(BindingFlags.Static | BindingFlags.Public | BindingFlags.NonPublic)
                .Where(field => field.IsLiteral && field.Name.EndsWith(suffix, StringComparison.Ordinal))
                .Select(static field => field.GetRawConstantValue())
                .OfType<T>();
    }

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(FrozenFiles.All), MemberType = typeof(FrozenFiles))]
    public async Task The_store_of_a_primary_is_read_whole_and_written_on(string release)
    {
        using TempDirectory copy = FrozenFiles.Copy("primary", release);
        await using RocksStore store = RocksStore.Open(OptionsOf(copy.Path, _time));
        Assert.Equal(LocalOnly, await store.ReadLocalOnlyAsync("local"));
        Batch pending = Assert.Single(store.State.Pending);
        Assert.Equal(PendingAfter(store.State.Applied), pending.WholeEntries());
        Assert.Equal(RecordedAt, pending.OrderedAt);
        Assert.Equal(store.Id, store.State.View!.Primary.StoreId);

        await ReadAndWriteOnAsync(store, ("MGET pending deleted-by-pending", $"[{LongText} $-1]"));
    }

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(FrozenFiles.All), MemberType = typeof(FrozenFiles))]
    public async Task The_backup_is_restored_read_whole_and_written_on(string release)
    {
        using var folder = new TempDirectory();
        RocksStoreOptions options = OptionsOf(folder.Path, _time);
        await using FileStream backup = File.OpenRead(FrozenFiles.PathOf("primary.backup", release));
        Assert.Equal(RecordedAt, RocksStore.Restore(backup, options).MadeAt);
        await using RocksStore store = RocksStore.Open(options);

        await ReadAndWriteOnAsync(store, ("MGET pending deleted-by-pending", "[$-1 1]"));
    }

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(FrozenFiles.All), MemberType = typeof(FrozenFiles))]
    public async Task The_store_of_a_learner_has_its_state_and_completes_its_sync(string release)
    {
        using TempDirectory copy = FrozenFiles.Copy("learner", release);
        await using RocksStore store = RocksStore.Open(OptionsOf(copy.Path, _time));
        StoreState state = store.State;
        Assert.Equal((View, View.Timeline, View.Epoch), (state.View, state.Timeline, state.HighestEpoch));
        Assert.Equal((Candidate, View.Epoch), (state.Candidate, state.CandidateEpoch));
        Assert.Equal((new SyncCursor("synced", 4), new LogPosition(6, 5)), (state.Cursor, state.SyncPosition));
        Assert.Equal((false, 2, 1), (state.IsFullySynced, state.CompactedThrough, state.Entries));

        var last = new ChangePage([], 9, IsComplete: true, new LogPosition(6, 9), EpochHistory.Empty.With(6, 1), 2);
        Assert.True(await store.WriteChangesAsync(View.Epoch, last));
        Assert.True(store.State.IsFullySynced);
        Assert.Equal(Bytes("value"), (await store.ReadAsync("synced"))!.Value);
        await AssertIntactAsync(store);
    }

    [Theory]
    [MemberData(nameof(FrozenFiles.Complete), MemberType = typeof(FrozenFiles))]
    public async Task The_store_of_a_witness_has_its_view_and_its_log_and_is_written_on(string release)
    {
        using TempDirectory copy = FrozenFiles.Copy("witness", release);
        await using RocksStore store = RocksStore.Open(OptionsOf(copy.Path, _time));
        Assert.Equal(ViewOfWitness(store.Id), store.State.View);
        long logId = store.State.View!.Witness!.LogId;
        Batch[] frozen = WitnessBatches();
        Assert.Equal(frozen[^1].Before, store.WitnessLog.State.Commit);

        var next = new Batch(frozen[^1].Last, [.. PendingAfter(frozen[^1].Last)], RecordedAt);
        await store.WitnessLog.AppendAsync(logId, next, commit: next.Before);
        WitnessPage page = await store.WitnessLog.ReadAsync(logId, offset: 0, after: 0);

        Assert.True(page.IsComplete);
        Assert.Equal(frozen.Append(next).SelectMany(PartsOf), page.Batches.SelectMany(PartsOf));

        static IEnumerable<object> PartsOf(Batch batch) => [batch.Before, batch.OrderedAt, .. batch.Entries];
    }

    [Theory]
    [MemberData(nameof(FrozenFiles.Complete), MemberType = typeof(FrozenFiles))]
    public async Task A_killed_store_replays_both_files_of_its_log_with_their_patches(string release)
    {
        using TempDirectory copy = FrozenFiles.Copy("killed", release);
        Assert.Equal(2, Directory.GetFiles(copy.Path, "diststore.redo.?").Length);
        await using RocksStore store = RocksStore.Open(OptionsOf(copy.Path, _time));

        Assert.Equal(Patched(5), await store.ReadAsync("patched"));
        Assert.NotNull(Assert.Single(store.State.Pending).Entries[0].Patch);
        await store.ApplyAsync(store.State.Last);
        Assert.Equal(Patched(6), await store.ReadAsync("patched"));
        await AssertIntactAsync(store);
    }

    /// <summary>An earlier release must refuse such a store afterwards, because it would misread parts of it.</summary>
    [Theory]
    [InlineData(FrozenFiles.FirstCandidate, 9)]
    [InlineData(FrozenFiles.FirstRelease, 9)]
    [InlineData(FrozenFiles.SecondRelease, 10)]
    [InlineData(FrozenFiles.ThirdRelease, 11)]
    public async Task An_older_store_gets_the_current_format_and_keeps_its_identity(string release, int format)
    {
        using TempDirectory copy = FrozenFiles.Copy("primary", release);
        byte[] before = ReadIdentityRow();
        for (int opening = 0; opening < 2; opening++)
        {
            await using RocksStore store = RocksStore.Open(OptionsOf(copy.Path, _time));
            Assert.Equal(WitnessLogState.None, store.WitnessLog.State);
            await AssertIntactAsync(store);
        }

        byte[] after = ReadIdentityRow();
        Assert.Equal((format, MetaRows.Format), (MetaRows.ReadFormat(before), MetaRows.ReadFormat(after)));
        Assert.Equal(MetaRows.ReadIdentity(before), MetaRows.ReadIdentity(after));

        byte[] ReadIdentityRow()
        {
            using RocksDbHandle db = RocksDbHandle.Open(copy.Path, blockCacheBytes: 1 << 20, isReadOnly: true);
            return db.Get(ColumnFamily.Meta, MetaRows.Identity)!;
        }
    }

    private async Task ReadAndWriteOnAsync(RocksStore store, (string, string) ofPendingBatch)
    {
        await AssertIntactAsync(store);
        await AssertStateAndIndexesAsync(store);
        string trimmed = SystemKeys.PagesOf((await store.ReadAsync("trimmed"))!.Format.Tree!);
        int trimmedPages = await CountAsync(store, trimmed);

        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: _time, disk: _ => store);
        await server.Registry.ElectAsync(writer: null);
        await Eventually.TrueAsync("the node is the primary", async () =>
        {
            await server.Registry.TickAsync();
            return server.Node.KnownView?.Primary == server.Node.Id;
        });
        using Wire client = await server.ConnectAsync();
        await AssertRepliesAsync(client, [ofPendingBatch, .. Reads()]);
        await AssertRepeatsChangeNothingAsync(server, client, store);

        // The other tasks are due at once. This one would wait ten seconds for an acknowledgement.
        Command requeue = new ResumeTask(TaskKind.RequeuePop, "0/unacked");
        await server.Node.WriteAsync(
            new CommandRequest([
                [requeue],
            ])
        );
        await Eventually.TrueAsync("all deferred tasks are done", async () =>
            (await ReadLiveEntriesAsync(store)).All(static entry =>
                SystemKeys.TaskKindOf(entry.Key) is TaskKind.None or TaskKind.TrimHistory
            )
        );
        Assert.InRange(await CountAsync(store, trimmed), 1, trimmedPages - 1);
        await AssertNoPagesWithoutKeyAsync(store);

        await AssertRepliesAsync(client, Writes());
        await AssertScanSurvivesRebuildAsync(client);
        await AssertIntactAsync(store);
    }

    private static IEnumerable<(string, string)> Reads() =>
        [
            ("MGET short long typed deleted expired", $"[value {LongText} {{}} $-1 $-1]"),
            ("GET schl\u00c3\u00bcssel", "\u00ff\0"),
            ("EXPIRETIME expiring", $":{Later.ToUnixTimeSeconds()}"),
            ("EXPIRETIME list", $":{Later.ToUnixTimeSeconds()}"),
            ("PFCOUNT visitors", ":3"),
            ($"EVALSHA {ScriptId()} 0", "frozen"),
            ("CONFIG GET notify-keyspace-events", "[notify-keyspace-events xE]"),
            ("SELECT 1", "+OK"),
            ("GET moved", "value"),
            ("DBSIZE", ":1"),
            ("SELECT 0", "+OK"),
            ("LRANGE list 0 -1", "[a b]"),
            ("HGETALL hash", "[a 1 b 2]"),
            ("SMEMBERS set", "[a b]"),
            ("ZRANGE zset 0 -1 WITHSCORES", "[a -1.5 b 2]"),
            ("ZSCORE zset a", "-1.5"),
            ("XRANGE stream - +", "[[1-1 [a 1]]]"),
            ("LRANGE paged-list 0 -1", $"[{Each(static i => $"element-{i}")}]"),
            ("LRANGE trimmed 0 -1", $"[{Each(static i => $"a-long-element-of-the-list-number-{i}", first: 280)}]"),
            ("HLEN paged-hash", $":{Count}"),
            ($"HMGET paged-hash {Each(static i => $"field-{i}")}", $"[{Each(static i => $"value-{i}")}]"),
            ("SCARD paged-set", $":{Count}"),
            ($"SMISMEMBER paged-set {Each(static i => $"member-of-a-set-{i}")}", $"[{Each(static _ => ":1")}]"),
            ("ZRANGE paged-zset 0 -1 WITHSCORES", $"[{Each(static i => $"m{i} {i}", first: 100)}]"),
            ($"ZMSCORE paged-zset {Each(static i => $"m{i}")}", $"[{Each(static i => i < 100 ? "$-1" : $"{i}")}]"),
            (
                "XRANGE paged-stream - +",
                $"[{string.Join(' ', Enumerable.Range(1, 40).Select(static i => $"[{i}-1 [field {i}]]"))}]"
            ),
            ("XPENDING paged-stream group", "[:2 1-1 2-1 [[consumer 2]]]"),
            ("XREADGROUP GROUP group consumer STREAMS paged-stream 1-1", "[[paged-stream [[2-1 [field 2]]]]]"),
        ];

    private static IEnumerable<(string, string)> Writes() =>
        [
            ("LPOP jobs 2", "[first second]"),
            ("APPEND long !", $":{LongText.Length + 1}"),
            ("SET deleted again NX", "+OK"),
            ("PFADD visitors a", ":0"),
            ("RPUSH list c", ":3"),
            ("HSET hash a 3 c 4", ":1"),
            ("SADD set a c", ":1"),
            ("ZINCRBY zset 1 b", "3"),
            ("XADD stream 1-* b 2", "1-2"),
            ("LINSERT paged-list BEFORE element-150 new", $":{Count + 1}"),
            ("LRANGE paged-list 149 151", "[element-149 new element-150]"),
            ("HSET paged-hash field-7 changed new 1", ":1"),
            ("HMGET paged-hash field-7 new", "[changed 1]"),
            ("SADD paged-set member-of-a-set-7 new", ":1"),
            ("ZADD paged-zset 150.5 m7 0 m200", ":1"),
            ("ZRANK paged-zset m7", ":52"),
            ("XADD paged-stream 40-* field 41", "40-2"),
            ("XACK paged-stream group 1-1 3-1", ":1"),
            ("XREADGROUP GROUP group other COUNT 1 STREAMS paged-stream >", "[[paged-stream [[3-1 [field 3]]]]]"),
        ];

#pragma warning disable CA5350 // Redis names a script by its SHA-1.
    private static string ScriptId() => Convert.ToHexStringLower(SHA1.HashData(Bytes(Script)));
#pragma warning restore CA5350

    private static async Task AssertRepliesAsync(Wire client, IEnumerable<(string, string)> replies)
    {
        foreach ((string command, string reply) in replies)
        {
            Assert.Equal($"{command}: {reply}", $"{command}: {await client.AskAsync(command)}");
        }
    }

    private static async Task AssertScanSurvivesRebuildAsync(Wire client)
    {
        HashSet<string> found = [];
        string cursor = "0";
        int replies = 0;
        do
        {
            string reply = await client.AskAsync($"ZSCAN paged-zset {cursor} COUNT 50");
            string[] words = reply.Split([' ', '[', ']'], StringSplitOptions.RemoveEmptyEntries);
            cursor = words[0];
            found.UnionWith(words);
            replies++;
            Assert.StartsWith(":", await client.AskAsync("ZUNIONSTORE paged-zset 1 paged-zset"));
        } while (cursor != "0" && replies < Count);

        Assert.Equal("0", cursor);
        Assert.Empty(Each(static i => $"m{i}", first: 100).Split(' ').Except(found));
    }

    private static async Task AssertRepeatsChangeNothingAsync(RedisTestServer server, Wire client, RocksStore store)
    {
        foreach (CommandRequest request in IdempotentRequests(store.State))
        {
            WriteResult result = await server.Node.WriteAsync(request.As(Attempt.Fence));
            if (request.Pipelines is not [[Transaction]])
            {
                Assert.Equal(":5", result.Pipelines![0].Results[0].Text());
            }
            else
            {
                Assert.Equal((true, 5), (result.IsReplay, result.OfTransaction().Results![0].Number));
            }
        }

        Assert.Equal("[5 5 5]", await client.AskAsync("MGET added added-briefly added-by-redis"));
    }

    private async Task AssertStateAndIndexesAsync(RocksStore store)
    {
        StoreState state = store.State;
        Entry[] live = await ReadLiveEntriesAsync(store);
        Assert.Equal(live.Count(static entry => !SystemKeys.IsSystem(entry.Key)), state.Entries);
        Assert.Equal((state.Entries - 1, 3), (state.KeyCounts.KeysOf(0), state.KeyCounts.ExpiringOf(0)));
        Assert.Equal((1, 2), (state.Idempotency.ExpiredThrough, state.ShortIdempotency.ExpiredThrough));
        Assert.Equal(3, SystemKeys.ReadSequence((await store.ReadAsync(SystemKeys.EvictedThrough([1, 2])))!));
        Assert.Equal("application/json", (await store.ReadAsync("typed"))!.Format.ContentType);

        ChangePage changes = await store.ReadChangesAsync(since: 0, maxBytes: 1 << 20);
        Assert.Equal(live.OrderBy(static entry => entry.Version.Sequence), changes.Entries.Where(IsLive));
        Assert.Equal("expired", Assert.Single(await store.ReadExpiredAsync(_time.GetUtcNow(), limit: 10)).Key);
        using (IKeyReader snapshot = store.OpenSnapshot())
        {
            IEnumerable<string> queues = LengthIndex
                .Types.ToArray()
                .SelectMany(type => snapshot.ReadLongest(type, "", 10));
            Assert.Equal(["paged-list", "paged-zset", "paged-stream"], queues);
        }

        await store.CollectTombstonesAsync(RecordedAt, keepFrom: long.MaxValue);
        Assert.True((await store.ReadAsync("deleted"))!.IsTombstone);
        await store.CollectTombstonesAsync(RecordedAt.AddSeconds(1), keepFrom: long.MaxValue);
        Assert.Null(await store.ReadAsync("deleted"));
    }

    private static async Task AssertNoPagesWithoutKeyAsync(RocksStore store)
    {
        Entry[] live = await ReadLiveEntriesAsync(store);
        string[] trees =
        [
            .. live.Select(static entry => entry.Format.Tree).OfType<string>().Select(SystemKeys.PagesOf),
        ];
        Assert.All(live.Where(static entry => SystemKeys.IsPage(entry.Key)), page =>
            Assert.Contains(trees, tree => page.Key.StartsWith(tree, StringComparison.Ordinal))
        );
    }

    // A scrub computes the hash of each entry again, and compares their sum with the stored digest.
    private static async Task AssertIntactAsync(RocksStore store)
    {
        ScrubResult? result = await store.ScrubAsync(restart: true);
        while (result is null)
        {
            result = await store.ScrubAsync(restart: false);
        }

        Assert.Null(result.Difference);
    }

    private static async Task<int> CountAsync(RocksStore store, string prefix) =>
        (await ReadLiveEntriesAsync(store)).Count(entry => entry.Key.StartsWith(prefix, StringComparison.Ordinal));

    private static async Task<Entry[]> ReadLiveEntriesAsync(RocksStore store)
    {
        KeyPage page = await store.ScanAsync(
            new KeyScan(After: null, MaxKeys: 4096, MaxBytes: 1 << 20, Tombstones: false)
        );
        Assert.False(page.HasMore);
        return [.. page.Entries];
    }

    private static bool IsLive(Entry entry) => !entry.IsTombstone;
}
