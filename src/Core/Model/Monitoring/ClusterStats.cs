using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Monitoring;

/// <summary>The statistics of all nodes and gateways.</summary>
/// <param name="Node">The node that collected them; empty if none answered.</param>
/// <param name="Members">One element for each process.</param>
/// <param name="Gateways">The state of each gateway, the newest first. A restarted gateway can appear twice.</param>
[GenerateSerializer, Immutable, Alias("diststore.clusteractivity")]
public sealed record ClusterStats(
    [property: Id(0)] string Node,
    [property: Id(1)] MemberStats[] Members,
    [property: Id(2)] GatewayStatus[]? Gateways = null
);

/// <summary>The statistics of one node or gateway.</summary>
/// <param name="Stats">Its statistics. All numbers are zero if it did not answer.</param>
/// <param name="IsGateway">True if it is a gateway.</param>
/// <param name="IsReachable">True if it answered.</param>
/// <param name="Sync">The progress of its sync, if it is a learner.</param>
/// <param name="Disk">
/// The disk of a node; <see langword="null"/> for a gateway, or for a node that did not answer.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.memberactivity")]
public sealed record MemberStats(
    [property: Id(0)] ProcessStats Stats,
    [property: Id(1)] bool IsGateway,
    [property: Id(2)] bool IsReachable,
    [property: Id(3)] SyncEstimate? Sync = null,
    [property: Id(4)] DiskStats? Disk = null
);

/// <summary>The estimated progress of a learner's sync.</summary>
/// <param name="Done">The fraction of the data that the learner has received, 0 to 1.</param>
/// <param name="SecondsLeft">The remaining time in seconds; <see langword="null"/> while it is unknown.</param>
[GenerateSerializer, Immutable, Alias("diststore.syncestimate")]
public sealed record SyncEstimate([property: Id(0)] double Done, [property: Id(1)] double? SecondsLeft);

/// <summary>The amount of data that a learner has received.</summary>
/// <param name="IsFullSync">True if it receives all entries, not only changes.</param>
/// <param name="Entries">The number of entries received since the node became a learner.</param>
/// <param name="Through">The sequence through which the learner has all changes. Not used in a full sync.</param>
/// <param name="Elapsed">The time since the node became a learner.</param>
/// <param name="IsComplete">True if it has caught up with the primary at least once.</param>
internal sealed record SyncProgress(bool IsFullSync, long Entries, long Through, TimeSpan Elapsed, bool IsComplete)
{
    /// <summary>Estimates the rest of the sync from the state of the primary.</summary>
    /// <param name="primaryKeys">The number of the primary's keys.</param>
    /// <param name="primarySequence">The sequence of the primary's last applied write.</param>
    public SyncEstimate Estimate(long primaryKeys, long primarySequence)
    {
        long remaining = IsFullSync ? primaryKeys - Entries : primarySequence - Through;
        if (IsComplete || remaining <= 0)
        {
            return new SyncEstimate(Done: 1, SecondsLeft: 0);
        }

        if (Entries == 0)
        {
            return new SyncEstimate(Done: 0, SecondsLeft: null);
        }

        double done = (double)Entries / (Entries + remaining);
        double secondsLeft = Elapsed.TotalSeconds * remaining / Entries;
        return new SyncEstimate(done, secondsLeft);
    }
}

/// <summary>The keys that clients read or write most.</summary>
/// <param name="Node">The node that collected them; empty if none answered.</param>
/// <param name="RequestsPerSecond">The requests for all keys, including those that are not listed.</param>
/// <param name="Keys">The keys with the most requests, in that order; at most <see cref="MaxKeys"/>.</param>
/// <param name="Ranks">How many nodes hold a key, by the rank of the key.</param>
[GenerateSerializer, Immutable, Alias("diststore.hotkeys")]
public sealed record HotKeys(
    [property: Id(0)] string Node,
    [property: Id(1)] double RequestsPerSecond,
    [property: Id(2)] HotKey[] Keys,
    [property: Id(3)] RankHolders[] Ranks
)
{
    /// <summary>The maximum number of keys.</summary>
    public const int MaxKeys = 100;

    /// <summary>The length of the period over which the requests are averaged, in seconds.</summary>
    public const int WindowSeconds = 60;
}

/// <summary>A key that clients read or write often.</summary>
/// <param name="Key">The key.</param>
/// <param name="RequestsPerSecond">Its requests at all nodes and gateways, estimated from a sample.</param>
/// <param name="Nodes">The nodes that hold it: in-sync masters, and nodes that cache it.</param>
/// <param name="Header">Its newest header; null if no node holds it.</param>
[GenerateSerializer, Immutable, Alias("diststore.hotkey")]
public sealed record HotKey(
    [property: Id(0)] string Key,
    [property: Id(1)] double RequestsPerSecond,
    [property: Id(2)] string[] Nodes,
    [property: Id(3)] EntryHeader? Header = null
);

/// <summary>
/// The average number of nodes that hold a key, for a range of ranks. The key with the most requests has rank 1.
/// </summary>
/// <param name="From">The first rank.</param>
/// <param name="To">The last rank.</param>
/// <param name="Nodes">The average number of nodes that hold a key of these ranks.</param>
[GenerateSerializer, Immutable, Alias("diststore.rankholders")]
public readonly record struct RankHolders(
    [property: Id(0)] long From,
    [property: Id(1)] long To,
    [property: Id(2)] double Nodes
);
