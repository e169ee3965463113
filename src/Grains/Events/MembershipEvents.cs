using Diststore.Core.Model.Monitoring;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Diststore.Grains.Events;

/// <summary>
/// Logs and records which nodes join the cluster, leave it or are lost. Every node sees these changes in the
/// membership, so every node records them itself.
/// </summary>
internal sealed partial class MembershipEvents(
    IClusterMembershipService membership,
    ILocalSiloDetails local,
    EventRecorder events,
    ILogger<MembershipEvents> logger
) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // Only changes against these statuses are reported, so the nodes that joined earlier are not. This node is left
        // out, so that its own join counts as a change.
        Dictionary<SiloAddress, SiloStatus> statusBySilo = membership
            .CurrentSnapshot.Members.Values.Where(member => !member.SiloAddress.Equals(local.SiloAddress))
            .ToDictionary(static member => member.SiloAddress, static member => member.Status);
        await foreach (
            ClusterMembershipSnapshot snapshot in membership.MembershipUpdates.WithCancellation(stoppingToken)
        )
        {
            foreach (ClusterMember member in snapshot.Members.Values)
            {
                OnStatus(member, statusBySilo.GetValueOrDefault(member.SiloAddress));
            }

            statusBySilo = snapshot.Members.Values.ToDictionary(
                static member => member.SiloAddress,
                static member => member.Status
            );
        }
    }

    // A silo that stops in an orderly way has the status ShuttingDown first. One that becomes Dead without that status
    // is lost. For a silo that was unknown, before is the default value, None.
    private void OnStatus(ClusterMember member, SiloStatus before)
    {
        string silo = member.SiloAddress.ToParsableString();
        switch (before, member.Status)
        {
            case (not SiloStatus.Active, SiloStatus.Active):
                LogJoined(member.Name, silo);
                events.Joined(member.Name, silo);
                break;
            case (SiloStatus.Active, SiloStatus.ShuttingDown):
                LogLeft(member.Name, silo);
                events.Left(member.Name, silo);
                break;
            case (SiloStatus.Active or SiloStatus.Stopping, SiloStatus.Dead):
                LogLost(member.Name, silo);
                events.Lost(member.Name, silo);
                break;
            default:
                break;
        }
    }

    [LoggerMessage(2060, LogLevel.Information, "{Node} joined the cluster ({Silo})")]
    private partial void LogJoined(string node, string silo);

    [LoggerMessage(2061, LogLevel.Information, "{Node} leaves the cluster ({Silo})")]
    private partial void LogLeft(string node, string silo);

    [LoggerMessage(2062, LogLevel.Warning, "{Node} is lost: it stopped answering ({Silo})")]
    private partial void LogLost(string node, string silo);
}
