using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>Reads stay local for absent keys, in networks that drop datagrams, and in long outages.</summary>
public sealed class LocalReadTests
{
    private readonly SimCluster _cluster = new(seed: 7, new SimOptions { MaxDrift = 0, Registries = 1 });
    private readonly SimNode _primary;
    private readonly SimNode _cacheNode;
    private readonly SimNode _otherCacheNode;
    private int _misses;

    public LocalReadTests()
    {
        _cluster.Gateway.Start();
        Put(_cluster.Nodes[0], "present");
        _cluster.RunFor(TimeSpan.FromSeconds(10));
        _primary = _cluster.GetNode(_cluster.RequireTwoMasters().Primary.Name);
        _cacheNode = _cluster.Nodes.Except(_cluster.Masters).First();
        _otherCacheNode = _cluster.Nodes.Except(_cluster.Masters).Last();
    }

    public static TheoryData<string> Places => ["cache node", "secondary", "gateway"];

    private SimNode Secondary => _cluster.Masters[1];

    [Theory]
    [MemberData(nameof(Places))]
    public void An_absent_key_is_read_locally_until_it_is_created(string place)
    {
        SimHost host = HostAt(place);
        ReadResult[] reads = [.. Enumerable.Range(0, 500).Select(_ => Get(host, "flag"))];

        Assert.All(reads, static read => Assert.True(read is { Outcome: ReadOutcome.NotFound, Origin: not null }));
        Assert.InRange(reads.Count(read => !IsHit(host, read)), 0, 1);

        _cluster.Network.DatagramLossRate = 1;
        Put(_primary, "flag");
        _cluster.RunFor(SimCluster.MaxStaleness);
        Assert.Equal(ReadOutcome.Found, Get(host, "flag").Outcome);
    }

    [Theory]
    [MemberData(nameof(Places))]
    public void A_new_key_is_seen_at_once_by_its_writer_and_at_the_secondary(string place)
    {
        SimHost writer = HostAt(place);
        _cluster.Network.DatagramLossRate = 1;
        for (int i = 0; i < 20; i++)
        {
            string key = $"flag-{i}";
            Assert.All([writer, .. _cluster.Nodes], host => Assert.Equal(ReadOutcome.NotFound, Get(host, key).Outcome));

            ReadResult[] reads = _cluster.Call(writer.Name, async () =>
            {
                // A writer does not cache a value with an expiry time, so it has to fetch it.
                await writer.WriteAsync(new Write(key, [1], ExpiresAt: DateTimeOffset.UnixEpoch.AddYears(200)));
                return await Task.WhenAll(writer.GetAsync(key), Secondary.GetAsync(key));
            });

            Assert.All(reads, static read => Assert.Equal(ReadOutcome.Found, read.Outcome));
        }
    }

    [Theory]
    [MemberData(nameof(Places))]
    public void An_absence_hides_no_local_only_entry(string place)
    {
        Assert.All([HostAt(place), .. _cluster.Nodes], host => Assert.Null(Get(host, "note").Entry));
        _cluster.Call(_cacheNode.Name, () => _cacheNode.Node!.Calls.Entries.PutLocalAsync("note", [1], null));

        Assert.NotNull(Get(HostAt(place), "note", new ReadOptions(ReadScope.IncludingLocalOnly)).Entry);
        Assert.NotNull(
            _cluster.Call(_cacheNode.Name, () => _cacheNode.Node!.Calls.Entries.GetLocalAsync("note")).Entry
        );
        Assert.All(_cluster.Nodes, host =>
            Assert.Null(_cluster.Call(host, static node => node.ReadBatchAsync(["note"], long.MaxValue))[0]?.Entry)
        );
    }

    [Theory]
    [MemberData(nameof(Places))]
    public void The_loser_of_a_race_to_create_a_key_finds_it(string place)
    {
        SimHost loser = HostAt(place);
        _cluster.Network.DatagramLossRate = 1;
        Assert.All([loser, .. _cluster.Nodes], host => Assert.Null(Get(host, "key").Entry));
        var create = new Write("key", [1], Condition: new Condition(null, new VersionMatch(true, [])));

        ReadResult read = _cluster.Call(loser.Name, async () =>
        {
            await _primary.WriteAsync(create);
            Assert.Equal(WriteOutcome.ConditionFailed, (await loser.WriteAsync(create)).Outcome);
            return await loser.GetAsync("key");
        });

        Assert.Equal(ReadOutcome.Found, read.Outcome);
    }

    [Fact]
    public void A_changed_copy_is_dropped_by_a_datagram_before_the_next_poll()
    {
        // A poll drops the copy too, but it comes only every 250 ms. So it cannot explain all rounds. Each read is a
        // miss, which pays for no refresh.
        for (int round = 0; round < 10; round++)
        {
            Get(_cacheNode, "present");
            Assert.Equal(["present"], KeysOf(_cacheNode));

            Put(_primary, "present");
            _cluster.RunFor(TimeSpan.FromMilliseconds(30));

            Assert.Empty(KeysOf(_cacheNode));
        }

        string[] KeysOf(SimNode host) =>
            _cluster
                .Call(host, static node => node.NamedNodeEntries.GetKeysAsync(node: null, after: null, default))
                .Value!.Keys;
    }

