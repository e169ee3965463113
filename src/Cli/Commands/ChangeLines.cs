using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Formats changes as lines.</summary>
internal static class ChangeLines
{
    public static string Format(Change change, OutputKind output) =>
        output switch
        {
            OutputKind.Json => Json(change),
            OutputKind.Plain => Plain(change),
            _ => TableRow(change),
        };

    private static string Plain(Change change)
    {
        string line = $"{change.Id}\t{Kind(change)}\t{change.Version}\t{EscapedText.Of(change.Key)}";
        if (change.Entry is null)
        {
            return line;
        }

        return $"{line}\t{EscapedText.Of(change.Entry.Value.Span)}";
    }

    private static string TableRow(Change change)
    {
        string line = $"{Kind(change), -6}  {change.Version?.ToString(), -12}  {EscapedText.Of(change.Key)}";
        if (change.Entry is null)
        {
            return line;
        }

        return $"{line}  {EscapedText.Of(change.Entry.Value.Span, EscapedText.ShownCharacters)}";
    }

    private static string Kind(Change change) => change.Kind == ChangeKind.Delete ? "delete" : "put";

    private static string Json(Change change) =>
        EntryJson.Line(json =>
        {
            json.WriteString("id", change.Id);
            json.WriteString("kind", Kind(change));
            if (change.Info is { } info)
            {
                EntryJson.Write(json, info, change.Entry);
            }
            else
            {
                json.WriteString("key", change.Key);
                json.WriteString("version", change.Version?.ToString());
            }
        });
}
