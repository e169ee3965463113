using System.Text;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Idempotency;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>
/// The outcome of requests, the entries that they write, and what the next request of the batch sees.
/// </summary>
public sealed class BatchBuilderTests
{
    private const long Epoch = 3;
    private static readonly DateTimeOffset Now = new(2030, 1, 1, 12, 0, 0, TimeSpan.Zero);
    private static readonly LogPosition Before = new(2, 10);
    private static readonly NodeInstruments Instruments = new("a", null);

    private readonly Dictionary<string, KeyState> _newest = new(StringComparer.Ordinal);

    private StoreUsage _limits;

    [Theory]
    [InlineData(null, 5, "5", null)]
    [InlineData(null, -5, "-5", null)]
    [InlineData("0", 0, "0", null)]
    [InlineData("41", 1, "42", null)]
    [InlineData("-1", 1, "0", null)]
    [InlineData("9223372036854775806", 1, "9223372036854775807", null)]
    [InlineData("9223372036854775807", 1, null, "beyond")]
    [InlineData("-9223372036854775808", -1, null, "beyond")]
    [InlineData("-9223372036854775808", long.MaxValue, "-1", null)]
    [InlineData("", 1, null, "no whole number")]
    [InlineData("+1", 1, null, "no whole number")]
    [InlineData("-0", 1, null, "no whole number")]
    [InlineData("01", 1, null, "no whole number")]
    [InlineData(" 1", 1, null, "no whole number")]
    [InlineData("1 ", 1, null, "no whole number")]
    [InlineData("1.0", 1, null, "no whole number")]
    [InlineData("9223372036854775808", 1, null, "no whole number")]
    [InlineData("123456789012345678901", 1, null, "no whole number")]
    public void A_number_is_added_to(string? held, long by, string? sum, string? problem)
    {
        if (held is not null)
        {
            Hold("n", held, expiresAt: Now.AddHours(1));
        }

        (WriteResult evaluation, Batch? batch) = Evaluate(
            Transaction.Of(Add("n", by) with { TimeToLive = TimeSpan.FromMinutes(1) })
        );

        if (problem is not null)
        {
            Assert.Equal(WriteOutcome.Conflict, evaluation.Outcome);
            Assert.Contains(problem, evaluation.Detail, StringComparison.Ordinal);
            Assert.Null(batch);
            return;
        }

        Assert.Equal(held is null ? WriteOutcome.Created : WriteOutcome.Replaced, evaluation.Outcome);
        Assert.Equal(sum, $"{Assert.Single(evaluation.Results!).Number}");
        Entry entry = Assert.Single(batch!.WholeEntries());
        Assert.Equal(sum, Encoding.ASCII.GetString(entry.Value!));
        Assert.Equal(held is null ? "text/plain" : "text/x", entry.Format.ContentType);
        Assert.Equal(held is null ? Now.AddMinutes(1) : Now.AddHours(1), entry.ExpiresAt);
    }

    [Fact]
    public void A_touch_keeps_the_value_and_changes_the_expiry_time()
    {
        Hold("k", "value", expiresAt: Now.AddHours(1));

        (WriteResult evaluation, Batch? batch) = Evaluate(Transaction.Of(Touch("k", TimeSpan.FromMinutes(5))));
        Entry entry = Assert.Single(batch!.WholeEntries());
        Assert.Equal(WriteOutcome.Replaced, evaluation.Outcome);
        Assert.Equal(
            ("value", "text/x", new LogPosition(Epoch, 11)),
            (Encoding.ASCII.GetString(entry.Value!), entry.Format.ContentType, entry.Version)
        );
        Assert.Equal(Now.AddMinutes(5), entry.ExpiresAt);

        Assert.Null(Evaluate(Transaction.Of(Touch("k", null))).Batch!.Entries[0].ExpiresAt);
        DateTimeOffset moment = Now.AddDays(3);
        Assert.Equal(
            moment,
            Evaluate(Transaction.Of(Touch("k", null) with { ExpiresAt = moment })).Batch!.Entries[0].ExpiresAt
        );
        Assert.Equal(WriteOutcome.NotFound, Evaluate(Transaction.Of(Touch("none", null))).Evaluation.Outcome);
    }

