using System.CommandLine;
using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

internal sealed class KeysCommand : ClusterCommand
{
    private readonly Argument<string?> _prefix = new("prefix")
    {
        Description = @"Only keys that begin with this. With a *, it is a pattern of Redis; \* is the character.",
        HelpName = "PREFIX",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<bool> _values = new("--values") { Description = "Include the values." };
    private readonly Option<bool> _count = new("--count") { Description = "Print only the number of keys." };
    private readonly Option<bool> _nulSeparated = new("--null", "-0")
    {
        Description = "End each key with NUL and do not escape it, for xargs -0.",
    };

    private readonly DatabaseOption _database = new();
    private readonly MaxStaleOption _maxStale = new();

    public KeysCommand(SharedOptions shared)
        : base(
            "keys",
            "List keys in the order of their UTF-8 bytes. Control characters and backslashes are escaped.",
            shared,
            "diststore keys",
            "diststore keys images/",
            "diststore keys 'bull:*:wait' --db 1",
            "diststore keys sessions/ --count",
            "diststore keys old/ -0 | xargs -0 -r -n 1 diststore delete --"
        )
    {
        AddParameters(_prefix, _values, _count, _nulSeparated, _maxStale, _database);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string wanted = parsed.GetValue(_prefix) ?? "";
        bool isPattern = HasUnescapedStar(wanted);
        KeySelection selection = _database.Select(parsed, PrefixOf(wanted));
        TimeSpan? maxStale = _maxStale.TimeOf(parsed);
        var options = new ListOptions
        {
            Match = isPattern ? _database.ToStored(parsed, wanted) : null,
            Consistency = maxStale is null ? Consistency.Strong : Consistency.Bounded,
            MaxStale = maxStale,
        };
        int databasePrefixLength = _database.ToStored(parsed, "").Length;
        bool isNulSeparated = parsed.GetValue(_nulSeparated);
        OutputKind output = OutputOf(parsed);
        CheckOptions(parsed);
        IAsyncEnumerable<EntryInfo> infos = client
            .ListAsync(selection.Prefix, options, cancellationToken)
            .Where(info => selection.Includes(info.Key));
        if (parsed.GetValue(_count))
        {
            KeyCount count =
                isPattern || maxStale is not null
                    ? await infos.AggregateAsync(new KeyCount(0, 0), Add, cancellationToken)
                    : await selection.CountAsync(client, cancellationToken);
            string table = $"{count.Keys:N0} keys, {count.Bytes:N0} bytes of values without large collections";
            return await PrintAsync(parsed, count, $"{count.Keys}", table);
        }

        if (output == OutputKind.Table && !isNulSeparated)
        {
            await Terminal.Text.WriteLineAsync(
                $"{"LENGTH", 13}  {"TYPE", -6}  {"VERSION", -12}  {"EXPIRES", -20}  KEY"
            );
        }

        if (parsed.GetValue(_values))
        {
            await foreach (
                DiststoreEntry entry in client.ListEntriesAsync(selection.Prefix, options, cancellationToken)
            )
            {
                if (selection.Includes(entry.Key))
                {
                    await Terminal.Text.WriteLineAsync(Line(AsInDatabase(entry.Info), entry, output));
                }
            }

            return ExitCode.Success;
        }

        bool isEmpty = true;
        await foreach (EntryInfo info in infos.Select(AsInDatabase))
        {
            isEmpty = false;
            if (isNulSeparated)
            {
                string key = Terminal.IsOutputTerminal ? EscapedText.ForTerminal(info.Key) : info.Key;
                await Terminal.Text.WriteAsync($"{key}\0");
            }
            else
            {
                await Terminal.Text.WriteLineAsync(Line(info, output));
            }
        }

        if (isEmpty && !isPattern && wanted.AsSpan().ContainsAny('?', '['))
        {
            Terminal.Report("no key begins with this text. Without a *, it is a prefix and not a pattern");
        }

        return ExitCode.Success;

        EntryInfo AsInDatabase(EntryInfo info) => info with { Key = info.Key[databasePrefixLength..] };
    }

    private void CheckOptions(ParseResult parsed)
    {
        Option<bool>[] exclusiveOptions = [_values, _count, _nulSeparated];
        if (exclusiveOptions.Count(option => parsed.GetValue(option)) > 1)
        {
            throw new UsageException("--values, --count and --null cannot be combined");
        }

        if (OutputOf(parsed) == OutputKind.Json && parsed.GetValue(_nulSeparated))
        {
            throw new UsageException("--null cannot be combined with JSON");
        }
    }

    private static bool HasUnescapedStar(string text) => text.Replace(@"\*", "").Contains('*');

    // Returns the text with which all wanted keys begin. In a pattern, it ends before the first special character.
    private static string PrefixOf(string wanted)
    {
        if (!HasUnescapedStar(wanted))
        {
            return wanted.Replace(@"\*", "*");
        }

        int firstSpecial = wanted.AsSpan().IndexOfAny(@"*?[\");
        return wanted[..firstSpecial];
    }

    private static KeyCount Add(KeyCount count, EntryInfo info) => new(count.Keys + 1, count.Bytes + (info.Size ?? 0));

    private static string Line(EntryInfo info, OutputKind output) =>
        output switch
        {
            OutputKind.Json => EntryJson.Line(info),
            OutputKind.Plain => EscapedText.Of(info.Key),
            _ => TableRow(info),
        };

    private static string TableRow(EntryInfo info)
    {
        CollectionInfo? collection = CollectionInfo.Of(info);
        string? length = (collection?.Length ?? info.Size)?.ToString("N0", CultureInfo.InvariantCulture);
        string? version = info.Version?.ToString();
        string? expiry = info.ExpiresAt?.UtcDateTime.ToString("yyyy-MM-dd HH:mm:ss'Z'", CultureInfo.InvariantCulture);
        string type = collection?.Type ?? "string";
        return $"{length, 13}  {type, -6}  {version, -12}  {expiry, -20}  {EscapedText.Of(info.Key)}";
    }

    private static string Line(EntryInfo info, DiststoreEntry entry, OutputKind output) =>
        output switch
        {
            OutputKind.Json => EntryJson.Line(json => EntryJson.Write(json, info, entry)),
            OutputKind.Plain => $"{EscapedText.Of(info.Key)}\t{EscapedText.Of(entry.Value.Span)}",
            _ => $"{TableRow(info)}  {EscapedText.Of(entry.Value.Span, EscapedText.ShownCharacters)}",
        };
}
