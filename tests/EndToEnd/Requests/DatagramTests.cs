using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Requests;

/// <summary>Datagrams only make reads faster. Everything must work without them.</summary>
public sealed class DatagramTests
{
    [Fact, Trait("Category", "nightly")]
    public async Task Three_nodes_work_with_nothing_installed()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await ReplicatedWorksAsync(cluster);
        await LocalOnlyIsFoundAsync(cluster);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task Without_multicast_everything_works()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = ["Multicast:Enabled=false"] }
        );
        await ReplicatedWorksAsync(cluster);
        await LocalOnlyIsFoundAsync(cluster);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task With_every_datagram_lost_everything_works()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        using NetworkNamespace network = NetworkNamespace.Create();
        network.DropDatagrams();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Network = network }
        );
        await ReplicatedWorksAsync(cluster);
        await LocalOnlyIsFoundAsync(cluster);
        // Otherwise the test would prove nothing.
        Assert.True(network.DroppedDatagrams() > 0, "no datagram was sent at all");
    }

    private static async Task ReplicatedWorksAsync(ProcessCluster cluster)
    {
        foreach (SiloProcess node in cluster.Nodes)
        {
            // The first one waits for the election of the masters.
            Answer missing = await HttpCalls.UntilKnownAsync(
                () => node.Http.GetAsync("nobody has this"),
                cluster.Tails
            );
            Assert.True(missing.Status == 404, $"{node.Name}: {missing}\n{cluster.Tails()}");
        }

        // Post through a different node each round and read the key on all nodes at once. Each node must return the new
        // value.
        for (int round = 0; round < 10; round++)
        {
            SiloProcess writer = cluster.Nodes[round % cluster.Nodes.Count];
            Answer posted = await HttpCalls.SteadyAsync(() => writer.Http.PostAsync($"key {round}", $"value {round}"));
            Assert.True(posted.Status == 200, $"{writer.Name}: {posted}\n{cluster.Tails()}");
            Answer[] answers = await Task.WhenAll(
                cluster.Nodes.Select(node => HttpCalls.SteadyAsync(() => node.Http.GetAsync($"key {round}")))
            );
            Assert.All(answers, answer => Assert.Equal((200, $"value {round}"), (answer.Status, answer.Text)));
        }

        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess third = cluster.Nodes.Single(node => !view.Masters.Contains(node.Name));
        Answer deleted = await HttpCalls.SteadyAsync(() => third.Http.SendAsync(HttpMethod.Delete, "/v1/kv/key%200"));
        Assert.True(deleted.Status is 204 or 404, $"{deleted}\n{cluster.Tails()}"); // 404 if it was repeated
        Assert.Equal(404, (await HttpCalls.SteadyAsync(() => third.Http.ReadAsync("key 0"))).Status);
        Assert.Equal(404, (await HttpCalls.SteadyAsync(() => third.Http.ReadAsync("never there"))).Status);
    }

    private static async Task LocalOnlyIsFoundAsync(ProcessCluster cluster)
    {
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess holder = cluster.Nodes.Single(node => !view.Masters.Contains(node.Name));
        Assert.Equal(
            200,
            (await HttpCalls.SteadyAsync(() => holder.Http.PostLocalAsync("mine alone", "kept here"))).Status
        );
        foreach (SiloProcess node in cluster.Nodes)
        {
            Answer answer = await HttpCalls.SteadyAsync(() => node.Http.GetAsync("mine alone"));
            Assert.True(
                answer.Status == 200 && answer.Text == "kept here",
                $"{node.Name}: {answer}\n{cluster.Tails()}"
            );
        }
    }
}
