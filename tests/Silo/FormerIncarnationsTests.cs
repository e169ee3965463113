using System.Net;
using System.Net.Sockets;
using Diststore.Cluster.Paxos;
using Diststore.Silo.Membership;
using Diststore.Silo.Voters;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

/// <summary>A node that starts at another address, while the membership still has an active silo.</summary>
public sealed class FormerIncarnationsTests
{
    [Theory]
    [InlineData("a", false, false, SiloStatus.Dead)]
    [InlineData("a", true, false, SiloStatus.Active)]
    [InlineData("a", false, true, SiloStatus.Active)]
    [InlineData("b", false, false, SiloStatus.Active)]
    public async Task Only_a_silent_silo_of_the_same_name_is_declared_dead(
        string name,
        bool listens,
        bool hasReported,
        SiloStatus expected
    )
    {
        using var port = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        port.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        MetadataClient metadata = new StandaloneVoter(NullLoggerFactory.Instance).Metadata;
        var table = new MetadataMembershipTable(metadata, static () => Guid.Empty, CancellationToken.None);
        var row = new MembershipEntry
        {
            SiloAddress = SiloAddress.New((IPEndPoint)port.LocalEndPoint!, 1),
            SiloName = name,
            HostName = name,
            Status = SiloStatus.Active,
        };
        Assert.True(await table.InsertRow(row, (await table.ReadAll()).Version.Next()));
        if (listens)
        {
            port.Listen();
        }

        if (hasReported)
        {
            await table.UpdateIAmAlive(row);
        }

        await FormerIncarnations.DeclareDeadAsync(metadata, "a", IPEndPoint.Parse("127.0.0.2:11111"));

        MembershipTableData after = await table.ReadAll();
        Assert.Equal(expected, Assert.Single(after.Members).Item1.Status);
        Assert.Equal(expected == SiloStatus.Dead ? 2 : 1, after.Version.Version);
    }
}
