using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Changes or removes the expiry of a key.</summary>
internal sealed class TouchCommand : ClusterCommand
{
    private readonly Argument<string> _key = EntryOptions.Key();
    private readonly DatabaseOption _database = new();
    private readonly Option<string> _ttl = new("--ttl")
    {
        Description = "Delete the key after this time: seconds, or a number with s, m, h or d. Use none to keep it.",
        HelpName = "TIME|none",
        Required = true,
    };

    private readonly Option<string?> _ifVersion = EntryOptions.IfVersion();

    public TouchCommand(SharedOptions shared)
        : base(
            "touch",
            "Change the expiry of a key. Exit code 1: the key does not exist.",
            shared,
            "diststore touch sessions/ann --ttl 30m",
            "diststore touch sessions/ann --ttl none"
        )
    {
        AddParameters(_key, _ttl, _ifVersion, _database);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string key = _database.ToStored(parsed, parsed.GetRequiredValue(_key));
        string ttl = parsed.GetRequiredValue(_ttl);
        Expiry expiry = ttl == "none" ? Expiry.Never : Expiry.After(Durations.Parse(ttl));
        var options = new WriteOptions { Condition = WriteConditions.Of(ifAbsent: false, parsed.GetValue(_ifVersion)) };
        WriteResult result = await client.TouchAsync(key, expiry, options, cancellationToken);
        return await PrintWriteAsync(parsed, key, result);
    }
}
