using System.Collections.Frozen;
using System.Globalization;

namespace Diststore.Grains;

/// <summary>
/// The log lines that are events, and their texts for operators. If several nodes log the same fact, only one of the
/// lines is here, or all of them have the same event id.
/// </summary>
internal static class EventLines
{
    /// <summary>The kind of the event of a complete backup.</summary>
    public const string Backup = "backup";

    private const string Disk = "disk";
    private const string OutOfSync = "out-of-sync";
    private const string Quota = "quota";
    private const string Refused = "refused";
    private const string Registry = "registry";
    private const string Relay = "relay";

    /// <summary>The categories of these lines.</summary>
    public static readonly FrozenSet<string> Categories = new[]
    {
        nameof(MasterRegistry), nameof(Node), nameof(MembershipEvents), nameof(CallerFilter), "ConnectionGuard", "RocksStore", "NodeStore",
        "NodeSupervisor", "NodeService",
    }.ToFrozenSet(StringComparer.Ordinal);

    /// <summary>Returns the event of a log line, or <see langword="null"/>.</summary>
    public static EventDraft? Find(EventLine line) => line.Category switch
    {
        nameof(MasterRegistry) => OfRegistry(line),
        nameof(Node) => OfNode(line),
        nameof(MembershipEvents) => OfMember(line),
        _ => OfProcess(line),
    };

    /// <summary>Returns the event of an operator's request.</summary>
    public static EventDraft Of(OperatorRequest request)
    {
        string by = request.Token is { } token ? $"requested with the token {token}" : "requested without a token";
        return request.Action switch
        {
            OperatorAction.StepDown => new("step-down", EventLevel.Info, $"{request.Node} stepped down", by),
            OperatorAction.Maintenance when request.Duration == TimeSpan.Zero =>
                new("maintenance", EventLevel.Info, $"The maintenance of {request.Node} has ended", by),
            OperatorAction.Maintenance =>
                new("maintenance", EventLevel.Info, $"{request.Node} is in maintenance for up to {Period(request.Duration)}", by),
            OperatorAction.ForceElection =>
                new("forced-election", EventLevel.Bad, $"{request.Node} was forced to be the primary", $"{by}; acknowledged writes may be lost"),
            _ => new(Backup, EventLevel.Info, $"{request.Node} sent a backup", by),
        };
    }

    private static EventDraft? OfRegistry(EventLine line) => line.Id switch
    {
        100 => OfView(line.Find("Former") as MasterView, (MasterView)line.Find("View")!, line["Reason"]),
        101 => new(Registry, EventLevel.Bad, "No masters can be elected", line["Reason"]),
        102 => new(Registry, EventLevel.Warning, $"The registry waits for {line.NameOf("Missing")}", "its storage has lost the view of the masters"),
        103 => new(Registry, EventLevel.Warning, "The registry's storage fails, so no failover is possible", line["Reason"]),
        105 => new(Registry, EventLevel.Good, "The registry's storage works again"),
        _ => null,
    };

    // A secondary that becomes the primary logs it too, and knows how long writes waited.
    private static EventDraft? OfView(MasterView? former, MasterView view, string reason)
    {
        bool isNewHistory = former is not null && former.History != view.History;
        return former is null || isNewHistory || !former.InSyncSet.Contains(view.Primary)
                ? new("elected", isNewHistory ? EventLevel.Bad : EventLevel.Good, $"{view.Primary.Name} is the primary", reason)
            : view.IsContested && !former.IsContested ? new("contested", EventLevel.Bad, "Writes are refused because of two histories", reason)
            : view.Primary == former.Primary && former.OtherInSync && !view.OtherInSync && reason != MasterRegistry.DroppedByPrimary
                ? IsOutOfSync(former.Other!.Name, reason, view.Epoch)
            : null;
    }