    [Fact]
    public void A_transaction_does_all_operations()
    {
        Hold("a", "1");
        Hold("gone", "x");
        Hold("t", "kept");
        (WriteResult evaluation, Batch? batch) = Evaluate(
            new Transaction(
                [
                    new Write("new", [1]),
                    new Write("gone", null),
                    new Write("absent", null),
                    Add("a", 2),
                    Touch("t", TimeSpan.FromMinutes(1)),
                ],
                [
                    new KeyCondition("a", Condition.Is(new LogPosition(1, 1))),
                    new KeyCondition("nothing", Condition.Absent),
                    new KeyCondition("t", Condition.Exists),
                ]
            )
        );

        Assert.Equal(WriteOutcome.Done, evaluation.Outcome);
        Assert.Equal(["new", "gone", "a", "t"], batch!.Entries.Select(static entry => entry.Key));
        Assert.Equal([11, 12, 13, 14], batch.Entries.Select(static entry => entry.Version.Sequence));
        Assert.Equal([11, 12, 0, 13, 14], evaluation.Results!.Select(static result => result.Version.Sequence));
        Assert.Equal(
            [
                WriteOutcome.Created,
                WriteOutcome.Deleted,
                WriteOutcome.NotFound,
                WriteOutcome.Replaced,
                WriteOutcome.Replaced,
            ],
            evaluation.Results!.Select(static result => result.Outcome)
        );
        Assert.Equal(3, evaluation.Results![3].Number);
        Assert.Equal(new LogPosition(Epoch, 14), evaluation.Version);
    }

    [Fact]
    public void A_transaction_with_an_impossible_operation_does_nothing()
    {
        Hold("text", "no number");
        Refused(
            WriteOutcome.Conflict,
            new Transaction([new Write("a", [1]), Add("text", 1)], []),
            "operation 1 ('text'): the value is no whole number"
        );
        Refused(
            WriteOutcome.Conflict,
            new Transaction([new Write("a", [1]), Touch("none", null)], []),
            "operation 1 ('none'): there is no such key"
        );
        Refused(
            WriteOutcome.TooLarge,
            CommandRequest.Of(new Transaction([new Write("a", new byte[6]), Touch("text", null)], []), maxBytes: 14),
            "15 bytes"
        );

        WriteResult failed = Refused(
            WriteOutcome.ConditionFailed,
            new Transaction(
                [new Write("a", [1])],
                [
                    new KeyCondition("text", Condition.Exists),
                    new KeyCondition("a", Condition.Exists),
                    new KeyCondition("text", Condition.Is(new LogPosition(9, 9))),
                ]
            )
        );
        Assert.Equal([1, 2], failed.Failed!);
    }

    [Fact]
    public void At_the_quota_only_transactions_that_grow_the_data_are_refused()
    {
        Hold("text", "9");
        _limits = new StoreUsage(WriteRefusal.QuotaReached, default, default);
        Refused(WriteOutcome.OverQuota, new Transaction([new Write("text", null), new Write("a", new byte[5])], []));
        Refused(WriteOutcome.OverQuota, Transaction.Of(Add("text", 1)));
        Assert.All([Add("text", -1), Touch("text", null), new Write("text", [1])], write =>
            Assert.Equal(WriteOutcome.Replaced, Evaluate(Transaction.Of(write)).Evaluation.Outcome)
        );
        Assert.Equal(WriteOutcome.Done, Evaluate(new Transaction([new Write("text", null)], [])).Evaluation.Outcome);
    }

    [Fact]
    public void A_condition_on_a_value_holds_for_every_version_with_this_value()
    {
        Hold("lease", "node-1");
        var guarded = new Transaction([new Write("job", [1])], [KeyCondition.HasValue("lease", "node-1"u8.ToArray())]);

        Assert.Equal(WriteOutcome.Done, Evaluate(guarded).Evaluation.Outcome);
        Evaluate(Transaction.Of(Touch("lease", TimeSpan.FromMinutes(5))));
        Assert.Equal(WriteOutcome.Done, Evaluate(guarded).Evaluation.Outcome);
        Hold("lease", "node-2");
        Assert.Equal([0], Refused(WriteOutcome.ConditionFailed, guarded).Failed!);
        Hold("lease", "node-1", expiresAt: Now);
        Assert.Equal(WriteOutcome.ConditionFailed, Evaluate(guarded).Evaluation.Outcome);
        Refused(
            WriteOutcome.ConditionFailed,
            new Transaction([new Write("job", [1])], [KeyCondition.HasValue("none", [])])
        );
    }

