using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Model.Views;

/// <summary>
/// The committed position that the registry knows and stores. Writes up to this position may have been acknowledged, so
/// every store in sync must have these writes. If the log of such a store ends earlier, the store's disk has lost
/// writes, and the store's node must not become the primary. A caller must read this position first, and the end of the
/// store's log afterwards. Otherwise writes that were committed in between would seem to be lost.
/// </summary>
/// <param name="Timeline">The timeline that the position belongs to.</param>
/// <param name="Position">The newest position that a node has reported as applied.</param>
/// <param name="At">When the registry saw the position move, by its wall clock.</param>
[GenerateSerializer, Immutable, Alias("diststore.committedlog")]
public sealed record CommittedLog(
    [property: Id(0)] Guid Timeline,
    [property: Id(1)] LogPosition Position,
    [property: Id(2)] DateTimeOffset At
)
{
    /// <summary>
    /// Returns the newer of two committed positions of a timeline: <paramref name="stored"/>, which the caller has kept
    /// so far, and <paramref name="observed"/>. An observed position of another timeline is ignored.
    /// </summary>
    internal static CommittedLog? Newest(Guid timeline, CommittedLog? stored, CommittedLog? observed)
    {
        if (observed is null || observed.Timeline != timeline)
        {
            return stored;
        }

        if (stored is null || stored.Timeline != timeline)
        {
            return observed;
        }

        return observed.Position > stored.Position ? observed : stored;
    }

    /// <summary>
    /// Returns the newest committed position of a timeline: <paramref name="known"/>, or a newer position from the
    /// replies to a round of pings.
    /// </summary>
    internal static CommittedLog? AfterPings(
        CommittedLog? known,
        Guid timeline,
        IEnumerable<PingReply> replies,
        DateTimeOffset now
    )
    {
        LogPosition newest = replies
            .Where(reply => reply.View?.Timeline == timeline)
            .Select(static reply => reply.Committed)
            .DefaultIfEmpty()
            .Max();
        return newest == LogPosition.Zero ? known : Newest(timeline, known, new CommittedLog(timeline, newest, now));
    }

    /// <summary>Returns whether a store lacks writes of this view's timeline that may have been acknowledged.</summary>
    internal bool IsMissingIn(PingReply store, MasterView view)
    {
        if (Timeline != view.Timeline)
        {
            return false;
        }

        return store.Timeline != Timeline || store.Last < Position;
    }
}
