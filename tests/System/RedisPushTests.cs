using System.Net;
using Diststore.Redis.Tests;
using Diststore.Testing;
using Xunit.Abstractions;

namespace Diststore.SystemTests;

/// <summary>Messages and invalidations while nodes are killed and paused. The tests share a cluster, and leave it complete.</summary>
[Trait("Category", "long")]
public sealed class RedisPushTests(RedisProgramsTests.Servers servers, ITestOutputHelper output) : IClassFixture<RedisProgramsTests.Servers>
{
    private TestCluster Cluster => servers.Cluster;

    private IPEndPoint[] Everywhere => [.. Cluster.Nodes.Select(At), servers.Gateway];

    [SkippableFact]
    public async Task SignalR_FusionCache_and_data_protection_do_the_same_as_with_Redis_also_after_kills()
    {
        (SiloProcess primary, SiloProcess secondary, SiloProcess third) = await RolesAsync();
        using RedisPeers theirs = new(servers.Redis, servers.Redis), ours = new(At(third), At(secondary));
        await Task.WhenAll(theirs.StartAsync(), ours.StartAsync());
        async Task CompareAsync(IPEndPoint[] instances)
        {
            string[] outputs = await Task.WhenAll(theirs.UseAsync([.. instances.Select(_ => servers.Redis)]), ours.UseAsync(instances));
            output.WriteLine(outputs[1]);
            Assert.Matches(@"^group: hello hello\nclient: joined direct\nresult: PING\ncache: first second nothing\nfactories: 1\n\d+ keys: 1.0", outputs[0]);
            Assert.Equal(outputs[0], outputs[1]);
        }

        await CompareAsync(Everywhere);
        await HarmAsync(primary, kills: true, () => CompareAsync([At(third), At(third), At(secondary), At(secondary)]));
        await HarmAsync(third, kills: true, static () => Task.CompletedTask);
        await RolesAsync();
        await CompareAsync(Everywhere);
    }

    /// <summary><c>DISTSTORE_MESSAGES</c> sets the least number of acknowledged messages.</summary>
    [SkippableFact]
    public async Task Messages_arrive_in_order_and_once_or_the_subscriber_is_disconnected()
    {
        await RolesAsync();
        int messages = LongRun.Number("DISTSTORE_MESSAGES", 6000);
        using var load = new MessageLoad(Everywhere, batch: Math.Max(2, messages / 20_000));
        async Task PublishAsync(int thirds)
        {
            do
            {
                await load.WaitForMessagesAsync(Cluster);
            }
            while (load.Published < messages / 3.0 * thirds);
        }

        foreach (bool kills in new[] { true, false })
        {
            await PublishAsync(kills ? 1 : 2);
            (SiloProcess primary, _, SiloProcess third) = await RolesAsync();
            SiloProcess victim = kills ? primary : third;
            output.WriteLine($"{(kills ? "kill" : "pause")} after {load.Published} messages");
            await HarmAsync(victim, kills, () => load.WaitForMessagesAsync(Cluster, except: victim.Address));
        }

        await PublishAsync(3);
        using Wire wire = await Wire.ConnectAsync(servers.Node.Port, servers.Node.Address);
        output.WriteLine(await load.StopAndCheckAsync(wire));
    }

    private IPEndPoint At(SiloProcess node) => new(node.Address, servers.Node.Port);

    // Also waits until the gateway works.
    private async Task<(SiloProcess Primary, SiloProcess Secondary, SiloProcess Third)> RolesAsync()
    {
        Skip.IfNot(RedisProgramsTests.Servers.HasRedis, "redis-server is not installed");
        await RedisPeers.AskAsync(servers.Gateway, "SET first 1");
        ClusterView view = await Cluster.WaitForTwoMastersAsync(Cluster[1], Eventually.Timeout);
        return (Cluster[view.Primary!], Cluster[view.Secondary!], Cluster.Nodes.Single(node => !view.Masters.Contains(node.Name)));
    }

    private async Task HarmAsync(SiloProcess node, bool kills, Func<Task> meanwhile)
    {
        (kills ? node.Kill : (Action)node.Process.Pause)();
        try
        {
            await meanwhile();
        }
        finally
        {
            if (!kills)
            {
                node.Process.Resume();
            }

            await Cluster.StartAgainAsync();
        }
    }
}
