using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;

namespace Diststore.Contracts;

/// <summary>
/// Provides the statistics and events of a node to other nodes. The grain that implements <see cref="IAdminGrain"/>
/// implements this interface too. Gateways may not call this interface.
/// </summary>
[Alias("diststore.IMonitorGrain")]
public interface IMonitorGrain : IGrainWithStringKey
{
    /// <summary>Returns the statistics of this node, and those that gateways have reported to it.</summary>
    [Alias("Read"), ResponseTimeout(CallTimeouts.Limit)]
    Task<NodeStats> ReadStatsAsync(bool withKeys);

    /// <summary>
    /// Returns the header of each key that this node holds, otherwise null. Takes
    /// at most <see cref="ProcessStats.MaxKeys"/> keys.
    /// </summary>
    [Alias("Holds"), ResponseTimeout(CallTimeouts.Limit)]
    Task<EntryHeader?[]> HoldsAsync(string[] keys);

    /// <summary>
    /// Says whether this node and its gateways use a version of the configuration. A node that lacks it fetches it.
    /// </summary>
    [Alias("Confirm"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Confirmation[]> ConfirmAsync(ConfigurationVersion version);

    /// <summary>Adds the caller's new events to this node's event log.</summary>
    [Alias("AddEvents"), ResponseTimeout(CallTimeouts.Limit)]
    Task AddEventsAsync(ClusterEvent[] events);

    /// <summary>
    /// Returns the events after a revision of this node's event log. If <paramref name="log"/> is not the id of that
    /// event log, the node has restarted since the caller's last page. The result then has all events.
    /// </summary>
    [Alias("ReadEvents"), ResponseTimeout(CallTimeouts.Limit)]
    Task<EventPage> ReadEventsAsync(Guid log, long after);
}

/// <summary>Says whether a process uses a version of the configuration.</summary>
/// <param name="Name">The name of the process, for operators.</param>
/// <param name="GatewayId">The <see cref="GatewayReport.Id"/>; empty for a node.</param>
/// <param name="HasVersion">True if it has that version or a later one, or has stopped.</param>
[GenerateSerializer, Immutable, Alias("diststore.confirmation")]
public sealed record Confirmation(
    [property: Id(0)] string Name,
    [property: Id(1)] Guid GatewayId,
    [property: Id(2)] bool HasVersion
);

/// <summary>The reply of a node about itself and its gateways.</summary>
/// <param name="Stats">The requests of this node's own clients.</param>
/// <param name="Gateways">The reports of gateways.</param>
/// <param name="Role">This node's role.</param>
/// <param name="Keys">The number of keys that the node holds.</param>
/// <param name="Sync">The progress of the node's sync, if the node is a learner.</param>
/// <param name="Disk">The state of its disk.</param>
[GenerateSerializer, Immutable, Alias("diststore.nodeactivity")]
public sealed record NodeStats(
    [property: Id(0)] ProcessStats Stats,
    [property: Id(1)] GatewayReport[] Gateways,
    [property: Id(2)] NodeRole Role,
    [property: Id(3)] long Keys,
    [property: Id(4)] SyncEstimate? Sync,
    [property: Id(5)] DiskStats Disk
);

/// <summary>The last report of a gateway.</summary>
/// <param name="Id">Identifies the process of the gateway.</param>
/// <param name="Stats">The requests of its clients.</param>
/// <param name="Status">Its state.</param>
/// <param name="Number">Counts the reports of this process.</param>
/// <param name="IsLeaving">True if the gateway stops in an orderly way.</param>
/// <param name="Age">The time since the node received the report.</param>
/// <param name="Configuration">The version of the configuration that it uses.</param>
[GenerateSerializer, Immutable, Alias("diststore.gatewayreport")]
public sealed record GatewayReport(
    [property: Id(0)] Guid Id,
    [property: Id(1)] ProcessStats Stats,
    [property: Id(3)] GatewayStatus Status,
    [property: Id(4)] long Number,
    [property: Id(5)] bool IsLeaving = false,
    [property: Id(2)] TimeSpan Age = default,
    [property: Id(6)] ConfigurationVersion Configuration = default
);
