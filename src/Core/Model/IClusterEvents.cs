namespace Diststore.Core.Model;

/// <summary>Provides the latest events of the cluster, such as elections and lost nodes.</summary>
public interface IClusterEvents
{
    /// <summary>The number of events that the cluster keeps.</summary>
    const int MaxEvents = 1000;

    /// <summary>Returns the latest events.</summary>
    /// <param name="limit">The maximum number of events, 1 to <see cref="MaxEvents"/>.</param>
    /// <param name="cancellationToken">Ends the wait for other nodes.</param>
    ValueTask<EventList> GetEventsAsync(int limit, CancellationToken cancellationToken = default);

    /// <summary>Records an event for an operator's completed request. Returns false if no node did so.</summary>
    ValueTask<bool> ReportAsync(OperatorRequest request);
}

/// <summary>The importance of an event to an operator.</summary>
public enum EventLevel
{
    /// <summary>A normal change.</summary>
    Info = 0,

    /// <summary>Something works again.</summary>
    Good = 1,

    /// <summary>The cluster works, but with less protection against the next fault.</summary>
    Warning = 2,

    /// <summary>Something failed, or data may be lost.</summary>
    Bad = 3,
}

/// <summary>An event of the cluster.</summary>
/// <param name="Id">Identifies the event. All nodes use the same id.</param>
/// <param name="Time">When it happened, by the cluster's time if the recording node knew it.</param>
/// <param name="Node">The node that the event is about. By default, this is the node that recorded the event.</param>
/// <param name="Kind">The kind of the event, for programs.</param>
/// <param name="Level">The importance.</param>
/// <param name="Text">A short sentence for operators, without a final period.</param>
/// <param name="Detail">The reason or the consequences, if known.</param>
[GenerateSerializer, Immutable, Alias("diststore.event")]
public sealed record ClusterEvent(
    [property: Id(0)] string Id,
    [property: Id(1)] DateTimeOffset Time,
    [property: Id(2)] string Node,
    [property: Id(3)] string Kind,
    [property: Id(4)] EventLevel Level,
    [property: Id(5)] string Text,
    [property: Id(6)] string? Detail = null
);

/// <summary>The latest events.</summary>
/// <param name="Node">The node that answered the caller; empty if none did.</param>
/// <param name="Events">The events, the newest first.</param>
/// <param name="LastBackup">The time of the last backup among all events that are kept, or null.</param>
[GenerateSerializer, Immutable, Alias("diststore.eventlist")]
public sealed record EventList(
    [property: Id(0)] string Node,
    [property: Id(1)] ClusterEvent[] Events,
    [property: Id(2)] DateTimeOffset? LastBackup = null
);

/// <summary>The administrative requests that are recorded as events.</summary>
public enum OperatorAction
{
    /// <summary>A master handed its role to another node.</summary>
    StepDown = 0,

    /// <summary>
    /// The maintenance of a master began, or it ended if <see cref="OperatorRequest.Duration"/> is zero.
    /// </summary>
    Maintenance = 1,

    /// <summary>A node became the primary of a new timeline.</summary>
    ForceElection = 2,

    /// <summary>A client has stored a backup.</summary>
    Backup = 3,
}

/// <summary>An operator's completed request.</summary>
/// <param name="Action">The request.</param>
/// <param name="Node">The node that the request concerns, or empty.</param>
/// <param name="Token">The name of the operator's access token; <see langword="null"/> if none is required.</param>
/// <param name="Duration">The length of a maintenance.</param>
[GenerateSerializer, Immutable, Alias("diststore.operatorrequest")]
public sealed record OperatorRequest(
    [property: Id(0)] OperatorAction Action,
    [property: Id(1)] string Node,
    [property: Id(2)] string? Token,
    [property: Id(3)] TimeSpan Duration = default
);
