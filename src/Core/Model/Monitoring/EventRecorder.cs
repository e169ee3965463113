using System.Globalization;
using System.Net;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Monitoring;

/// <summary>
/// Records the events of a node, with their texts for operators. If several nodes observe the same fact, either only
/// one node records an event, or all of them use the same event id. Thread-safe.
/// </summary>
/// <param name="node">The node's name.</param>
/// <param name="record">Stores an event. It must not block.</param>
public sealed class EventRecorder(string node, Action<EventDraft> record)
{
    /// <summary>The kind of the event of a stored backup.</summary>
    public const string BackupKind = "backup";

    private const string SplitBrainKind = "split-brain";
    private const string ConfigurationKind = "configuration";
    private const string DiskKind = "disk";
    private const string WitnessKind = "witness";
    private const string ClockKind = "clock";
    private const string LimpingKind = "limping";
    private const string LostWritesKind = "lost-writes";
    private const string NoMastersKind = "no-masters";
    private const string QuotaKind = "quota";
    private const string RefusedKind = "refused";
    private const string RegistryKind = "registry";
    private const string RelayKind = "relay";
    private const string WhoHasKind = "who-has";

    /// <summary>A recorder that drops all events.</summary>
    public static EventRecorder None { get; } = new("", static _ => { });

    /// <summary>
    /// Records that a node joined the cluster. <paramref name="silo"/> identifies the node's incarnation.
    /// </summary>
    public void Joined(string member, string silo) =>
        RecordSeenByAll($"joined-{silo}", member, new("joined", EventLevel.Good, $"{member} joined the cluster"));

    /// <summary>Records that a node stops in an orderly way.</summary>
    public void Left(string member, string silo) =>
        RecordSeenByAll(
            $"ended-{silo}",
            member,
            new("left", EventLevel.Info, $"{member} leaves the cluster", "it stops in an orderly way")
        );

    /// <summary>
    /// Records that a node was declared dead. The event has the same id as that of <see cref="Left"/>, so the end of an
    /// incarnation is listed once. <paramref name="silentSince"/> dates the event, if it is known. Without a majority of
    /// the voters, the declaration can come hours later.
    /// </summary>
    public void Lost(string member, string silo, DateTimeOffset? silentSince = null) =>
        RecordSeenByAll(
            $"ended-{silo}",
            member,
            new("lost", EventLevel.Bad, $"{member} is lost", "it stopped answering") { Time = silentSince }
        );

    /// <summary>
    /// Records that a gateway has fallen silent. <paramref name="lastReport"/> identifies its last report, so the event
    /// is listed once even if several nodes have that report. <paramref name="reportedAt"/> dates the event.
    /// </summary>
    public void GatewayLost(string gateway, string lastReport, DateTimeOffset reportedAt) =>
        record(
            new("gateway-lost", EventLevel.Bad, $"The gateway {gateway} is lost", "it stopped reporting")
            {
                SharedId = $"gateway-{lastReport}",
                Node = gateway,
                Time = reportedAt,
            }
        );

    /// <summary>Records that the node starts again after a failure.</summary>
    public void Failed(string reason) => Bad("failed", $"{node} has failed and starts again", reason);

    /// <summary>Records that the store accepts no more writes.</summary>
    public void StoreFailed(string reason) => Bad(DiskKind, $"{node} can no longer use its store", reason);

    /// <summary>Records that the node has quarantined its damaged store.</summary>
    public void StoreDamaged(string reason, string folder) =>
        Bad(
            DiskKind,
            $"{node} found its data damaged and goes on with an empty store",
            $"{reason}; it is quarantined in {folder}"
        );

    /// <summary>Records that the node may not join the cluster.</summary>
    public void JoinRefused(string reason) => Warning(RefusedKind, $"{node} may not join the cluster", reason);

    /// <summary>Records a connection without a valid handshake.</summary>
    public void ConnectionRefused(IPAddress address, string reason) =>
        Warning(RefusedKind, $"{node} refused a connection from {address}", $"it {reason}");

    /// <summary>Records that a gateway made a call that gateways may not make.</summary>
    public void CallRefused(string call) =>
        Warning(RefusedKind, $"{node} refused a call of a gateway", $"gateways may not call {call}");

