using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>Local-only entries: when a write is acknowledged, and what reads on other nodes return.</summary>
public sealed class LocalOnlyTests
{
    private static readonly TimeSpan SettlingTime = TimeSpan.FromSeconds(10);

    // SimCluster.Call advances the time in steps of 100 ms. A task that runs at the end of a step makes it longer.
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(101);

    private readonly SimCluster _cluster = new(seed: 5);

    public LocalOnlyTests()
    {
        WriteResult written = _cluster.Call(_cluster.Nodes[0], static node => node.WriteAsync(new Write("key", [1])));
        Assert.Equal(WriteOutcome.Created, written.Outcome);
        _cluster.RunFor(SettlingTime);
    }

    [Fact]
    public void The_first_entry_of_a_node_is_acknowledged_after_one_staleness_bound()
    {
        foreach (SimNode holder in _cluster.Nodes)
        {
            Assert.InRange(Put(holder, "a"), SimCluster.MaxStaleness, SimCluster.MaxStaleness * 1.3);
            Assert.InRange(Put(holder, "b"), TimeSpan.Zero, Step);
            Delete(holder, "a");
            Assert.InRange(Put(holder, "c"), TimeSpan.Zero, Step);
            Delete(holder, "b");
            Delete(holder, "c");
            _cluster.RunFor(SimCluster.MaxStaleness);
            Assert.InRange(Put(holder, "d"), SimCluster.MaxStaleness, SimCluster.MaxStaleness * 1.3);
            Delete(holder, "d");
            _cluster.RunFor(SimCluster.MaxStaleness);
        }
    }

    [Fact]
    public void Without_a_primary_the_first_entry_takes_two_staleness_bounds()
    {
        SimNode[] masters = _cluster.Masters;
        SimNode holder = _cluster.Nodes.Except(masters).First();
        Array.ForEach(masters, master => _cluster.Kill(master, TimeSpan.FromHours(1)));
        Assert.InRange(Put(holder, "a"), SimCluster.MaxStaleness * 1.5, SimCluster.MaxStaleness * 2.3);

        // The last report without entries has expired, so the next write need not wait.
        Assert.InRange(Put(holder, "b"), TimeSpan.Zero, Step);
    }

    [Fact]
    public void Reads_find_the_holder_without_datagrams_and_return_at_once_if_there_is_none()
    {
        _cluster.Network.DatagramLossRate = 1;
        SimNode holder = _cluster.Nodes.Except(_cluster.Masters).First();
        foreach (SimNode node in _cluster.Nodes)
        {
            // A read may wait for the masters' datagrams, but for no other node.
            Assert.InRange(
                Time(() => Assert.Equal(ReadOutcome.NotFound, Get(node, "local").Outcome)),
                TimeSpan.Zero,
                2 * Step
            );
        }

        Put(holder, "local");
        foreach (SimNode node in _cluster.Nodes)
        {
            Assert.Equal(ReadOutcome.Found, Get(node, "local").Outcome);
            Assert.Equal(ReadOutcome.NotFound, Get(node, "unknown").Outcome);
        }
    }

    [Fact]
    public void A_read_is_unavailable_while_the_holder_is_paused_and_not_found_once_it_has_left()
    {
        SimNode holder = _cluster.Nodes.Except(_cluster.Masters).First();
        SimNode[] others = [.. _cluster.Nodes.Where(node => node != holder)];
        Put(holder, "local");

        holder.Scheduler.Pause();
        foreach (SimNode node in others)
        {
            ReadResult read = Get(node, "local");
            Assert.Equal(ReadOutcome.Unavailable, read.Outcome);
            Assert.Contains(holder.Name, read.Detail, StringComparison.Ordinal);
        }

        holder.Scheduler.Resume();
        Assert.All(others, node => Assert.Equal(ReadOutcome.Found, Get(node, "local").Outcome));

        _cluster.Kill(holder, TimeSpan.FromSeconds(30));
        _cluster.RunFor(SettlingTime);
        Assert.All(others, node => Assert.Equal(ReadOutcome.NotFound, Get(node, "local").Outcome));

        _cluster.RunFor(TimeSpan.FromSeconds(30));
        Assert.All(_cluster.Nodes, node => Assert.Equal(ReadOutcome.Found, Get(node, "local").Outcome));
        Assert.Equal(WriteOutcome.NotFound, TryDelete(holder, "unknown"));
        Delete(holder, "local");
        Assert.All(_cluster.Nodes, node => Assert.Equal(ReadOutcome.NotFound, Get(node, "local").Outcome));
    }

    [Fact]
    public void A_node_rejects_entries_beyond_its_quota()
    {
        SimNode holder = _cluster.Nodes[0];
        Put(holder, "full", new byte[SimCluster.LocalMaxBytes - 4]);
        WriteResult refused = _cluster.Call(holder, static node => new ValueTask<WriteResult>(
            node.Calls.Entries.PutLocalAsync("b", [], null)
        ));
        Assert.Equal(WriteOutcome.OverQuota, refused.Outcome);
        Assert.Equal(ReadOutcome.NotFound, Get(holder, "b").Outcome);
        Delete(holder, "full");
        Put(holder, "b");
    }

    private TimeSpan Put(SimNode holder, string key, byte[]? value = null) =>
        Time(() =>
        {
            WriteResult put = _cluster.Call(holder, node => new ValueTask<WriteResult>(
                node.Calls.Entries.PutLocalAsync(key, value ?? [1], null)
            ));
            Assert.Equal(WriteOutcome.Created, put.Outcome);
        });

    private void Delete(SimNode holder, string key) => Assert.Equal(WriteOutcome.Deleted, TryDelete(holder, key));

    private WriteOutcome TryDelete(SimNode holder, string key) =>
        _cluster.Call(holder, node => new ValueTask<WriteResult>(node.Calls.Entries.DeleteLocalAsync(key))).Outcome;

    private ReadResult Get(SimNode node, string key) =>
        _cluster.Call(node, running => running.GetAsync(key, new ReadOptions(ReadScope.IncludingLocalOnly)));

    private TimeSpan Time(Action action)
    {
        TimeSpan began = _cluster.Elapsed;
        action();
        return _cluster.Elapsed - began;
    }
}