    private static EventDraft? OfNode(EventLine line) => line.Id switch
    {
        7 => new(
            "sync", EventLevel.Info, $"{line.Recorder} syncs from {line.NameOf("Primary")}",
            line.Find("Kind") is SyncKind.Full ? "it needs all data" : "it needs only the latest changes"),
        12 => new("contested", EventLevel.Bad, $"{line.Recorder} has another history than the masters", "an operator has to force an election"),
        16 => new("no-masters", EventLevel.Bad, "Writes are refused", line["Reason"])
        {
            SharedId = $"no-masters-{line["Epoch"]}",
            IsSeenByAll = true,
            Node = line["Primary"],
        },
        21 => new(
            "took-over", EventLevel.Warning, $"{line.Recorder} took over from {line["Former"]}",
            $"{line["Former"]} stopped answering; writes waited up to {Period((TimeSpan)line.Find("Waited")!)}"),
        22 => new("handed-over", EventLevel.Info, $"{line["Former"]} handed the primary role to {line.Recorder}"),
        23 => IsOutOfSync(line.NameOf("Peer"), line["Reason"], line.Find("Epoch")),
        24 => new(
            "in-sync", EventLevel.Good, $"{line.Recorder} is in sync",
            $"it received {Entries(line.Find("Entries"))} in {Period((TimeSpan)line.Find("Duration")!)}"),
        25 => new(
            "lost-writes", EventLevel.Bad, $"Acknowledged writes were lost, and {line.Recorder} keeps them",
            $"the primary {line["Primary"]} does not have the log through {line["Applied"]}"),
        26 => new(
            "lost-writes", EventLevel.Warning, $"{line.Recorder} drops writes from {line["First"]} to {line["Last"]}, which may have been acknowledged",
            $"the primary {line["Primary"]} lacks some or all; this is normal after a power loss, and a loss if its disk was restored"),
        30 => new(Disk, EventLevel.Warning, $"{line.Recorder} repairs its data with what the other nodes have", "no whole master is left"),
        31 => new(Disk, EventLevel.Good, $"{line.Recorder} has repaired its data", "nothing is missing"),
        32 => new(Disk, EventLevel.Bad, $"{line.Recorder} has repaired a part of its data", $"it lacks {line["Lost"]}"),
        41 => new("not-whole", EventLevel.Bad, $"The data of {line.Recorder} is not whole", line["Difference"]),
        42 => new("differs", EventLevel.Bad, $"The data of {line.Recorder} differs from that of {line["Primary"]}", "both check theirs now"),
        43 => new("store-given-up", EventLevel.Warning, $"{line.Recorder} starts again without its data", $"that of {line["Master"]} is whole"),
        50 => new(
            Relay, EventLevel.Warning, $"{line.Recorder} does not reach the primary {line["Primary"]}",
            $"it calls the primary through {line["Relay"]}"),
        51 => new(Relay, EventLevel.Good, $"{line.Recorder} calls the primary directly again"),
        60 => new(Quota, EventLevel.Bad, "Writes are refused at a limit of the store", line["Reason"]),
        61 => new(Quota, EventLevel.Good, "The store has room for all writes again"),
        _ => null,
    };

    private static EventDraft? OfMember(EventLine line)
    {
        (string kind, EventLevel level, string text, string? detail) = line.Id switch
        {
            MembershipEvents.Joined => ("joined", EventLevel.Good, "joined the cluster", null),
            MembershipEvents.Left => ("left", EventLevel.Info, "leaves the cluster", "it stops in an orderly way"),
            _ => ("lost", EventLevel.Bad, "is lost", (string?)"it stopped answering"),
        };
        string id = line.Id == MembershipEvents.Joined ? "joined" : "ended";
        return new(kind, level, $"{line["Node"]} {text}", detail) { SharedId = $"{id}-{line["Silo"]}", IsSeenByAll = true, Node = line["Node"] };
    }

    private static EventDraft? OfProcess(EventLine line) => line.Id switch
    {
        3 => new(Disk, EventLevel.Bad, $"{line.Recorder} can no longer use its store", line.Exception?.GetBaseException().Message),
        1100 => new(Refused, EventLevel.Warning, $"{line.Recorder} refused a connection from {line["Address"]}", $"it {line["Reason"]}"),
        2050 => new(Refused, EventLevel.Warning, $"{line.Recorder} refused a call of a gateway", $"gateways may not call {line["Call"]}"),
        3001 => new("failed", EventLevel.Bad, $"{line.Recorder} has failed and starts again", line["Reason"]),
        3010 => new(
            Disk, EventLevel.Bad, $"{line.Recorder} found its data damaged and goes on with an empty store",
            $"{line["Reason"]}; it is kept in {line["Folder"]}"),
        3020 => new(Refused, EventLevel.Warning, $"{line.Recorder} may not join the cluster", line["Reason"]),
        _ => null,
    };

    private static EventDraft IsOutOfSync(string master, string reason, object? epoch) =>
        new(OutOfSync, EventLevel.Warning, $"{master} is no longer in sync", reason) { SharedId = $"{OutOfSync}-{epoch}", Node = master };

    private static string Entries(object? count) => count is 1L ? "1 entry" : string.Create(CultureInfo.InvariantCulture, $"{count:N0} entries");

    private static string Period(TimeSpan time)
    {
        (double number, string format) = time switch
        {
            { TotalSeconds: < 10 } => (time.TotalSeconds, "0.0 's'"),
            { TotalMinutes: < 2 } => (time.TotalSeconds, "0 's'"),
            { TotalHours: < 2 } => (time.TotalMinutes, "0 'min'"),
            _ => (time.TotalHours, "0 'h'"),
        };
        return number.ToString(format, CultureInfo.InvariantCulture);
    }
}
