using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Operating;

/// <summary>Formats the state of a cluster.</summary>
internal static class ClusterText
{
    /// <summary>Describes the masters, without a final period.</summary>
    public static string Masters(ClusterState state) =>
        state.Masters switch
        {
            null => "there are no masters yet, the first request elects them",
            { Secondary: { } other } masters => $"{masters.Primary} is the primary, {other} the secondary",
            { Learner: { } other } masters => $"{masters.Primary} is the primary, {other} is syncing",
            var masters => $"{masters.Primary} is the primary and the only master",
        };

    /// <summary>Writes a sentence or, as JSON, the new state of the cluster.</summary>
    public static async Task<int> PrintAsync(Terminal terminal, OutputKind output, string sentence, ClusterState state)
    {
        await terminal.Text.WriteLineAsync(output == OutputKind.Json ? Json(state) : sentence);
        return ExitCode.Success;
    }

    /// <summary>Returns a heading and a table with aligned columns.</summary>
    public static string Table(ClusterState state)
    {
        string[] names = ["NODE", "ROLE", "STATE", "BEHIND", "KEYS", "LOG", "VERSION", "ADDRESS"];
        string[][] rows = [names, .. NodeRow.Of(state).Select(Cells)];
        int[] widths = [.. names.Select((_, column) => rows.Max(row => row[column].Length))];
        return string.Join('\n', Heading(state).Concat(rows.Select(Align)));

        string Align(string[] row) =>
            string.Join("  ", row.Select((cell, column) => cell.PadRight(widths[column]))).TrimEnd();
    }

    /// <summary>Returns tab-separated lines with the columns that docs/cli.md lists.</summary>
    public static string Plain(ClusterState state) =>
        string.Join(
            '\n',
            NodeRow
                .Of(state)
                .Select(static row =>
                    string.Join(
                        '\t',
                        row.Name,
                        row.Role,
                        row.State,
                        Bare(row.Behind),
                        Bare(row.Node is { IsReachable: true } node ? node.Keys : null),
                        row.Last,
                        row.Node?.Version,
                        row.Node?.Url,
                        row.Missing?.Since is { } since ? EntryJson.Timestamp(since) : ""
                    )
                )
        );

    /// <summary>Returns the members of the API with some computed ones.</summary>
    public static string Json(ClusterState state) =>
        CliJson.Line(
            new ClusterOutput(
                state.Masters,
                NodeRow
                    .Of(state)
                    .Where(static row => row.Node is not null)
                    .Select(static row => OutputOf(row, row.Node!)),
                state.WritesRefused,
                state.WritesRefusedBecause,
                state.IsRegistryReachable,
                FailoverPossible: state.NoFailoverBecause is null,
                state.NoFailoverBecause,
                state.Warnings
            )
        );

    private static NodeOutput OutputOf(NodeRow row, NodeState node) =>
        new(
            row.Name,
            row.Role,
            row.State,
            node.IsReachable,
            node.Keys,
            node.Applied,
            node.Last,
            node.Epoch,
            node.Url,
            node.Version,
            row.Behind,
            row.Synced is { } synced ? Math.Round(synced, 3) : null
        );

    private static string[] Cells(NodeRow row)
    {
        NodeState? node = row.Node is { IsReachable: true } ? row.Node : null;
        return
        [
            row.Name,
            row.Role,
            StateText(row),
            Number(row.Behind),
            Number(node?.Keys),
            row.Last ?? "-",
            node?.Version ?? "-",
            row.Node?.Url ?? "-",
        ];
    }

    private static IEnumerable<string> Heading(ClusterState state)
    {
        string epoch = state.Masters is { } masters ? $", epoch {masters.Epoch}" : "";
        yield return state switch
        {
            { WritesRefusedBecause: { } because } => $"Writes are refused{epoch}: {because}.",
            { Masters: null } => "There are no masters yet. The first request elects them.",
            _ => $"Writes are taken{epoch}.",
        };
        if (state is { NoFailoverBecause: { } reason, Masters: not null } && reason != state.WritesRefusedBecause)
        {
            yield return $"No failover is possible: {reason}.";
        }
    }

    private static string StateText(NodeRow row) =>
        row switch
        {
            { Missing: { } missing } => missing.StateText(),
            { State: "silent" } => "does not answer",
            { State: "syncing", Synced: { } synced } => string.Create(
                CultureInfo.InvariantCulture,
                $"syncing, has {Math.Floor(synced * 100):F0} % of the keys"
            ),
            _ => row.State,
        };

    private static string Number(long? number) => number?.ToString("N0", CultureInfo.InvariantCulture) ?? "-";

    private static string? Bare(long? number) => number?.ToString(CultureInfo.InvariantCulture);
}
