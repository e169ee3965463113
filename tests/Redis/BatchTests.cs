using System.Diagnostics;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Evaluation;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Responses;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Keys;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>Evaluates batches of pipelines as the primary does, on a store that the test can damage.</summary>
public sealed class BatchTests : IDisposable
{
    private readonly TestLog _log = new();
    private readonly TestTime _time = new();
    private readonly Dictionary<string, Entry> _entries = [];
    private readonly CommandEngine _evaluator = new(pageBytes: 64);
    private LogPosition _logEnd = new(1, 0);
    private StoreUsage _usage;
    private byte _tokens;
    private Entry[] _batch = [];
    private Message[] _messages = [];

    private IEnumerable<string> Pages =>
        _entries
            .Values.Where(static entry => !entry.IsTombstone && SystemKeys.IsPage(entry.Key))
            .Select(entry => entry.Key);

    public void Dispose() => _log.Dispose();

    [Fact]
    public void Many_pushers_of_one_batch_log_each_page_once()
    {
        Fill("list");

        WaitingWrite[] pipelines = Evaluate([.. Enumerable.Range(0, 50).Select(_ => Pipeline("RPUSH list x"))]);

        Assert.Equal(":250", ReplyOf(pipelines[^1]));
        Assert.Equal(_batch.Length, _batch.DistinctBy(static entry => entry.Key).Count());
        Assert.All(pipelines, pipeline =>
            Assert.Equal(_entries["list"].Version, pipeline.Evaluation!.Pipelines![0].Versions[0].Version)
        );
    }

