using System.Diagnostics;
using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Replication.Primary;
using Diststore.Server.Redis.Blocking;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Redis;

/// <summary>Evaluates batches of runs as the primary does, on a store that the test can damage.</summary>
public sealed class BatchTests
{
    private readonly TestTime _time = new();
    private readonly Dictionary<string, Entry> _entries = [];
    private readonly CommandEvaluator _evaluator = new(pageBytes: 64);
    private LogPosition _logEnd = new(1, 0);
    private StoreUsage _usage;
    private byte _tokens;
    private Entry[] _batch = [];
    private Message[] _messages = [];

    private IEnumerable<string> Pages =>
        _entries.Values.Where(static row => !row.IsTombstone && InternalKeys.IsPage(row.Key)).Select(row => row.Key);

    [Fact]
    public void Many_pushers_of_one_batch_log_each_page_once()
    {
        Fill("list");

        WaitingWrite[] runs = Evaluate([.. Enumerable.Range(0, 50).Select(_ => Run("RPUSH list x"))]);

        Assert.Equal(":250", ReplyOf(runs[^1]));
        Assert.Equal(_batch.Length, _batch.DistinctBy(static entry => entry.Key).Count());
        Assert.All(runs, run => Assert.Equal(_entries["list"].Version, run.Evaluation!.Run!.Versions[0].Version));
    }

    [Theory]
    [InlineData("DEL list")]
    [InlineData("SET list x")]
    [InlineData("LTRIM list 0 0")]
    [InlineData("EVAL redis.call('set','list','x') 0")]
    public void The_pages_of_a_replaced_root_are_deleted(string command)
    {
        Fill("list");

        Evaluate(Run(command));

        Assert.NotEmpty(Pages);
        DoDueWork();
        Assert.Empty(Pages);
    }

    [Fact]
    public void A_tree_that_loses_its_root_within_its_first_batch_is_deleted()
    {
        Evaluate(Run(PushOfMany("list")), Run("DEL list"));

        DoDueWork();

        Assert.Empty(Pages);
    }

    [Fact]
    public void A_renamed_root_keeps_its_pages()
    {
        Fill("list");

        Evaluate(Run("RENAME list other"), Run("SET list x"));
        DoDueWork();

        Assert.Equal("$3 199", Ask("LINDEX other -1"));
    }

    [Fact]
    public void A_write_of_HTTP_drops_a_root_but_cannot_forge_one()
    {
        Fill("list");
        string mediaType = _entries["list"].ContentType!;

        WaitingWrite[] writes = Evaluate(
            Transaction.Of(new Write("forged", [], mediaType)),
            Transaction.Of(new Write("list", [1]))
        );
        DoDueWork();

        Assert.Equal(WriteOutcome.Conflict, writes[0].Evaluation!.Status);
        Assert.Empty(Pages);
    }

    [Fact]
    public void A_missing_page_is_an_error_and_DEL_still_works()
    {
        Fill("list");
        _entries.Remove(Pages.Order(StringComparer.Ordinal).Last());

        Assert.Equal($"-{Errors.DamagedCollection}", Ask("LRANGE list 0 -1"));
        Assert.Equal(":1", Ask("DEL list"));
        DoDueWork();
        Assert.Empty(Pages);
    }

    [Fact]
    public void A_due_row_that_fails_is_postponed()
    {
        string key = InternalKeys.DueRow("tree", "cut");
        _entries[key] = new Entry(key, [0x80], ContentType: null, new LogPosition(1, 1), _time.GetUtcNow());

        WaitingWrite step = Evaluate(Transaction.OfRun([Command.OfDueRow(key)], token: null, Command.MaxBytes))[0];

        Assert.StartsWith("-", ReplyOf(step), StringComparison.Ordinal);
        Assert.False(_entries[key].HasExpired(_time.GetUtcNow()));
        Assert.False(_entries[key].IsTombstone);
    }