    [Fact]
    public void Values_in_conditions_count_toward_the_limit_and_only_those_of_the_same_length_are_read()
    {
        Hold("a", "12345");
        Hold("b", "123456");
        var request = new Transaction(
            [new Write("k", new byte[3])],
            [KeyCondition.HasValue("a", "12345"u8.ToArray()), KeyCondition.HasValue("b", [1])]
        );

        Assert.Equal(["a"], BatchPlanner.KeysWithNeededValues([Waiting(request)], _newest));
        Transaction met = request with { Conditions = request.Conditions[..1] };
        Assert.Equal(
            met.SizeBytes + 1,
            (met with { Conditions = [KeyCondition.HasValue("a", new byte[6])] }).SizeBytes
        );
        Assert.Equal(WriteOutcome.Done, Evaluate(CommandRequest.Of(met, maxBytes: 8)).Evaluation.Outcome);
        Refused(WriteOutcome.TooLarge, CommandRequest.Of(met, maxBytes: 7), "8 bytes");
    }

    [Fact]
    public void A_transaction_without_operations_returns_the_end_of_the_log()
    {
        (WriteResult evaluation, Batch? batch) = Evaluate(
            new Transaction([], [new KeyCondition("k", Condition.Absent)])
        );
        Assert.Equal((WriteOutcome.Done, Before), (evaluation.Outcome, evaluation.Version));
        Assert.Null(batch);
    }

    [Fact]
    public void A_request_sees_the_writes_of_earlier_ones_in_the_batch()
    {
        (BatchBuilder builder, KeySpace keys) = NewBuilder();
        string[] outcomes =
        [
            .. new[]
            {
                Add("n", 1),
                Add("n", 2),
                new Write("n", null),
                new Write("n", null),
                Add("n", 7),
                new Write("n", [0]),
                Add("n", 1),
            }
                .Select(static write => Waiting(Transaction.Of(write)))
                .Select(write =>
                {
                    write.Keys.ToList().ForEach(key => _newest.TryAdd(key, default));
                    WriteResult evaluation = Evaluate(write, builder, keys);
                    return $"{evaluation.Outcome} {evaluation.Results?[0].Number}".Trim();
                }),
        ];
        Assert.Equal(["Created 1", "Replaced 3", "Deleted", "NotFound", "Created 7", "Replaced", "Conflict"], outcomes);
        Assert.Equal([11, 12, 13, 14, 15], builder.ToBatch()!.Entries.Select(static entry => entry.Version.Sequence));
    }

    [Fact]
    public void An_expired_entry_gets_a_tombstone_before_it_counts_as_absent()
    {
        Hold("old", "5", expiresAt: Now);
        (WriteResult evaluation, Batch? batch) = Evaluate(
            new Transaction([Add("old", 1)], [new KeyCondition("old", Condition.Absent)])
        );
        Assert.Equal(WriteOutcome.Done, evaluation.Outcome);
        Assert.Equal([true, false], batch!.Entries.Select(static entry => entry.IsTombstone));
        Assert.Equal("1", Encoding.ASCII.GetString(batch.WholeEntries()[1].Value!));
    }

    [Fact]
    public void A_repeated_request_is_done_once_and_gets_the_stored_outcome()
    {
        IdempotencyToken token = Token(1);
        var request = CommandRequest.Of(
            new Transaction([Add("n", 5), new Write("absent", null)], [new KeyCondition("n", Condition.Absent)]),
            token
        );
        (WriteResult first, Batch? batch) = Evaluate(request);
        Assert.Equal(["n", token.Key], batch!.Entries.Select(static entry => entry.Key));

        // Its condition no longer holds and the quota is reached, but it was done before.
        _limits = new StoreUsage(WriteRefusal.QuotaReached, new(IsFull: true, ExpiredThrough: 11), default);
        (WriteResult again, Batch? nothing) = Evaluate(request);
        Assert.Null(nothing);
        Assert.True(again.IsReplay);

        Assert.Equal((first.Outcome, first.Version), (again.Outcome, again.Version));
        Assert.Equal(first.Results!, again.Results!);

        CommandRequest other = request with { IdempotencyToken = token with { Fingerprint = new byte[32] } };
        Assert.Equal(WriteOutcome.IdempotencyKeyReused, Evaluate(other).Evaluation.Outcome);
    }

