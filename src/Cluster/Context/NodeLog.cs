using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Microsoft.Extensions.Logging;

namespace Diststore.Cluster.Context;

/// <summary>Log messages of a node. Event ids 1 to 99; an id never changes its meaning.</summary>
internal static partial class NodeLog
{
    [LoggerMessage(1, LogLevel.Debug, "A call to {Node} failed: {Reason}")]
    public static partial void CallFailed(this ILogger log, string node, string reason);

    [LoggerMessage(2, LogLevel.Debug, "The registry did not answer: {Reason}")]
    public static partial void RegistryCallFailed(this ILogger log, string reason);

    [LoggerMessage(3, LogLevel.Error, "The node has failed and stops: {Trace}")]
    public static partial void Failed(this ILogger log, string trace);

    [LoggerMessage(4, LogLevel.Information, "{Role} in {View}")]
    public static partial void Acting(this ILogger log, NodeRole role, MasterView view);

    [LoggerMessage(5, LogLevel.Information, "Asking the registry to remove {Peer} from the in-sync set: {Reason}")]
    public static partial void Dropping(this ILogger log, MasterId peer, string reason);

    [LoggerMessage(
        6,
        LogLevel.Information,
        "Asking the registry to add {Peer} to the in-sync set at sequence {Sequence}"
    )]
    public static partial void Admitting(this ILogger log, MasterId peer, long sequence);

    [LoggerMessage(7, LogLevel.Information, "Syncing from {Primary}: {Kind}, from {Applied}")]
    public static partial void Syncing(this ILogger log, MasterId primary, SyncKind kind, LogPosition applied);

    [LoggerMessage(8, LogLevel.Information, "Synced with {Primary} through {Position}, now streaming")]
    public static partial void Synced(this ILogger log, MasterId primary, LogPosition position);

    [LoggerMessage(9, LogLevel.Warning, "The log of {Peer} diverges from this one at {Position}")]
    public static partial void Diverged(this ILogger log, MasterId peer, LogPosition position);

    [LoggerMessage(
        10,
        LogLevel.Error,
        "The store has failed. Until another master can take over, this node refuses writes and still serves reads"
    )]
    public static partial void StoreFailed(this ILogger log, Exception reason);

    [LoggerMessage(11, LogLevel.Warning, "A backup failed: {Reason}")]
    public static partial void BackupFailed(this ILogger log, string reason);

    [LoggerMessage(
        12,
        LogLevel.Error,
        "{View} is on a different timeline from {Remembered}, in which this node was in sync. "
            + "An operator must force an election"
    )]
    public static partial void ConflictingTimeline(this ILogger log, MasterView view, MasterView remembered);

    [LoggerMessage(13, LogLevel.Information, "Handing the primary role to {Other}")]
    public static partial void HandingOver(this ILogger log, MasterId other);

    [LoggerMessage(62, LogLevel.Error, "A deferred task has failed, and is repeated in a minute: {Error}")]
    public static partial void TaskFailed(this ILogger log, string error);

    [LoggerMessage(14, LogLevel.Warning, "Stopping while still {Role}: no other node took the role over in time")]
    public static partial void StoppedWithRole(this ILogger log, NodeRole role);

    [LoggerMessage(64, LogLevel.Warning, "Stepped down, because the disk is nearly full and {Successor} has room")]
    public static partial void SteppedDownWithLowDisk(this ILogger log, string successor);

    [LoggerMessage(15, LogLevel.Warning, "An operation ended because the store has failed: {Reason}")]
    public static partial void OperationFailed(this ILogger log, string reason);

    [LoggerMessage(
        16,
        LogLevel.Error,
        "Writes are refused in epoch {Epoch}, in which {Primary} is the primary: {Reason}"
    )]
    public static partial void WritesRefused(this ILogger log, long epoch, string primary, string reason);

    [LoggerMessage(17, LogLevel.Information, "A master answers again")]
    public static partial void MasterReturned(this ILogger log);

    [LoggerMessage(18, LogLevel.Warning, "The registry cannot be read; the node waits for it before it joins")]
    public static partial void WaitingForRegistry(this ILogger log);

    [LoggerMessage(
        19,
        LogLevel.Information,
        "Forgetting the former cluster; this node holds none of its data: {Former}"
    )]
    public static partial void ForgettingCluster(this ILogger log, MasterView? former);

    [LoggerMessage(20, LogLevel.Error, "No masters can be elected: {Conflict}")]
    public static partial void DifferentClusters(this ILogger log, string conflict);

    [LoggerMessage(
        21,
        LogLevel.Information,
        "Took over from {Former}, which stopped answering. The takeover took at most {Waited}"
    )]
    public static partial void TookOver(this ILogger log, string former, TimeSpan waited);

    [LoggerMessage(22, LogLevel.Information, "Received the primary role from {Former}")]
    public static partial void ReceivedRole(this ILogger log, string former);

    [LoggerMessage(23, LogLevel.Warning, "{Peer} left the in-sync set in epoch {Epoch}: {Reason}")]
    public static partial void Dropped(this ILogger log, MasterId peer, string reason, long epoch);

    [LoggerMessage(
        24,
        LogLevel.Information,
        "In sync with {Primary} after {Duration}, with {Entries} received entries"
    )]
    public static partial void InSync(this ILogger log, string primary, TimeSpan duration, long entries);

    [LoggerMessage(
        25,
        LogLevel.Error,
        "Acknowledged writes were lost: this node has applied the log through {Applied}, "
            + "which {Primary} does not have. It quarantines its data"
    )]
    public static partial void WritesLost(this ILogger log, LogPosition applied, string primary);

