using System.Globalization;
using System.Text.Json;
using Diststore.Client;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace Diststore.Cli;

/// <summary>Formats the state of a cluster.</summary>
internal static class ClusterText
{
    /// <summary>The width of a table in a file, so that lines are not wrapped.</summary>
    public const int FileColumns = 1_000;

    /// <summary>Describes the masters, without a final period.</summary>
    public static string Masters(ClusterState state) => state.Masters switch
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

    /// <summary>Writes a table to a console.</summary>
    public static void Write(IAnsiConsole console, bool isTerminal, ClusterState state)
    {
        if (!isTerminal)
        {
            console.Profile.Width = FileColumns;
        }

        console.Write(Table(state));
    }

    /// <summary>Returns the table.</summary>
    public static IRenderable Table(ClusterState state)
    {
        Table table = ActivityText.Table("NODE", "ROLE", "STATE", "BEHIND", "KEYS", "LOG", "VERSION", "ADDRESS");
        foreach (NodeRow row in NodeRow.Of(state))
        {
            NodeState? node = row.Node is { IsReachable: true } ? row.Node : null;
            table.AddRow(
                new Text(row.Name),
                new Text(row.Role),
                new Text(StateText(row), row.State == "up" ? Style.Plain : new Style(row.State is "syncing" or "maintenance" ? Color.Yellow : Color.Red)),
                new Text(Number(row.Behind)),
                new Text(Number(node?.Keys)),
                new Text(row.Last ?? "-"),
                new Text(node?.Version ?? "-"),
                new Text(row.Node?.Url ?? "-"));
        }

        return new Rows([.. Heading(state), table]);
    }

    /// <summary>Returns tab-separated lines with the columns that docs/cli.md lists.</summary>
    public static string Plain(ClusterState state) => string.Join('\n', NodeRow.Of(state).Select(static row => string.Join(
        '\t',
        row.Name,
        row.Role,
        row.State,
        Bare(row.Behind),
        Bare(row.Node is { IsReachable: true } node ? node.Keys : null),
        row.Last,
        row.Node?.Version,
        row.Node?.Url,
        row.Missing?.Since is { } since ? EntryJson.Timestamp(since) : "")));

    /// <summary>Returns the members of the API with some computed ones.</summary>
    public static string Json(ClusterState state) => EntryJson.Line(json =>
    {
        if (state.Masters is { } masters)
        {
            Write(json, masters);
        }
        else
        {
            json.WriteNull("masters");
        }

        json.WriteStartArray("nodes");
        foreach (NodeRow row in NodeRow.Of(state).Where(static row => row.Node is not null))
        {
            Write(json, row, row.Node!);
        }

        json.WriteEndArray();
        json.WriteString("writesRefused", state.WritesRefused);
        json.WriteString("writesRefusedBecause", state.WritesRefusedBecause);
        json.WriteBoolean("registryReachable", state.IsRegistryReachable);
        json.WriteBoolean("failoverPossible", state.NoFailoverBecause is null);
        json.WriteString("noFailoverBecause", state.NoFailoverBecause);
        EntryJson.WriteTexts(json, "warnings", state.Warnings);
    });

    private static void Write(Utf8JsonWriter json, MastersState masters)
    {
        json.WriteStartObject("masters");
        json.WriteNumber("number", masters.Number);
        json.WriteNumber("epoch", masters.Epoch);
        json.WriteString("primary", masters.Primary);
        json.WriteString("secondary", masters.Secondary);
        json.WriteString("learner", masters.Learner);
        EntryJson.WriteTexts(json, "inSync", masters.InSync);
        json.WriteBoolean("writable", masters.IsWritable);
        json.WriteStartArray("missing");
        foreach (MissingNode missing in masters.Missing)
        {
            json.WriteStartObject();
            json.WriteString("name", missing.Name);
            json.WriteString("since", missing.Since is { } since ? EntryJson.Timestamp(since) : null);
            json.WriteBoolean("maintenance", missing.IsInMaintenance);
            json.WriteEndObject();
        }

        json.WriteEndArray();
        json.WriteEndObject();
    }

    private static void Write(Utf8JsonWriter json, NodeRow row, NodeState node)
    {
        json.WriteStartObject();
        json.WriteString("name", row.Name);
        json.WriteString("role", row.Role);
        json.WriteString("state", row.State);
        json.WriteBoolean("reachable", node.IsReachable);
        json.WriteNumber("keys", node.Keys);
        json.WriteString("applied", node.Applied);
        json.WriteString("last", node.Last);
        json.WriteNumber("epoch", node.Epoch);
        json.WriteString("url", node.Url);
        json.WriteString("version", node.Version);
        if (row.Behind is { } behind)
        {
            json.WriteNumber("behind", behind);
        }

        if (row.Synced is { } synced)
        {
            json.WriteNumber("synced", Math.Round(synced, 3));
        }

        json.WriteEndObject();
    }

    private static IEnumerable<Text> Heading(ClusterState state)
    {
        string epoch = state.Masters is { } masters ? $", epoch {masters.Epoch}" : "";
        yield return state switch
        {
            { WritesRefusedBecause: { } because } => new Text($"Writes are refused{epoch}: {because}.", new Style(Color.Red)),
            { Masters: null } => new Text("There are no masters yet. The first request elects them.", new Style(Color.Yellow)),
            _ => new Text($"Writes are taken{epoch}."),
        };
        if (state is { NoFailoverBecause: { } reason, Masters: not null } && reason != state.WritesRefusedBecause)
        {
            yield return new Text($"No failover is possible: {reason}.", new Style(Color.Yellow));
        }
    }

    private static string StateText(NodeRow row) => row switch
    {
        { Missing: { } missing } => missing.StateText(),
        { State: "silent" } => "does not answer",
        { State: "syncing", Synced: { } synced } =>
            string.Create(CultureInfo.InvariantCulture, $"syncing, has {Math.Floor(synced * 100):F0} % of the keys"),
        _ => row.State,
    };

    private static string Number(long? number) => number?.ToString("N0", CultureInfo.InvariantCulture) ?? "-";

    private static string? Bare(long? number) => number?.ToString(CultureInfo.InvariantCulture);
}
