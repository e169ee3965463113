using System.CommandLine;
using Diststore.Client;

namespace Diststore.Cli.Invocation;

/// <summary>The key or the prefix of <c>history</c> and <c>rollback</c>.</summary>
internal sealed class HistoryOptions
{
    public const string NotCovered =
        "only the keys in the setting History:Prefixes have a history; see 'diststore config'";

    public Argument<string?> Key { get; } =
        new("key")
        {
            Description = "The key.",
            HelpName = "KEY",
            Arity = ArgumentArity.ZeroOrOne,
        };

    public Option<string?> Prefix { get; } =
        new("--prefix") { Description = "All keys that begin with this, also deleted ones.", HelpName = "PREFIX" };

    /// <exception cref="UsageException">The command line has both or neither.</exception>
    public (string Text, bool IsKey) Select(ParseResult parsed) =>
        (parsed.GetValue(Key), parsed.GetValue(Prefix)) switch
        {
            ({ } key, null) => (key, true),
            (null, { } prefix) => (prefix, false),
            _ => throw new UsageException("give either KEY or --prefix"),
        };

    public Task<HistoryResponse> ReadAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        (string text, bool isKey) = Select(parsed);
        return client.Histories.ReadAsync(text, isKey, cancellationToken);
    }
}
