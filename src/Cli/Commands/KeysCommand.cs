using System.CommandLine;
using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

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
    private readonly Option<bool> _nulSeparated = new("--null", "-0")
    {
        Description = "End each key with NUL and do not escape it, for xargs -0.",
    };

    public KeysCommand(SharedOptions shared)
        : base(
            "keys",
            "List keys in the order of their UTF-8 bytes. Control characters and backslashes are escaped.",
            shared,
            "diststore keys",
            "diststore keys images/",
            "diststore keys sessions/ --count",
            "diststore keys old/ -0 | xargs -0 -r -n 1 diststore delete --"
        )
    {
        AddParameters(_prefix, _values, _count, _nulSeparated);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string prefix = parsed.GetValue(_prefix) ?? "";
        bool isNulSeparated = parsed.GetValue(_nulSeparated);
        OutputKind output = OutputOf(parsed);
        Option<bool>[] exclusiveOptions = [_values, _count, _nulSeparated];
        if (exclusiveOptions.Count(option => parsed.GetValue(option)) > 1)
        {
            throw new UsageException("--values, --count and --null cannot be combined");
        }

        if (output == OutputKind.Json && isNulSeparated)
        {
            throw new UsageException("--null cannot be combined with JSON");
        }

        if (parsed.GetValue(_count))
        {
            KeyCount count = await client.CountAsync(prefix, options: null, cancellationToken);
            string table = $"{count.Keys:N0} keys, {count.Bytes:N0} bytes of values";
            return await PrintAsync(parsed, count, $"{count.Keys}", table);
        }

        if (output == OutputKind.Table && !isNulSeparated)
        {
            await Terminal.Text.WriteLineAsync($"{"BYTES", 13}  {"VERSION", -12}  {"EXPIRES", -20}  KEY");
        }

        if (parsed.GetValue(_values))
        {
            await foreach (DiststoreEntry entry in client.ListEntriesAsync(prefix, options: null, cancellationToken))
            {
                await Terminal.Text.WriteLineAsync(Line(entry, output));
            }

            return ExitCode.Success;
        }

        await foreach (EntryInfo info in client.ListAsync(prefix, options: null, cancellationToken))
        {
            if (isNulSeparated)
            {
                await Terminal.Text.WriteAsync($"{info.Key}\0");
            }
            else
            {
                await Terminal.Text.WriteLineAsync(Line(info, output));
            }
        }

        return ExitCode.Success;
    }

    private static string Line(EntryInfo info, OutputKind output) =>
        output switch
        {
            OutputKind.Json => EntryJson.Line(info),
            OutputKind.Plain => EscapedText.Of(info.Key),
            _ => TableRow(info),
        };

    private static string TableRow(EntryInfo info)
    {
        string? size = info.Size?.ToString("N0", CultureInfo.InvariantCulture);
        string? version = info.Version?.ToString();
        string? expiry = info.ExpiresAt?.UtcDateTime.ToString("yyyy-MM-dd HH:mm:ss'Z'", CultureInfo.InvariantCulture);
        return $"{size, 13}  {version, -12}  {expiry, -20}  {EscapedText.Of(info.Key)}";
    }

    private static string Line(DiststoreEntry entry, OutputKind output) =>
        output switch
        {
            OutputKind.Json => EntryJson.Line(entry),
            OutputKind.Plain => $"{EscapedText.Of(entry.Key)}\t{EscapedText.Of(entry.Value.Span)}",
            _ => $"{TableRow(entry.Info)}  {EscapedText.Of(entry.Value.Span, EscapedText.ShownCharacters)}",
        };
}
