using System.Net;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.TestingHost;

namespace Diststore.Integration.Tests;

/// <summary>Orleans must declare a killed silo dead, and remove its row, because the table has a limited size.</summary>
public sealed class MembershipRowTests(ITestOutputHelper output)
{
    [Fact]
    [Trait("Category", "long")]
    public async Task The_row_of_a_silo_that_was_killed_while_it_joined_is_removed()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 1, configure: KeepNoDeadRows);
        nodes.DetectFailures();
        InProcessSiloHandle silo = nodes.Silos[0];
        IMembershipTable table = silo.SiloHost.Services.GetRequiredService<IMembershipTable>();
        int closedPort = Ports.Free(1, [IPAddress.Loopback])[0];
        var row = new MembershipEntry
        {
            SiloAddress = SiloAddress.New(IPAddress.Loopback, closedPort, SiloAddress.AllocateNewGeneration()),
            SiloName = silo.Name, // this node runs, so the row is not kept to report a node that is down
            HostName = "",
            Status = SiloStatus.Joining,
            StartTime = DateTime.UtcNow,
            IAmAliveTime = DateTime.UtcNow,
        };

        Assert.True(await table.InsertRowAsync(row, (await table.ReadAllAsync()).Version.Next()));
        await silo.SiloHost.Services.GetRequiredService<IClusterMembershipService>().Refresh();

        await Eventually.TrueAsync(async () => (await table.ReadAllAsync()).TryGet(row.SiloAddress) is null);
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_killed_master_is_declared_dead_although_only_nodes_of_a_lower_rank_monitor_it()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 4);
        MasterView view = await nodes.ElectAsync();
        IServiceProvider peer = nodes.Silos.Single(silo => silo.Name == view.Primary.Name).SiloHost.Services;
        SiloAddress killed = nodes.Silos.Single(silo => silo.Name == view.Other!.Name).SiloAddress;

        // As in a large cluster. Orleans chooses the silos to monitor again when the membership changes.
        peer.GetRequiredService<IOptionsMonitor<ClusterMembershipOptions>>().CurrentValue.NumProbedSilos = 0;
        await nodes.AddAsync();
        await nodes.KillAsync(view.Other!.Name);

        var membership = peer.GetRequiredService<IClusterMembershipService>();
        await Eventually.TrueAsync(() => membership.CurrentSnapshot.GetSiloStatus(killed) == SiloStatus.Dead);
    }

    private static void KeepNoDeadRows(ISiloBuilder silo) =>
        silo.Services.PostConfigure<ClusterMembershipOptions>(static options =>
        {
            options.DefunctSiloExpiration = TimeSpan.FromMilliseconds(1);
            options.DefunctSiloMinimumRetention = TimeSpan.Zero;
        });
}
