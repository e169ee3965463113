using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Client;
using Diststore.Server.Formats;

namespace Diststore.Cli.Operating;

/// <summary>Formats the state of a cluster.</summary>
internal static class ClusterText
{
    /// <summary>Describes the masters, without a final period.</summary>
    public static string DescribeMasters(ClusterState state) =>
        state.Masters switch
        {
            null => "there are no masters yet, the first request elects them",
            { Secondary: { } other } masters => $"{masters.Primary} is the primary, {other} the secondary",
            { Witness: { } witness, Learner: null } masters =>
                $"{masters.Primary} is the primary, {witness} the witness",
            { Learner: { } other } masters => $"{masters.Primary} is the primary, {other} is syncing",
            var masters => $"{masters.Primary} is the primary and the only master",
        };

    /// <summary>Returns a summary of the cluster, and an aligned table of its nodes and gateways.</summary>
    public static string Table(ClusterState state)
    {
        string[] columnTitles = ["NODE", "ROLE", "STATE", "BEHIND", "KEYS", "LOG", "VERSION", "ADDRESS"];
        string[][] rows =
        [
            columnTitles,
            .. NodeSummary.Of(state).Select(Cells),
            .. state.Gateways.Select(static gateway => Cells(gateway, none: "-")),
        ];
        return string.Join('\n', SummaryLines(state).Concat(Columns.Align(rows)).Concat(WhoHasLines(state)));
    }

    /// <summary>Returns tab-separated lines with the columns that docs/reference/cli.md lists.</summary>
    public static string Plain(ClusterState state)
    {
        var gateways = state.Gateways.Select(static gateway => string.Join('\t', [.. Cells(gateway, none: ""), ""]));
        return string.Join('\n', NodeSummary.Of(state).Select(PlainLine).Concat(gateways));
    }

    /// <summary>Returns the state for JSON: the properties that the API sends, and some computed ones.</summary>
    public static ClusterOutput Output(ClusterState state)
    {
        IEnumerable<NodeSummary> liveRows = NodeSummary.Of(state).Where(static row => row.Node is not null);
        return new ClusterOutput(
            state.Masters,
            liveRows.Select(static row => OutputOf(row, row.Node!)),
            state.Down,
            state.Gateways,
            state.WritesRefused,
            state.WritesRefusedBecause,
            state.IsRegistryReachable,
            FailoverPossible: state.NoFailoverBecause is null,
            state.NoFailoverBecause,
            state.Warnings
        );
    }

    private static string PlainLine(NodeSummary row)
    {
        long? keyCount = row.Node is { IsReachable: true } ? row.Node.Keys : null;
        string missingSince = (row.Missing ?? row.Down)?.Since is { } since ? Rfc3339.Format(since) : "";
        return string.Join(
            '\t',
            row.Name,
            row.Role,
            row.State,
            PlainNumber(row.Behind),
            PlainNumber(keyCount),
            row.LastLogPosition,
            row.Node?.Version,
            row.Node?.Url,
            missingSince
        );
    }

    private static NodeOutput OutputOf(NodeSummary row, NodeState node) =>
        new(
            row.Name,
            node.Role,
            row.State,
            node.IsReachable,
            node.Keys,
            node.Applied,
            node.Last,
            node.Epoch,
            node.Url,
            node.Version,
            row.Behind,
            row.SyncedFraction is { } synced ? Math.Round(synced, 3) : null,
            node.WhoHas
        );

    private static string[] Cells(NodeSummary row)
    {
        // A node that does not answer has no key count and no version to show. Its URL is shown nevertheless.
        NodeState? node = row.Node is { IsReachable: true } ? row.Node : null;
        return
        [
            row.Name,
            row.Role,
            StateText(row),
            TableNumber(row.Behind),
            TableNumber(node?.Keys),
            row.LastLogPosition ?? "-",
            node?.Version ?? "-",
            row.Node?.Url ?? "-",
        ];
    }

    private static string[] Cells(GatewayState gateway, string none) =>
        [gateway.Name, "gateway", gateway.IsReady ? "up" : "not-ready", none, none, none, gateway.Version, gateway.Url];

    private static IEnumerable<string> SummaryLines(ClusterState state)
    {
        string epoch = state.Masters is { } masters ? $", epoch {masters.Epoch}" : "";
        yield return state switch
        {
            { WritesRefusedBecause: { } because } => $"Writes are refused{epoch}: {because}.",
            { Masters: null } => "There are no masters yet. The first request elects them.",
            _ => $"Writes are accepted{epoch}.",
        };

        // The line about the failover is left out if the first line has given the same reason already.
        string? noFailoverReason = state.NoFailoverBecause;
        if (state.Masters is not null && noFailoverReason is not null && noFailoverReason != state.WritesRefusedBecause)
        {
            yield return $"No failover is possible: {noFailoverReason}.";
        }

        if (state.Masters is { IsWritable: true, Witness: { } witness, FormerMaster: var former })
        {
            string recovery = former is null
                ? $"but only {state.Masters.Primary} has the older data"
                : $"from which {former} can recover if it keeps its disk";
            yield return $"Each write is on two disks: {witness} is the witness, {recovery}.";
        }
        else if (state.Masters is { IsWritable: true, Secondary: null })
        {
            yield return "Writes are on one disk.";
        }
    }

    private static IEnumerable<string> WhoHasLines(ClusterState state)
    {
        foreach (
            var nodes in state.Nodes.Where(static node => node.WhoHas is not null).GroupBy(static node => node.WhoHas)
        )
        {
            string names = string.Join(", ", nodes.Select(static node => node.Name));
            yield return nodes.Key == "unanswered"
                ? $"Asking the primary for keys, because no answers arrive by UDP: {names}."
                : $"Asking for keys by {nodes.Key}: {names}.";
        }
    }

    private static string StateText(NodeSummary row) =>
        row switch
        {
            { Missing: { } missing } => missing.StateText(),
            { Down.Since: { } since } => $"down since {Rfc3339.Format(since)}",
            { State: "silent" } => "does not answer",
            { State: "syncing", SyncedFraction: { } synced } =>
                $"syncing, has {Math.Floor(synced * 100):F0} % of the keys",
            _ => row.State,
        };

    private static string TableNumber(long? number) => number?.ToString("N0", CultureInfo.InvariantCulture) ?? "-";

    private static string? PlainNumber(long? number) => number?.ToString(CultureInfo.InvariantCulture);
}
