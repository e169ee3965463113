using System.Net;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Protocol;
using Microsoft.Extensions.Logging;
using Orleans.Concurrency;
using Orleans.GrainDirectory;
using Orleans.Placement;

namespace Diststore.Grains;

/// <summary>
/// Answers the polls of gateways. Each silo has its own activation, which gets the calls that arrive at that silo. So
/// a gateway learns which node it has connected to, and the reply depends on no other node.
/// </summary>
[GrainType(TypeName), Reentrant, Immovable, NodePlacement, GrainDirectory(NoDirectory.Name)]
internal sealed partial class MembersGrain(
    Node node,
    HostServices services,
    IClusterMembershipService membership,
    IMembershipTable table,
    ILocalSiloDetails local,
    TimeProvider time,
    ILogger<MembersGrain> logger
) : Grain, IMembersGrain
{
    private const string TypeName = "members";

    private static readonly TimeSpan MinReadPeriod = TimeSpan.FromSeconds(1);

    // Orleans' snapshot of the membership lacks the ports for gateways, so they come from the membership table.
    private Dictionary<SiloAddress, int> _ports = new() { [local.SiloAddress] = local.GatewayAddress.Endpoint.Port };
    private Task _readingPorts = Task.CompletedTask;
    private Member[] _members = [];
    private long? _membersVersion; // null if _members must be listed again

    public static GrainType Type { get; } = GrainType.Create(TypeName);

    public async Task<MemberList> PollAsync(long knownEpoch, long? knownVersion, ConfigurationVersion configuration)
    {
        ResponderState state = await node.WaitForViewAsync(knownEpoch);
        ClusterMembershipSnapshot snapshot = membership.CurrentSnapshot;
        if (snapshot.Version.Value != _membersVersion)
        {
            var byName = snapshot.Members.Values.Where(MemberSet.IsActiveOrLeaving).GroupBy(static silo => silo.Name);
            _members = [.. byName.Select(silos => ToMember(silos.Aggregate(Choose)))];
            _membersVersion = snapshot.Version.Value;
        }

        // The reply does not wait for the table, because the voters may be unavailable.
        if (_readingPorts.IsCompleted && _members.Any(static member => member.Endpoint is null))
        {
            _readingPorts = ReadPortsAsync();
        }

        ClusterConfiguration? own = services.Configuration?.Current;
        ClusterConfiguration? newer = own?.Version.IsNewerThan(configuration) == true ? own : null;
        var list = new MemberList(snapshot.Version.Value, _members, state, newer, services.IsStandalone);
        return list.WithoutKnownMembers(knownVersion);
    }

    // Chooses one of two silos that have the same name: an active one if possible.
    private static ClusterMember Choose(ClusterMember one, ClusterMember other)
    {
        bool isActive = one.Status == SiloStatus.Active;
        if (isActive != (other.Status == SiloStatus.Active))
        {
            return isActive ? one : other;
        }

        return MemberSet.HasPrecedenceOver(one.SiloAddress, other.SiloAddress) ? one : other;
    }

    private Member ToMember(ClusterMember member)
    {
        SiloAddress silo = member.SiloAddress;
        IPEndPoint? endpoint = _ports.TryGetValue(silo, out int port) ? new(silo.Endpoint.Address, port) : null;
        bool isLeaving = member.Status != SiloStatus.Active;
        return new Member(member.Name, silo.ToParsableString(), isLeaving, endpoint?.ToString());
    }

    private async Task ReadPortsAsync()
    {
        try
        {
            MembershipTableData rows = await table.ReadAllAsync();
            _ports = rows.Members.ToDictionary(static row => row.Item1.SiloAddress, static row => row.Item1.ProxyPort);
            _membersVersion = null;
        }
        catch (Exception exception)
        {
            LogReadFailed(ExceptionText.ReasonOf(exception));
        }

        await Task.Delay(MinReadPeriod, time);
    }

    [LoggerMessage(2064, LogLevel.Debug, "The nodes' ports for gateways could not be read: {Reason}")]
    private partial void LogReadFailed(string reason);
}
