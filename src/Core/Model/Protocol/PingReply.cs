using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>A learner's progress in its view.</summary>
/// <param name="PagesFetched">Pages that it has fetched in this sync.</param>
/// <param name="HasCaughtUp">True if it has caught up with the primary at least once.</param>
/// <param name="IsFullSync">True if it fetches all data, and not only changes.</param>
/// <param name="IsStreaming">True if it receives batches.</param>
/// <param name="HasFailedReplay">True if it is the former master, and cannot replay the witness's log.</param>
/// <param name="RecoveredEpoch">The epoch of the recovery that it has completed; zero if there is none.</param>
[GenerateSerializer, Immutable, Alias("diststore.learnerreport")]
public sealed record LearnerReport(
    [property: Id(0)] long PagesFetched,
    [property: Id(1)] bool HasCaughtUp,
    [property: Id(2)] bool IsFullSync,
    [property: Id(3)] bool IsStreaming,
    [property: Id(4)] bool HasFailedReplay = false,
    [property: Id(5)] long RecoveredEpoch = 0
);

/// <summary>A node's identity and state, for the registry and for operators.</summary>
/// <param name="Id">The node's identity.</param>
/// <param name="View">The newest view in its store.</param>
/// <param name="HighestEpoch">The highest epoch that its store has seen.</param>
/// <param name="Last">The end of its log.</param>
/// <param name="Applied">The last applied position.</param>
/// <param name="Keys">The number of keys that it holds. For a cache node, these are the cached ones.</param>
/// <param name="HasReplicatedData">True if its store has replicated entries.</param>
/// <param name="Candidate">
/// The learner that the node, as the primary, has asked the registry to add to the in-sync set.
/// </param>
/// <param name="Role">Its role in the newest view.</param>
/// <param name="IsLeaving">True if it is stopping.</param>
/// <param name="Learner">Its progress, if it is a learner.</param>
/// <param name="Timeline">The timeline of its data.</param>
/// <param name="SyncPosition">
/// The position through which the node has all data, so that it can catch up with the later changes alone; zero if the
/// node needs a full sync.
/// </param>
/// <param name="CompactedThrough">The sequence up to which tombstones may be missing in its store.</param>
/// <param name="Problems">Why it cannot acknowledge writes; <see langword="null"/> if it is not the primary.</param>
/// <param name="IsStarting">True if it has not joined the cluster yet.</param>
/// <param name="StepDownEpoch">
/// The epoch in which this incarnation last stepped down from the masters; zero if it never did.
/// </param>
/// <param name="ClusterIdentity">The cluster that its store belongs to; empty if there is none yet.</param>
/// <param name="Voters">The voters that it sees; <see langword="null"/> if it is not a voter.</param>
/// <param name="Committed">
/// The newest position that some master has applied, as far as the node knows. The position belongs to the timeline of
/// <paramref name="View"/>.
/// </param>
/// <param name="QuarantinedStores">Its quarantined stores; <see langword="null"/> for none.</param>
/// <param name="VerifiedThrough">
/// The applied position at which its last scrub found its store intact; zero for none.
/// </param>
/// <param name="IsEligible">True if its settings allow it to become a master.</param>
/// <param name="Reached">The masters that it has just reached directly; <see langword="null"/> for none.</param>
/// <param name="RedisUrl">The address of its Redis port for the clients of other nodes, if any.</param>
[GenerateSerializer, Immutable, Alias("diststore.pingreply")]
public sealed record PingReply(
    [property: Id(0)] MasterId Id,
    [property: Id(1)] MasterView? View,
    [property: Id(2)] long HighestEpoch,
    [property: Id(3)] LogPosition Last,
    [property: Id(4)] LogPosition Applied,
    [property: Id(5)] long Keys,
    [property: Id(6)] bool HasReplicatedData,
    [property: Id(7)] MasterId? Candidate,
    [property: Id(8)] NodeRole Role,
    [property: Id(9)] bool IsLeaving = false,
    [property: Id(10)] LearnerReport? Learner = null,
    [property: Id(11)] Guid Timeline = default,
    [property: Id(12)] LogPosition SyncPosition = default,
    [property: Id(13)] long CompactedThrough = 0,
    [property: Id(14)] PrimaryProblems? Problems = null,
    [property: Id(17)] long StepDownEpoch = 0,
    [property: Id(18)] bool IsStarting = false,
    [property: Id(19)] Guid ClusterIdentity = default,
    [property: Id(22)] VoterReport? Voters = null,
    [property: Id(23)] LogPosition Committed = default,
    [property: Id(24)] QuarantinedStore[]? QuarantinedStores = null,
    [property: Id(25)] LogPosition VerifiedThrough = default,
    [property: Id(26)] bool IsEligible = true,
    [property: Id(30)] MasterId[]? Reached = null,
    [property: Id(31)] string? RedisUrl = null
)
{
    /// <summary>The figures that are mainly for operators.</summary>
    [Id(32)]
    public NodeDetails Details { get; init; } = new();

    /// <summary>The state of its disk.</summary>
    [Id(33)]
    public DiskReport Disk { get; init; } = new();

    /// <summary>True if it has been the primary for long enough to have compiled the code of that role.</summary>
    [Id(34)]
    public bool IsWarmPrimary { get; init; }

    /// <summary>True if the node may get a master's role now.</summary>
    public bool CanTakeRole => IsEligible && !IsLeaving;

    /// <summary>True if the node is neither eligible nor a voter.</summary>
    public bool IsCacheOnly => !IsEligible && Voters is null;

    /// <summary>The node's quarantined stores that are damaged and may hold replicated entries.</summary>
    public IEnumerable<QuarantinedStore> DamagedStores =>
        QuarantinedStores?.Where(static store => store.HasDamagedData) ?? [];

    /// <summary>
    /// A description of the data that a damaged store still lacks after an incomplete repair; <see langword="null"/> if
    /// there was no such repair.
    /// </summary>
    public string? LostByDamage
    {
        get
        {
            IEnumerable<RepairAttempt?> repairs = DamagedStores.Select(static store => store.Repair);
            RepairAttempt? incomplete = repairs.FirstOrDefault(static repair => repair is { IsComplete: false });
            return incomplete?.Lost;
        }
    }

    /// <summary>Returns whether that master has just answered a ping of the node.</summary>
    public bool HasContacted(MasterId master) => Reached is not null && Reached.Contains(master);

    /// <summary>
    /// Returns whether the node's disk is not low, and has room for a master's files in place of its own. Two reserves
    /// must stay free, because with one, a copy could be low again at once. A disk that the node shares with a low
    /// master has no such room, and neither has an empty disk of the size that the master's own store has filled.
    /// </summary>
    public bool HasRoomFor(DiskReport master)
    {
        long growth = master.FileBytes - Disk.FileBytes;

        // On a larger disk than the master's, the same files get a larger reserve.
        long ownReserve = Math.Min(Disk.ReserveBytes + growth, Disk.MaxReserveBytes);
        long reserves = master.ReserveBytes + Math.Max(master.ReserveBytes, ownReserve);
        return Disk.Space == DiskSpace.Enough && Details.FreeBytes > growth + reserves;
    }
}

