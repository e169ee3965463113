using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>The order in which waiting writes become batches: a short write waits for at most one long one.</summary>
public sealed class WriteQueueTests
{
    private const int Long = 4 << 20;

    private static readonly NodeInstruments Instruments = new("a", meters: null);

    private readonly WriteQueue _queue = new();

    [Fact]
    public void A_short_write_waits_for_one_long_one_at_most()
    {
        for (int i = 0; i < 11; i++)
        {
            Assert.True(Add($"long-{i}", Long));
        }

        var batches = new List<string>();
        for (int i = 0; i < 11; i++)
        {
            Add($"short-{i}", 100);
            batches.Add(Keys());
        }

        // The first batch has the waiting short write. Afterwards both kinds alternate.
        Assert.Equal(
            ["short-0", "long-0", "short-1,short-2", "long-1", "short-3,short-4", "long-2", "short-5,short-6"],
            batches.Take(7)
        );
    }

    [Fact]
    public void Long_writes_are_ordered_even_if_short_ones_keep_coming()
    {
        Add("long", Long);
        Add("a", 100);
        Assert.Equal("a", Keys());
        Add("b", 100);

        Assert.Equal("long", Keys());
        Assert.Equal("b", Keys());
        Assert.True(_queue.IsEmpty);
    }

    [Fact]
    public void A_batch_ends_before_the_write_that_exceeds_its_bytes_unless_it_is_the_first()
    {
        for (int i = 0; i < 40; i++)
        {
            Add($"{i}", 60_000);
        }

        int taken = 0;
        while (!_queue.IsEmpty)
        {
            List<WaitingWrite> batch = _queue.TakeBatch();
            Assert.InRange(batch.Sum(static write => (long)write.SizeBytes), 1, WriteQueue.MaxBatchBytes);
            Assert.Equal([.. Enumerable.Range(taken, batch.Count).Select(static i => $"{i}")], batch.Select(KeyOf));
            taken += batch.Count;
        }

        Assert.Equal(40, taken);
        Add("more than a batch", Long);
        Assert.Equal("more than a batch", Keys());
    }

    [Fact]
    public void A_batch_ends_at_a_number_of_keys()
    {
        for (int i = 0; i < WriteQueue.MaxBatchKeys + 1; i++)
        {
            Add($"{i}", 1);
        }

        Assert.Equal(WriteQueue.MaxBatchKeys, _queue.TakeBatch().Count);
        Assert.Single(_queue.TakeBatch());
    }

    [Fact]
    public void Long_writes_leave_room_for_short_ones_and_the_queue_is_bounded()
    {
        int longOnes = 0;
        while (Add($"long-{longOnes}", Long))
        {
            longOnes++;
        }

        Assert.Equal(WriteQueue.MaxLargeBytes / Long, longOnes);
        int shortOnes = 0;
        while (Add($"short-{shortOnes}", 1000))
        {
            shortOnes++;
        }

        Assert.Equal(WriteQueue.MaxWrites, longOnes + shortOnes);
        Assert.Equal(longOnes + shortOnes, _queue.TakeAll().Count);
        Assert.True(_queue.IsEmpty);
        Assert.True(Add("again", Long));
    }

    [Fact]
    public void The_longest_value_is_admitted_beside_others_and_leaves_room_for_short_ones()
    {
        Assert.True(Add("long", Long));
        Assert.True(Add("longest", 64 << 20));

        Assert.False(Add("further", Long));
        Assert.True(Add("short", 1));
    }

    [Fact]
    public void Slow_writes_come_last_and_share_the_time_fairly()
    {
        AddSlow("slow", milliseconds: 195);
        Add("short", 1);
        Assert.Equal(["short"], _queue.TakeBatch(takesSlowWrite: false).Select(KeyOf));

        int turnsOfFaster = -1;
        do
        {
            turnsOfFaster++;
            AddSlow("faster", milliseconds: 10);
        } while (Keys() == "faster");

        Assert.Equal(19, turnsOfFaster);
        Add("short", 1);
        Assert.Equal("short,faster", Keys());
    }

    private void AddSlow(string key, int milliseconds)
    {
        var request = new CommandRequest(
            [
                [new KeyCommand(key)],
            ],
            ExpectedCost: TimeSpan.FromMilliseconds(milliseconds)
        );
        Assert.True(_queue.TryAdd(new WaitingWrite(request, Instruments)));
    }

    private bool Add(string key, int bytes) =>
        _queue.TryAdd(new WaitingWrite(new Write(key, new byte[bytes]).AsRequest(), Instruments));

    private string Keys() => string.Join(',', _queue.TakeBatch().Select(KeyOf));

    private static string KeyOf(WaitingWrite write) => write.Keys[0];

    private sealed record KeyCommand(string Key) : Command
    {
        public override string[] AllKeys => [Key];
    }
}
