using System.Globalization;
using System.Text.Json;
using Diststore.Client;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace Diststore.Cli;

/// <summary>Formats the activity of a cluster.</summary>
internal static class ActivityText
{
    /// <summary>Returns a console for tables. Lines of a file are not wrapped.</summary>
    public static IAnsiConsole ConsoleOf(Terminal terminal)
    {
        IAnsiConsole console = terminal.Screen;
        if (!terminal.IsOutputTerminal)
        {
            console.Profile.Width = ClusterText.FileColumns;
        }

        return console;
    }

    /// <summary>Returns an empty table.</summary>
    public static Table Table(params ReadOnlySpan<string> headings)
    {
        var table = new Table { Border = TableBorder.None };
        foreach (string heading in headings)
        {
            table.AddColumn(new TableColumn(new Text(heading)) { Padding = new Padding(0, 0, 2, 0), NoWrap = true });
        }

        return table;
    }

    /// <summary>Adds a row of plain text.</summary>
    public static void AddRow(Table table, params string[] cells) => table.AddRow([.. cells.Select(static cell => new Text(cell))]);

    /// <summary>Returns the processes and the clients as tables.</summary>
    public static IRenderable Top(TopState state)
    {
        Table processes = Table(
            "NAME", "KIND", "READS/S", "HITS", "WRITES/S", "ERRORS/S", "TRAFFIC/S", "READ P99", "WRITE P99", "FSYNC P99", "DISK FREE", "CONNECTIONS",
            "STATE");
        foreach (JsonElement process in state.Activity.RequiredArray("processes"))
        {
            double reads = process.Fraction("readsPerSecond") ?? 0;
            AddRow(
                processes,
                process.RequiredText("name"),
                process.RequiredText("kind"),
                Number(reads),
                reads > 0 ? $"{Number(100 * (process.Fraction("hitsPerSecond") ?? 0) / reads)} %" : "-",
                Number(process.Fraction("writesPerSecond")),
                Number(process.Fraction("errorsPerSecond")),
                Traffic(process),
                Milliseconds(process.Fraction("readP99Ms")),
                Milliseconds(process.Fraction("writeP99Ms")),
                Milliseconds(DiskOf(process)?.Fraction("fsyncP99Ms")),
                DiskOf(process)?.Fraction("freeBytes") is { } free ? Bytes.Text((long)free) : "-",
                Number(process.Fraction("connections")),
                StateOf(process));
        }

        Table clients = Table("CLIENT", "ADDRESS", "AT", "READS/S", "WRITES/S", "TRAFFIC/S");
        foreach (JsonElement client in state.Clients.EnumerateArray())
        {
            AddRow(
                clients,
                EscapedText.Of(client.Text("token") ?? "-"),
                EscapedText.Of(client.RequiredText("address")),
                client.RequiredText("process"),
                Number(client.Fraction("readsPerSecond")),
                Number(client.Fraction("writesPerSecond")),
                Traffic(client));
        }

        return new Rows(processes, new Text(""), clients);
    }

    /// <summary>Returns tab-separated lines with the columns that docs/cli.md lists.</summary>
    public static string Plain(TopState state) => string.Join('\n',
    [
        .. state.Activity.RequiredArray("processes").Select(static process => string.Join(
            '\t',
            process.RequiredText("kind"),
            process.RequiredText("name"),
            Bare(process.Fraction("readsPerSecond")),
            Bare(process.Fraction("hitsPerSecond")),
            Bare(process.Fraction("writesPerSecond")),
            Bare(process.Fraction("errorsPerSecond")),
            Bare(process.Fraction("bytesPerSecond")),
            Bare(process.Fraction("readP99Ms")),
            Bare(process.Fraction("writeP99Ms")),
            Bare(process.Fraction("connections")),
            process.Flag("reachable") ? "up" : "silent",
            Bare(process.Member("sync")?.Fraction("done")),
            Bare(DiskOf(process)?.Fraction("fsyncP99Ms")),
            Bare(DiskOf(process)?.Fraction("freeBytes")))),
        .. state.Clients.EnumerateArray().Select(static client => string.Join(
            '\t',
            "client",
            EscapedText.Of(client.Text("token") ?? ""),
            EscapedText.Of(client.RequiredText("address")),
            client.RequiredText("process"),
            Bare(client.Fraction("readsPerSecond")),
            Bare(client.Fraction("writesPerSecond")),
            Bare(client.Fraction("bytesPerSecond")))),
    ]);

    /// <summary>Writes all members of an object.</summary>
    public static void Copy(Utf8JsonWriter json, JsonElement from)
    {
        foreach (JsonProperty member in from.EnumerateObject())
        {
            member.WriteTo(json);
        }
    }

    /// <summary>Returns a number for people; small ones with a decimal.</summary>
    public static string Number(double? number) =>
        number?.ToString(Math.Abs(number.Value) < 10 ? "0.#" : "N0", CultureInfo.InvariantCulture) ?? "-";

    /// <summary>Returns a number for programs; nothing for null.</summary>
    public static string Bare(double? number) => number?.ToString(CultureInfo.InvariantCulture) ?? "";

    // Null for gateways.
    private static JsonElement? DiskOf(JsonElement process) =>
        process.Member("disk") is { ValueKind: JsonValueKind.Object } disk ? disk : null;

    private static string Traffic(JsonElement json) => Bytes.Text((long)(json.Fraction("bytesPerSecond") ?? 0));

    private static string Milliseconds(double? milliseconds) =>
        milliseconds is { } known ? string.Create(CultureInfo.InvariantCulture, $"{known:0.##} ms") : "-";

    private static string StateOf(JsonElement process)
    {
        if (!process.Flag("reachable"))
        {
            return "does not answer";
        }

        if (process.Member("sync") is not { ValueKind: JsonValueKind.Object } sync)
        {
            return "up";
        }

        string left = sync.Fraction("secondsLeft") is { } seconds ? $", {Number(seconds)} s left" : "";
        return $"syncing, {Math.Floor(100 * (sync.Fraction("done") ?? 0)).ToString(CultureInfo.InvariantCulture)} %{left}";
    }
}
