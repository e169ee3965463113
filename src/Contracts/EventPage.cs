using Diststore.Core.Model;

namespace Diststore.Contracts;

/// <summary>The events that a node has stored since the caller's previous page.</summary>
/// <param name="Log">The id of the node's event log. It changes when the process restarts.</param>
/// <param name="Through">
/// The revision of the event log: a counter that rises as the node stores events. Pass this number as <c>after</c> to
/// <see cref="IMonitorGrain.ReadEventsAsync"/> to get the next page.
/// </param>
/// <param name="Events">The events, in any order.</param>
[GenerateSerializer, Immutable, Alias("diststore.eventpage")]
public sealed record EventPage(
    [property: Id(0)] Guid Log,
    [property: Id(1)] long Through,
    [property: Id(2)] ClusterEvent[] Events
)
{
    /// <summary>The starting point of a caller that has not read a page yet.</summary>
    public static EventPage None { get; } = new(Log: Guid.Empty, Through: 0, Events: []);
}
