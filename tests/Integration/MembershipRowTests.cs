using System.Net;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.TestingHost;
using Xunit.Abstractions;

namespace Diststore.Integration.Tests;

/// <summary>The membership table has a limited size, so Orleans must remove each row in the end.</summary>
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

    private static void KeepNoDeadRows(ISiloBuilder silo) =>
        silo.Services.PostConfigure<ClusterMembershipOptions>(static options =>
        {
            options.DefunctSiloExpiration = TimeSpan.FromMilliseconds(1);
            options.DefunctSiloMinimumRetention = TimeSpan.Zero;
        });
}
