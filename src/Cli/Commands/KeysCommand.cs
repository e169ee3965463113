using System.CommandLine;
using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Lists keys.</summary>
internal sealed class KeysCommand : ClusterCommand
{
    private readonly Argument<string?> _prefix = new("prefix")
    {
        Description = "Only keys that begin with this.",
        HelpName = "PREFIX",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<bool> _values = new("--values") { Description = "Include the values." };
    private readonly Option<bool> _count = new("--count") { Description = "Print only the number of keys." };
    private readonly Option<bool> _null = new("--null", "-0")
    {
        Description = "End each key with NUL and do not escape it, for xargs -0.",
    };

    public KeysCommand(SharedOptions shared, Terminal terminal)
        : base(
            "keys",
            "List keys in the order of their UTF-8 bytes. Control characters and backslashes are escaped.",
            shared,
            terminal,
            "diststore keys",
            "diststore keys images/",
            "diststore keys sessions/ --count",
            "diststore keys old/ -0 | xargs -0 -r -n 1 diststore delete --"
        )
    {
        AddParameters(_prefix, _values, _count, _null);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string prefix = parsed.GetValue(_prefix) ?? "";
        bool endsWithNull = parsed.GetValue(_null);
        OutputKind output = OutputOf(parsed);
        if (((Option<bool>[])[_values, _count, _null]).Count(option => parsed.GetValue(option)) > 1)
        {
            throw new UsageException("--values, --count and --null cannot be combined");
        }

        if (output == OutputKind.Json && endsWithNull)
        {
            throw new UsageException("--null cannot be combined with JSON");
        }

        if (parsed.GetValue(_count))
        {
            await Terminal.Text.WriteLineAsync(Line(await client.CountAsync(prefix, null, cancellationToken), output));
            return ExitCode.Success;
        }

        if (output == OutputKind.Table && !endsWithNull)
        {
            await Terminal.Text.WriteLineAsync($"{"BYTES", 13}  {"VERSION", -12}  {"EXPIRES", -20}  KEY");
        }

        if (parsed.GetValue(_values))
        {
            await foreach (DiststoreEntry entry in client.ListEntriesAsync(prefix, null, cancellationToken))
            {
                await Terminal.Text.WriteLineAsync(Line(entry, output));
            }

            return ExitCode.Success;
        }

        await foreach (EntryInfo info in client.ListAsync(prefix, null, cancellationToken))
        {
            await (
                endsWithNull
                    ? Terminal.Text.WriteAsync($"{info.Key}\0")
                    : Terminal.Text.WriteLineAsync(Line(info, output))
            );
        }

        return ExitCode.Success;
    }

    private static string Line(KeyCount count, OutputKind output) =>
        output switch
        {
            OutputKind.Json => CliJson.Line(count),
            OutputKind.Plain => $"{count.Keys}",
            _ => string.Create(CultureInfo.InvariantCulture, $"{count.Keys:N0} keys, {count.Bytes:N0} bytes of values"),
        };

    private static string Line(EntryInfo info, OutputKind output) =>
        output switch
        {
            OutputKind.Json => EntryJson.Line(info),
            OutputKind.Plain => EscapedText.Of(info.Key),
            _ => string.Create(
                CultureInfo.InvariantCulture,
                $"{info.Size, 13:N0}  {info.Version?.ToString(), -12}  {info.ExpiresAt?.UtcDateTime, -20:yyyy-MM-dd HH:mm:ss'Z'}  "
            ) + EscapedText.Of(info.Key),
        };

    private static string Line(DiststoreEntry entry, OutputKind output) =>
        output switch
        {
            OutputKind.Json => EntryJson.Line(entry),
            OutputKind.Plain => $"{EscapedText.Of(entry.Key)}\t{EscapedText.Of(entry.Value.Span, int.MaxValue)}",
            _ => $"{Line(entry.Info, output)}  {EscapedText.Of(entry.Value.Span, EscapedText.ShownCharacters)}",
        };
}
