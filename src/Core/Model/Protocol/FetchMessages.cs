using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>Reads a key from a node.</summary>
/// <param name="Key">The key.</param>
/// <param name="MaxAge">The maximum age of the answer.</param>
/// <param name="IsStrong">True if the node must first verify that it is still the primary.</param>
/// <param name="MinSequence">The answer must include all writes through this sequence.</param>
/// <param name="IncludesLocalOnlyHolders">
/// True if the primary must name the nodes that may hold the key as a local-only entry.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.fetchrequest")]
public sealed record FetchRequest(
    [property: Id(0)] string Key,
    [property: Id(1)] TimeSpan MaxAge,
    [property: Id(2)] bool IsStrong = false,
    [property: Id(3)] long MinSequence = 0,
    [property: Id(4)] bool IncludesLocalOnlyHolders = false
);

/// <summary>The outcome of a fetch.</summary>
public enum FetchStatus
{
    /// <summary>The reply has the entry.</summary>
    Found = 0,

    /// <summary>The key does not exist. Only a node that has verified that it is still the primary says this.</summary>
    NotFound = 1,

    /// <summary>The node cannot tell.</summary>
    Unknown = 2,

    /// <summary>The caller made no call, because too many were waiting. The other node may be healthy.</summary>
    Throttled = 3,

    /// <summary>The replies to other requests of the same call filled the message.</summary>
    NoRoom = 4,
}

/// <summary>The reply to a <see cref="FetchRequest"/>.</summary>
/// <param name="Status">The outcome.</param>
/// <param name="Entry">The entry.</param>
/// <param name="View">The newest view that the node knows, if the status is <see cref="FetchStatus.Unknown"/>.</param>
/// <param name="RemainingTimeToLive">The remaining time to live of an entry that expires.</param>
/// <param name="CompleteThrough">The reply includes all changes through this position.</param>
/// <param name="Age">The time since the reply was last known to be current.</param>
/// <param name="LocalOnlyHolders">The nodes that may hold local-only entries, if the request asked.</param>
/// <param name="Timeline">The timeline of the reply; empty if the reply must not be cached.</param>
[GenerateSerializer, Immutable, Alias("diststore.fetchreply")]
public sealed record FetchReply(
    [property: Id(0)] FetchStatus Status,
    [property: Id(1)] Entry? Entry = null,
    [property: Id(2)] MasterView? View = null,
    [property: Id(3)] TimeSpan? RemainingTimeToLive = null,
    [property: Id(4)] LogPosition CompleteThrough = default,
    [property: Id(5)] TimeSpan Age = default,
    [property: Id(6)] string[]? LocalOnlyHolders = null,
    [property: Id(7)] Guid Timeline = default
);

/// <summary>A local-only entry of a node.</summary>
/// <param name="Entry">The entry; <see langword="null"/> if there is none.</param>
[GenerateSerializer, Immutable, Alias("diststore.localreply")]
public sealed record LocalOnlyReply([property: Id(0)] Entry? Entry);
