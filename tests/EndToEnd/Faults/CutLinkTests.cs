using System.Diagnostics;
using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>Links between machines that drop all packets.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class CutLinkTests(ITestOutputHelper output)
{
    private const int Attempts = 8; // requests of each kind to the node that is cut off

    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1); // the default of LocalCache:MaxStaleness
    private static readonly TimeSpan ChangesAllowed = TimeSpan.FromSeconds(20); // of the view, after a cut
    private static readonly TimeSpan AddressSpreads = TimeSpan.FromSeconds(5); // of a registry that has moved
    private static readonly TimeSpan LongCut = TimeSpan.FromSeconds(LongRun.Number("DISTSTORE_CUT_SECONDS", 120));

    [Fact]
    public async Task A_primary_cut_off_from_its_peer_and_the_registry_acknowledges_nothing_and_shows_nothing_beyond_the_bound()
    {
        (Lan lan, ProcessCluster cluster) = await StartAsync();
        using Lan network = lan;
        await using ProcessCluster nodes = cluster;
        (ClusterView before, _) = await cluster.MakeMastersApartFromRegistryAsync();
        SiloProcess cut = cluster[before.Primary!];
        SiloProcess other = cluster[before.Secondary!];
        await cut.Http.PutUntilDoneAsync("key", "old", cluster.Tails);
        Assert.Equal(200, (await cut.Http.ReadAsync("key")).Status);

        lan.CutOff(cut.Network!);
        var clock = Stopwatch.StartNew();
        Task<Answer>[] writes = [.. Enumerable.Range(0, Attempts).Select(i => cut.Http.PutAsync($"cut {i}", "1"))];
        int shown = await CheckBoundedReadsAsync(cut, clock, cluster);

        // The read lease is shorter than the bound, so it has ended.
        Task<Answer>[] strong = [.. Enumerable.Range(0, Attempts).Select(_ => cut.Http.ReadStrongAsync("key"))];
        Assert.All(await Task.WhenAll(strong), answer => CheckRefused(answer, cluster));
        await other.Http.PutUntilDoneAsync("key", "new", cluster.Tails);
        TimeSpan replaced = clock.Elapsed;
        Assert.All(await Task.WhenAll(writes), answer => CheckRefused(answer, cluster));
        Assert.True(await HasPendingWritesAsync(cut), "the old primary had no pending write\n" + cluster.Tails());

        // The old primary now sends what its sockets still hold. The others refuse it, because its epoch is over.
        lan.Heal();
        await cluster.WaitUntilCompleteAsync();
        ClusterView after = await cluster.WaitForTwoMastersAsync(other, Eventually.Timeout);
        Assert.True(
            after.Epoch > before.Epoch && after.Primary == other.Name,
            $"{before} -> {after}\n{cluster.Tails()}"
        );
        foreach (SiloProcess node in cluster.Nodes)
        {
            Assert.Equal("new", await ReadValueAsync(node, "key", cluster));
            for (int i = 0; i < Attempts; i++)
            {
                Assert.Null(await ReadValueAsync(node, $"cut {i}", cluster));
            }
        }

        output.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"within the bound {shown} reads were answered, after it none; another primary had acknowledged {replaced.TotalSeconds:0.0} s after the cut"
            )
        );
    }

    [Fact]
    public async Task Only_the_link_between_the_masters_is_cut_the_primary_drops_its_peer_and_a_learner_joins()
    {
        (Lan lan, ProcessCluster cluster) = await StartAsync();
        using Lan network = lan;
        await using ProcessCluster nodes = cluster;

        // The registry runs on the third machine, so it is on neither side of the cut.
        (ClusterView before, SiloProcess third) = await cluster.MakeMastersApartFromRegistryAsync();
        SiloProcess primary = cluster[before.Primary!];
        Lan.Cut(primary.Network!, cluster[before.Secondary!].Network!);
        var clock = Stopwatch.StartNew();
        await primary.Http.PutUntilDoneAsync("key", "1", cluster.Tails);
        TimeSpan stall = clock.Elapsed;
        ClusterView after = await Eventually.GetAsync<ClusterView>(
            async () =>
            {
                ClusterView view = await third.Http.ClusterAsync();
                return view.HasTwoMasters && view.Epoch > before.Epoch ? (view, null) : (null, $"{view}");
            },
            Eventually.Timeout,
            cluster.Tails
        );
        TimeSpan joined = clock.Elapsed;
        Assert.True(
            after.Primary == primary.Name && after.Secondary == third.Name,
            $"{before} -> {after}\n{cluster.Tails()}"
        );
        await third.Http.PutUntilDoneAsync("key", "2", cluster.Tails);

        lan.Heal();
        await cluster.WaitUntilCompleteAsync();
        foreach (SiloProcess node in cluster.Nodes)
        {
            Assert.Equal("2", await ReadValueAsync(node, "key", cluster));
            Assert.Equal("1", await ReadValueAsync(node, "first", cluster));
        }

        output.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"the first write took {stall.TotalSeconds:0.0} s, two masters were in sync again after {joined.TotalSeconds:0.0} s"
            )
        );
    }

    [Theory]
    [InlineData("primary", "secondary")]
    [InlineData("primary", "third")]
    [InlineData("secondary", "third")]
    public async Task A_link_that_stays_cut_causes_no_loop_of_views(string one, string other)
    {
        (Lan lan, ProcessCluster cluster) = await StartAsync();
        using Lan network = lan;
        await using ProcessCluster nodes = cluster;
        await cluster[1].Http.PutUntilDoneAsync("key", "0", cluster.Tails);
        (ClusterView before, SiloProcess third) = await cluster.WaitForRegistryOnThirdNodeAsync();
        var byRole = new Dictionary<string, SiloProcess>
        {
            ["primary"] = cluster[before.Primary!],
            ["secondary"] = cluster[before.Secondary!],
            ["third"] = third,
        };

        // This node reaches both others, so it knows each view.
        SiloProcess observer = byRole.Single(pair => pair.Key != one && pair.Key != other).Value;
        await WriteForAsync(observer, AddressSpreads, cluster);
        Lan.Cut(byRole[one].Network!, byRole[other].Network!);
        await WriteForAsync(observer, ChangesAllowed, cluster);
        ClusterView settled = await observer.Http.ClusterAsync();
        await WriteForAsync(observer, LongCut - ChangesAllowed, cluster);

        ClusterView after = await cluster.WaitForTwoMastersAsync(observer, Eventually.Timeout);
        Assert.True(after.Epoch == settled.Epoch, $"{before} -> {settled} -> {after}\n{cluster.Tails()}");
        output.WriteLine($"{before} -> {after}");
    }

    private static async Task WriteForAsync(SiloProcess node, TimeSpan time, ProcessCluster cluster)
    {
        using var stop = new CancellationTokenSource(time);
        await NumberedKey.EachAsync(
            perSecond: 5,
            () => node.Http.PutUntilDoneAsync("key", "1", cluster.Tails),
            stop.Token
        );
    }

    private static async Task<(Lan Lan, ProcessCluster Cluster)> StartAsync()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        Lan lan = Lan.Create(3);
        try
        {
            var shape = new ClusterShape
            {
                Nodes = 3,
                Lan = lan,
                Settings = [HttpCalls.ShortWait],
            };
            return (lan, await ProcessCluster.StartAsync(shape));
        }
        catch
        {
            lan.Dispose();
            throw;
        }
    }

    private static void CheckRefused(Answer answer, ProcessCluster cluster) =>
        Assert.True(answer.Status == 503, $"{answer}\n{cluster.Tails()}");

    // The primary was last confirmed before the cut. From then on it may serve bounded reads for as long as the bound.
    private static async Task<int> CheckBoundedReadsAsync(SiloProcess cut, Stopwatch sinceCut, ProcessCluster cluster)
    {
        int shown = 0;
        while (sinceCut.Elapsed is var elapsed && elapsed <= Bound)
        {
            Answer answer = await cut.Http.ReadAsync("key");
            Assert.True(
                answer is { Status: 503 } or { Status: 200, Text: "old" },
                $"read after {elapsed}: {answer}\n{cluster.Tails()}"
            );
            shown += answer.Status == 200 ? 1 : 0;
        }

        Assert.All(await Task.WhenAll(Enumerable.Range(0, Attempts).Select(_ => cut.Http.ReadAsync("key"))), answer =>
            CheckRefused(answer, cluster)
        );
        return shown;
    }

    private static async Task<bool> HasPendingWritesAsync(SiloProcess node) =>
        await Metrics.SumAsync(node.Http, "diststore_sequence_pending")
        > await Metrics.SumAsync(node.Http, "diststore_sequence_applied");

    // Returns the value of a strong read, or null if the key is not found.
    private static async Task<string?> ReadValueAsync(SiloProcess node, string key, ProcessCluster cluster)
    {
        Answer? last = null;
        await Eventually.TrueAsync(
            async () =>
                (last = await node.Http.ReadStrongAsync(key)).Status is 200 or 404
                    ? null
                    : $"{key} at {node.Name}: {last}",
            Eventually.Timeout,
            cluster.Tails
        );
        return last!.Status == 200 ? last.Text : null;
    }
}