    [Fact]
    public void The_commands_that_delete_receipts_delete_no_other_due_row()
    {
        string other = InternalKeys.DueRow("tree", "cut");
        string receipt = Receipts.RowOf("0/a");
        foreach (string key in (string[])[other, receipt])
        {
            _entries[key] = new Entry(key, [0], ContentType: null, new LogPosition(1, 1), _time.GetUtcNow());
        }

        Command[] commands =
        [
            InternalCommands.Of(InternalCommands.DeleteReceiptName, other),
            InternalCommands.Of(InternalCommands.FlushReceiptsName, other, "", ""),
            Receipts.Delete("0/a"),
        ];
        Evaluate(Transaction.OfRun(commands, token: null, Command.MaxBytes));

        Assert.False(_entries[other].IsTombstone);
        Assert.True(_entries[receipt].IsTombstone);
    }

    [Fact]
    public void A_record_keeps_removed_elements_even_if_it_must_save_room()
    {
        string element = new('e', 100_000);
        Ask($"RPUSH list {element}");
        _usage = new StoreUsage { ShortIdempotency = new IdempotencyUsage { IsHalfFull = true } };
        Transaction run = Run("LINDEX list 0", "LPOP list");
        Evaluate(run);

        RunResult replay = Evaluate(run)[0].Evaluation!.Run!;

        Assert.Null(replay.Replies[0]);
        Assert.Contains(element, Encoding.ASCII.GetString(replay.Replies[1]!), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("RPUSH key e", "'ltrim','key',1,0")]
    [InlineData("RPUSH key e", "'lrem','key',0,'e'")]
    [InlineData("SADD key e", "'srem','key','e'")]
    [InlineData("HSET key e 1", "'hdel','key','e'")]
    [InlineData("ZADD key 1 e", "'zrem','key','e'")]
    [InlineData("ZADD key 1 e", "'zremrangebyscore','key',0,1")]
    public void A_record_keeps_the_reply_of_a_script_that_has_removed_elements(string fill, string removal)
    {
        Ask(fill);
        _usage = new StoreUsage { ShortIdempotency = new IdempotencyUsage { IsHalfFull = true } };
        Transaction run = Run($"EVAL redis.call({removal});return'e' 0");
        Evaluate(run);

        Assert.Equal("$1\r\ne\r\n"u8.ToArray(), Evaluate(run)[0].Evaluation!.Run!.Replies[0]);
    }

    [Fact]
    public void A_sorted_set_with_a_forged_index_is_malformed()
    {
        // The first tree has the member "a". The index has a row without a hash and a score.
        byte[] value = Convert.FromHexString("000000010980000000000000006100" + "000000010000");
        Evaluate(Transaction.Of(new Write("key", value, "application/vnd.diststore.zset")));

        Assert.Equal($"-{Errors.Malformed}", Ask("ZCARD key"));
    }

    [Fact]
    public void A_pop_is_refused_if_its_record_has_no_room()
    {
        Ask("RPUSH list x");
        _usage = new StoreUsage { ShortIdempotency = new IdempotencyUsage { IsFull = true } };

        Assert.Equal(WriteOutcome.Busy, Evaluate(Run("LPOP list"))[0].Evaluation!.Status);
        Assert.Empty(_batch);
    }

    [Fact]
    public void Scanned_tombstones_count_as_read()
    {
        string[] keys = [.. Enumerable.Range(0, 1000).Select(static number => $"k{number}")];
        Ask($"MSET {string.Join(" x ", keys)} x");
        Ask($"DEL {string.Join(' ', keys)}");

        string reply = Ask("EVAL for\ti=1,300\tdo\tredis.call('scan',0)end 0");

        Assert.Contains("it reads more than 32 MiB", reply, StringComparison.Ordinal);
    }

    [Fact]
    public void A_repeated_script_publishes_once()
    {
        Transaction run = Run("EVAL redis.call('publish','channel','text') 0");

        Evaluate(run);
        Assert.Single(_messages);

        Evaluate(run with { IsRepeat = true });
        Assert.Empty(_messages);
    }

    [Fact]
    public void A_script_is_not_run_after_an_unknown_outcome_and_its_first_attempt_is_stopped()
    {
        Transaction run = Run("EVAL redis.call('set','key','x') 0");

        Assert.Empty(Evaluate(run.AfterUnknownOutcome())[0].Evaluation!.Run!.Replies);
        Assert.Empty(Evaluate(run)[0].Evaluation!.Run!.Replies);
        Assert.DoesNotContain("key", _entries.Keys);
    }

    [Fact]
    public void The_result_names_the_undeclared_keys_that_a_script_has_changed()
    {
        WaitingWrite run = Evaluate(Run("EVAL redis.call('mset','a','x','b','x') 1 a"))[0];

        Assert.Equal([new KeyVersion("b", _entries["b"].Version)], run.Evaluation!.Run!.OtherChanges!);
    }

    [Fact]
    public async Task A_thread_without_progress_is_reported_as_stuck()
    {
        var stuck = new TaskCompletionSource<string>();
        var thread = new CommandThread(TimeProvider.System, reason => stuck.TrySetResult(reason));

        await thread.RunAsync(Spin, new CommandClock(_time));

        Assert.True(stuck.Task.IsCompleted);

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

    private static string ReplyOf(WaitingWrite run) =>
        Encoding.ASCII.GetString(run.Evaluation!.Run!.Replies[0]!).ReplaceLineEndings(" ").Trim();

    private static Command CommandOf(string text)
    {
        byte[][] arguments = Array.ConvertAll(text.Split(' '), Encoding.ASCII.GetBytes);
        CommandInfo info = CommandTable.Find(arguments[0])!;
        info.FindKeys(arguments, database: 0, allowedPrefix: "", out string[] keys);
        return info.ToCommand(arguments, keys, protocol: 2, new ScriptScope(Database: 0, AllowedPrefix: ""));
    }

    private void Fill(string key) => Assert.Equal(":200", Ask(PushOfMany(key)));

    private string Ask(string command) => ReplyOf(Evaluate(Run(command))[0]);

    private Transaction Run(params string[] commands)
    {
        _tokens++;
        byte[] hash = [_tokens, .. new byte[31]];
        var position = new CommittedPosition(Guid.Empty, Sequence: 0);
        var token = new IdempotencyToken(InternalKeys.IdempotencyRecord(hash), hash, TimeSpan.Zero, position);
        return Transaction.OfRun(Array.ConvertAll(commands, CommandOf), token, Command.MaxBytes);
    }

    private void DoDueWork()
    {
        while (
            _entries.Values.FirstOrDefault(static row => !row.IsTombstone && InternalKeys.IsDueRow(row.Key)) is { } due
        )
        {
            Transaction step = Transaction.OfRun([Command.OfDueRow(due.Key)], token: null, Command.MaxBytes);
            Assert.Equal("", ReplyOf(Evaluate(step)[0]));
        }
    }

    private WaitingWrite[] Evaluate(params Transaction[] requests)
    {
        WaitingWrite[] writes = Array.ConvertAll(requests, static request => new WaitingWrite(request, null!));
        Dictionary<string, KeyState> states = writes
            .SelectMany(static write => write.Keys)
            .Distinct()
            .ToDictionary(key => key, key => _entries.TryGetValue(key, out Entry? row) ? KeyState.Of(row) : default);
        var builder = new BatchBuilder(states, _logEnd, epoch: 1, _time.GetUtcNow(), _usage);
        var keys = new KeySpace(states, _time.GetUtcNow(), _time, new Random(1))
        {
            Store = new MemoryStore(Guid.Empty, _time, StoreState.Empty, _entries.Values),
            FirstPosition = new LogPosition(1, _logEnd.Sequence + 1),
        };
        foreach (WaitingWrite write in writes.Where(static write => write.Transaction.Commands is null))
        {
            write.Evaluation = builder.Evaluate(write);
        }

        List<WaitingWrite> runs = [.. writes.Where(static write => write.Evaluation is null)];
        new RunEvaluator(builder, keys, _evaluator, _usage, _time).Evaluate(runs);
        _batch = [.. builder.ToBatch()?.Entries ?? []];
        _messages = [.. keys.Messages];
        foreach (Entry entry in _batch)
        {
            _entries[entry.Key] = entry;
            _logEnd = entry.Version;
        }

        return writes;
    }
}