    [Fact]
    public void Queries_that_were_lost_by_multicast_do_not_count_against_unicast()
    {
        _cluster.Network.DropsMulticast = true;
        Assert.All(Enumerable.Range(0, 4), i => Assert.Null(Get(_cacheNode, $"missing-{i}").Entry));
        Assert.Equal(WhoHasMode.Multicast, StatusOf(_cacheNode).WhoHas);

        _cluster.RunFor(TimeSpan.FromSeconds(3));

        Assert.Equal(WhoHasMode.Unicast, StatusOf(_cacheNode).WhoHas);
    }

    [Fact]
    public void A_node_uses_unicast_for_as_long_as_its_own_multicast_is_dropped()
    {
        string[] keys = [.. Enumerable.Range(0, 40).Select(static i => $"key-{i}")];
        Array.ForEach(keys, key => Put(_otherCacheNode, key));
        _cluster.Network.DropsMulticastFrom = _cacheNode.Name;
        Assert.All(Enumerable.Range(0, 3), i => Assert.Null(Get(_cacheNode, $"missing-{i}").Entry));
        _cluster.RunFor(TimeSpan.FromSeconds(10));

        Assert.Equal(WhoHasMode.Unicast, StatusOf(_cacheNode).WhoHas);
        Assert.Contains(_otherCacheNode.Name, keys.Select(key => Get(_cacheNode, key).FetchedFrom));

        _cluster.Network.DropsMulticastFrom = null;
        _cluster.RunFor(2 * InvalidationSender.HeartbeatPeriod);
        Assert.Equal(WhoHasMode.Multicast, StatusOf(_cacheNode).WhoHas);
    }

