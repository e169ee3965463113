using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>The seven pauses of the write loop. All times are in milliseconds.</summary>
public sealed class WritePacingTests
{
    private static readonly Guid Starved = Guid.NewGuid();
    private static readonly QueueFacts Quick = new(HasQuickWrites: true);
    private static readonly QueueFacts Slow = new(HasSlowWrites: true);

    private readonly WritePacing _pacing = new();

    [Fact]
    public void An_ordinary_batch_causes_no_pause()
    {
        _pacing.OnEvaluated(new EvaluationFacts(Ms(20), HasBatch: true, HasDelayedOthers: true), Ms(20));
        _pacing.OnBatch(default, Ms(21));

        Assert.Null(_pacing.NextHold(Ms(21)));
        Assert.Equal(new PacingStep.Take(WithSlow: true), _pacing.Next(Quick, Ms(21)));
        Assert.Equal(new PacingStep.Wait(Time: null, EndsOnArrival: true), _pacing.Next(default, Ms(21)));
        Assert.True(_pacing.MayAdmitLarge(Ms(21)));
    }

    [Theory]
    [InlineData(10, 99, false)]
    [InlineData(10, 100, true)]
    [InlineData(5000, 5999, false)]
    [InlineData(5000, 6000, true)]
    public void A_reservation_ends_with_its_write_and_the_next_waits_nine_times_as_long(
        int arrivesAt,
        int abortedAgainAt,
        bool isReserved
    )
    {
        _pacing.OnBatch(new BatchFacts(Starved: Starved), Ms(0));
        Assert.Equal(new PacingStep.Wait(Ms(20), EndsOnArrival: true), _pacing.NextHold(Ms(5)));
        Assert.False(_pacing.OnArrived(WriteOf(Guid.NewGuid()), Ms(5)));

        Assert.True(_pacing.OnArrived(WriteOf(Starved), Ms(arrivesAt)));
        Assert.Null(_pacing.NextHold(Ms(arrivesAt)));

        _pacing.OnBatch(new BatchFacts(Starved: Starved), Ms(abortedAgainAt));
        Assert.Equal(isReserved, _pacing.NextHold(Ms(abortedAgainAt)) is not null);
    }

    [Fact]
    public void A_reservation_runs_out()
    {
        _pacing.OnBatch(new BatchFacts(Starved: Starved), Ms(0));
        _pacing.OnWaitedInFull(Ms(25));

        Assert.Null(_pacing.NextHold(Ms(25)));
        Assert.False(_pacing.OnArrived(WriteOf(Starved), Ms(26)));
    }

    [Theory]
    [InlineData(true, 0, 50)]
    [InlineData(false, 0.02, 200)]
    [InlineData(true, 0.02, 250)]
    [InlineData(false, 0.5, 1000)]
    [InlineData(false, 1e9, 1000)]
    public void A_second_attempt_and_the_disk_hold_all_work_once(bool needsSecondAttempt, double diskShare, int pause)
    {
        _pacing.OnBatch(new BatchFacts(diskShare, NeedsSecondAttempt: needsSecondAttempt), Ms(0));

        Assert.Equal(new PacingStep.Wait(Ms(pause), EndsOnArrival: false), _pacing.NextHold(Ms(0)));
        Assert.Null(_pacing.NextHold(Ms(0)));
    }

    [Fact]
    public void Pauses_for_the_disk_that_are_too_short_for_a_timer_add_up()
    {
        _pacing.OnBatch(new BatchFacts(DiskShare: 0.00006), Ms(0));
        Assert.Null(_pacing.NextHold(Ms(0)));

        _pacing.OnBatch(new BatchFacts(DiskShare: 0.00006), Ms(1));
        Assert.Equal(Ms(1.2), _pacing.NextHold(Ms(1))!.Time);
    }

    [Theory]
    [InlineData(0.1, 0, 0)]
    [InlineData(0.3, 0, 3000)]
    [InlineData(0.3, 0.05, 3500)]
    [InlineData(1e9, 0, 10_000)]
    [InlineData(1, 1, 11_000)]
    public void The_rest_of_a_pause_for_the_disk_is_debt(double firstShare, double secondShare, int endsAt)
    {
        _pacing.OnBatch(new BatchFacts(firstShare), Ms(0));
        _pacing.OnBatch(new BatchFacts(secondShare), Ms(1000));

        Assert.Equal(endsAt > 0, _pacing.HasDebt(Ms(Math.Max(0, endsAt - 1))));
        Assert.False(_pacing.HasDebt(Ms(endsAt)));
    }