    [Fact]
    public void After_its_record_has_expired_a_request_is_done_again_only_with_a_later_position()
    {
        CommandRequest request = Add("n", 5).AsRequest(Token(1));
        Evaluate(request);
        _limits = new StoreUsage(WriteRefusal.None, new(IsFull: false, ExpiredThrough: 12), default);

        Refused(WriteOutcome.PositionExpired, request);
        Refused(WriteOutcome.PositionExpired, request.WithPosition(new(Guid.Empty, 11)));
        WriteResult again = Evaluate(request.WithPosition(new(Guid.Empty, 12))).Evaluation;
        Assert.Equal((WriteOutcome.Replaced, 10L, false), (again.Outcome, again.Results![0].Number, again.IsReplay));
    }

    [Fact]
    public void A_request_of_another_timeline_or_without_a_position_is_refused_as_expired_unless_it_has_a_record()
    {
        CommandRequest request = Add("n", 5).AsRequest(Token(1));
        CommandRequest foreign = request.WithPosition(new(Guid.NewGuid(), Before.Sequence));
        Refused(WriteOutcome.PositionExpired, foreign);
        Refused(WriteOutcome.PositionExpired, request.WithPosition(null));

        Evaluate(request);
        Assert.True(Evaluate(foreign).Evaluation.IsReplay);
    }

    [Fact]
    public void A_refused_repeat_is_recorded_so_that_its_first_attempt_cannot_succeed_later()
    {
        KeyCondition[] conditions = [new("n", Condition.Absent), new("k", Condition.Exists)];
        var first = CommandRequest.Of(new Transaction([Add("n", 5)], conditions), Token(1));
        Assert.Equal(WriteOutcome.ConditionFailed, Evaluate(first.As(Attempt.Repeat)).Evaluation.Outcome);
        Hold("k", "1");

        WriteResult late = Refused(WriteOutcome.ConditionFailed, first);

        Assert.True(late.IsReplay);
        Assert.Equal([1], late.Failed!);
    }

    [Fact]
    public void At_the_limit_of_records_a_repeat_is_not_refused_for_its_condition()
    {
        _limits = new StoreUsage(WriteRefusal.None, new(IsFull: true, ExpiredThrough: 0), default);
        CommandRequest first = new Write("k", [1], Condition: Condition.Exists).AsRequest(Token(1));

        Refused(WriteOutcome.Busy, first.As(Attempt.Repeat));
    }

    [Fact]
    public void A_first_attempt_without_writes_is_not_replayed()
    {
        CommandRequest refused = new Write("k", [1], Condition: Condition.Exists).AsRequest(Token(2));
        Assert.Equal(WriteOutcome.ConditionFailed, Evaluate(refused).Evaluation.Outcome);
        Hold("k", "1");
        Assert.Equal(WriteOutcome.Replaced, Evaluate(refused).Evaluation.Outcome);
    }

    [Fact]
    public void At_the_limit_of_idempotency_records_only_requests_with_a_key_are_refused()
    {
        _limits = new StoreUsage(WriteRefusal.None, new(IsFull: true, ExpiredThrough: 0), default);
        Assert.Equal(WriteOutcome.Busy, Evaluate(Add("n", 5).AsRequest(Token(1))).Evaluation.Outcome);
        Assert.Equal(WriteOutcome.Created, Evaluate(Transaction.Of(Add("n", 5))).Evaluation.Outcome);
        Assert.Equal(WriteOutcome.Replaced, Evaluate(Add("n", 5).AsRequest(ShortToken(2))).Evaluation.Outcome);

        _limits = new StoreUsage(WriteRefusal.None, default, new(IsFull: true, ExpiredThrough: 0));
        Assert.Equal(WriteOutcome.Busy, Evaluate(Add("n", 5).AsRequest(ShortToken(3))).Evaluation.Outcome);
        Assert.Equal(WriteOutcome.Replaced, Evaluate(Add("n", 5).AsRequest(Token(1))).Evaluation.Outcome);
    }

