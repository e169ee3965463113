using System.Collections.Immutable;
using System.Net;

namespace Diststore.Silo.Tests;

/// <summary>A membership of active silos of generation 1. The first one is the local silo.</summary>
internal sealed class FakeMembership : IClusterMembershipService, ILocalSiloDetails
{
    public FakeMembership(params (string Name, IPEndPoint Endpoint)[] members)
    {
        SiloAddress[] silos = [.. members.Select(static member => SiloAddress.New(member.Endpoint, 1))];
        (Name, SiloAddress) = (members[0].Name, silos[0]);
        CurrentSnapshot = new ClusterMembershipSnapshot(
            silos
                .Zip(members, static (silo, member) => new ClusterMember(silo, SiloStatus.Active, member.Name))
                .ToImmutableDictionary(static member => member.SiloAddress),
            new MembershipVersion(1)
        );
    }

    public ClusterMembershipSnapshot CurrentSnapshot { get; }

    public string Name { get; }

    public SiloAddress SiloAddress { get; }

    public string ClusterId => "test";

    public string DnsHostName => "localhost";

    public SiloAddress GatewayAddress => SiloAddress;

    public IAsyncEnumerable<ClusterMembershipSnapshot> MembershipUpdates { get; set; } =
        AsyncEnumerable.Empty<ClusterMembershipSnapshot>();

    public ValueTask Refresh(
        MembershipVersion minimumVersion = default,
        CancellationToken cancellationToken = default
    ) => ValueTask.CompletedTask;

    public Task<bool> TryKill(SiloAddress siloAddress) => Task.FromResult(false);
}
