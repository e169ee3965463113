using Diststore.Cluster.Nodes;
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
    Node self,
    EventRecorder events,
    ILogger<MembershipEvents> logger
) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // Starts with the current statuses, so that nodes that joined earlier cause no event. This node is left out, so
        // that its own join does cause an event.
        Dictionary<SiloAddress, SiloStatus> statusBySilo = membership
            .CurrentSnapshot.Members.Values.Where(member => !member.SiloAddress.Equals(local.SiloAddress))
            .ToDictionary(static member => member.SiloAddress, static member => member.Status);
        await foreach (
            ClusterMembershipSnapshot snapshot in membership.MembershipUpdates.WithCancellation(stoppingToken)
        )
        {
            // The end of a node's former silo is listed before the start of its next one.
            foreach (ClusterMember member in snapshot.Members.Values.OrderByDescending(static member => member.Status))
            {
                OnStatus(member, statusBySilo.GetValueOrDefault(member.SiloAddress), HasRejoined);
            }

            statusBySilo = snapshot.Members.Values.ToDictionary(
                static member => member.SiloAddress,
                static member => member.Status
            );

            bool HasRejoined(string name) =>
                snapshot.Members.Values.Any(member =>
                    member.Name == name
                    && member.Status == SiloStatus.Active
                    && statusBySilo.GetValueOrDefault(member.SiloAddress) == SiloStatus.Active
                );
        }
    }

    // A silo that stops in an orderly way has the status ShuttingDown first. A silo that becomes Dead without that
    // status is lost. For a silo that was not known yet, previousStatus is SiloStatus.None.
    private void OnStatus(ClusterMember member, SiloStatus previousStatus, Func<string, bool> hasRejoined)
    {
        string silo = member.SiloAddress.ToParsableString();
        switch (previousStatus, member.Status)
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

                // Orleans can declare a former silo dead after the next one has joined. Without an earlier time, the
                // event would then report a running node as lost.
                DateTimeOffset? silentSince = self.TakeStartOfSilence(member.Name);
                if (silentSince is not null || !hasRejoined(member.Name))
                {
                    events.Lost(member.Name, silo, silentSince);
                }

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