    [Fact]
    public void Short_lived_records_have_their_own_keys_and_expiry()
    {
        CommandRequest request = Add("n", 5).AsRequest(ShortToken(1));
        string key = Assert
            .Single(Evaluate(request).Batch!.Entries, static entry => SystemKeys.IsShortIdempotencyRecord(entry.Key))
            .Key;
        Assert.NotEqual(key, SystemKeys.ShortIdempotencyRecord(Token(2).Key));

        _limits = new StoreUsage(
            WriteRefusal.None,
            new(IsFull: false, ExpiredThrough: 99),
            new(IsFull: false, ExpiredThrough: 11)
        );
        Assert.True(Evaluate(request).Evaluation.IsReplay);
        CommandRequest other = request with { IdempotencyToken = ShortToken(1) with { Fingerprint = new byte[32] } };
        Assert.Equal(WriteOutcome.IdempotencyKeyReused, Evaluate(other).Evaluation.Outcome);

        _limits = new StoreUsage(WriteRefusal.None, default, new(IsFull: false, ExpiredThrough: 12));
        Refused(WriteOutcome.PositionExpired, request);
        Assert.Equal(WriteOutcome.Replaced, Evaluate(Add("n", 5).AsRequest(Token(2))).Evaluation.Outcome);
    }

    [Fact]
    public void Records_with_a_longer_lifetime_are_kept_as_others()
    {
        IdempotencyToken token = Token(1) with
        {
            Lifetime = IdempotencyToken.MaxShortLifetime + TimeSpan.FromSeconds(1),
        };
        Assert.Contains(Evaluate(Add("n", 5).AsRequest(token)).Batch!.Entries, entry => entry.Key == token.Key);
    }

    [Theory]
    [InlineData(WriteOutcome.Created, 1, false)]
    [InlineData(WriteOutcome.Done, 64, false)]
    [InlineData(WriteOutcome.Done, 64, true)]
    [InlineData(WriteOutcome.Deleted, -1, true)]
    public void An_idempotency_record_keeps_the_outcome(WriteOutcome status, int results, bool isShort)
    {
        OperationResult[]? many =
            results < 0
                ? null
                :
                [
                    .. Enumerable
                        .Range(0, results)
                        .Select(static i => new OperationResult(
                            (WriteOutcome)(i % 4),
                            new LogPosition(i, i * 7L),
                            i % 2 == 0 ? -i : null
                        )),
                ];
        byte[] reply = TransactionReply.Of(new WriteResult(status, new LogPosition(4, 5), Node: "", Results: many));
        IdempotencyToken token = isShort ? ShortToken(9) : Token(9);

        byte[] record = IdempotencyRecord.Of(token, [new PipelineResult([new(CommandStatus.Ok, reply)], Versions: [])]);
        WriteResult replayed = ResultOf(IdempotencyRecord.Replay(record, token.Fingerprint));

        Assert.Equal((status, new LogPosition(4, 5), true), (replayed.Outcome, replayed.Version, replayed.IsReplay));
        Assert.Equal(many, replayed.Results);
    }

    [Fact]
    public void An_idempotency_record_of_an_unknown_format_is_refused() =>
        Assert.All(
            (byte[][])
                [
                    [9, .. new byte[100]],
                    [1, .. new byte[30]],
                    [],
                ],
            static record =>
                Assert.Equal(WriteOutcome.Unavailable, IdempotencyRecord.Replay(record, Token(1).Fingerprint).Status)
        );

    [Fact]
    public void A_batch_ends_before_the_request_whose_touched_values_exceed_its_bytes()
    {
        Hold("long", new string('x', 900_000));
        WaitingWrite[] touches = [.. Enumerable.Range(0, 3).Select(_ => Waiting(Transaction.Of(Touch("long", null))))];
        Assert.Equal(1, BatchPlanner.CountFitting(touches, _newest, Now));
    }

    [Fact]
    public void A_batch_ends_when_touches_have_written_enough_of_a_value_from_the_same_batch()
    {
        Write[] writes = [new("k", new byte[Command.MaxBytes / 2]), Touch("k", null), Touch("k", null)];
        List<WaitingWrite> waiting = [.. writes.Select(static write => Waiting(Transaction.Of(write)))];
        _newest["k"] = default;
        (BatchBuilder builder, KeySpace keys) = NewBuilder();

        builder.Evaluate(waiting, TestWrites.EvaluatorOn(keys));

        Assert.Equal([true, true, false], waiting.Select(static write => write.Evaluation is not null));
    }

    [Fact]
    public void A_request_reads_a_bounded_amount_of_values_ahead()
    {
        Hold("a", new string('x', Command.MaxBytes - 1));
        Hold("b", "12");
        WaitingWrite pending = Waiting(new Transaction([Touch("a", null), Touch("b", null)], []));

        Assert.Equal(["a"], BatchPlanner.KeysWithNeededValues([pending], _newest));
    }

