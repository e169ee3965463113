using System.Runtime.InteropServices;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Caching;

/// <summary>The result of a look-up in this process, with its freshness.</summary>
/// <param name="Entry">The entry; <see langword="null"/> if there is none, or if it has expired.</param>
/// <param name="Age">The time since the data was last known to be current.</param>
/// <param name="CompleteThrough">The log position through which the data contains all writes.</param>
/// <param name="Timeline">The timeline id of the data.</param>
/// <param name="RemainingTimeToLive">
/// A lower bound of the entry's remaining time to live, if it expires.
/// </param>
/// <param name="IsExpiryUnknown">
/// True if the entry has an expiry time, but this process has no estimate of the primary's clock, and so cannot tell
/// whether the entry has expired.
/// </param>
/// <param name="IsAbsent">True if the key is known not to exist. False if this process only lacks it.</param>
/// <param name="MayBeSuperseded">
/// True if clients of this process may know of a change that the cache has not yet polled. In an outage this lasts, so
/// a read that accepts stale data still gets the answer.
/// </param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct LookupResult(
    Entry? Entry,
    TimeSpan Age,
    LogPosition CompleteThrough,
    Guid Timeline,
    TimeSpan? RemainingTimeToLive = null,
    bool IsExpiryUnknown = false,
    bool IsAbsent = false,
    bool MayBeSuperseded = false
)
{
    /// <summary>
    /// Returns whether there is an entry or an absence for a read, however old. An absence does not answer a read that
    /// includes local-only entries, because no invalidation names these.
    /// </summary>
    public bool HasAnswer(in ReadOptions options) =>
        Entry is not null || (IsAbsent && options.Scope == ReadScope.Replicated);

    /// <summary>Returns whether the answer is fresh enough for a read, given the process' staleness bound.</summary>
    public bool Satisfies(in ReadOptions options, TimeSpan stalenessBound) =>
        HasAnswer(options)
        && (!MayBeSuperseded || options.MaxStale > TimeSpan.Zero)
        && Age <= options.EffectiveBound(stalenessBound)
        && CompleteThrough.Sequence >= options.MinSequence;

    /// <summary>
    /// Returns the result of a read that this process, <paramref name="processName"/>, answers. Returns
    /// <see langword="null"/> if there is no answer, or if the answer is not fresh enough.
    /// </summary>
    public ReadResult? ToResult(in ReadOptions options, TimeSpan stalenessBound, string processName)
    {
        if (!Satisfies(options, stalenessBound))
        {
            return null;
        }

        if (IsAbsent)
        {
            return ReadResult.Absence(processName, Age, new Origin(Timeline, CompleteThrough));
        }

        Origin? origin = options.IncludesOrigin ? new Origin(Timeline, CompleteThrough) : null;
        return new ReadResult(
            ReadOutcome.Found,
            Entry,
            processName,
            Age: Age,
            RemainingTimeToLive: RemainingTimeToLive,
            Origin: origin
        );
    }
}
