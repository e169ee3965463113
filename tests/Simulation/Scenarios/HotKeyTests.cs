using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>Keys that are read often stay local while they are written.</summary>
public sealed class HotKeyTests
{
    private readonly SimCluster _cluster = new(seed: 7, new SimOptions { MaxDrift = 0, Registries = 1 });
    private readonly SimNode _primary;
    private readonly SimNode _cacheNode;
    private int _queries; // the who-has queries that were sent to the primary

    public HotKeyTests()
    {
        _cluster.Gateway.Start();
        _cluster.Call(_cluster.Nodes[0], static node => node.WriteAsync(new Write("first", [0])));
        _cluster.RunFor(TimeSpan.FromSeconds(10));
        _primary = _cluster.GetNode(_cluster.RequireTwoMasters().Primary.Name);
        _cacheNode = _cluster.Nodes.Except(_cluster.Masters).First();
        _cluster.Network.Sent += (receiver, bytes) =>
        {
            Assert.True(DatagramCodec.TryRead(bytes, out Datagram datagram));
            _queries += receiver == _primary.Name && datagram.Type == DatagramType.WhoHas ? 1 : 0;
        };
    }

    public static TheoryData<string> Caches => ["cache node", "gateway"];

    [Theory]
    [MemberData(nameof(Caches))]
    public void A_hot_key_is_local_again_before_its_next_read_also_after_a_delete(string place)
    {
        SimHost host = HostAt(place);
        MakeHot(host, "key");

        foreach (byte[]? value in new byte[]?[] { [1], [2], null, [3], [4], [5] })
        {
            WriteAndSettle("key", value);

            ReadResult read = Get(host, "key");
            Assert.True(read.IsHitAt(host.Name));
            Assert.Equal(value, read.Entry?.Value);
        }
    }