/// <summary>The state of a node's disk, in the reply to a ping.</summary>
/// <param name="HasWritten">
/// True if the ping has asked for a write, and an fsync has ended since it arrived. A node that knows no view has
/// nothing to write, and also says true. False behind a large batch, and while reads hang.
/// </param>
/// <param name="IsInGracePeriod">True while the store may be busy with a large batch.</param>
/// <param name="LastFsync">The duration of the last write that ended with an fsync.</param>
/// <param name="Space">The free space, compared with the needs of the node's store.</param>
/// <param name="FileBytes">The size of the store's files.</param>
/// <param name="ReserveBytes">The free space below which the disk is low; zero if it is unknown.</param>
/// <param name="MaxReserveBytes">The size up to which the reserve grows with the files.</param>
[GenerateSerializer, Immutable, Alias("diststore.diskreport")]
public sealed record DiskReport(
    [property: Id(0)] bool HasWritten = false,
    [property: Id(1)] bool IsInGracePeriod = false,
    [property: Id(2)] TimeSpan LastFsync = default,
    [property: Id(3)] DiskSpace Space = DiskSpace.Enough,
    [property: Id(4)] long FileBytes = 0,
    [property: Id(5)] long ReserveBytes = 0,
    [property: Id(6)] long MaxReserveBytes = 0
);

/// <summary>The part of a <see cref="PingReply"/> that is mainly for operators.</summary>
/// <param name="Url">The URL of its HTTP API.</param>
/// <param name="Version">The version of its software.</param>
/// <param name="Warnings">The problems that its operator should act on; <see langword="null"/> for none.</param>
/// <param name="Clock">The time on its wall clock.</param>
/// <param name="FreeBytes">The free bytes of its disk; <see langword="null"/> if they are unknown.</param>
/// <param name="LiveBytes">The total size of the keys and values in its store.</param>
/// <param name="StoredKeys">The number of replicated keys on its disk.</param>
/// <param name="WhoHas">The way in which it asks for keys; <see langword="null"/> at the primary.</param>
/// <param name="Limits">Its limits that must equal those of other processes, by the name of their setting.</param>
/// <param name="ClusterTime">The time that it has from a primary; <see langword="null"/> if it has none.</param>
[GenerateSerializer, Immutable, Alias("diststore.nodedetails")]
public sealed record NodeDetails(
    [property: Id(0)] string? Url = null,
    [property: Id(1)] string? Version = null,
    [property: Id(2)] string[]? Warnings = null,
    [property: Id(3)] DateTimeOffset Clock = default,
    [property: Id(4)] long? FreeBytes = null,
    [property: Id(5)] long LiveBytes = 0,
    [property: Id(6)] long StoredKeys = 0,
    [property: Id(7)] WhoHasMode? WhoHas = null,
    [property: Id(9)] Dictionary<string, string>? Limits = null,
    [property: Id(10)] DateTimeOffset? ClusterTime = null
);
