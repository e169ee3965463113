using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>The voter loses the membership and the view while the silos run.</summary>
[Trait("Category", "nightly")]
public sealed class MembershipLostTests
{
    private const int Writers = 16;
    private const int Some = 200;

    private static readonly TimeSpan Recovery = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task The_silos_are_one_cluster_again_with_one_that_is_new_and_nothing_is_lost()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, HasSeparateVoter = true }
        );
        using GatewayProcess gateway = await cluster.StartGatewayAsync();
        await gateway.Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView before = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        var up = new UpNodes([.. cluster.Nodes]);
        OwnKeysWriter[] writers = [.. Enumerable.Range(0, Writers).Select(number => new OwnKeysWriter(number, up))];
        using var stop = new CancellationTokenSource();
        Task writing = Task.WhenAll(writers.Select(writer => writer.RunAsync(stop.Token)));
        await WaitForProgressAsync();

        await cluster.Voter.LoseStateAsync();
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    cluster.Nodes.Any(static node => node.HasLogged("The cluster membership is restored"))
                        ? null
                        : "the membership is not back"
                ),
            Recovery,
            cluster.Tails
        );

        // The same again, this time while a node starts.
        await cluster.Voter.LoseStateAsync();
        SiloProcess added = cluster.Another("node-04", "127.1.2.4");
        added.Start();
        await added.WaitUntilReadyAsync();
        SiloProcess[] all = [.. cluster.Nodes, added];
        await SeeEachOtherAsync(all);
        await WaitForProgressAsync();
        Assert.All(cluster.Nodes, static node => Assert.False(node.HasLogged("starts again in"), node.Output));

        SiloProcess primary = cluster[before.Primary!];
        up.Up = [.. cluster.Nodes.Where(node => node != primary)];
        primary.Kill();
        await SeeEachOtherAsync([.. all.Where(node => node != primary)]);
        await WaitForProgressAsync();
        await stop.CancelAsync();
        await writing;
        (OwnKey, int)[] acknowledged = [.. writers.SelectMany(static writer => writer.AcknowledgedWrites())];
        foreach (SiloProcess node in all.Where(node => node != primary))
        {
            await OwnKeysWriter.CheckAsync(
                node.Http,
                acknowledged,
                $"at {node.Name}\n{cluster.Tails()}",
                strongly: true
            );
        }

        await gateway.Http.PostUntilDoneAsync("last", "1", cluster.Tails);

        async Task WaitForProgressAsync()
        {
            int target = writers.Sum(static writer => writer.Acknowledged) + Some;
            await Eventually.TrueAsync(
                () =>
                    Task.FromResult(
                        writers.Sum(static writer => writer.Acknowledged) >= target
                            ? null
                            : $"not yet {target} acknowledged writes"
                    ),
                Recovery,
                cluster.Tails
            );
        }

        Task SeeEachOtherAsync(SiloProcess[] nodes) =>
            Eventually.TrueAsync(
                async () =>
                {
                    string[] names = [.. nodes.Select(static node => node.Name).Order(StringComparer.Ordinal)];
                    foreach (SiloProcess node in nodes)
                    {
                        ClusterView view = await node.Http.ClusterAsync();
                        if (!view.Nodes.Keys.Order(StringComparer.Ordinal).SequenceEqual(names) || !view.HasTwoMasters)
                        {
                            return $"{node.Name} sees {view}";
                        }
                    }

                    return null;
                },
                Recovery,
                cluster.Tails
            );
    }
}