    /// <summary>Records an operator's completed request.</summary>
    public void Requested(OperatorRequest request)
    {
        string requestedBy = RequestedWith(request.Token);
        switch (request.Action)
        {
            case OperatorAction.StepDown:
                Info("step-down", $"{request.Node} stepped down", requestedBy);
                break;
            case OperatorAction.Maintenance when request.Duration == TimeSpan.Zero:
                Info("maintenance", $"The maintenance of {request.Node} has ended", requestedBy);
                break;
            case OperatorAction.Maintenance:
                Info(
                    "maintenance",
                    $"{request.Node} is in maintenance for up to {FormatDuration(request.Duration)}",
                    requestedBy
                );
                break;
            case OperatorAction.ForceElection:
                Bad(
                    "forced-election",
                    $"{request.Node} was forced to be the primary",
                    $"{requestedBy}; acknowledged writes may be lost"
                );
                break;
            default:
                Info(BackupKind, "A backup was stored", requestedBy);
                break;
        }
    }

    /// <summary>Records that a command has held up all writes. The text names it without its key.</summary>
    public void WritesHeldUp(string text) => Warning("slow-command", text, "'diststore slow' has its key");

    /// <summary>Records that an operator has changed access tokens or cluster-wide settings.</summary>
    public void ConfigurationChanged(string changes, string? token) =>
        Info(ConfigurationKind, $"The configuration has changed: {changes}", RequestedWith(token));

    /// <summary>Records that the node has applied a change of the tokens in its own settings.</summary>
    public void ListedTokenChanged(string change) =>
        Info(ConfigurationKind, $"The configuration has changed: {change}", $"the settings of {node} have changed");

    /// <summary>Records that root has added an admin token. Each node that finds it uses the same event id.</summary>
    public void TokenRecovered(string id)
    {
        string text = $"The configuration has changed: added the admin token {id}";
        var draft = new EventDraft(ConfigurationKind, EventLevel.Warning, text, "root ran 'diststore token recover'");
        record(draft with { SharedId = $"recovered-{id}" });
    }

    /// <summary>Records that the node has given the voters changes of the configuration that they had lost.</summary>
    public void ConfigurationWrittenBack(string changes) =>
        Warning(ConfigurationKind, $"{node} wrote back changes of the configuration that the voters had lost", changes);

    /// <summary>Records that the node's saved tokens and settings do not count in this cluster.</summary>
    public void ConfigurationSetAside(string reason) =>
        Warning(ConfigurationKind, $"{node} sets its own configuration aside, and takes that of the cluster", reason);

    // Records a view that the registry has created. Records nothing for a failover to the secondary. The new primary
    // records a failover with TookOver, because it knows how long the takeover took.
    internal void NewView(MasterView? former, MasterView view, string reason)
    {
        if (former is not null && former.Timeline != view.Timeline)
        {
            Bad("elected", $"{view.Primary.Name} is the primary", reason);
        }
        else if (former is null || !former.InSyncSet.Contains(view.Primary))
        {
            bool hasRestarted = former?.InSyncSet.Any(master => master.StoreId == view.Primary.StoreId) == true;
            string detail = hasRestarted ? $"{reason}; {InSyncRule(view.Primary.Name)}" : reason;
            Good("elected", $"{view.Primary.Name} is the primary", detail);
        }
        else if (view.IsSplitBrain && !former.IsSplitBrain)
        {
            Bad(SplitBrainKind, "Writes are refused because of two timelines", reason);
        }
        else if (DropsSecondary(former, view))
        {
            OutOfSync(former.Other!.Name, reason, view.Epoch);
        }
    }

    // Records what a new view changes about the witness. A second master in sync replaces the witness without an event.
    internal void WitnessChanged(MasterView? former, MasterView view, string reason)
    {
        if (view.Witness is not { } witness)
        {
            if (former?.Witness is not null && !view.OtherInSync)
            {
                Warning(WitnessKind, $"Only the disk of {view.Primary.Name} has the latest writes", reason);
            }
        }
        else if (witness.LogId != former?.Witness?.LogId)
        {
            Info(WitnessKind, $"{witness.Node.Name} is the witness", $"it keeps each write for {witness.Former.Name}");
        }
        else if (witness.IsRecovering && !former.IsRecovering)
        {
            Warning(WitnessKind, $"{witness.Former.Name} recovers the writes from {witness.Node.Name}", reason);
        }
        else if (witness.LacksBase && !former.Witness.LacksBase)
        {
            Warning(WitnessKind, $"Only {view.Primary.Name} has all data until a secondary is in sync", reason);
        }
    }

