using System.Runtime.InteropServices;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Caching;

/// <summary>The result of a look-up in this process, with its freshness.</summary>
/// <param name="Entry">The entry; <see langword="null"/> if there is none, or if it has expired.</param>
/// <param name="Age">The time since the data was last known to be current.</param>
/// <param name="CompleteThrough">The log position through which the data contains all writes.</param>
/// <param name="History">The history id of the data.</param>
/// <param name="RemainingTimeToLive">A lower bound of the entry's remaining time to live, if it expires.</param>
/// <param name="IsExpiryUnknown">
/// True if the entry has an expiry time, but there is no estimate of the primary's clock.
/// </param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct LookupResult(
    Entry? Entry,
    TimeSpan Age,
    LogPosition CompleteThrough,
    Guid History,
    TimeSpan? RemainingTimeToLive = null,
    bool IsExpiryUnknown = false
)
{
    /// <summary>Returns whether the entry is fresh enough for a read, given the node's default limit.</summary>
    public bool Satisfies(in ReadOptions options, TimeSpan bound) =>
        Entry is not null && Age <= options.EffectiveBound(bound) && CompleteThrough.Sequence >= options.MinSequence;

    /// <summary>Returns the result of a read that this process answers; <see langword="null"/> if it cannot.</summary>
    public ReadResult? ToResult(in ReadOptions options, TimeSpan bound, string name)
    {
        if (!Satisfies(options, bound))
        {
            return null;
        }

        Origin? origin = options.IncludesOrigin ? new Origin(History, CompleteThrough) : null;
        return new ReadResult(
            ReadOutcome.Found,
            Entry,
            name,
            Age: Age,
            RemainingTimeToLive: RemainingTimeToLive,
            Origin: origin
        );
    }
}
