using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>Every node and gateway reports correctly whether writes are acknowledged.</summary>
public sealed class AvailabilityTests : IDisposable
{
    private readonly TempDirectory _directory = new();

    [Theory, Trait("Category", "nightly")]
    [InlineData(false, "secondary-lost")]
    [InlineData(true, "primary-silent")]
    public async Task Without_voters_a_master_is_lost_and_everybody_says_why_writes_are_refused(
        bool isPrimary,
        string refused
    )
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, HasSeparateVoter = true }
        );
        using GatewayProcess gateway = await cluster.StartGatewayAsync(HttpCalls.ShortWait);
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        await WaitForAllAsync(cluster, gateway, new WriteStatus(null, true, 2));

        cluster.Voter.Stop();
        await WaitForAllAsync(cluster, gateway, new WriteStatus(null, false, 2));
        Assert.Equal(200, (await HttpCalls.SteadyAsync(() => gateway.Http.PostAsync("goes on", "1"))).Status);

        cluster[isPrimary ? view.Primary! : view.Secondary!].Kill();
        await WaitForAllAsync(cluster, gateway, new WriteStatus(refused, false, 1));
        Assert.Equal(503, (await gateway.Http.PostAsync("alone", "1")).Status);

        await cluster.Voter.RunAsync();
        await WaitForAllAsync(cluster, gateway, new WriteStatus(null, true, 2));
        Assert.Equal(200, (await HttpCalls.SteadyAsync(() => gateway.Http.PostAsync("after", "1"))).Status);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_lone_node_says_that_its_quota_is_reached_until_there_is_room()
    {
        using SiloProcess node = await StartAsync("Data:MaxBytes=1048576");
        string value = new('x', 100_000);
        await node.Http.PutUntilDoneAsync("first", new string('x', 950_000), () => node.Tail);
        await WaitForStatusAsync(node.Http, new WriteStatus(null, true, 1), () => node.Tail);

        Answer large = await HttpCalls.SteadyAsync(() => node.Http.PutAsync("large", value));
        Assert.True(large.Status is 200 or 201 or 204, $"{large}"); // a repetition replaces the value
        await WaitForStatusAsync(node.Http, new WriteStatus("quota-reached", true, 1), () => node.Tail);
        Assert.Equal(507, (await node.Http.PutAsync("more", "1")).Status);
        await node.Http.PutUntilDoneAsync("large", value, () => node.Tail); // does not grow the data
        await node.Http.WaitForEventAsync("as much as Data:MaxBytes allows");

        await node.Http.PutUntilDoneAsync("first", null);
        await WaitForStatusAsync(node.Http, new WriteStatus(null, true, 1), () => node.Tail);
        await node.Http.WaitForEventAsync("has room for all writes again");
        Assert.True((await node.Http.PutAsync("more", "1")).Status is 200 or 201 or 204);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_lone_node_says_that_it_needs_another_master()
    {
        using SiloProcess node = await StartAsync("Masters:MinInSync=2", HttpCalls.ShortWait);
        Assert.Equal(503, (await node.Http.PutAsync("key", "1")).Status);
        await WaitForStatusAsync(node.Http, new WriteStatus("too-few-in-sync", true, 1), () => node.Tail);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_lone_node_says_that_its_disk_is_full()
    {
        using SmallDisk disk = SmallDisk.Mount("48m");
        using SiloProcess node = await StartAsync($"Data:Path={disk.Path}/data", HttpCalls.ShortWait);
        await node.Http.PutUntilDoneAsync("first", "1", () => node.Tail);
        disk.Fill();
        await WaitForStatusAsync(node.Http, new WriteStatus("disk-low", true, 1), () => node.Tail);
        disk.Free();
        await WaitForStatusAsync(node.Http, new WriteStatus(null, true, 1), () => node.Tail);

        await SmallDisk.OverflowAsync([disk], node.Http, () => Task.FromResult(node.HasLogged("still serves reads")));
        await WaitForStatusAsync(node.Http, new WriteStatus("disk-failed", true, 1), () => node.Tail);
        await SmallDisk.HoldsAsync(node.Http);
    }

    public void Dispose() => _directory.Dispose();

    private async Task WaitForAllAsync(ProcessCluster cluster, GatewayProcess gateway, WriteStatus expected)
    {
        foreach (HttpCalls http in cluster.Running.Select(static node => node.Http).Append(gateway.Http))
        {
            await WaitForStatusAsync(http, expected, cluster.Tails);
        }
    }

    private Task WaitForStatusAsync(HttpCalls http, WriteStatus expected, Func<string> explain) =>
        Eventually.TrueAsync(
            async () =>
            {
                (WriteStatus? status, string? problem) = await WriteStatus.ReadAsync(http, _directory.Path);
                return status == expected ? null : problem ?? $"{http.Url} says {status}, expected {expected}";
            },
            Eventually.Timeout,
            explain
        );

    private async Task<SiloProcess> StartAsync(params string[] settings)
    {
        int[] ports = Ports.Free(3, [IPAddress.Loopback]);
        var node = new SiloProcess(
            "lone",
            IPAddress.Loopback,
            ports[0],
            _directory.Path,
            [$"Silo:Port={ports[1]}", $"Silo:GatewayPort={ports[2]}", "Multicast:Enabled=false", .. settings],
            network: null,
            []
        );
        node.Start();
        await node.WaitUntilReadyAsync();
        return node;
    }
}
