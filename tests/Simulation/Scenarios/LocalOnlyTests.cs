using Diststore.Cluster.Gateways;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>Local-only entries: when a write is acknowledged, and what reads on other nodes return.</summary>
public sealed class LocalOnlyTests
{
    private static readonly TimeSpan SettlingTime = TimeSpan.FromSeconds(10);
    private static readonly ReadOptions Anywhere = new(ReadScope.IncludingLocalOnly);

    // Enough virtual time for some messages, and less than any timeout of a call.
    private static readonly TimeSpan NoWait = TimeSpan.FromMilliseconds(200);

    private readonly SimCluster _cluster = new(seed: 5);

    public LocalOnlyTests()
    {
        WriteResult written = _cluster.Call(_cluster.Nodes[0], static node => node.WriteAsync(new Write("key", [1])));
        Assert.Equal(WriteOutcome.Created, written.Outcome);
        _cluster.RunFor(SettlingTime);
    }

    private SimNode[] CacheNodes => [.. _cluster.Nodes.Except(_cluster.Masters)];

    [Fact]
    public void The_first_entry_of_a_node_takes_one_poll_and_is_then_found_from_every_node()
    {
        // In the second round, each node has reported entries before, and then none.
        foreach (SimNode holder in _cluster.Nodes.Concat(_cluster.Nodes))
        {
            (ReadResult[] reads, TimeSpan time) = Timed(holder, async () =>
            {
                await holder.Node!.Calls.Entries.PutLocalAsync("local", [1], null);
                return await Task.WhenAll(_cluster.Nodes.Select(static node => GetAsync(node, "local")));
            });

            Assert.All(reads, static read => Assert.Equal(ReadOutcome.Found, read.Outcome));
            Assert.InRange(time, TimeSpan.Zero, NoWait);
            Delete(holder, "local");
            _cluster.RunFor(SimCluster.MaxStaleness);
        }
    }

    [Fact]
    public void Without_a_primary_a_put_succeeds_and_only_the_first_one_waits()
    {
        SimNode holder = CacheNodes[0];
        Array.ForEach(_cluster.Masters, static master => master.Scheduler.Pause());

        Assert.InRange(Put(holder, "a"), NoWait, SimCluster.MaxStaleness);
        Assert.InRange(Put(holder, "b"), TimeSpan.Zero, NoWait);
    }

    [Fact]
    public void The_next_poll_makes_up_for_a_lost_one()
    {
        SimNode holder = CacheNodes[0];
        _cluster.Network.LoseNextCall(holder.Name, _cluster.Masters[0].Name);
        Put(holder, "local");
        _cluster.RunFor(SimCluster.MaxStaleness);

        Assert.All(_cluster.Nodes, node => Assert.Equal(ReadOutcome.Found, Get(node, "local").Outcome));
    }

    [Fact]
    public void An_entry_from_before_the_first_election_is_found_from_every_node()
    {
        var cluster = new SimCluster(seed: 5);
        cluster.RunFor(SettlingTime);
        SimNode holder = cluster.Nodes[^1];

        WriteResult put = cluster.Call(holder.Name, () => holder.Node!.Calls.Entries.PutLocalAsync("local", [1], null));

        Assert.Equal(WriteOutcome.Created, put.Outcome);
        Assert.Null(cluster.Storage.View);
        Assert.All(cluster.Nodes, node =>
            Assert.Equal(ReadOutcome.Found, cluster.Call(node.Name, () => GetAsync(node, "local")).Outcome)
        );
    }