    /// <summary>The rounds begin at different times between two heartbeats, so one changes amid its queries.</summary>
    [Fact]
    public void Queries_by_multicast_that_end_after_the_change_do_not_count_against_unicast()
    {
        for (int round = 0; round < 20; round++)
        {
            TimeSpan end = _cluster.Elapsed + TimeSpan.FromMilliseconds(3050);
            _cluster.Network.DropsMulticastFrom = _cacheNode.Name;
            _cluster.Call(_cacheNode.Name, () => Task.WhenAll(Enumerable.Range(0, 12).Select(MissAsync)));
            _cluster.RunFor(InvalidationSender.HeartbeatPeriod);
            Assert.Equal(WhoHasMode.Unicast, StatusOf(_cacheNode).WhoHas);

            _cluster.Network.DropsMulticastFrom = null;
            _cluster.RunFor(end - _cluster.Elapsed);
        }

        async Task<ReadResult> MissAsync(int number)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(8 * number), _cacheNode.Clock);
            _misses++;
            return await _cacheNode.GetAsync($"missing-{_misses}");
        }
    }

    [Fact]
    public void An_absence_is_not_counted_and_answers_no_query()
    {
        long keys = StatusOf(_cacheNode).Keys;
        Assert.True(Get(_cacheNode, "flag").IsStored);
        var senders = new HashSet<ulong>();
        _cluster.Network.Sent += (_, bytes) =>
        {
            Assert.True(DatagramCodec.TryRead(bytes, out Datagram datagram));
            senders.Add(datagram.Sender);
        };

        Get(_otherCacheNode, "flag");

        Assert.Contains(DatagramCodec.SenderOf(_otherCacheNode.Name), senders);
        Assert.DoesNotContain(DatagramCodec.SenderOf(_cacheNode.Name), senders);
        Assert.Equal(keys, StatusOf(_cacheNode).Keys);
    }

    [Theory]
    [InlineData(0, WhoHasMode.Unicast)]
    [InlineData(1, WhoHasMode.Unanswered)]
    public void Misses_do_not_wait_for_datagrams_that_are_dropped(double unicastLossRate, WhoHasMode mode)
    {
        TimeSpan withMulticast = MedianOfMisses();
        Assert.Equal(WhoHasMode.Multicast, StatusOf(_cacheNode).WhoHas);

        _cluster.Network.DropsMulticast = true;
        _cluster.Network.DatagramLossRate = unicastLossRate;
        MedianOfMisses();
        Assert.InRange(MedianOfMisses() / withMulticast, 0, 2);
        Assert.Equal(mode, StatusOf(_cacheNode).WhoHas);

        _cluster.Network.DropsMulticast = false;
        _cluster.Network.DatagramLossRate = 0;
        MedianOfMisses();
        Assert.Equal(WhoHasMode.Multicast, StatusOf(_cacheNode).WhoHas);
    }

    [Fact]
    public void Keys_spread_between_cache_nodes_by_unicast()
    {
        _cluster.Network.DropsMulticast = true;
        string[] keys = [.. Enumerable.Range(0, 40).Select(static i => $"key-{i}")];
        Array.ForEach(keys, key => Put(_otherCacheNode, key));

        var firstReceivers = new Dictionary<ulong, string>();
        _cluster.Network.Sent += (receiver, bytes) =>
        {
            Assert.True(DatagramCodec.TryRead(bytes, out Datagram datagram));
            firstReceivers.TryAdd(datagram.RequestId, receiver);
        };

        string?[] holders = [.. keys.Select(key => Get(_cacheNode, key).FetchedFrom)];

        Assert.Contains(_otherCacheNode.Name, holders);
        Assert.Equal(_cluster.Nodes.Count - 1, firstReceivers.Values.Distinct().Count());
    }

    [Fact]
    public void Copies_and_absences_expire_in_a_healthy_cluster()
    {
        string[] keys = ["present", "absent"];
        Array.ForEach(keys, key => Get(_cacheNode, key));

        // These hits come after the refresher has passed the copies.
        _cluster.RunFor(NodeSettings.LocalCacheTimeToLive - SimCluster.MaxStaleness);
        Assert.All(keys, key => Assert.True(IsHit(_cacheNode, Get(_cacheNode, key))));
        _cluster.RunFor(2 * SimCluster.MaxStaleness);
        Assert.All(keys, key => Assert.Equal(ForwardReason.Miss, Get(_cacheNode, key).ForwardReason));
    }

    [Fact, Trait("Category", "long")]
    public void Copies_and_absences_are_served_for_the_hour_of_an_outage_and_no_longer()
    {
        var anHour = new ReadOptions(MaxStale: TimeSpan.FromHours(1));
        SimHost[] hosts = [_cacheNode, _cluster.Gateway];
        _cluster.Call(_primary, static node =>
            node.WriteAsync(new Write("expiring", [1], TimeToLive: TimeSpan.FromMinutes(20)))
        );
        string[] keys = ["present", "absent", "expiring"];
        Array.ForEach(hosts, host => Array.ForEach(keys, key => Get(host, key)));

        Array.ForEach(_cluster.Masters, static master => master.Kill());
        TimeSpan began = _cluster.Elapsed;
        long beganAtGateway = _cluster.Gateway.Clock.GetTimestamp();
        _cluster.RunFor(TimeSpan.FromMinutes(10));
        AssertOutcome(ReadOutcome.Found, "expiring");
        AssertOutcome(ReadOutcome.Unavailable, "never read");
        _cluster.RunFor(TimeSpan.FromMinutes(20));
        AssertOutcome(ReadOutcome.Unavailable, "expiring");

        RunUntil(() => Durations().Max() >= anHour.MaxStale - TimeSpan.FromSeconds(3));
        AssertOutcome(ReadOutcome.Found, "present");
        AssertOutcome(ReadOutcome.NotFound, "absent");
        Assert.Equal(WhoHasMode.Multicast, StatusOf(_cacheNode).WhoHas);

        RunUntil(() => Durations().Min() > anHour.MaxStale + SimCluster.MaxStaleness);
        AssertOutcome(ReadOutcome.Unavailable, "present");
        AssertOutcome(ReadOutcome.Unavailable, "absent");

        // The gateway's clock has its own rate.
        TimeSpan[] Durations() => [_cluster.Elapsed - began, _cluster.Gateway.Clock.GetElapsedTime(beganAtGateway)];

        void AssertOutcome(ReadOutcome outcome, string key) => Assert.All(hosts, host =>
            {
                ReadResult read = Get(host, key, anHour);
                Assert.Equal(outcome, read.Outcome);
                Assert.True(outcome == ReadOutcome.Unavailable || IsHit(host, read));
            });

        void RunUntil(Func<bool> condition)
        {
            while (!condition())
            {
                _cluster.RunFor(TimeSpan.FromSeconds(1));
            }
        }
    }

    private static bool IsHit(SimHost host, ReadResult read) => read.IsHitAt(host.Name);

    private SimHost HostAt(string place) =>
        place switch
        {
            "cache node" => _cacheNode,
            "secondary" => Secondary,
            _ => _cluster.Gateway,
        };

    // Reads new keys for five seconds.
    private TimeSpan MedianOfMisses()
    {
        TimeSpan[] times = [.. Enumerable.Range(0, 50).Select(_ => _cluster.Call(_cacheNode.Name, MissAsync)).Order()];
        return times[times.Length / 2];

        async Task<TimeSpan> MissAsync()
        {
            TimeSpan began = _cluster.Elapsed;
            _misses++;
            Assert.Equal(ReadOutcome.NotFound, (await _cacheNode.GetAsync($"missing-{_misses}")).Outcome);
            return _cluster.Elapsed - began;
        }
    }

    private NodeStatus StatusOf(SimNode host) =>
        _cluster.Call(host, static node => node.Admin.GetStatusAsync()).Nodes.Single(node => node.Name == host.Name);

    private ReadResult Get(SimHost host, string key, ReadOptions options = default) =>
        _cluster.Call(host.Name, () => host.GetAsync(key, options));

    private void Put(SimHost host, string key) =>
        Assert.True(_cluster.Call(host.Name, () => host.WriteAsync(new Write(key, [1]))).IsAcknowledged);
}
