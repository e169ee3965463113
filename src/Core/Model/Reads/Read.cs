using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Reads;

/// <summary>The entries that a read includes.</summary>
public enum ReadScope
{
    /// <summary>Replicated entries only.</summary>
    Replicated = 0,

    /// <summary>Also local-only entries of all nodes, for keys that the masters do not have.</summary>
    IncludingLocalOnly = 1,
}

/// <summary>The consistency of a read. By default, data is at most <c>LocalCache:MaxStaleness</c> old.</summary>
/// <param name="Scope">The entries to include.</param>
/// <param name="IsStrong">Linearizable: the primary verifies that it is still the primary.</param>
/// <param name="MaxAge">The maximum age of the data. It is ignored if it exceeds the staleness bound.</param>
/// <param name="MaxStale">
/// The additional age to accept, on top of <paramref name="MaxAge"/> or the staleness bound;
/// <see cref="TimeSpan.MaxValue"/> for any age.
/// </param>
/// <param name="OnlyIfCached">Do not call other nodes; return <see cref="ReadOutcome.NotCached"/> instead.</param>
/// <param name="NoStore">Do not cache fetched entries.</param>
/// <param name="MinSequence">The sequence of a write that the data must include, such as the client's last one.</param>
/// <param name="IncludesOrigin">
/// True if the result must have an <see cref="Origin"/>, for a gateway with a local cache.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.readoptions")]
public readonly record struct ReadOptions(
    [property: Id(0)] ReadScope Scope = ReadScope.Replicated,
    [property: Id(1)] bool IsStrong = false,
    [property: Id(2)] TimeSpan? MaxAge = null,
    [property: Id(3)] TimeSpan MaxStale = default,
    [property: Id(4)] bool OnlyIfCached = false,
    [property: Id(5)] bool NoStore = false,
    [property: Id(6)] long MinSequence = 0,
    [property: Id(7)] bool IncludesOrigin = false
)
{
    /// <summary>True if the default consistency is sufficient.</summary>
    public bool AcceptsDefaultConsistency => !IsStrong && MaxAge is null && MinSequence == 0;

    /// <summary>Returns the maximum age of the data, given the process' staleness bound.</summary>
    public TimeSpan EffectiveBound(TimeSpan stalenessBound)
    {
        TimeSpan bound = MaxAge < stalenessBound ? MaxAge.Value : stalenessBound;
        bool wouldOverflow = MaxStale >= TimeSpan.MaxValue - bound;
        return wouldOverflow ? TimeSpan.MaxValue : bound + MaxStale;
    }
}

/// <summary>The outcome of a read.</summary>
public enum ReadOutcome
{
    /// <summary>The entry was found.</summary>
    Found = 0,

    /// <summary>
    /// A master has reported that the key does not exist. If the request asked for what one node holds, this outcome
    /// means only that the asked node does not hold the key.
    /// </summary>
    NotFound = 1,

    /// <summary>No node answered that can tell whether the key exists.</summary>
    Unavailable = 2,

    /// <summary>No live node has the requested name.</summary>
    UnknownNode = 3,

    /// <summary>The read allowed no calls, and there is no sufficiently fresh local data.</summary>
    NotCached = 4,

    /// <summary>The read was rejected because too many reads are waiting.</summary>
    Busy = 5,
}

/// <summary>The reason for which a node forwarded a read (RFC 9211, section 2.2).</summary>
public enum ForwardReason
{
    /// <summary>It was not forwarded: a hit.</summary>
    None = 0,

    /// <summary>The node does not have the key.</summary>
    Miss = 1,

    /// <summary>The node's data is too old.</summary>
    Stale = 2,

    /// <summary>The read requires a higher consistency than the default.</summary>
    Request = 3,
}

/// <summary>The result of a read.</summary>
/// <param name="Outcome">The outcome.</param>
/// <param name="Entry">The entry, if it was found; never a tombstone.</param>
/// <param name="Node">The name of the node that answered.</param>
/// <param name="Detail">An explanation for the caller if there is no entry.</param>
/// <param name="Age">The time since the data was last known to be current; never negative.</param>
/// <param name="ForwardReason">The reason for which the read was forwarded, if it was.</param>
/// <param name="IsStored">True if the fetched entry was cached.</param>
/// <param name="Origin">
/// The timeline and the position at which the entry was read. Always set for a key that the masters do not have, and
/// if the read asked for it with <see cref="ReadOptions.IncludesOrigin"/>.
/// </param>
/// <param name="RemainingTimeToLive">A lower bound of the entry's remaining time to live, if it expires.</param>
/// <param name="FetchedFrom">The other node from which the entry was fetched for this read, if any.</param>
[GenerateSerializer, Immutable, Alias("diststore.readresult")]
public readonly record struct ReadResult(
    [property: Id(0)] ReadOutcome Outcome,
    [property: Id(1)] Entry? Entry,
    [property: Id(2)] string Node,
    [property: Id(3)] string? Detail = null,
    [property: Id(4)] TimeSpan Age = default,
    [property: Id(5)] ForwardReason ForwardReason = ForwardReason.None,
    [property: Id(6)] bool IsStored = false,
    [property: Id(7)] Origin? Origin = null,
    [property: Id(8)] TimeSpan? RemainingTimeToLive = null,
    [property: Id(9)] string? FetchedFrom = null
)
{
    /// <summary>
    /// True if the entry expires, but this process knows only its remaining time to live and not its expiry time. A
    /// process caches such an entry after its own client has written it, because only the primary assigns expiry
    /// times. A multi-get returns expiry times, so it must fetch such an entry.
    /// </summary>
    internal bool LacksExpiryTime => this is { RemainingTimeToLive: not null, Entry.ExpiresAt: null };

    /// <summary>
    /// Returns whether the process <paramref name="name"/> has answered from its own data. A gateway passes a node's
    /// hit on with that node's name.
    /// </summary>
    public bool IsHitAt(string name) => ForwardReason == ForwardReason.None && Node == name;

    /// <summary>Creates the result of the process <paramref name="name"/> for a key that the masters lack.</summary>
    internal static ReadResult Absence(string name, TimeSpan age, Origin origin) =>
        new(
            ReadOutcome.NotFound,
            Entry: null,
            name,
            "the masters do not have this key; /get also finds local-only entries",
            age,
            Origin: origin
        );

    /// <summary>
    /// Returns the result as a local cache holds it: the entry, or for an absence a tombstone whose version is the
    /// position of the read. Returns <see langword="null"/> for a failure and for a local-only entry.
    /// </summary>
    internal Entry? ToCacheEntry(string key)
    {
        if (Outcome == ReadOutcome.NotFound && Origin is not null)
        {
            return new Entry(key, Value: null, Format: null, Origin.CompleteThrough);
        }

        return Entry?.Version == LogPosition.Zero ? null : Entry;
    }
}

/// <summary>The timeline and the log position at which an entry was read.</summary>
/// <param name="Timeline">The timeline id.</param>
/// <param name="CompleteThrough">The log position at which the entry was current.</param>
[GenerateSerializer, Immutable, Alias("diststore.origin")]
public sealed record Origin([property: Id(0)] Guid Timeline, [property: Id(1)] LogPosition CompleteThrough);
