using System.Security.Cryptography;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Storage;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Silo.Tests.Frozen;

/// <summary>
/// The content of the frozen stores and of the backup, and their recording. The store <c>primary</c> has the data. The
/// store <c>learner</c> has the state that a single node never has, the store <c>witness</c> has the log of a
/// witness, and the store <c>killed</c> has records in both files of its redo log.
/// </summary>
public sealed class StoreSamples : IAsyncLifetime
{
    internal const string Script = "return'frozen'";

    /// <summary>The number of elements of each paged collection.</summary>
    internal const int Count = 300;

    private const int PageBytes = 256; // so that few elements make a tree of three levels
    private const int BootIdOffset = 64; // in the watermark
    private const int BootIdBytes = 16;

    internal static DateTimeOffset RecordedAt { get; } = new(2026, 1, 2, 3, 4, 5, TimeSpan.Zero);

    internal static DateTimeOffset Later { get; } = DateTimeOffset.FromUnixTimeSeconds(4_000_000_000);

    /// <summary>A value that needs a row of its own.</summary>
    internal static string LongText { get; } = string.Join(',', Enumerable.Range(0, 400));

    internal static Entry LocalOnly { get; } = new("local", Bytes(LongText), "text/csv", LogPosition.Zero);

    internal static MasterId Candidate { get; } = new("c", Id(9), Id(10));

    internal static MasterView View { get; } =
        new(
            Epoch: 7,
            Id(1),
            new MasterId("a", Id(2), Id(3)),
            new MasterId("b", Id(4), Id(5)),
            OtherInSync: true,
            IsForced: false,
            IsSplitBrain: true,
            new RestartGrace("c", Id(6), new LogPosition(6, 8), TimeSpan.FromMinutes(1)),
            new Maintenance(Id(6), TimeSpan.FromMinutes(2), new Maintenance(Id(7), TimeSpan.FromMinutes(3))),
            Id(8)
        );

    public async ValueTask InitializeAsync()
    {
        if (FrozenFiles.IsRecording)
        {
            await RecordAsync("primary", FillPrimaryAsync);
            await RecordAsync("learner", FillLearnerAsync);
            await RecordAsync("witness", FillWitnessAsync);
            await RecordKilledAsync();
        }
    }

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    internal static RocksStoreOptions OptionsOf(string path, TimeProvider time) =>
        new()
        {
            Path = path,
            ClusterId = "frozen",
            TimeProvider = time,
        };

