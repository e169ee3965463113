using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Grains.Events;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.GrainDirectory;
using Orleans.Placement;

namespace Diststore.Grains;

/// <summary>
/// Answers operators: status, backups, roles and the configuration. It also shares the node's statistics and events
/// with other nodes. It has a scheduler of its own, like each grain, so this work delays no client and no replication.
/// </summary>
[Reentrant, Immovable, KeepAlive, NodePlacement, GrainDirectory(NoDirectory.Name)]
internal sealed class AdminGrain(
    Node self,
    HostServices services,
    ClusterMonitor monitor,
    IClusterStats stats,
    EventLog eventLog,
    ClusterEvents clusterEvents
) : Grain, IAdminGrain, IMonitorGrain
{
    public Task<Reply<Guid>> StartBackupAsync() => self.EnsureServing().Admin.StartBackupAsync().AsTask();

    public Task<Reply<Guid>> StartOwnBackupAsync() => self.Calls.Admin.StartOwnBackupAsync();

    public Task<BackupPart> ReadBackupAsync(Guid id) => self.Calls.Admin.ReadBackupAsync(id);

    public Task<bool> EndBackupAsync(Guid id) => self.Calls.Admin.EndBackupAsync(id);

    public Task<RoleResult> StepDownAsync() => self.Calls.Admin.StepDownAsync();

    public Task<ClusterStatus> GetStatusAsync() => self.EnsureServing().Admin.GetStatusAsync().AsTask();

    public Task<ClusterStats> GetStatsAsync() => stats.GetStatsAsync();

    public Task<HotKeys> GetHotKeysAsync() => stats.GetHotKeysAsync();

    public Task<bool> ReportStatsAsync(GatewayReport report)
    {
        GatewayRequests.Check(report.Stats);
        GatewayRequests.Check(report.Status);
        if (report.Configuration.Generation > services.Configuration?.Current.Version.Generation)
        {
            const string Warning =
                "it has tokens and settings that the cluster has lost, and takes no others; restart it";
            report = report with { Status = report.Status with { Warnings = [.. report.Status.Warnings, Warning] } };
        }

        return Task.FromResult(monitor.Gateways.TryAdd(report));
    }

    public Task<RoleResult> ForceElectionAsync(string node, bool acceptsDataLoss) =>
        self.EnsureServing().Admin.ForceElectionAsync(node, acceptsDataLoss).AsTask();

    public Task<RoleResult> MaintainAsync(string node, TimeSpan time) =>
        self.EnsureServing().Admin.StartMaintenanceAsync(node, time).AsTask();

    public Task<ConfigurationResult> ChangeConfigurationAsync(ConfigurationChange change)
    {
        self.EnsureServing();
        var changer = ServiceProvider.GetRequiredService<IConfigurationChanger>();
        return Task.Run(() => changer.ChangeAsync(change));
    }

    public Task<EventList> GetEventsAsync(int limit)
    {
        self.EnsureServing();
        return clusterEvents.GetEventsAsync(Math.Clamp(limit, 1, IClusterEvents.MaxEvents)).AsTask();
    }

    public Task ReportAsync(OperatorRequest request) => clusterEvents.ReportAsync(request).AsTask();

    public Task<NodeStats> ReadStatsAsync(bool withKeys) => monitor.ReadOwnAsync(withKeys);

    public Task<EntryHeader?[]> HoldsAsync(string[] keys)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(keys.Length, ProcessStats.MaxKeys);
        return self.HoldsAsync(keys).AsTask();
    }

    public Task<Confirmation[]> ConfirmAsync(ConfigurationVersion version)
    {
        services.Configuration?.CatchUp(version);
        bool hasVersion = services.Configuration?.Current.Version.Includes(version) == true;
        IEnumerable<Confirmation> gateways = monitor.Gateways.All.Select(report => new Confirmation(
            $"gateway {report.Status.Name}",
            report.Id,
            HasVersion: report.IsLeaving || report.Configuration.Includes(version)
        ));
        return Task.FromResult<Confirmation[]>([new Confirmation(self.Name, Guid.Empty, hasVersion), .. gateways]);
    }

    public Task AddEventsAsync(ClusterEvent[] events)
    {
        EventDraft.Validate(events);
        eventLog.Add(events);
        return Task.CompletedTask;
    }

    public Task<EventPage> ReadEventsAsync(Guid log, long after) => Task.FromResult(eventLog.Read(log, after));
}
