using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>A changed key and its new version.</summary>
[GenerateSerializer, Immutable, Alias("diststore.changedkey")]
public readonly record struct ChangedKey([property: Id(0)] string Key, [property: Id(1)] LogPosition Version);

/// <summary>
/// The changes of a node's data after a position. The receiver removes the changed keys from its cache.
/// </summary>
/// <param name="Timeline">The timeline of the data.</param>
/// <param name="Changes">
/// The changes after the requested position. They are complete through <paramref name="Through"/>. The page may also
/// have some later changes, but not necessarily all.
/// </param>
/// <param name="Through">
/// The position through which the changes are complete. It is never before the requested position.
/// </param>
/// <param name="IsComplete">
/// True if the page reaches the node's latest change. If false, <paramref name="Age"/> must be ignored.
/// </param>
/// <param name="RequiresReset">
/// True if the requested position is too old or of another timeline. The receiver must then clear its cache.
/// </param>
/// <param name="Age">The time since the data was last known to be current.</param>
[GenerateSerializer, Immutable, Alias("diststore.invalidationpage")]
public sealed record InvalidationPage(
    [property: Id(0)] Guid Timeline,
    [property: Id(1)] ImmutableArray<ChangedKey> Changes,
    [property: Id(2)] LogPosition Through,
    [property: Id(3)] bool IsComplete,
    [property: Id(4)] bool RequiresReset,
    [property: Id(5)] TimeSpan Age
);

/// <summary>Polls the primary for changes. All other nodes send this request repeatedly.</summary>
/// <param name="Epoch">The epoch of the sender's view.</param>
/// <param name="IsMaster">True if the sender is the secondary, which needs only the committed position.</param>
/// <param name="Timeline">The timeline of the position.</param>
/// <param name="Since">The position through which the sender has all changes; <see langword="null"/> at first.</param>
/// <param name="Node">The sender's name.</param>
/// <param name="HasLocalOnly">True if the sender has local-only entries.</param>
[GenerateSerializer, Immutable, Alias("diststore.invalidationrequest")]
public sealed record InvalidationRequest(
    [property: Id(0)] long Epoch,
    [property: Id(1)] bool IsMaster,
    [property: Id(2)] Guid Timeline,
    [property: Id(3)] LogPosition? Since,
    [property: Id(4)] string Node,
    [property: Id(5)] bool HasLocalOnly = false
);

/// <summary>The reply to an <see cref="InvalidationRequest"/>.</summary>
/// <param name="View">The primary's view.</param>
/// <param name="Page">The changes.</param>
/// <param name="PrimaryClock">The cluster's time, as the primary keeps it.</param>
/// <param name="TimeDoubt">See <see cref="ClusterClock.Doubt"/>.</param>
[GenerateSerializer, Immutable, Alias("diststore.invalidationreply")]
public sealed record InvalidationReply(
    [property: Id(0)] MasterView View,
    [property: Id(1)] InvalidationPage Page,
    [property: Id(2)] DateTimeOffset? PrimaryClock = null,
    [property: Id(3)] string? TimeDoubt = null
);

/// <summary>Polls any node for changes. Gateways and <c>CLIENT TRACKING</c> send it repeatedly.</summary>
/// <param name="Timeline">The timeline of the position.</param>
/// <param name="Since">The position through which the gateway has all changes; <see langword="null"/> at first.</param>
/// <param name="Wait">How long the node may wait for the next change, at most <see cref="MaxWait"/>.</param>
/// <param name="MaxAge">
/// If the called node's data is older than this, that node polls the primary before it replies.
/// </param>
/// <param name="LastInvalidation">
/// The <see cref="GatewayInvalidationReply.LastInvalidation"/> of the previous reply, so that the node does not send
/// the keys of the same datagrams again.
/// </param>
/// <param name="IsForPrimary">
/// True if the node must pass the poll on to the primary, because the caller needs each change at once. Without
/// multicast, other nodes learn of a change only by their next poll.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.gatewayinvalidationrequest")]
public sealed record GatewayInvalidationRequest(
    [property: Id(0)] Guid Timeline,
    [property: Id(1)] LogPosition? Since,
    [property: Id(2)] TimeSpan Wait,
    [property: Id(3)] TimeSpan MaxAge,
    [property: Id(4)] InvalidationNumber LastInvalidation,
    [property: Id(5)] bool IsForPrimary = false
)
{
    /// <summary>The maximum of <see cref="Wait"/>.</summary>
    public static TimeSpan MaxWait { get; } = TimeSpan.FromSeconds(1);
}

/// <summary>
/// Counts the invalidation datagrams whose keys one incarnation of a node has passed on to the gateways that poll it.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.invalidationnumber")]
public readonly record struct InvalidationNumber([property: Id(0)] Guid IncarnationId, [property: Id(1)] long Number);

/// <summary>The reply to a <see cref="GatewayInvalidationRequest"/>.</summary>
/// <param name="Page">
/// The changes of the node's data, and the keys of the invalidation datagrams that the node has received since the
/// request's <c>LastInvalidation</c>.
/// </param>
/// <param name="LastInvalidation">
/// The number of the last invalidation datagram. The gateway sends this number back with its next request.
/// </param>
/// <param name="IsBusy">
/// True if the node did not wait for a change, because too many polls are waiting. The caller should pause before its
/// next poll.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.gatewayinvalidationreply")]
public sealed record GatewayInvalidationReply(
    [property: Id(0)] InvalidationPage Page,
    [property: Id(1)] InvalidationNumber LastInvalidation,
    [property: Id(2)] bool IsBusy = false
);