    internal static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);

    /// <summary>Formats each number from <paramref name="first"/> to the end of a paged collection.</summary>
    internal static string Each(Func<int, string> format, int first = 0) =>
        string.Join(' ', Enumerable.Range(first, Count - first).Select(format));

    /// <summary>Returns one request for each format of idempotency records. Each adds 5 to a key of its own.</summary>
    internal static CommandRequest[] IdempotentRequests(StoreState state)
    {
        TimeSpan brief = IdempotencyToken.MaxShortLifetime;
        return
        [
            Add("added").AsRequest(Token("added", lifetime: null)),
            Add("added-briefly").AsRequest(Token("added-briefly", brief)),
            new CommandRequest(
                [
                    [TestCommands.Parse("INCRBY added-by-redis 5")],
                ],
                Token("added-by-redis", brief) with
                {
                    Fingerprint = null,
                }
            ),
        ];

        static Write Add(string key) => new(key, Value: null, Kind: WriteKind.Add, Increment: 5);

        IdempotencyToken Token(string name, TimeSpan? lifetime)
        {
            byte[] hash = SHA256.HashData(Bytes(name));
            var position = new CommittedPosition(state.Timeline, state.Applied.Sequence);
            return new IdempotencyToken(SystemKeys.IdempotencyRecord(hash), hash, lifetime, position);
        }
    }

    /// <summary>Returns the entries of the batch that is stored but not applied.</summary>
    internal static Entry[] PendingAfter(LogPosition applied) =>
        [
            new("pending", Bytes(LongText), "text/csv", new(applied.Epoch, applied.Sequence + 1), Later),
            new("deleted-by-pending", Value: null, Format: default, new(applied.Epoch, applied.Sequence + 2)),
        ];

    /// <summary>Returns a view in which the former master recovers from the witness with that store.</summary>
    internal static MasterView ViewOfWitness(Guid storeId) =>
        View with
        {
            OtherInSync = false,
            Witness = new Witness(new MasterId("c", storeId, Id(10)), View.Other!, LogId: 5, IsRecovering: true),
        };

    /// <summary>Returns the batches in the witness's log. Each comes with the commit of the one before it.</summary>
    internal static Batch[] WitnessBatches() =>
        [
            .. new LogPosition[] { new(6, 8), new(6, 10) }.Select(static before => new Batch(
                before,
                [.. PendingAfter(before)],
                RecordedAt
            )),
        ];

    /// <summary>Returns a version of the key in the store <c>killed</c>. Each but the first is logged as a patch.</summary>
    internal static Entry Patched(int sequence) =>
        new("patched", Bytes($"{sequence}{LongText}{sequence}"), "text/csv", new LogPosition(1, sequence), Later);

    private static Guid Id(int number) => new($"{number:D32}");

    private static async Task RecordAsync(string name, Func<RocksStore, TestTime, Task> fill)
    {
        // The clock stands still, so no key expires and no deferred task runs.
        var time = new TestTime { Start = RecordedAt };
        string path = FrozenFiles.PathOf(name);
        await using (RocksStore store = RocksStore.Open(OptionsOf(path, time)))
        {
            await fill(store, time);
        }

        Array.ForEach(Directory.GetFiles(path, "diststore.redo.?"), File.Delete); // a closed store needs no record
        await CleanAsync(path);
    }

    // RocksDB has the first version, and the second as a pending batch. Each file of the log has two more.
    private static async Task RecordKilledAsync()
    {
        using var folder = new TempDirectory();
        using var mayFold = new ManualResetEventSlim(initialState: true);
        int folds = 0;
        RocksStoreOptions options = OptionsOf(folder.Path, new TestTime { Start = RecordedAt }) with
        {
            BeforeFold = () =>
            {
                Interlocked.Increment(ref folds);
                mayFold.Wait();
            },
        };
        await using RocksStore store = RocksStore.Open(options);
        await WriteTwoAsync();
        await store.FoldAsync();
        await WriteTwoAsync();
        mayFold.Reset();
        Task folding = store.FoldAsync();
        await Eventually.TrueAsync(() => Volatile.Read(ref folds) == 3);
        await WriteTwoAsync();

        Programs.Run("cp", "-r", folder.Path, FrozenFiles.PathOf("killed"));
        mayFold.Set();
        await folding;
        await CleanAsync(FrozenFiles.PathOf("killed"));

        async Task WriteTwoAsync()
        {
            for (int i = 0; i < 2; i++)
            {
                LogPosition last = (await store.ApplyAsync(store.State.Last)).Last;
                KeyState former = KeyState.Of(await store.ReadAsync("patched"));
                LoggedEntry next = LoggedEntry.Replacing(former, Patched((int)last.Sequence + 1));
                await store.AppendAsync(1, new Batch(last, [next], RecordedAt));
            }
        }
    }

    private static async Task CleanAsync(string path)
    {
        // No store needs these files, and some have paths of the recording machine.
        foreach (string pattern in (string[])["LOG*", "OPTIONS-*", "LOCK", "diststore.lock"])
        {
            Array.ForEach(Directory.GetFiles(path, pattern), File.Delete);
        }

        string watermark = Path.Combine(path, "diststore.mark");
        byte[] bytes = await File.ReadAllBytesAsync(watermark);
        Array.Clear(bytes, BootIdOffset, BootIdBytes);
        await File.WriteAllBytesAsync(watermark, bytes);
    }

    private static async Task FillPrimaryAsync(RocksStore store, TestTime time)
    {
        await using (
            var server = await RedisTestServer.StartAsync(
                settings: static usual => usual with { HistoryKeys = new("config/") },
                nodeTime: time,
                pageBytes: PageBytes,
                disk: _ => store
            )
        )
        {
            await WriteEntriesAsync(server, store);
            using Wire client = await server.ConnectAsync();
            foreach (string command in Commands())
            {
                Assert.DoesNotMatch("^-", await client.AskAsync(command));
            }

            await server.RunElsewhereAsync("BLPOP jobs 0", attemptId: "0/unacked");
        }

        await using (FileStream backup = File.Create(FrozenFiles.PathOf("primary.backup")))
        {
            await store.BackupAsync(backup);
        }

        // The rows so far go to table files. The following ones stay in the write-ahead log.
        store.Flush();
        await store.PutLocalOnlyAsync(LocalOnly);
        LogPosition applied = store.State.Applied;
        await store.AppendAsync(applied.Epoch, new Batch(applied, [.. PendingAfter(applied)], RecordedAt));
    }

    private static async Task WriteEntriesAsync(RedisTestServer server, RocksStore store)
    {
        Write[] writes =
        [
            new("typed", Bytes("{}"), "application/json"),
            // The primary writes these only after a long time, or at its quota.
            new(SystemKeys.IdempotencyExpiredThrough, IntegerValue.Format(1)),
            new(SystemKeys.ShortIdempotencyExpiredThrough, IntegerValue.Format(2)),
            new(SystemKeys.EvictedThrough([1, 2]), IntegerValue.Format(3)),
            new(SystemKeys.TimeJump, new TimeJump(Time: 1, Sequence: 1).Encode()),
        ];
        foreach (Write write in writes)
        {
            Assert.Equal(WriteOutcome.Created, (await server.Node.WriteAsync(Transaction.Of(write))).Outcome);
        }

        var deployment = new DeploymentPart(
            "deployed/",
            After: default,
            new("message", "commit", "author", "subject", true)
        );
        await server.Node.WriteAsync(
            new Transaction([new("deployed/a", Value: Bytes("1"))], [], Deployment: deployment)
        );
        await server.Node.WriteAsync(Transaction.Of(new("deployed/a", Value: null)));
        foreach (CommandRequest request in IdempotentRequests(store.State))
        {
            await server.Node.WriteAsync(request);
        }

        await server.Node.WriteAsync(
            new CommandRequest([
                [new BeginFlush()],
            ])
        );
    }

    private sealed record BeginFlush : StoreCommand
    {
        public override bool IsValid => true;

        public override byte[] Evaluate(KeySpace keys) =>
            BitConverter.GetBytes(
                PendingFlushes.Add(new(["flushed/"], SparedKeys.OtherDatabases, Writer: "cleaner"), keys)
            );
    }

    private static IEnumerable<string> Commands() =>
        [
            "SELECT 15",
            "FLUSHDB",
            "SELECT 0",
            $"MSET short value long {LongText} deleted 1 deleted-by-pending 1 schl\u00c3\u00bcssel \u00ff\0",
            "DEL deleted",
            "SET config/a former",
            "DEL config/a",
            $"SET expiring value EXAT {Later.ToUnixTimeSeconds()}",
            "SET expired value EX 1",
            "PFADD visitors a b c",
            $"SCRIPT LOAD {Script}",
            "CONFIG SET notify-keyspace-events Ex",
            "SET moved value",
            "MOVE moved 1",
            "RPUSH jobs first second",
            "RPUSH list a b",
            $"EXPIREAT list {Later.ToUnixTimeSeconds()}",
            "HSET hash a 1 b 2",
            "SADD set a b",
            "ZADD zset -1.5 a 2 b",
            "XADD stream 1-1 a 1",
            $"RPUSH paged-list {Each(static i => $"element-{i}")}",
            $"HSET paged-hash {Each(static i => $"field-{i} value-{i}")}",
            $"SADD paged-set {Each(static i => $"member-of-a-set-{i}")}",
            $"ZADD paged-zset {Each(static i => $"{i} m{i}")}",
            .. Enumerable.Range(1, 40).Select(static i => $"XADD paged-stream {i}-1 field {i}"),
            "XGROUP CREATE paged-stream group 0",
            "XREADGROUP GROUP group consumer COUNT 2 STREAMS paged-stream >",
            $"RPUSH dropped {Each(static i => $"{i}")}",
            $"RPUSH trimmed {Each(static i => $"a-long-element-of-the-list-number-{i}")}",
            // Each of these leaves a deferred task.
            "ZREMRANGEBYRANK paged-zset 0 99",
            "LTRIM trimmed 280 -1",
            "DEL dropped",
        ];

    private static async Task FillWitnessAsync(RocksStore store, TestTime time)
    {
        MasterView view = ViewOfWitness(store.Id);
        await store.AdoptAsync(view, asPrimary: false);
        foreach (Batch batch in WitnessBatches())
        {
            await store.WitnessLog.AppendAsync(view.Witness!.LogId, batch, commit: batch.Before);
        }
    }

    // A full sync that has all its pages, and a part of the changes since.
    private static async Task FillLearnerAsync(RocksStore store, TestTime time)
    {
        var entry = new Entry("synced", Bytes("value"), Format: default, new LogPosition(6, 3));
        EpochHistory epochs = EpochHistory.Empty.With(6, 1);
        await store.AdoptAsync(View, asPrimary: false);
        await store.RememberCandidateAsync(View.Epoch, Candidate);
        await store.StartSyncAsync(View.Epoch, SyncKind.Full, View.Timeline);
        await store.WritePageAsync(View.Epoch, after: null, new KeyPage([entry], HasMore: false, new(6, 4), 2));
        await store.WriteChangesAsync(View.Epoch, new ChangePage([], 5, IsComplete: false, new(6, 9), epochs, 2));
    }
}