    [Fact]
    public void A_batch_ends_before_the_request_that_exceeds_its_entries()
    {
        WaitingWrite[] writes =
        [
            .. Enumerable
                .Range(0, 20)
                .Select(i => new WaitingWrite(
                    CommandRequest.Of(
                        new Transaction([.. Enumerable.Range(0, 40).Select(k => new Write($"{i}-{k}", [1]))], []),
                        Token(i)
                    ),
                    Instruments
                )),
        ];
        foreach (string key in writes.SelectMany(static write => write.Keys))
        {
            _newest[key] = default;
        }

        Assert.Equal(20, BatchPlanner.CountFitting(writes, _newest, Now));
        foreach (
            string key in writes[..10]
                .SelectMany(static write => write.Keys)
                .Where(static key => !SystemKeys.IsSystem(key))
        )
        {
            Hold(key, "1", expiresAt: Now);
        }

        // Ten requests of 81 entries, and the requests of 41 entries that still fit.
        Assert.Equal(10 + ((BatchPlanner.MaxEntries - 810) / 41), BatchPlanner.CountFitting(writes, _newest, Now));
    }

    private static Write Add(string key, long by) => new(key, null, Kind: WriteKind.Add, Increment: by);

    private static Write Touch(string key, TimeSpan? timeToLive) =>
        new(key, null, TimeToLive: timeToLive, Kind: WriteKind.Touch);

    private static IdempotencyToken Token(int number)
    {
        byte[] hash = new byte[32];
        hash[0] = (byte)number;
        return new IdempotencyToken(
            SystemKeys.IdempotencyRecord(hash),
            hash,
            Position: new(Guid.Empty, Before.Sequence)
        );
    }

    private static IdempotencyToken ShortToken(int number) =>
        Token(number) with
        {
            Lifetime = TimeSpan.FromSeconds(30),
        };

    private void Hold(string key, string value, DateTimeOffset? expiresAt = null) =>
        _newest[key] = KeyState.Of(
            new Entry(key, Encoding.ASCII.GetBytes(value), "text/x", new LogPosition(1, 1), expiresAt)
        );

    private static WaitingWrite Waiting(Transaction transaction) => new(CommandRequest.Of(transaction), Instruments);

    private static WriteResult ResultOf(WriteEvaluation evaluation) =>
        new WriteResult(
            evaluation.Status,
            evaluation.Version,
            Node: "",
            evaluation.Detail,
            IsReplay: evaluation.IsReplay,
            Pipelines: evaluation.Pipelines
        ).OfTransaction();

    private static WriteResult Evaluate(WaitingWrite write, BatchBuilder builder, KeySpace keys)
    {
        builder.Evaluate([write], TestWrites.EvaluatorOn(keys));
        return ResultOf(write.Evaluation!);
    }

    private (WriteResult Evaluation, Batch? Batch) Evaluate(Transaction transaction) =>
        Evaluate(CommandRequest.Of(transaction));

    private WriteResult Refused(WriteOutcome status, Transaction transaction, string detail = "") =>
        Refused(status, CommandRequest.Of(transaction), detail);

    private (BatchBuilder Builder, KeySpace Keys) NewBuilder()
    {
        var keys = new KeySpace(_newest, Now, TimeProvider.System, seed: 0)
        {
            FirstPosition = new LogPosition(Epoch, Before.Sequence + 1),
            GrowthRefusal = _limits.GrowthRefusal,
        };
        return (new BatchBuilder(keys, Before, _limits), keys);
    }

    private (WriteResult Evaluation, Batch? Batch) Evaluate(CommandRequest transaction)
    {
        var pending = new WaitingWrite(transaction, Instruments);
        foreach (string key in pending.Keys)
        {
            _newest.TryAdd(key, default);
        }

        (BatchBuilder builder, KeySpace keys) = NewBuilder();
        return (Evaluate(pending, builder, keys), builder.ToBatch());
    }

    private WriteResult Refused(WriteOutcome status, CommandRequest transaction, string detail = "")
    {
        (WriteResult evaluation, Batch? batch) = Evaluate(transaction);
        Assert.Equal(status, evaluation.Outcome);
        Assert.Contains(detail, evaluation.Detail ?? "", StringComparison.Ordinal);
        Assert.Null(batch);
        return evaluation;
    }
}
