using System.CommandLine;
using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

internal sealed class IncrCommand : ClusterCommand
{
    private readonly Argument<string> _key = EntryOptions.Key();
    private readonly DatabaseOption _database = new();
    private readonly Argument<long> _by = new("by")
    {
        Description = "The number to add. Use a negative one to subtract.",
        HelpName = "BY",
        Arity = ArgumentArity.ZeroOrOne,
        DefaultValueFactory = static _ => 1,
    };

    private readonly Option<string?> _ttl = EntryOptions.TimeToLive("If the key is created, delete it after this time");

    public IncrCommand(SharedOptions shared)
        : base(
            "incr",
            "Add to an integer and print the result. A missing key counts as 0.",
            shared,
            "diststore incr visits",
            "diststore incr stock/apples -5",
            "diststore incr requests/ann --ttl 60"
        )
    {
        AddParameters(_key, _by, _ttl, _database);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string key = _database.ToStored(parsed, parsed.GetRequiredValue(_key));
        var options = new IncrementOptions
        {
            ExpiryIfCreated = parsed.GetValue(_ttl) is { } ttl ? Durations.Parse(ttl) : null,
        };
        IncrementResult result = await client.IncrementAsync(key, parsed.GetValue(_by), options, cancellationToken);
        if (result.Status != IncrementStatus.Incremented)
        {
            // Reads the value only to report a common cause of the failure: "echo 5 | diststore put" stores a line feed
            // after the number.
            DiststoreEntry? entry = await client.GetAsync(key, options: null, cancellationToken);
            string problem = IsIntegerWithLineFeed(entry)
                ? "is not an integer: it ends with a line feed, as written by echo"
                : "is not an integer, or the sum exceeds 64 bits";
            Terminal.Report($"{EscapedText.Of(key)} {problem}. Nothing was changed");
            return ExitCode.Refused;
        }

        var json = new IncrementOutput(key, result.Number, result.Version?.ToString());
        return await PrintAsync(parsed, json, $"{result.Number}");
    }

    private static bool IsIntegerWithLineFeed(DiststoreEntry? entry)
    {
        if (entry is null || !entry.Value.Span.EndsWith("\n"u8))
        {
            return false;
        }

        ReadOnlySpan<byte> text = entry.Value.Span.TrimEnd("\r\n"u8);
        return long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out _);
    }
}