    [LoggerMessage(
        26,
        LogLevel.Warning,
        "This node drops writes from {First} to {Last}, because {Primary} lacks some or all. "
            + "Those were acknowledged only if a disk has gone back"
    )]
    public static partial void DroppingWrites(this ILogger log, LogPosition first, LogPosition last, string primary);

    [LoggerMessage(
        27,
        LogLevel.Error,
        "This node refuses data of {Primary}, because its version does not know {Unknown}. "
            + "Upgrade this node, so that it can be the secondary"
    )]
    public static partial void UnknownEntryRefused(this ILogger log, string primary, string unknown);

    [LoggerMessage(
        28,
        LogLevel.Error,
        "This node has stopped copying the data, because its disk is full. Free space, or set Masters:Eligible=false"
    )]
    public static partial void NoRoomToSync(this ILogger log);

    [LoggerMessage(
        30,
        LogLevel.Warning,
        "No intact master is left: repairing the store that is quarantined in {Folder}, with what {Nodes} have"
    )]
    public static partial void Repairing(this ILogger log, string folder, string nodes);

    [LoggerMessage(31, LogLevel.Warning, "The store in {Folder} is repaired, and nothing is missing")]
    public static partial void Repaired(this ILogger log, string folder);

    [LoggerMessage(32, LogLevel.Error, "The store in {Folder} is repaired without {Lost}")]
    public static partial void RepairedInPart(this ILogger log, string folder, string lost);

    [LoggerMessage(33, LogLevel.Warning, "The repair of the store in {Folder} ended: {Reason}")]
    public static partial void RepairEnded(this ILogger log, string folder, string reason);

    [LoggerMessage(40, LogLevel.Information, "A scrub found the store intact at {Position}, after {Duration}")]
    public static partial void Intact(this ILogger log, LogPosition position, TimeSpan duration);

    [LoggerMessage(41, LogLevel.Error, "A scrub found that the store is not intact at {Position}: {Difference}")]
    public static partial void NotIntact(this ILogger log, LogPosition position, string difference);

    [LoggerMessage(42, LogLevel.Error, "The data of this node differs from that of {Primary} at {Position}")]
    public static partial void Differs(this ILogger log, string primary, LogPosition position);

    [LoggerMessage(
        43,
        LogLevel.Error,
        "This node gives up its store, because that of {Master} is intact: {Difference}"
    )]
    public static partial void GivingUpStore(this ILogger log, string master, string difference);

    [LoggerMessage(
        44,
        LogLevel.Information,
        "The damaged store {Folder} is deleted, because the data of {Master} is intact"
    )]
    public static partial void DeletingQuarantinedStore(this ILogger log, string folder, string master);

    [LoggerMessage(
        50,
        LogLevel.Warning,
        "This node does not reach the primary {Primary}, and calls it through {Relay}. Check the network"
    )]
    public static partial void Relaying(this ILogger log, string primary, string relay);

    [LoggerMessage(51, LogLevel.Information, "This node calls the primary directly again: {Primary}")]
    public static partial void RelayEnded(this ILogger log, string primary);

    [LoggerMessage(
        52,
        LogLevel.Warning,
        "This node reaches no other node, so it is not ready. Check the network and the other nodes"
    )]
    public static partial void Isolated(this ILogger log);

    [LoggerMessage(54, LogLevel.Information, "The mode of this node's who-has queries is now {Mode}")]
    public static partial void WhoHasModeChanged(this ILogger log, WhoHasMode mode);

    [LoggerMessage(53, LogLevel.Information, "This node is ready again")]
    public static partial void IsolationEnded(this ILogger log);

    [LoggerMessage(60, LogLevel.Warning, "Writes are refused at a limit of the store: {Reason}")]
    public static partial void StoreIsFull(this ILogger log, string reason);

    [LoggerMessage(61, LogLevel.Information, "The store has room for all writes again")]
    public static partial void StoreHasRoom(this ILogger log);

    [LoggerMessage(
        63,
        LogLevel.Warning,
        "A large command has held up all writes for {Time}: {Command}; see 'diststore slow'. Large writes pause for {Pause}"
    )]
    public static partial void LargeWriteEnded(this ILogger log, TimeSpan time, string command, TimeSpan pause);

    [LoggerMessage(
        65,
        LogLevel.Warning,
        "The primary has moved its time by {Correction}, to follow other nodes. Synchronize the clocks"
    )]
    public static partial void TimeCorrected(this ILogger log, TimeSpan correction);

    [LoggerMessage(70, LogLevel.Warning, "This node cannot keep the log of a witness: {Reason}")]
    public static partial void WitnessFailed(this ILogger log, string reason);

    [LoggerMessage(71, LogLevel.Information, "This node replays the log of the witness {Witness}, after {Applied}")]
    public static partial void Replaying(this ILogger log, string witness, LogPosition applied);

    [LoggerMessage(72, LogLevel.Warning, "This primary acknowledges no writes: {Reason}")]
    public static partial void WritesWaitForDisk(this ILogger log, string reason);

    [LoggerMessage(73, LogLevel.Information, "Writes no longer wait for a second disk")]
    public static partial void WritesGoOn(this ILogger log);

    [LoggerMessage(74, LogLevel.Warning, "The cluster's time is open: {Reason}")]
    public static partial void TimeIsOpen(this ILogger log, string reason);

    [LoggerMessage(75, LogLevel.Information, "The clocks agree on the cluster's time again")]
    public static partial void TimeIsKnown(this ILogger log);
}