    internal void WitnessFailed(string reason) => Bad(WitnessKind, $"{node} cannot keep the log of a witness", reason);

    internal void WritesWaitForDisk(string advice) => Bad(WitnessKind, "Writes wait for a second disk", advice);

    internal void WritesGoOn() => Good(WitnessKind, "Writes no longer wait for a second disk");

    internal void TimeIsOpen(string reason) => Bad(ClockKind, "The cluster's time is open", reason);

    internal void TimeIsKnown() => Good(ClockKind, "The clocks agree on the cluster's time again");

    // The text names the primary, because in a failover this event precedes that of TookOver.
    internal void LearnerElected(string learner, string primary, string reason)
    {
        string text = $"{learner} is chosen as the second master, beside the primary {primary}";
        record(new("second-master", EventLevel.Info, text, reason) { Node = learner });
    }

    internal void NotElected(string reason) => Bad(RegistryKind, "No masters can be elected", reason);

    internal void WaitingForMaster(string master) =>
        Warning(RegistryKind, $"The registry waits for {master}", "its storage has lost the view of the masters");

    internal void ViewStorageFailed(string reason) =>
        Warning(RegistryKind, "The registry's storage fails, so no failover is possible", reason);

    internal void ViewStorageRecovered() => Good(RegistryKind, "The registry's storage works again");

    internal void Limps(string master, string description) =>
        record(new(LimpingKind, EventLevel.Warning, $"{master} limps", description) { Node = master });

    internal void LimpEnded(string master, string reason) =>
        record(new(LimpingKind, EventLevel.Info, $"{master} no longer counts as limping", reason) { Node = master });

    internal void TookOver(string formerPrimary, TimeSpan waited) =>
        Warning(
            "took-over",
            $"{node} took over from {formerPrimary}",
            $"{formerPrimary} stopped answering; the takeover took up to {FormatDuration(waited)}; {InSyncRule(node)}"
        );

    internal void ReceivedRole(string formerPrimary) =>
        Info("handed-over", $"{formerPrimary} handed the primary role to {node}", InSyncRule(node));

    internal void WritesRefused(long epoch, string primary, string reason) =>
        RecordSeenByAll(
            $"no-masters-{epoch}",
            primary,
            new(NoMastersKind, EventLevel.Bad, "Writes are refused", reason)
        );

    // Ends the outage that WritesRefused has recorded with the same epoch.
    internal void MasterReturned(long epoch, string primary) =>
        RecordSeenByAll(
            $"master-returned-{epoch}",
            primary,
            new(NoMastersKind, EventLevel.Good, "A master answers again")
        );

    internal void ConflictingTimeline() =>
        Bad(SplitBrainKind, $"{node} has another timeline than the masters", "an operator has to force an election");

    internal void Syncing(string primary, SyncKind kind)
    {
        string needed = kind == SyncKind.Full ? "all data" : "only the latest changes";
        Info("sync", $"{node} syncs from {primary}", $"it needs {needed}");
    }

    internal void UnknownEntryRefused(string primary, string unknown) =>
        Warning(RefusedKind, $"{node} refuses data of {primary}", $"its version does not know {unknown}; upgrade it");

    internal void InSync(long entries, TimeSpan duration)
    {
        string count = entries.ToString("N0", CultureInfo.InvariantCulture);
        string received = entries == 1 ? "1 entry" : $"{count} entries";
        Good("in-sync", $"{node} is in sync", $"it received {received} in {FormatDuration(duration)}");
    }

    internal void OutOfSync(string master, string reason, long epoch)
    {
        var draft = new EventDraft("out-of-sync", EventLevel.Warning, $"{master} is no longer in sync", reason);
        record(draft with { SharedId = $"out-of-sync-{epoch}", Node = master });
    }