    [Theory]
    [InlineData]
    [InlineData("EXPIRE bits 100")]
    public void A_pipeline_copies_a_long_string_once_and_writes_it_once(params string[] afterEachChange)
    {
        const int Bytes = Command.MaxBytes;
        Ask($"SETBIT bits {(8 * Bytes) - 1} 1");
        string[] commands =
        [
            .. Enumerable.Range(0, 100).SelectMany(bit => afterEachChange.Prepend($"SETBIT bits {bit} 1")),
        ];
        CommandRequest pipeline = Pipeline([.. commands, "SET other x"]) with { MaxBytes = Bytes };
        long before = GC.GetAllocatedBytesForCurrentThread();

        PipelineResult result = Evaluate(pipeline)[0].Evaluation!.Pipelines![0];

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, Bytes, 2 * Bytes);
        Assert.Equal(commands.Length, result.Results.Length); // the batch has no room for another key
        Assert.Equal(101, _entries["bits"].Value!.Sum(static bits => byte.PopCount(bits)));
    }

    [Theory]
    [InlineData("COPY bits other", "GET other", "$2 ab")]
    [InlineData("SORT list BY nosort GET bits# GET bit* STORE other", "LINDEX other 1", "$2 ab")]
    [InlineData("PERSIST bits", "GET bits", "$2 xb")]
    public void A_change_in_place_changes_no_other_key(string share, string read, string expected)
    {
        Ask("RPUSH list s");

        WaitingWrite write = Evaluate(Pipeline("SETRANGE bits 0 ab", share, "SETRANGE bits 0 x", read))[0];

        Assert.Equal(expected, write.Evaluation!.Pipelines![0].Results[^1].Text());
    }

    [Fact]
    public void A_stopped_script_reverts_its_changes_in_place()
    {
        const string Script = "redis.call('setrange','bits',0,'x');redis.call('setbit','bits',9,0);('x'):rep(1e9)";

        Evaluate(Pipeline("SETRANGE bits 0 ab"), Pipeline($"EVAL {Script} 0"), Pipeline("SETRANGE bits 1 c"));

        Assert.Equal("$2 ac", Ask("GET bits"));
    }

    [Fact]
    public void The_events_of_a_batch_are_limited_by_their_size()
    {
        string key = new('k', KeyRules.MaxBytes);
        var keys = new KeySpace(new() { [key] = default }, default, _time, seed: 1)
        {
            EventFlags = KeyEventMask.Channels | KeyEventMask.Expired,
        };

        for (int i = 0; i < 10_000; i++)
        {
            keys.Notify(KeyEventMask.Expired, "expired", key);
        }

        Assert.InRange(keys.Events.Count, 500, 1024);
    }

    [Fact]
    public void A_value_that_the_batch_has_taken_never_changes()
    {
        var keys = new KeySpace(new() { ["bits"] = default }, default, _time, seed: 1);
        keys.Overwrite("bits", offset: 0, [1]);
        Entry taken = keys.Commit()[0];

        keys.Overwrite("bits", offset: 0, [2]);

        Assert.Equal([1], taken.Value!);
    }

    [Fact]
    public void A_long_leaf_keeps_its_encoding_through_many_changes()
    {
        var engine = new CommandEngine();
        var keys = new KeySpace(new() { ["hash"] = default }, default, _time, seed: 1);
        var random = new Random(1);
        Dictionary<string, string> expected = [];
        for (int i = 0; i < 2000; i++)
        {
            string field = $"f{random.Next(300)}";
            expected[field] = new string('v', random.Next(1, 200)); // lengths of one and of two bytes
            bool deletes = random.Next(4) == 0 && expected.Remove(field);
            string command = deletes ? $"HDEL hash {field}" : $"HSET hash {field} {expected[field]}";
            engine.Run(TestCommands.Parse(command), keys);

            RootPage stored = CollectionValues.ReadTrees(count: 1, keys.ValueOf("hash") ?? [0, 0, 0, 0])[0];
            Assert.Equal(
                expected.Values.Sum(static value => value.Length),
                stored.Page.Items.Sum(static item => item.Value.Length)
            );
        }

        keys.Parsed.Clear();
        Assert.All(expected, pair =>
            Assert.EndsWith(
                $" {pair.Value}",
                engine.Run(TestCommands.Parse($"HGET hash {pair.Key}"), keys).Text(),
                StringComparison.Ordinal
            )
        );
    }

    [Theory]
    [InlineData("DEL list")]
    [InlineData("SET list x")]
    [InlineData("LTRIM list 0 0")]
    [InlineData("EVAL redis.call('set','list','x') 0")]
    public void The_pages_of_a_replaced_tree_reference_are_deleted(string command)
    {
        Fill("list");

        Evaluate(Pipeline(command));

        Assert.NotEmpty(Pages);
        RunDeferredTasks();
        Assert.Empty(Pages);
    }

    [Fact]
    public void A_tree_that_loses_its_reference_within_its_first_batch_is_deleted()
    {
        Evaluate(Pipeline(PushOfMany("list")), Pipeline("DEL list"));

        RunDeferredTasks();

        Assert.Empty(Pages);
    }

    [Fact]
    public void A_renamed_tree_reference_keeps_its_pages()
    {
        Fill("list");

        Evaluate(Pipeline("RENAME list other"), Pipeline("SET list x"));
        RunDeferredTasks();

        Assert.Equal("$3 199", Ask("LINDEX other -1"));
    }

    [Fact]
    public void A_write_of_HTTP_drops_a_tree_reference_but_cannot_forge_one()
    {
        Fill("list");
        string mediaType = KnownHeaders.MediaTypeOf(_entries["list"].Format);

        Evaluate(new Write("forged", [], mediaType).AsRequest(), new Write("list", [1]).AsRequest());
        RunDeferredTasks();

        Assert.Equal("+string", Ask("TYPE forged"));
        Assert.Empty(Pages);
    }

    [Fact]
    public void A_missing_page_is_an_error_and_DEL_still_works()
    {
        Fill("list");
        _entries.Remove(Pages.Order(StringComparer.Ordinal).Last());

        Assert.Equal($"-{Errors.DamagedCollection}", Ask("LRANGE list 0 -1"));
        Assert.Equal(":1", Ask("DEL list"));
        RunDeferredTasks();
        Assert.Empty(Pages);
    }

    [Fact]
    public void A_task_that_fails_is_postponed_and_the_next_one_runs()
    {
        string key = AddTask(TaskKind.DeleteSubtrees, "tree/1", [0x80]);
        string next = AddTask(TaskKind.DeleteSubtrees, "tree/2", []);

        WaitingWrite steps = Evaluate(
            new CommandRequest([
                [ResumeOf(key), ResumeOf(next)],
            ])
        )[0];

        Assert.Equal(CommandStatus.Error, steps.Evaluation!.Pipelines![0].Results[0].Status);
        Assert.False(_entries[key].HasExpired(_time.GetUtcNow()));
        Assert.False(_entries[key].IsTombstone);
        Assert.True(_entries[next].IsTombstone);
        Assert.Matches(@"Exception.*\n +at ", _log.TakeErrors());
    }

    [Fact]
    public void An_internal_error_of_a_command_is_logged_once_with_its_stack_and_without_its_key()
    {
        var runner = new CommandRunner(new CommandEngine(), _log);
        var damaged = new Entry("secret", [0x80], new ValueFormat((byte)ValueKind.Hash, null), new LogPosition(1, 1));
        var keys = new KeySpace(new() { ["secret"] = KeyState.Of(damaged) }, default, _time, seed: 1);

        runner.Run(TestCommands.Parse("HGETALL secret"), keys);
        CommandResult result = runner.Run(TestCommands.Parse("HGETALL secret"), keys);

        Assert.StartsWith("ERR internal error", result.ReadError(), StringComparison.Ordinal);
        string logged = Assert.Single(_log.AllOf(68));
        Assert.Matches(@"Exception.*\n +at ", logged);
        Assert.DoesNotContain("secret", logged, StringComparison.Ordinal);
    }

    [Fact]
    public void The_commands_that_delete_unacked_pops_delete_no_other_task()
    {
        string other = AddTask(TaskKind.DeleteSubtrees, "0/a", [0]);
        string pop = AddTask(TaskKind.RequeuePop, "0/a", [0]);

        Evaluate(
            new CommandRequest([
                [new AckPop("0/a"), new Flush(Database: null, PrefixSet.All)],
            ])
        );

        Assert.False(_entries[other].IsTombstone);
        Assert.True(_entries[pop].IsTombstone);
    }

    // Each write of a sorted set can defer its cleaning anew.
    [Fact]
    public void A_task_of_a_tree_runs_although_it_was_deferred_again_after_the_search()
    {
        string key = AddTask(TaskKind.DropTree, "1", []);
        Command[] step = [ResumeOf(key) with { DueThrough = _time.GetUtcNow().AddSeconds(-1) }];

        Evaluate(new CommandRequest([step]));

        Assert.True(_entries[key].IsTombstone);
    }

    [Fact]
    public void A_record_keeps_all_replies()
    {
        string element = new('e', 100_000);
        Ask($"RPUSH list {element}");
        Ask($"SET text {element}");
        CommandRequest pipeline = Pipeline("GETSET text x", "GET text", "LPOP list");
        PipelineResult first = Evaluate(pipeline)[0].Evaluation!.Pipelines![0];

        PipelineResult replay = Evaluate(pipeline)[0].Evaluation!.Pipelines![0];

        Assert.Equal(3, replay.Results.Length);
        Assert.Equal(
            first.Results.Select(static result => result.Reply),
            replay.Results.Select(static result => result.Reply)
        );
    }

    [Fact]
    public void A_pop_is_refused_if_its_record_has_no_room()
    {
        Ask("RPUSH list x");
        _usage = new StoreUsage { ShortIdempotency = new IdempotencyUsage { IsFull = true } };

        Assert.Equal(WriteOutcome.Busy, Evaluate(Pipeline("LPOP list"))[0].Evaluation!.Status);
        Assert.Empty(_batch);
    }

    [Fact]
    public void A_repeated_script_publishes_once()
    {
        CommandRequest pipeline = Pipeline("EVAL redis.call('publish','channel','text') 0");

        Evaluate(pipeline);
        Assert.Single(_messages);

        Evaluate(pipeline.As(Attempt.Repeat));
        Assert.Empty(_messages);
    }

    [Fact]
    public void A_script_is_not_run_after_an_unknown_outcome_and_its_first_attempt_is_stopped()
    {
        CommandRequest pipeline = Pipeline("EVAL redis.call('set','key','x') 0");

        Assert.Empty(Evaluate(pipeline.As(Attempt.Fence))[0].Evaluation!.Pipelines!);
        Assert.Empty(Evaluate(pipeline)[0].Evaluation!.Pipelines!);
        Assert.DoesNotContain("key", _entries.Keys);
    }

    [Fact]
    public void The_result_names_the_undeclared_keys_that_a_script_has_changed()
    {
        WaitingWrite pipeline = Evaluate(Pipeline("EVAL redis.call('mset','a','x','b','x') 1 a"))[0];

        Assert.Equal(["b"], pipeline.Evaluation!.Pipelines![0].Results[0].OtherKeys!);
    }

    [Fact]
    public void Only_a_request_that_asks_gets_a_report_of_the_keys_that_each_command_has_changed()
    {
        Ask("MSET a 1 b 1 c 1");
        LogPosition before = _entries["a"].Version;
        CommandRequest asking = Pipeline("SET a 2 NX", "INCR a", "GET b", "INCR c") with { NeedsKeyReports = true };

        WaitingWrite[] writes = Evaluate(Pipeline("INCR b"), asking, Pipeline("DEL c"));

        Assert.Equal([false, true, false], writes.Select(static write => ReportOf(write) is not null));
        Assert.Equal(
            [
                new ReportedKey(CommandIndex: 0, "a", IsChanged: false, _entries["a"].Version, before),
                new ReportedKey(CommandIndex: 1, "a", IsChanged: true, _entries["a"].Version, before),
                new ReportedKey(CommandIndex: 2, "b", IsChanged: false, _entries["b"].Version, Previous: null),
                new ReportedKey(CommandIndex: 3, "c", IsChanged: true, _entries["c"].Version, Previous: null),
            ],
            ReportOf(writes[1])!.Keys
        );
    }

    [Fact]
    public void A_report_does_not_count_an_expiry_as_a_change_of_the_pipeline_alone()
    {
        Ask("SET a 1 EX 1");
        _time.Advance(TimeSpan.FromSeconds(2));

        WaitingWrite write = Evaluate(Pipeline("INCR a") with { NeedsKeyReports = true })[0];

        Assert.Null(Assert.Single(ReportOf(write)!.Keys).Previous);
    }

    [Theory]
    [InlineData(Command.MaxKeys, Command.MaxKeys)]
    [InlineData(Command.MaxKeys + 1, null)]
    public void A_pipeline_with_too_many_keys_gets_no_report(int keyCount, int? reportedCount)
    {
        string delete = $"DEL {string.Join(' ', Enumerable.Range(0, keyCount))}";

        WaitingWrite write = Evaluate(Pipeline(delete) with { NeedsKeyReports = true })[0];

        Assert.Equal(reportedCount, ReportOf(write)?.Keys.Length);
    }

    [Fact]
    public async Task A_thread_without_progress_hands_the_role_over_and_is_then_reported_as_stuck()
    {
        bool hasHandedOver = false;
        var stuck = new TaskCompletionSource<bool>();
        var thread = new CommandThread(
            TimeProvider.System,
            _ => stuck.TrySetResult(hasHandedOver),
            stuckTime: TimeSpan.FromMilliseconds(200)
        );

        await thread.RunAsync(Spin, new CommandClock(_time), async () =>
        {
            await Task.Yield();
            hasHandedOver = true;
        });

        Assert.True(stuck.Task.IsCompleted);
        Assert.True(await stuck.Task);

        void Spin()
        {
            long began = Stopwatch.GetTimestamp();
            while (!stuck.Task.IsCompleted && Stopwatch.GetElapsedTime(began) < Eventually.Timeout) { }
        }
    }

    [Fact]
    public void The_time_in_which_the_thread_does_not_run_does_not_count()
    {
        TimeSpan processorTime = TimeSpan.Zero;
        var clock = new CommandClock(_time) { ProcessorTime = () => processorTime };
        clock.Restart();

        for (int i = 0; i < 11; i++)
        {
            _time.Advance(TimeSpan.FromMilliseconds(300));
            processorTime += TimeSpan.FromMilliseconds(1);
            clock.Read();
        }

        Assert.Equal(TimeSpan.FromMilliseconds(10), clock.Read());
    }

    private static string PushOfMany(string key) => $"RPUSH {key} {string.Join(' ', Enumerable.Range(0, 200))}";

    private static string ReplyOf(WaitingWrite pipeline) => pipeline.Evaluation!.Pipelines![0].Results[0].Text();

    private static KeyReport? ReportOf(WaitingWrite pipeline) => pipeline.Evaluation!.Pipelines![0].Report;

    private static ResumeTask ResumeOf(string key) => new(SystemKeys.TaskKindOf(key), SystemKeys.TaskIdOf(key));

    private string AddTask(TaskKind kind, string id, byte[] state)
    {
        string key = SystemKeys.OfTask(kind, id);
        _entries[key] = new Entry(key, state, Format: default, new LogPosition(1, 1), _time.GetUtcNow());
        return key;
    }

    private void Fill(string key) => Assert.Equal(":200", Ask(PushOfMany(key)));

    private string Ask(string command) => ReplyOf(Evaluate(Pipeline(command))[0]);

    private CommandRequest Pipeline(params string[] commands)
    {
        _tokens++;
        byte[] hash = [_tokens, .. new byte[31]];
        var position = new CommittedPosition(Guid.Empty, Sequence: 0);
        var token = new IdempotencyToken(
            SystemKeys.IdempotencyRecord(hash),
            Fingerprint: null,
            TimeSpan.Zero,
            position
        );
        return new CommandRequest(
            [
                [.. commands.Select(TestCommands.Parse)],
            ],
            token
        );
    }

    private void RunDeferredTasks()
    {
        while (
            _entries.Values.FirstOrDefault(static entry =>
                !entry.IsTombstone && SystemKeys.TaskKindOf(entry.Key) != TaskKind.None
            )
                is { } task
        )
        {
            WaitingWrite step = Evaluate(
                new CommandRequest([
                    [ResumeOf(task.Key)],
                ])
            )[0];
            Assert.Equal(CommandStatus.Ok, step.Evaluation!.Pipelines![0].Results[0].Status);
        }
    }

    // The evaluator uses only the engine, the clock and the log.
    private NodeContext NewContext() => BareContext.Create(_time, _log, new HostServices { Commands = _evaluator });

    private WaitingWrite[] Evaluate(params CommandRequest[] requests)
    {
        WaitingWrite[] writes = Array.ConvertAll(requests, static request => new WaitingWrite(request));
        Dictionary<string, KeyState> states = writes
            .SelectMany(static write => write.Keys)
            .Distinct()
            .ToDictionary(
                key => key,
                key => _entries.TryGetValue(key, out Entry? entry) ? KeyState.Of(entry) : default
            );

        var keys = new KeySpace(states, _time.GetUtcNow(), _time, seed: 1)
        {
            Store = new MemoryStore(Guid.Empty, _time, StoreState.Empty, _entries.Values).OpenSnapshot(),
            FirstPosition = new LogPosition(1, _logEnd.Sequence + 1),
        };
        var builder = new BatchBuilder(keys, _logEnd, _usage);
        builder.Evaluate([.. writes], new PipelineEvaluator(keys, NewContext(), hasTimeLimit: true));
        _batch = [.. builder.ToBatch()?.WholeEntries() ?? []];
        _messages = [.. keys.Messages];
        foreach (Entry entry in _batch)
        {
            _entries[entry.Key] = entry;
            _logEnd = entry.Version;
        }

        return writes;
    }
}
