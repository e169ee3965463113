using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>Who-has queries in a cluster that is so large that only a sample of the nodes responds.</summary>
public sealed class WhoHasTests
{
    private const int Nodes = 30;
    private const int Keys = 40;

    private readonly SimCluster _cluster = new(seed: 7, new SimOptions { Nodes = Nodes });
    private readonly SimNode _reader;
    private readonly SimNode[] _holders;

    public WhoHasTests()
    {
        for (int key = 0; key < Keys; key++)
        {
            WriteResult written = _cluster.Call(_cluster.Nodes[0], node => node.WriteAsync(new Write(Key(key), [1])));
            Assert.Equal(WriteOutcome.Created, written.Outcome);
        }

        _cluster.RunFor(TimeSpan.FromSeconds(10));
        SimNode[] cacheNodes = [.. _cluster.Nodes.Where(node => View.RoleOf(node.Node!.Id) == NodeRole.Cache)];
        (_reader, _holders) = (cacheNodes[^1], cacheNodes[..^1]); // the first node has cached what it wrote
    }

    private MasterView View => _cluster.Storage.View!;

    [Fact]
    public void Only_a_sample_of_the_holders_responds()
    {
        CacheAllKeys(_holders);
        int responses = 0;
        OnSent(_reader, datagram => responses += datagram.Type == DatagramType.Have ? 1 : 0);

        Assert.All(Enumerable.Range(0, Keys), key => Assert.Equal(ReadOutcome.Found, Get(_reader, key)));

        // Both masters, and four of the other nodes on average.
        Assert.InRange(responses / (double)Keys, 4, 8);
    }

    [Fact]
    public void If_the_masters_are_unreachable_every_holder_is_queried()
    {
        // With so few holders, the first query often gets no response.
        CacheAllKeys(_holders[..3]);
        foreach (MasterId master in View.InSyncSet)
        {
            _cluster.Network.Cut(_reader.Name, master.Name);
        }

        int broadcasts = 0;
        OnSent(_holders[0], datagram =>
            broadcasts += datagram is { Type: DatagramType.WhoHas, AsksEveryNode: true } ? 1 : 0
        );
        int found = Enumerable.Range(0, Keys / 4).Count(key => Get(_reader, key) == ReadOutcome.Found);

        Assert.Equal(Keys / 4, found);
        Assert.InRange(broadcasts, 1, Keys);
    }

    [Fact, Trait("Category", "long")]
    public void Masters_and_holders_of_local_only_entries_accept_every_query()
    {
        Assert.All(View.InSyncSet, master => AssertRespondsToEveryQuery(master.Name));

        SimNode holder = _holders[0];
        WriteResult local = _cluster.Call(holder, node => new ValueTask<WriteResult>(
            node.Calls.Entries.PutLocalAsync("local", [1], null)
        ));
        Assert.Equal(WriteOutcome.Created, local.Outcome);
        _cluster.RunFor(TimeSpan.FromSeconds(5));
        AssertRespondsToEveryQuery(holder.Name, new ReadOptions { Scope = ReadScope.IncludingLocalOnly });

        // Another node replaces the lost master and must then respond to every query.
        MasterId lost = View.Primary;
        _cluster.Nodes.Single(node => node.Node!.Id == lost).Kill();
        _cluster.RunFor(TimeSpan.FromSeconds(30));
        Assert.Equal(2, View.InSyncSet.Count());
        Assert.DoesNotContain(lost, View.InSyncSet);
        Assert.All(View.InSyncSet, master => AssertRespondsToEveryQuery(master.Name));
    }

    private static string Key(int key) => $"key-{key}";

    private void AssertRespondsToEveryQuery(string name, ReadOptions options = default)
    {
        SimNode reader = _cluster.Nodes.Last(node => node.IsUp && View.RoleOf(node.Node!.Id) == NodeRole.Cache);
        var answered = new HashSet<ulong>();
        OnSent(reader, datagram =>
        {
            bool isResponse = datagram.Type is DatagramType.None or DatagramType.LacksLocalKey;
            if (isResponse && datagram.Sender == DatagramCodec.SenderOf(name))
            {
                answered.Add(datagram.RequestId);
            }
        });

        for (int key = 0; key < Keys; key++)
        {
            ReadResult read = _cluster.Call(reader, node =>
                node.GetAsync($"missing-{key}", options with { NoStore = true })
            );
            Assert.Equal(ReadOutcome.NotFound, read.Outcome);
        }

        _cluster.RunFor(TimeSpan.FromSeconds(1));
        Assert.True(answered.Count >= Keys, $"{name} responded to {answered.Count} of {Keys} queries");
    }

    private void CacheAllKeys(SimNode[] holders) =>
        Array.ForEach(holders, holder =>
            Assert.All(Enumerable.Range(0, Keys), key => Assert.Equal(ReadOutcome.Found, Get(holder, key)))
        );

    private void OnSent(SimNode to, Action<Datagram> handle) =>
        _cluster.Network.Sent += (name, bytes) =>
        {
            if (name == to.Name && DatagramCodec.TryRead(bytes, out Datagram datagram))
            {
                handle(datagram);
            }
        };

    private ReadOutcome Get(SimNode at, int key) => _cluster.Call(at, node => node.GetAsync(Key(key), default)).Outcome;
}