    [Fact]
    public void Reads_find_the_holder_without_datagrams()
    {
        _cluster.Network.DatagramLossRate = 1;
        Put(CacheNodes[0], "local");
        foreach (SimNode node in _cluster.Nodes)
        {
            Assert.Equal(ReadOutcome.Found, Get(node, "local").Outcome);
            Assert.Equal(ReadOutcome.NotFound, Get(node, "unknown").Outcome);
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_miss_does_not_wait_for_a_dead_node_without_entries(bool isSecondary)
    {
        // The node stays a member. The loss of the secondary also changes the view.
        SimNode dead = isSecondary ? _cluster.Masters[1] : CacheNodes[0];
        dead.Kill();
        _cluster.RunFor(SettlingTime);
        int queries = 0;
        _cluster.Network.Sent += (_, bytes) =>
            queries += DatagramCodec.TryRead(bytes, out Datagram sent) && sent.IsForLocalOnly ? 1 : 0;

        foreach (SimNode node in _cluster.Nodes.Where(static node => node.IsUp))
        {
            (ReadResult read, TimeSpan time) = Timed(node, () => GetAsync(node, "unknown"));
            Assert.Equal(ReadOutcome.NotFound, read.Outcome);
            Assert.InRange(time, TimeSpan.Zero, NoWait);
        }

        Assert.Equal(0, queries);
    }

    [Fact]
    public void An_entry_is_not_found_while_its_holder_is_paused_or_gone()
    {
        SimNode holder = CacheNodes[0];
        SimNode[] others = [.. _cluster.Nodes.Where(node => node != holder)];
        Put(holder, "local");

        holder.Scheduler.Pause();
        foreach (SimNode node in others)
        {
            // Reads of one key share their calls, and still end before a gateway would give up.
            (ReadResult[] reads, TimeSpan time) = Timed(node, () =>
                Task.WhenAll(Enumerable.Range(0, 3).Select(_ => GetAsync(node, "local")))
            );
            Assert.All(reads, static read => Assert.Equal(ReadOutcome.NotFound, read.Outcome));
            Assert.InRange(time, NoWait, GatewayTimeouts.Read);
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

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_paused_holder_does_not_delay_the_entries_of_another_one(double datagramLossRate)
    {
        Put(CacheNodes[0], "paused");
        Put(CacheNodes[1], "local");
        CacheNodes[0].Scheduler.Pause();
        _cluster.Network.DatagramLossRate = datagramLossRate;
        SimNode reader = _cluster.Masters[1];

        (ReadResult read, TimeSpan time) = Timed(reader, () => GetAsync(reader, "local"));

        Assert.Equal(CacheNodes[1].Name, read.FetchedFrom);
        Assert.InRange(time, TimeSpan.Zero, NoWait);
    }

    [Fact]
    public void A_flood_of_misses_gets_no_error_and_hides_no_entry()
    {
        SimNode reader = CacheNodes[0];
        Put(_cluster.Masters[1], "local");
        Put(CacheNodes[1], "paused");
        CacheNodes[1].Scheduler.Pause();
        string[] keys = [.. Enumerable.Range(0, PendingQueries.MaxPending + 500).Select(static i => $"{i}"), "local"];

        ReadResult[] reads = _cluster.Call(reader.Name, () => Task.WhenAll(keys.Select(key => GetAsync(reader, key))));

        Assert.All(reads[..^1], static read => Assert.Equal(ReadOutcome.NotFound, read.Outcome));
        Assert.Equal(ReadOutcome.Found, reads[^1].Outcome);
    }

    [Fact]
    public void A_search_corrects_a_cached_absence_and_prefers_the_replicated_entry()
    {
        _cluster.Network.DatagramLossRate = 1;
        SimNode reader = CacheNodes[0];
        Put(reader, "both", [1]);
        Assert.Equal([1], Get(reader, "both").Entry?.Value);

        ReadResult read = _cluster.Call(reader.Name, async () =>
        {
            await _cluster.Masters[0].Node!.WriteAsync(new Write("both", [2]));
            return await GetAsync(reader, "both");
        });

        Assert.Equal([2], read.Entry?.Value);
    }

    [Fact]
    public void A_read_that_allows_no_calls_finds_only_the_entries_of_its_node()
    {
        ReadOptions options = Anywhere with { OnlyIfCached = true };
        SimNode holder = CacheNodes[0];
        Put(holder, "local");
        foreach (SimNode node in _cluster.Nodes)
        {
            Get(node, "local"); // leaves an absence
            ReadResult read = _cluster.Call(node, running => running.GetAsync("local", options));
            Assert.Equal(node == holder ? ReadOutcome.Found : ReadOutcome.NotCached, read.Outcome);
        }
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

    private static Task<ReadResult> GetAsync(SimNode node, string key) => node.Node!.GetAsync(key, Anywhere).AsTask();

    private TimeSpan Put(SimNode holder, string key, byte[]? value = null)
    {
        (WriteResult put, TimeSpan time) = Timed(holder, () =>
            holder.Node!.Calls.Entries.PutLocalAsync(key, value ?? [1], null)
        );
        Assert.Equal(WriteOutcome.Created, put.Outcome);
        return time;
    }

    private void Delete(SimNode holder, string key) => Assert.Equal(WriteOutcome.Deleted, TryDelete(holder, key));

    private WriteOutcome TryDelete(SimNode holder, string key) =>
        _cluster.Call(holder, node => new ValueTask<WriteResult>(node.Calls.Entries.DeleteLocalAsync(key))).Outcome;

    private ReadResult Get(SimNode node, string key) => _cluster.Call(node.Name, () => GetAsync(node, key));

    private (T Result, TimeSpan Time) Timed<T>(SimNode node, Func<Task<T>> request) =>
        _cluster.Call(node.Name, async () =>
        {
            TimeSpan began = _cluster.Elapsed;
            T result = await request();
            return (result, _cluster.Elapsed - began);
        });
}