    internal void WritesLost(LogPosition applied, string primary) =>
        Bad(
            LostWritesKind,
            $"Acknowledged writes were lost, and {node} keeps them",
            $"the primary {primary} does not have the log through {applied}"
        );

    internal void DroppingWrites(LogPosition first, LogPosition last, string primary) =>
        Warning(
            LostWritesKind,
            $"{node} drops writes from {first} to {last}, which may have been acknowledged",
            $"the primary {primary} lacks some or all; this is normal after a power loss, "
                + "and a loss if its disk was restored"
        );

    internal void SteppedDownWithLowDisk(string successor) =>
        Warning(DiskKind, $"{node} stepped down", $"its disk is nearly full, and {successor} has room");

    internal void Repairing() =>
        Warning(DiskKind, $"{node} repairs its data with what the other nodes have", "no intact master is left");

    internal void Repaired() => Good(DiskKind, $"{node} has repaired its data", "nothing is missing");

    internal void RepairedInPart(string lostData) =>
        Bad(DiskKind, $"{node} has repaired a part of its data", $"it lacks {lostData}");

    internal void NotIntact(string difference) => Bad("not-whole", $"The data of {node} is not intact", difference);

    internal void Differs(string primary) =>
        Bad("differs", $"The data of {node} differs from that of {primary}", "both check theirs now");

    internal void GivingUpStore(string intactMaster) =>
        Warning("store-given-up", $"{node} starts again without its data", $"that of {intactMaster} is intact");

    internal void Relaying(string primary, string relay) =>
        Warning(RelayKind, $"{node} does not reach the primary {primary}", $"it calls the primary through {relay}");

    internal void RelayEnded() => Good(RelayKind, $"{node} calls the primary directly again");

    internal void WhoHasModeChanged(WhoHasMode mode)
    {
        switch (mode)
        {
            case WhoHasMode.Multicast:
                Good(WhoHasKind, $"{node} asks for keys by multicast again");
                break;
            case WhoHasMode.Unicast:
                Info(
                    WhoHasKind,
                    $"{node} asks for keys by unicast",
                    "multicast is turned off or does not arrive, as in most clouds"
                );
                break;
            default:
                Warning(
                    WhoHasKind,
                    $"{node} gets no answers by UDP, and fetches keys from the primary",
                    "if this lasts, allow UDP between the nodes on Silo:Port"
                );
                break;
        }
    }

    internal void StoreIsFull(string reason) => Bad(QuotaKind, "Writes are refused at a limit of the store", reason);

    internal void StoreHasRoom() => Good(QuotaKind, "The store has room for all writes again");

    private static string InSyncRule(string primary) =>
        $"only a master in sync can become the primary, and {primary} was in sync";

    private static bool DropsSecondary(MasterView former, MasterView view) =>
        view.Primary == former.Primary && former.OtherInSync && !view.OtherInSync;

    private static string RequestedWith(string? token) =>
        token is null ? "requested without an access token" : $"requested with the access token {token}";

    internal static string FormatDuration(TimeSpan time) =>
        time switch
        {
            { TotalSeconds: < 10 } => time.TotalSeconds.ToString("0.0 's'", CultureInfo.InvariantCulture),
            { TotalMinutes: < 2 } => time.TotalSeconds.ToString("0 's'", CultureInfo.InvariantCulture),
            { TotalHours: < 2 } => time.TotalMinutes.ToString("0 'min'", CultureInfo.InvariantCulture),
            _ => time.TotalHours.ToString("0 'h'", CultureInfo.InvariantCulture),
        };

    private void Info(string kind, string text, string? detail = null) =>
        record(new(kind, EventLevel.Info, text, detail));

    private void Good(string kind, string text, string? detail = null) =>
        record(new(kind, EventLevel.Good, text, detail));

    private void Warning(string kind, string text, string detail) =>
        record(new(kind, EventLevel.Warning, text, detail));

    private void Bad(string kind, string text, string detail) => record(new(kind, EventLevel.Bad, text, detail));

    // Records an event that every node observes itself. All nodes use the same id, so the event is listed once.
    private void RecordSeenByAll(string id, string subject, EventDraft draft) =>
        record(draft with { SharedId = id, IsSeenByAll = true, Node = subject });
}
