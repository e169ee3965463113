using CsCheck;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Tests.Model;

public sealed class LogPositionTests
{
    [Fact]
    public void Positions_compare_by_epoch_then_by_sequence()
    {
        LogPosition[] ascending =
        [
            LogPosition.Zero,
            new(0, 1),
            new(1, 0),
            new(1, 1),
            new(1, 2),
            new(2, 1),
            new(10, 1),
            new(long.MaxValue, 0),
        ];
        for (int i = 0; i < ascending.Length; i++)
        {
            for (int j = 0; j < ascending.Length; j++)
            {
                (LogPosition left, LogPosition right) = (ascending[i], ascending[j]);
                Assert.Equal(i.CompareTo(j), left.CompareTo(right));
                Assert.Equal(i < j, left < right);
                Assert.Equal(i > j, left > right);
                Assert.Equal(i <= j, left <= right);
                Assert.Equal(i >= j, left >= right);
                Assert.Equal(i == j, left == right);
            }
        }
    }

    [Fact]
    public void A_position_is_formatted_as_epoch_and_sequence()
    {
        Assert.Equal("3-14", new LogPosition(3, 14).ToString());
        Assert.Equal("\"3-14\"", new Entry("a", [], null, new LogPosition(3, 14)).ETag);
        Assert.Equal("0-0", LogPosition.Zero.ToString());
    }

    [Theory]
    [InlineData("3-14", true)]
    [InlineData("0-0", true)]
    [InlineData("9223372036854775807-1", true)]
    [InlineData("9223372036854775808-1", false)]
    [InlineData("3", false)]
    [InlineData("3-", false)]
    [InlineData("-3", false)]
    [InlineData("3--4", false)]
    [InlineData("3-+4", false)]
    [InlineData("03-4", false)]
    [InlineData("3-04", false)]
    [InlineData("3-4 ", false)]
    [InlineData("", false)]
    public void A_position_is_parsed_as_it_is_formatted(string text, bool isPoint)
    {
        Assert.Equal(isPoint, LogPosition.TryParse(text, out LogPosition position));
        Assert.Equal(isPoint ? text : "0-0", position.ToString());
    }

    [Fact]
    public void An_epoch_history_has_one_start_for_each_epoch_that_wrote()
    {
        EpochHistory history = EpochHistory.Empty.With(1, 1).With(1, 5).With(4, 9).With(4, 10);

        Assert.Equal([new EpochStart(1, 1), new EpochStart(4, 9)], history.Starts.AsEnumerable());
        Assert.Same(history, history.With(4, 11));
    }

    [Theory]
    [InlineData(0, 0, true)] // before the first write of all: everyone has that
    [InlineData(1, 1, true)]
    [InlineData(1, 8, true)]
    [InlineData(1, 9, false)] // ordered in epoch 4 here
    [InlineData(4, 9, true)]
    [InlineData(4, 12, true)]
    [InlineData(4, 13, false)] // beyond the end
    [InlineData(4, 8, false)] // ordered in epoch 1 here
    [InlineData(3, 9, false)] // an epoch that wrote nothing here
    [InlineData(5, 12, false)]
    [InlineData(0, 1, false)]
    [InlineData(1, 0, false)]
    public void A_position_is_in_an_epoch_history_if_its_epoch_has_its_sequence(
        long epoch,
        long sequence,
        bool expected
    )
    {
        EpochHistory history = EpochHistory.Empty.With(1, 1).With(4, 9);

        Assert.Equal(expected, history.Contains(new LogPosition(epoch, sequence), new LogPosition(4, 12)));
    }

    [Fact]
    public void Only_the_beginning_is_in_an_empty_epoch_history()
    {
        Assert.True(EpochHistory.Empty.Contains(LogPosition.Zero, LogPosition.Zero));
        Assert.False(EpochHistory.Empty.Contains(new LogPosition(1, 1), LogPosition.Zero));
        Assert.False(EpochHistory.Empty.Contains(new LogPosition(1, 1), new LogPosition(1, 1)));
    }

    [Fact]
    public void A_random_log_contains_its_own_positions_and_no_others()
    {
        // The log as the epochs of its sequences, ascending.
        Gen.Select(Gen.Long[0, 2].Array[1, 40], Gen.Long[0, 100], Gen.Long[0, 50])
            .Sample(
                (raises, epoch, sequence) =>
                {
                    long[] epochs = new long[raises.Length];
                    EpochHistory history = EpochHistory.Empty;
                    for (int i = 0; i < raises.Length; i++)
                    {
                        epochs[i] = (i == 0 ? 1 : epochs[i - 1]) + raises[i];
                        history = history.With(epochs[i], i + 1);
                    }

                    var last = new LogPosition(epochs[^1], epochs.Length);
                    var position = new LogPosition(epoch, sequence);
                    bool expected =
                        position == LogPosition.Zero
                        || (sequence >= 1 && sequence <= epochs.Length && epochs[sequence - 1] == epoch);
                    Assert.Equal(expected, history.Contains(position, last));
                    Assert.All(epochs.Select((at, i) => new LogPosition(at, i + 1)), own =>
                        Assert.True(history.Contains(own, last))
                    );
                }
            );
    }

    [Fact]
    public void An_epoch_history_forgets_the_epochs_before_its_latest()
    {
        EpochHistory history = EpochHistory.Empty;
        for (int epoch = 1; epoch <= EpochHistory.MaxEpochs + 5; epoch++)
        {
            history = history.With(epoch, epoch * 10);
        }

        var last = new LogPosition(EpochHistory.MaxEpochs + 5, 1 << 20);
        Assert.Equal(EpochHistory.MaxEpochs, history.Starts.Length);
        Assert.True(history.Contains(new LogPosition(6, 69), last));
        Assert.False(history.Contains(new LogPosition(5, 59), last));
        Assert.False(history.Contains(new LogPosition(4, 49), last));
    }

    [Theory]
    [InlineData(6, 69, LogPresence.Contained)]
    [InlineData(6, 70, LogPresence.Missing)]
    [InlineData(5, 59, LogPresence.TooOld)]
    [InlineData(7, 59, LogPresence.Missing)] // its epoch is known, and began later
    [InlineData(2000, 1 << 21, LogPresence.Missing)]
    public void Only_an_epoch_that_is_kept_proves_that_a_position_is_missing(
        long epoch,
        long sequence,
        LogPresence expected
    )
    {
        EpochHistory history = EpochHistory.Empty;
        for (int i = 1; i <= EpochHistory.MaxEpochs + 5; i++)
        {
            history = history.With(i, i * 10);
        }

        Assert.Equal(
            expected,
            history.Find(new LogPosition(epoch, sequence), new LogPosition(EpochHistory.MaxEpochs + 5, 1 << 20))
        );
    }

    /// <summary>A forced election of a store with an unfinished sync begins its epochs anew.</summary>
    [Fact]
    public void An_epoch_history_that_began_with_incomplete_data_lacks_what_was_before() =>
        Assert.Equal(
            LogPresence.Missing,
            EpochHistory.Empty.With(1009, 50).Find(new LogPosition(9, 40), new LogPosition(1009, 60))
        );
}
