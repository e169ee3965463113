using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Context;

/// <summary>
/// The settings of a node. Sizes are in bytes. The cluster-wide ones count only for a node without a
/// <see cref="HostServices.Configuration"/>, so read them from <see cref="NodeContext.ClusterSettings"/>.
/// </summary>
public sealed record NodeSettings : IClusterSettings
{
    /// <summary>The node's name. It must stay the same across restarts.</summary>
    public required string Name { get; init; }

    /// <summary>If false, the node sends each datagram for all nodes by unicast.</summary>
    public bool UsesMulticast { get; init; } = true;

    /// <summary>The timeout of a who-has query. Afterwards the node asks the primary.</summary>
    public TimeSpan WhoHasTimeout { get; init; } = TimeSpan.FromMilliseconds(100);

    /// <summary>True if the node may become a master. If false, it is always a cache node.</summary>
    public bool IsEligible { get; init; } = true;

    /// <inheritdoc/>
    public int MinInSync { get; init; } = 1;

    /// <inheritdoc/>
    public bool AllowsOneDisk { get; init; }

    /// <inheritdoc/>
    public DateTimeOffset? ConfirmedTime { get; init; }

    /// <inheritdoc/>
    public long DataMaxBytes { get; init; }

    /// <inheritdoc/>
    public IReadOnlyList<int> EvictableDatabases { get; init; } = [];

    /// <inheritdoc/>
    public PrefixSet HistoryKeys { get; init; }

    /// <summary>The maximum total size of the keys and values of local-only entries on this node.</summary>
    public long LocalMaxBytes { get; init; } = 64L << 20;

    /// <inheritdoc/>
    public TimeSpan TombstoneRetention { get; init; } = TimeSpan.FromHours(1);

    /// <summary>
    /// The extra time for which tombstones are kept for a learner. A slower learner needs a full sync.
    /// </summary>
    public TimeSpan SyncRetention { get; init; } = TimeSpan.FromHours(6);

    /// <inheritdoc/>
    public TimeSpan IdempotencyRetention { get; init; } = TimeSpan.FromMinutes(10);

    /// <summary>
    /// The retention time of short-lived idempotency records: the longest time for which a client repeats such a
    /// request (<see cref="IdempotencyToken.MaxShortLifetime"/>), plus a margin. The margin is needed because the
    /// request's <see cref="IdempotencyToken.Position"/> is older than its first attempt. Once records after that
    /// position have expired, the primary refuses the request with "position expired".
    /// </summary>
    internal TimeSpan ShortIdempotencyRetention { get; init; } =
        IdempotencyToken.MaxShortLifetime + (1.5 * RecentPosition.MaxAge);

    /// <summary>
    /// The maximum size of the short-lived idempotency records, including expired ones that are not purged yet. A new
    /// primary counts the retention time from zero again, so a record may stay for two retention times, or 90 seconds.
    /// The default has room for 90 seconds of 30,000 writes a second: 2.7 million records of 150 bytes.
    /// </summary>
    internal long ShortIdempotencyMaxBytes { get; init; } = 512L << 20;

    /// <summary>The timeout of a call to another node. See also <see cref="Timeouts"/>.</summary>
    public TimeSpan ReplyTimeout { get; init; } = TimeSpan.FromSeconds(1);

    internal FailureTimeouts Timeouts => new(ReplyTimeout);

    /// <summary>
    /// The longest time that a primary may need to commit a batch, or to verify that it is the primary. After this
    /// time, the primary reports that it accepts no writes. A stopping master also waits this long for nodes that do
    /// not answer.
    /// </summary>
    internal TimeSpan StallLimit => 2 * ReplyTimeout;

    /// <summary>
    /// The time for which a node waits for the primary's answer to a write. It is long enough for the primary to drop a
    /// lost secondary and continue alone, unless <see cref="MaxWriteTimeout"/> cuts it short.
    /// </summary>
    internal TimeSpan WriteTimeout => (4 * ReplyTimeout).AtMost(MaxWriteTimeout);

    /// <summary>Makes a write end before the call that carries it, so that its sender still gets the answer.</summary>
    internal TimeSpan MaxWriteTimeout { get; init; } = 0.9 * CallTimeouts.LimitTime;

    /// <summary>Memory limit of the local cache.</summary>
    public long LocalCacheMaxBytes { get; init; } = 256L << 20;

    /// <summary>The maximum time for which an entry stays in the local cache, apart from outages.</summary>
    public static TimeSpan LocalCacheTimeToLive { get; } = TimeSpan.FromMinutes(5);

    /// <summary>The maximum age of the result of a normal read.</summary>
    public TimeSpan MaxStaleness { get; init; } = TimeSpan.FromSeconds(1);

    /// <inheritdoc/>
    public TimeSpan RestartGrace { get; init; }

    /// <summary>The limits of large commands; null to refuse them.</summary>
    public CommandLimits? LargeLimits { get; init; }

    /// <summary>The URL of the node's HTTP API, for operators.</summary>
    public string? Url { get; init; }

    /// <summary>The address of the node's Redis port for the clients of other nodes, if any.</summary>
    public string? RedisUrl { get; init; }

    /// <summary>The node's release, for operators.</summary>
    public string? Version { get; init; }

    /// <summary>The limits that must be the same in all processes, by the name of their setting.</summary>
    public Dictionary<string, string>? ComparedLimits { get; init; }

    /// <summary>
    /// The secret keys that encrypt and authenticate datagrams; empty for none. The node sends with the first one, and
    /// accepts any of them.
    /// </summary>
    public IReadOnlyList<ReadOnlyMemory<byte>> ClusterKeys { get; init; } = [];

    /// <summary>
    /// Returns the <em>grace period</em> of a batch: the additional time that a healthy store may need to append or to
    /// apply it. That is one <see cref="ReplyTimeout"/> for each full 4 MiB, and one for each 16,384 entries.
    /// </summary>
    internal TimeSpan GracePeriodFor(Batch batch) =>
        ReplyTimeout * ((batch.CountBytes() >> 22) + (batch.Entries.Length >> 14));
}
