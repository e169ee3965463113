using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Deletes a key or all keys with a prefix.</summary>
internal sealed class DeleteCommand : ClusterCommand
{
    private readonly Argument<string?> _key = new("key")
    {
        Description = "The key.",
        HelpName = "KEY",
        Arity = ArgumentArity.ZeroOrOne,
    };
    private readonly Option<string?> _prefix = new("--prefix")
    {
        Description = "Delete all keys that begin with this. For the Redis databases 1 to 15, add --db.",
        HelpName = "PREFIX",
    };
    private readonly Option<bool> _all = new("--all") { Description = "Delete all keys of the cluster." };
    private readonly Option<bool> _yes = new("--yes", "-y") { Description = "Do not ask for confirmation." };
    private readonly Option<string?> _ifVersion = EntryOptions.IfVersion();
    private readonly DatabaseOption _database = new();

    public DeleteCommand(SharedOptions shared)
        : base(
            "delete",
            "Delete a key or all keys with a prefix. A history keeps the value; see 'history --forget'.",
            shared,
            "diststore delete greeting",
            "diststore delete --prefix sessions/ --yes"
        )
    {
        AddParameters(_key, _prefix, _all, _yes, _ifVersion, _database);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string? key = parsed.GetValue(_key);
        string? prefix = parsed.GetValue(_prefix);
        bool all = parsed.GetValue(_all);
        bool[] selectors = [key is not null, prefix is not null, all];
        if (selectors.Count(static isGiven => isGiven) != 1)
        {
            throw new UsageException("give exactly one of KEY, --prefix and --all");
        }

        if (key is not null)
        {
            key = _database.ToStored(parsed, key);
            var options = new WriteOptions
            {
                Condition = WriteConditions.Of(ifAbsent: false, parsed.GetValue(_ifVersion)),
            };
            WriteResult result = await client.DeleteAsync(key, options, cancellationToken);
            return await PrintWriteAsync(parsed, key, result);
        }

        if (parsed.GetValue(_ifVersion) is not null)
        {
            throw new UsageException("--if-version needs a single KEY");
        }

        // An empty variable of a script must not delete a whole database.
        string? database = parsed.GetValue(_database);
        KeySelection selection = _database.Select(parsed, prefix ?? "");
        if (database is not null && (string.IsNullOrEmpty(prefix) || !selection.Includes(selection.Prefix)))
        {
            throw new UsageException("--db needs a KEY, or a prefix within the database; FLUSHDB deletes all its keys");
        }

        if (prefix is "")
        {
            throw new UsageException("--prefix must not be empty; --all deletes all keys");
        }

        if (!parsed.GetValue(_yes))
        {
            KeyCount count = await selection.CountAsync(client, cancellationToken);
            string where = database is null ? "" : $" in database {database}";
            string which = all ? "of the cluster" : $"with the prefix '{prefix}'{where}";
            string question = $"Delete all {count.Keys:N0} keys {which}?";
            if (!await Prompts.ConfirmAsync(Terminal, question, "--yes", cancellationToken))
            {
                return ExitCode.Negative;
            }
        }

        long deleted = prefix is null
            ? await client.DeleteAllAsync(cancellationToken)
            : await client.DeletePrefixAsync(selection.Prefix, cancellationToken);
        return await PrintAsync(parsed, new DeleteOutput(deleted), $"{deleted}", $"{deleted:N0} deleted");
    }
}