    [Fact]
    public void A_key_that_only_other_nodes_read_is_not_refreshed()
    {
        SimNode other = _cluster.Nodes.Except(_cluster.Masters).Last();
        WriteAndSettle("key", [0]);
        Get(_cacheNode, "key");
        Assert.Contains(_cacheNode.Name, Enumerable.Range(0, 40).Select(_ => FetchAtOther()));

        WriteAndSettle("key", [1]);

        Assert.Equal(0, _cacheNode.Refreshes);

        string? FetchAtOther() => Get(other, "key", new ReadOptions(NoStore: true)).FetchedFrom;
    }

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(Caches))]
    public void A_hot_copy_is_renewed_before_it_expires(string place)
    {
        SimHost host = HostAt(place);
        MakeHot(host, "key");

        _cluster.RunFor(NodeSettings.LocalCacheTimeToLive + SimCluster.MaxStaleness);

        Assert.True(Get(host, "key").IsHitAt(host.Name));
    }

    [Theory]
    [MemberData(nameof(Caches))]
    public void The_reader_of_a_queued_key_sees_its_own_write_without_a_query_or_a_pause(string place)
    {
        SimHost host = HostAt(place);
        MakeHot(host, "key");
        _queries = 0;

        TimeSpan[] times = _cluster.Call(host.Name, async () =>
        {
            var times = new TimeSpan[100];
            for (byte value = 0; value < times.Length; value++)
            {
                await WriteUncachedAsync(host, value);
                TimeSpan began = _cluster.Elapsed;
                Assert.Equal([value], (await host.GetAsync("key")).Entry!.Value!);
                times[value] = _cluster.Elapsed - began;
            }

            return times;
        });

        Assert.Equal(0, _queries);
        Assert.InRange(times.Order().ElementAt(times.Length / 2), TimeSpan.Zero, CacheRefresher.MinPause / 8);
        Get(host, "cold");
        Assert.Equal(1, _queries);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_writer_does_not_share_a_slow_fetch_that_began_before_its_write(bool isHot)
    {
        WriteAndSettle("key", [0]);
        if (isHot)
        {
            MakeHot(_cacheNode, "key");
        }

        _cluster.Network.DatagramLossRate = 1;
        ReadResult read = _cluster.Call(_cacheNode.Name, async () =>
        {
            await WriteUncachedAsync(_cacheNode, 1);
            _cluster.Network.SlowHost = _cacheNode.Name;
            _ = _cacheNode.GetAsync("key");

            // The primary's reply is on its way by now. For a cold key, the who-has query has timed out first.
            await Task.Delay(TimeSpan.FromMilliseconds(isHot ? 10 : 110), _primary.Clock);
            _cluster.Network.SlowHost = null;
            await WriteUncachedAsync(_cacheNode, 2);
            return await _cacheNode.GetAsync("key");
        });

        Assert.Equal([2], read.Entry!.Value!);
    }

    [Theory]
    [MemberData(nameof(Caches))]
    public void The_sequence_of_an_own_write_makes_few_reads_of_other_keys_miss(string place)
    {
        // The gateway polls a cache node, which learns of sequences only by its own polls.
        Array.ForEach(_cluster.Masters, master => _cluster.Network.Cut(_cluster.Gateway.Name, master.Name));
        _cluster.RunFor(TimeSpan.FromSeconds(5));
        SimHost host = HostAt(place);
        MakeHot(host, "unchanged");

        int misses = _cluster.Call(host.Name, async () =>
        {
            int misses = 0;
            long sequence = 0;
            for (int read = 0; read < 1000; read++)
            {
                if (read % 50 == 0)
                {
                    sequence = (await host.WriteAsync(new Write("session", [1]))).Version.Sequence;
                }

                ReadResult result = await host.GetAsync("unchanged", new ReadOptions(MinSequence: sequence));
                misses += result.IsHitAt(host.Name) ? 0 : 1;
                await Task.Delay(TimeSpan.FromMilliseconds(2), _primary.Clock);
            }

            return misses;
        });

        Assert.InRange(misses, 1, 200);
    }

    [Theory]
    [InlineData("cache node", false)]
    [InlineData("cache node", true)]
    [InlineData("secondary", false)]
    [InlineData("secondary", true)]
    public void A_client_that_hears_of_a_change_reads_the_new_value(string place, bool isReset)
    {
        SimNode node = (SimNode)HostAt(place);
        _cluster.Network.DatagramLossRate = 1;
        for (byte value = 1; value <= 10; value++)
        {
            MakeHot(node, "key");
            InvalidationPage before = _cluster.Call(node.Name, () => PollAsync(since: null));

            ReadResult read = _cluster.Call(node.Name, async () =>
            {
                await _primary.WriteAsync(new Write("key", [value]));
                await PollAsync(isReset ? null : before);
                return await node.GetAsync("key");
            });

            Assert.Equal([value], read.Entry!.Value!);
        }

        async Task<InvalidationPage> PollAsync(InvalidationPage? since)
        {
            var request = new GatewayInvalidationRequest(
                since?.Timeline ?? Guid.Empty,
                since?.Through,
                Wait: TimeSpan.Zero,
                MaxAge: SimCluster.MaxStaleness,
                LastInvalidation: default,
                IsForPrimary: true
            );
            return (await node.Node!.GetInvalidationsAsync(request))!.Page;
        }
    }

    [Fact]
    public void A_reset_for_clients_does_not_empty_the_cache()
    {
        MakeHot(_cacheNode, "key");
        var first = new GatewayInvalidationRequest(default, null, default, SimCluster.MaxStaleness, default, true);

        _cluster.Call(_cacheNode.Name, async () =>
        {
            await _primary.WriteAsync(new Write("other", [1]));
            return await _cacheNode.Node!.GetInvalidationsAsync(first);
        });

        Assert.True(Get(_cacheNode, "key").IsHitAt(_cacheNode.Name));
    }

    [Fact, Trait("Category", "long")]
    public void A_hundred_nodes_refresh_a_busy_key_at_most_a_thousand_times_a_second()
    {
        const int Seconds = 3;
        var cluster = new SimCluster(
            seed: 7,
            new SimOptions
            {
                Nodes = 100,
                MaxDrift = 0,
                Registries = 1,
            }
        );
        cluster.Call(cluster.Nodes[0], static node => node.WriteAsync(new Write("busy", [0])));
        cluster.RunFor(TimeSpan.FromSeconds(3));
        SimNode primary = cluster.GetNode(cluster.RequireTwoMasters().Primary.Name);

        RunBusily(TimeSpan.FromSeconds(1));
        long before = cluster.Nodes.Sum(static node => node.Refreshes);
        RunBusily(TimeSpan.FromSeconds(Seconds));
        long refreshes = cluster.Nodes.Sum(static node => node.Refreshes) - before;

        Assert.InRange(refreshes / Seconds, 300, 1000);

        void RunBusily(TimeSpan duration)
        {
            TimeSpan end = cluster.Elapsed + duration;
            while (cluster.Elapsed < end)
            {
                primary.Scheduler.Post(() => primary.Node!.WriteAsync(new Write("busy", [1])).AsTask());
                foreach (SimNode node in cluster.Nodes.Where(static node => node.Pump.Random.Next(20) == 0))
                {
                    node.Scheduler.Post(() => node.Node!.GetAsync("busy").AsTask());
                }

                cluster.RunFor(TimeSpan.FromMilliseconds(2));
            }
        }
    }

    // A writer does not cache a value with an expiry time, so it has to fetch it.
    private static Task<WriteResult> WriteUncachedAsync(SimHost host, byte value) =>
        host.WriteAsync(new Write("key", [value], ExpiresAt: DateTimeOffset.UnixEpoch.AddYears(200)));

    private SimHost HostAt(string place) =>
        place switch
        {
            "cache node" => _cacheNode,
            "secondary" => _cluster.Masters[1],
            _ => _cluster.Gateway,
        };

    private void MakeHot(SimHost host, string key)
    {
        WriteAndSettle(key, [0]);
        Get(host, key);
        Assert.True(Get(host, key).IsHitAt(host.Name));
    }

    private void WriteAndSettle(string key, byte[]? value)
    {
        Assert.True(_cluster.Call(_primary, node => node.WriteAsync(new Write(key, value))).IsAcknowledged);
        _cluster.RunFor(SimCluster.MaxStaleness);
    }

    private ReadResult Get(SimHost host, string key, ReadOptions options = default) =>
        _cluster.Call(host.Name, () => host.GetAsync(key, options));
}
