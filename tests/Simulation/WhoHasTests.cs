namespace Diststore.Simulation;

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
        SimNode[] copies = [.. _cluster.Nodes.Where(node => View.RoleOf(node.Node!.Id) == NodeRole.Copies)];
        (_reader, _holders) = (copies[^1], copies[..^1]); // the first node has copies of what it wrote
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
        OnSent(_holders[0], datagram => broadcasts += datagram is { Type: DatagramType.WhoHas, AsksEveryNode: true } ? 1 : 0);
        int found = Enumerable.Range(0, Keys / 4).Count(key => Get(_reader, key) == ReadOutcome.Found);

        Assert.Equal(Keys / 4, found);
        Assert.InRange(broadcasts, 1, Keys);
    }

    [Fact]
    public void Masters_and_holders_of_local_only_entries_accept_every_query()
    {
        Assert.All(_cluster.Nodes, node => Assert.Equal(View.InSyncSet.Contains(node.Node!.Id), node.Sampler!.Value.MaxHash == uint.MaxValue));
        Assert.All(_cluster.Nodes, static node => Assert.False(node.Sampler!.Value.HoldsLocalOnly));

        WriteResult local = _cluster.Call(_reader, node => new ValueTask<WriteResult>(((IPeer)node).PutLocalAsync("local", [1], null)));
        Assert.Equal(WriteOutcome.Created, local.Outcome);
        Assert.True(_reader.Sampler!.Value.HoldsLocalOnly);

        // Another node replaces the lost master and must then respond to every query.
        MasterId lost = View.Primary;
        _cluster.Nodes.Single(node => node.Node!.Id == lost).Kill();
        _cluster.RunFor(TimeSpan.FromSeconds(30));
        Assert.Equal(2, View.InSyncSet.Count());
        Assert.DoesNotContain(lost, View.InSyncSet);
        Assert.All(
            _cluster.Nodes.Where(static node => node.IsUp),
            node => Assert.Equal(View.InSyncSet.Contains(node.Node!.Id), node.Sampler!.Value.MaxHash == uint.MaxValue));
    }

    private static string Key(int key) => $"key-{key}";

    private void CacheAllKeys(SimNode[] holders) => Array.ForEach(
        holders, holder => Assert.All(Enumerable.Range(0, Keys), key => Assert.Equal(ReadOutcome.Found, Get(holder, key))));

    private void OnSent(SimNode to, Action<Datagram> handle) => _cluster.Network.Sent += (name, bytes) =>
    {
        if (name == to.Name && DatagramCodec.TryRead(bytes, [], out Datagram datagram))
        {
            handle(datagram);
        }
    };

    private ReadOutcome Get(SimNode at, int key) => _cluster.Call(at, node => node.GetAsync(Key(key), default)).Outcome;
}
