using System.CommandLine;
using System.Text;
using System.Text.Json;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Prints a value.</summary>
internal sealed class GetCommand : ClusterCommand
{
    private const int BufferBytes = 64 * 1024;

    private readonly Argument<string> _key = EntryOptions.Key();
    private readonly DatabaseOption _database = new();
    private readonly MaxStaleOption _maxStale = new();
    private readonly Option<bool> _strong = new("--strong")
    {
        Description = "Read the newest value. Without it, the value can be up to a second old by default.",
    };

    public GetCommand(SharedOptions shared)
        : base(
            "get",
            "Print the value of a key, or each element of a Redis collection. Exit code 1: the key does not exist.",
            shared,
            "diststore get greeting",
            "diststore get images/logo.png > logo.png",
            "diststore get --strong greeting -o json"
        )
    {
        AddParameters(_key, _strong, _maxStale, _database);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string key = _database.ToStored(parsed, parsed.GetRequiredValue(_key));
        TimeSpan? maxStale = _maxStale.TimeOf(parsed);
        if (maxStale is not null && parsed.GetValue(_strong))
        {
            throw new UsageException("--strong and --max-stale cannot be combined");
        }

        ReadOptions options = parsed.GetValue(_strong) ? ReadOptions.Strong : new() { MaxStale = maxStale };
        bool isJson = OutputOf(parsed) == OutputKind.Json;
        try
        {
            if (await TryPrintValueAsync(client, key, options, isJson, cancellationToken) is { } code)
            {
                return code;
            }
        }
        catch (DiststoreException exception) when (exception.Problem == DiststoreProblem.PagedKey)
        {
            // A large collection has no value.
        }

        await PrintElementsAsync(client, key, isJson, cancellationToken);
        return ExitCode.Success;
    }

    private static string TextOf(JsonElement part) =>
        part.ValueKind == JsonValueKind.String
            ? EscapedText.Of(part.GetString()!)
            : EscapedText.Of(part.GetProperty("base64").GetBytesFromBase64());

    private async Task PrintElementsAsync(
        DiststoreClient client,
        string key,
        bool isJson,
        CancellationToken cancellationToken
    )
    {
        long offset = 0;
        string? firstVersion = null;
        ElementsResponse page;
        do
        {
            page = await client.Listings.ReadElementsAsync(key, offset, cancellationToken);
            firstVersion ??= page.Version;
            offset += page.Elements.Length;
            foreach (JsonElement element in page.Elements)
            {
                await Terminal.Text.WriteLineAsync(
                    isJson ? element.GetRawText() : string.Join('\t', element.EnumerateArray().Select(TextOf))
                );
            }
        } while (offset < page.Length && page.Elements.Length > 0);

        if (page.Version != firstVersion)
        {
            Terminal.Report("the key has changed meanwhile, so elements can be missing or repeated");
        }
    }

    // Returns the exit code, or null if the key is a collection.
    private async Task<int?> TryPrintValueAsync(
        DiststoreClient client,
        string key,
        ReadOptions? options,
        bool isJson,
        CancellationToken cancellationToken
    )
    {
        if (isJson)
        {
            if (await client.GetAsync(key, options, cancellationToken) is not { } entry)
            {
                return NotFound(key);
            }

            if (CollectionInfo.Of(entry.Info) is not null)
            {
                return null;
            }

            await Terminal.Text.WriteLineAsync(EntryJson.Line(entry));
            return ExitCode.Success;
        }

        await using OpenedEntry? opened = await client.OpenReadAsync(key, range: null, options, cancellationToken);
        if (opened is null)
        {
            return NotFound(key);
        }

        if (CollectionInfo.Of(opened.Info) is not null)
        {
            return null;
        }

        // A terminal gets the value as text. Otherwise the value's author could control it.
        using var forTerminal = new MemoryStream();
        Stream output = Terminal.IsOutputTerminal ? forTerminal : Terminal.Output;
        byte[] buffer = new byte[BufferBytes];
        while (true)
        {
            int count = await ServerContent.ReadAsync(
                opened.Content,
                buffer,
                "the value is incomplete",
                cancellationToken
            );
            if (count == 0)
            {
                break;
            }

            await output.WriteAsync(buffer.AsMemory(0, count), cancellationToken);
        }

        if (Terminal.IsOutputTerminal)
        {
            await Terminal.Text.WriteLineAsync(EscapedText.ForTerminal(Encoding.UTF8.GetString(forTerminal.ToArray())));
        }

        return ExitCode.Success;
    }

    private int NotFound(string key)
    {
        Terminal.Report($"the key {EscapedText.Of(key)} does not exist");
        return ExitCode.Negative;
    }
}
