using Diststore.Core.Concurrency;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Concurrency;

public sealed class CommitDelayTests
{
    private static readonly TimeSpan BatchTime = TimeSpan.FromMilliseconds(4);

    private readonly TestTime _time = new();
    private readonly CommitDelay _delay;

    public CommitDelayTests() => _delay = new CommitDelay(_time);

    [Fact]
    public void The_delay_ends_when_nine_tenths_of_the_writers_are_back()
    {
        RunPromptBatches(writes: 20);

        Answer(writes: 20);

        Assert.Equal(TimeSpan.FromMilliseconds(3), _delay.Remaining);
        Assert.DoesNotContain(true, Enumerable.Range(0, 17).Select(_ => _delay.OnArrived()));
        Assert.NotEqual(TimeSpan.Zero, _delay.Remaining);
        Assert.True(_delay.OnArrived());
        Assert.Equal(TimeSpan.Zero, _delay.Remaining);
    }

    [Fact]
    public void A_lone_writer_never_waits()
    {
        RunPromptBatches(writes: 1);
        Answer(writes: 1);

        _delay.OnArrived();

        Assert.Equal(TimeSpan.Zero, _delay.Remaining);
    }

    [Fact]
    public void The_delay_is_bounded_after_a_slow_batch()
    {
        RunPromptBatches(writes: 5);

        Answer(writes: 5, TimeSpan.FromSeconds(10));

        Assert.Equal(CommitDelay.MaxDelay, _delay.Remaining);
        _time.Advance(CommitDelay.MaxDelay);
        Assert.Equal(TimeSpan.Zero, _delay.Remaining);
    }

    [Fact]
    public void Writers_that_stay_away_delay_at_most_three_batches()
    {
        RunPromptBatches(writes: 5);

        bool[] delays = [.. Enumerable.Range(0, 5).Select(_ => Answer(writes: 5) > TimeSpan.Zero)];

        Assert.Equal([true, true, true, false, false], delays);
    }

    [Theory]
    [InlineData(0.3)]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(5)]
    [InlineData(50)]
    public void Writes_that_arrive_at_random_are_hardly_ever_delayed(double writesPerBatch)
    {
        const int Steps = 200; // of a batch
        const int Batches = 2000;
        var random = new Random(1);
        int delayed = 0;
        for (int batch = 0; batch < Batches; batch++)
        {
            long beganAt = _time.GetTimestamp();
            int writes = 0;
            for (int step = 0; step < Steps; step++)
            {
                _time.Advance(BatchTime / Steps);
                if (random.NextDouble() < writesPerBatch / Steps)
                {
                    _delay.OnArrived();
                    writes++;
                }
            }

            _delay.OnAnswering(Math.Max(1, writes), beganAt);
            delayed += _delay.Remaining > TimeSpan.Zero ? 1 : 0;
        }

        Assert.InRange(delayed, 0, Batches / 100);
    }

    private TimeSpan Answer(int writes, TimeSpan? batchTime = null)
    {
        long beganAt = _time.GetTimestamp();
        _time.Advance(batchTime ?? BatchTime);
        _delay.OnAnswering(writes, beganAt);
        return _delay.Remaining;
    }

    private void RunPromptBatches(int writes)
    {
        for (int batch = 0; batch < 20; batch++)
        {
            Answer(writes);
            for (int i = 0; i < writes; i++)
            {
                _delay.OnArrived();
            }
        }
    }
}