    [Theory]
    [InlineData(200, true, true, 200)]
    [InlineData(5000, true, true, 1000)]
    [InlineData(200, true, false, 0)]
    [InlineData(200, false, true, 0)]
    public void Slow_writes_pause_for_as_long_as_others_have_waited(int time, bool onThread, bool delayed, int pause)
    {
        _pacing.OnEvaluated(new EvaluationFacts(Ms(time), onThread, HasBatch: true, delayed), Ms(0));

        PacingStep expected =
            pause > 0 ? new PacingStep.Wait(Ms(pause), EndsOnArrival: true) : new PacingStep.Take(true);
        Assert.Equal(expected, _pacing.Next(Slow, Ms(0)));
        Assert.Equal(new PacingStep.Take(WithSlow: pause == 0), _pacing.Next(Quick, Ms(0)));
        Assert.Equal(new PacingStep.Take(WithSlow: true), _pacing.Next(Slow, Ms(pause)));
    }

    [Fact]
    public void A_batch_that_began_in_the_pause_of_slow_writes_does_not_extend_it()
    {
        var facts = new EvaluationFacts(Ms(200), UsedCommandThread: true, HasBatch: true, HasDelayedOthers: true);
        _pacing.OnEvaluated(facts, Ms(0));
        _pacing.Next(Quick, Ms(0));
        _pacing.OnEvaluated(facts, Ms(200));

        Assert.Equal(new PacingStep.Take(WithSlow: true), _pacing.Next(Slow, Ms(200)));
    }

    [Fact]
    public void The_commit_delay_holds_the_queue_but_no_large_command()
    {
        QueueFacts delayed = Quick with { CommitDelay = Ms(3) };

        Assert.Equal(new PacingStep.Wait(Ms(3), EndsOnArrival: true), _pacing.Next(delayed, Ms(0)));
        Assert.Equal(new PacingStep.TakeLarge(), _pacing.Next(delayed with { HasLargeCommand = true }, Ms(0)));
    }

    [Theory]
    [InlineData(4, false, false, false)]
    [InlineData(5, false, false, true)]
    [InlineData(5, true, false, false)]
    [InlineData(5, false, true, false)]
    public void Evaluations_without_a_wait_pause_for_pings(int secondTime, bool onThread, bool hasBatch, bool pauses)
    {
        _pacing.OnEvaluated(new EvaluationFacts(Ms(6)), Ms(6));
        _pacing.OnEvaluated(new EvaluationFacts(Ms(secondTime), onThread, hasBatch), Ms(11));

        PacingStep expected = pauses ? new PacingStep.Wait(Ms(1), EndsOnArrival: false) : new PacingStep.Take(true);
        Assert.Equal(expected, _pacing.Next(Quick, Ms(11)));
        Assert.Equal(new PacingStep.Take(WithSlow: true), _pacing.Next(Quick, Ms(12)));
    }

    [Theory]
    [InlineData(false, 300)]
    [InlineData(true, 3000)]
    public void Large_commands_pause_for_as_long_as_the_last_one_took_or_ten_times_that(bool isOverLimit, int pause)
    {
        _pacing.OnBatch(new BatchFacts(LargePause: WritePacing.PauseAfterLarge(Ms(300), isOverLimit)), Ms(0));
        _pacing.OnBatch(default, Ms(1));

        Assert.False(_pacing.MayAdmitLarge(Ms(pause - 1)));
        Assert.True(_pacing.MayAdmitLarge(Ms(pause)));
    }

    [Theory]
    [InlineData(DiskSpace.Enough, 1000, 100_000, 0)]
    [InlineData(DiskSpace.Enough, 10, null, 0)]
    [InlineData(DiskSpace.Enough, 3000, null, 3000 * 30)]
    [InlineData(DiskSpace.Low, 1, null, 30)]
    [InlineData(DiskSpace.Full, 2, 100_000, 2 * 100_090)]
    public void Above_the_reserve_only_many_tombstones_use_the_disk(DiskSpace space, int count, int? value, int bytes)
    {
        var entry = new Entry("äöü", value is { } length ? new byte[length] : null, default, new LogPosition(1, 1));
        var batch = new Batch(LogPosition.Zero, [.. Enumerable.Repeat<LoggedEntry>(entry, count)], default);

        Assert.Equal(bytes / 1e6, DiskUse.ShareOf(batch, new DiskRoom(space, Bytes: 1_000_000)));
    }

    private static TimeSpan Ms(double milliseconds) => TimeSpan.FromMilliseconds(milliseconds);

    private static WaitingWrite WriteOf(Guid reservationId) =>
        new(new CommandRequest([], ReservationId: reservationId));
}
