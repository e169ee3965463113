using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;

namespace Diststore.Contracts;

/// <summary>
/// The requests of operators, as gateways pass them to a node. Its key and its behavior at a shutdown are those of
/// <see cref="INodeGrain"/>.
/// </summary>
[Alias("diststore.IAdminGrain")]
public interface IAdminGrain : IGrainWithStringKey, INodeAdmin
{
    /// <summary>Starts a backup on a master.</summary>
    [Alias("StartBackup"), OperatorCall]
    Task<Reply<Guid>> StartBackupAsync();

    /// <summary>Returns the cluster's status, as this node sees it.</summary>
    [Alias("GetStatus")]
    Task<ClusterStatus> GetStatusAsync();

    /// <summary>Returns the statistics of the cluster.</summary>
    [Alias("GetStats")]
    Task<ClusterStats> GetStatsAsync();

    /// <summary>Returns the keys with the most requests.</summary>
    [Alias("GetHotKeys")]
    Task<HotKeys> GetHotKeysAsync();

    /// <summary>
    /// Reports the state of a gateway. For a while, the node includes the report in the replies of
    /// <see cref="IMonitorGrain.ReadStatsAsync"/>. Returns false if the node has the reports of too many gateways.
    /// </summary>
    [Alias("ReportGateway")]
    Task<bool> ReportStatsAsync(GatewayReport report);

    /// <summary>
    /// Starts the maintenance of a master. If the master stops within <paramref name="time"/>, it gets a restart grace.
    /// </summary>
    [Alias("Maintain"), OperatorCall]
    Task<RoleResult> MaintainAsync(string node, TimeSpan time);

    /// <summary>Makes a node the primary of a new timeline.</summary>
    [Alias("ForceElection"), OperatorCall]
    Task<RoleResult> ForceElectionAsync(string node, bool acceptsDataLoss);

    /// <summary>Changes the cluster's access tokens or settings.</summary>
    [Alias("ChangeConfiguration"), OperatorCall]
    Task<ConfigurationResult> ChangeConfigurationAsync(ConfigurationChange change);

    /// <summary>Returns the latest events of the cluster.</summary>
    [Alias("GetEvents")]
    Task<EventList> GetEventsAsync(int limit);

    /// <summary>Records an event for an operator's request that the gateway has completed.</summary>
    [Alias("Report"), OperatorCall]
    Task ReportAsync(OperatorRequest request);
}
