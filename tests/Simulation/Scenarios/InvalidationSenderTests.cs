using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>The datagrams with which the primary announces changed keys.</summary>
public sealed class InvalidationSenderTests
{
    private readonly SimCluster _cluster = new(seed: 7, new SimOptions { Nodes = 3 });
    private readonly List<(TimeSpan SentAt, string[] Keys)> _datagrams = [];
    private readonly SimNode _primary;

    public InvalidationSenderTests()
    {
        _cluster.Call(_cluster.Nodes[0], static node => node.WriteAsync(new Write("first", [1])));
        _cluster.RunFor(TimeSpan.FromSeconds(10));
        _primary = _cluster.GetNode(_cluster.RequireTwoMasters().Primary.Name);
        SimNode cacheNode = _cluster.Nodes.Except(_cluster.Masters).Single();
        _cluster.Network.Sent += (receiver, bytes) =>
        {
            Assert.True(DatagramCodec.TryRead(bytes, out Datagram datagram));
            if (receiver == cacheNode.Name && datagram is { Type: DatagramType.Invalidation, Changes.IsEmpty: false })
            {
                _datagrams.Add((_cluster.Elapsed, [.. datagram.Changes.Select(static change => change.Key)]));
            }
        };
    }

    [Fact]
    public void A_lone_write_is_announced_at_once_and_without_system_keys()
    {
        var token = new IdempotencyToken(
            SystemKeys.IdempotencyRecord(new byte[32]),
            new byte[32],
            Position: Write(Transaction.Of(new Write("earlier", [1]))).Committed
        );
        _cluster.RunFor(TimeSpan.FromSeconds(1));
        _datagrams.Clear();

        Write(Transaction.Of(new Write("key", [1])), token);

        Assert.Equal(["key"], Assert.Single(_datagrams).Keys);
    }

    [Fact]
    public void Many_changes_are_announced_with_pauses_and_only_up_to_the_limit()
    {
        string[] keys = [.. Enumerable.Range(0, 2 * InvalidationSender.MaxUnsentChanges).Select(i => $"key-{i}")];

        Write(new Transaction([.. keys.Select(static key => new Write(key, [1]))], []));
        _cluster.RunFor(TimeSpan.FromSeconds(1));

        Assert.Equal(keys[..InvalidationSender.MaxUnsentChanges], _datagrams.SelectMany(static sent => sent.Keys));
        TimeSpan[] pauses = [.. _datagrams.Zip(_datagrams[1..], static (first, next) => next.SentAt - first.SentAt)];
        Assert.InRange(pauses.Min() / InvalidationSender.Pause, 0.8, 2); // the node's clock has its own rate
    }

    [Fact]
    public void Writes_during_a_pause_are_announced_after_it()
    {
        string[] keys = [.. Enumerable.Range(0, 50).Select(static i => $"key-{i}")];

        Array.ForEach(keys, key => Write(Transaction.Of(new Write(key, [1]))));
        _cluster.RunFor(TimeSpan.FromSeconds(1));

        Assert.Equal(keys, _datagrams.SelectMany(static sent => sent.Keys));
    }

    [Fact]
    public void A_busy_key_is_announced_less_often_and_delays_no_other_key()
    {
        TimeSpan began = _cluster.Elapsed;

        TimeSpan writtenAt = WriteBusily(times: 500, new Write("busy", [2]), new Write("other", [1]));

        TimeSpan[] times = TimesOf("busy");
        Assert.InRange(times.Length, 5, (writtenAt - began) / InvalidationSender.Pause / 2);
        Assert.InRange(times[^1] - writtenAt, -InvalidationSender.Pause, 2 * InvalidationSender.BusyKeyPause);
        Assert.True(Assert.Single(TimesOf("other")) <= writtenAt + (2 * InvalidationSender.Pause));
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(500, true)]
    public void A_second_write_and_a_delete_do_not_wait_like_a_busy_key(int earlierWrites, bool isDelete)
    {
        for (int round = 0; round < 5; round++)
        {
            WriteBusily(earlierWrites, new Write("busy", isDelete ? null : [2]), new Write("other", [1]));

            Assert.Equal(["busy", "other"], _datagrams.Last(static sent => sent.Keys.Contains("other")).Keys[^2..]);
        }
    }

    [Fact]
    public void A_key_that_does_not_fit_is_left_to_the_primary_and_to_the_polls()
    {
        string longKey = new('k', KeyRules.MaxBytes);
        SimNode cacheNode = _cluster.Nodes.Except(_cluster.Masters).Single();
        Write(Transaction.Of(new Write(longKey, [1])));
        Assert.Equal([1], Read());

        Write(new Transaction([new Write(longKey, [2]), new Write("short", [1])], []));
        _cluster.RunFor(TimeSpan.FromSeconds(1));

        Assert.Equal(["short"], Assert.Single(_datagrams).Keys);
        Assert.Equal([2], Read());

        byte[] Read() => _cluster.Call(cacheNode, node => node.GetAsync(longKey, default)).Entry!.Value!;
    }

    // Writes the key "busy" each millisecond, and then does the last writes. Returns the time of their reply.
    private TimeSpan WriteBusily(int times, params Write[] last)
    {
        TimeSpan writtenAt = _cluster.Call(_primary.Name, async () =>
        {
            for (int i = 0; i < times; i++)
            {
                _ = _primary.WriteAsync(new Write("busy", [1]));
                await Task.Delay(TimeSpan.FromMilliseconds(1), _primary.Clock);
            }

            await _primary.Node!.WriteAsync(new Transaction(last, []));
            return _cluster.Elapsed;
        });
        _cluster.RunFor(TimeSpan.FromSeconds(1));
        return writtenAt;
    }

    private TimeSpan[] TimesOf(string key) =>
        [.. _datagrams.Where(sent => sent.Keys.Contains(key)).Select(static sent => sent.SentAt)];

    private WriteResult Write(Transaction transaction, IdempotencyToken? token = null)
    {
        WriteResult result = _cluster.Call(_primary, node => node.WriteAsync(transaction, token));
        Assert.True(result.IsAcknowledged, result.Detail);
        return result;
    }
}
