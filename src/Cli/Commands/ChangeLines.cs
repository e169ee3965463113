using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Formats changes as lines.</summary>
internal static class ChangeLines
{
    public static string Of(Change change, OutputKind output)
    {
        string key = EscapedText.Of(change.Key);
        return output switch
        {
            OutputKind.Json => Json(change),
            OutputKind.Plain => $"{change.Id}\t{Kind(change)}\t{change.Version}\t{key}" + Value("\t", int.MaxValue),
            _ => $"{Kind(change), -6}  {change.Version?.ToString(), -12}  {key}"
                + Value("  ", EscapedText.ShownCharacters),
        };

        string Value(string separator, int max) =>
            change.Entry is { } entry ? separator + EscapedText.Of(entry.Value.Span, max) : "";
    }

    private static string Kind(Change change) => change.Kind == ChangeKind.Delete ? "delete" : "put";

    private static string Json(Change change) =>
        EntryJson.Line(json =>
        {
            json.WriteString("id", change.Id);
            json.WriteString("kind", Kind(change));
            if (change.Info is { } info)
            {
                ReadOnlySpan<byte> value = change.Entry is { } entry ? entry.Value.Span : default;
                EntryJson.Write(json, info, value, hasValue: change.Entry is not null, withVersion: true);
            }
            else
            {
                json.WriteString("key", change.Key);
                json.WriteString("version", change.Version?.ToString());
            }
        });
}
