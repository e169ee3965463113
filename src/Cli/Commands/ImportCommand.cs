using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Imports the entries of an export.</summary>
internal sealed class ImportCommand : ClusterCommand
{
    private const int MaxConnections = 64;
    private const int DefaultConnections = 16;
    private const int MaxErrorsShown = 20;

    private readonly Argument<string?> _file = new("file")
    {
        Description = "The file to import. Default: standard input, also for -.",
        HelpName = "FILE",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<bool> _dryRun = new("--dry-run")
    {
        Description = "Only check each line. Does not connect to the cluster.",
    };
    private readonly Option<int> _connections = new("--connections")
    {
        Description = $"Number of concurrent transactions, 1 to {MaxConnections}.",
        HelpName = "N",
        DefaultValueFactory = static _ => DefaultConnections,
    };

    public ImportCommand(SharedOptions shared)
        : base(
            "import",
            "Store the entries of an export with their media types and expiry. Expired entries are skipped.",
            shared,
            "diststore import all.jsonl",
            "zcat images.jsonl.gz | diststore import --dry-run"
        )
    {
        AddParameters(_file, _dryRun, _connections);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string? name = parsed.GetValue(_file);
        int connections = parsed.GetValue(_connections);
        if (connections is < 1 or > MaxConnections)
        {
            throw new UsageException($"--connections must be 1 to {MaxConnections}");
        }

        await using Stream stream = await FileNames.OpenInputAsync(Terminal, name, "the entries", cancellationToken);
        if (parsed.GetValue(_dryRun))
        {
            return await CheckAsync(stream, parsed, cancellationToken);
        }

        var import = new Import(client, new FileLines(stream), connections);
        try
        {
            using var progress = new ProgressLine(Terminal);
            await import.RunAsync(progress, cancellationToken);
        }
        catch (Exception e) when (Failures.Of(e) is { } failure)
        {
            Terminal.Report(
                $"{failure.Message}; at least {import.StoredCount} keys were imported. To import all, repeat the command"
            );
            return failure.Code;
        }

        return await PrintCountsAsync(parsed, import.StoredCount, import.ExpiredCount);
    }

    private async Task<int> CheckAsync(Stream stream, ParseResult parsed, CancellationToken cancellationToken)
    {
        var lines = new FileLines(stream);
        long valid = 0;
        long expired = 0;
        long invalid = 0;
        while (await lines.ReadAsync(cancellationToken) is { } line)
        {
            try
            {
                // The entry is null for a blank line.
                FileEntry? entry = Import.Parse(line, lines.LineNumber);
                if (Import.HasExpired(entry))
                {
                    expired++;
                }
                else if (entry is not null)
                {
                    valid++;
                }
            }
            catch (UsageException e)
            {
                invalid++;
                if (invalid <= MaxErrorsShown)
                {
                    Terminal.Report(e.Message);
                }
            }
        }

        if (invalid > MaxErrorsShown)
        {
            Terminal.Report($"{invalid - MaxErrorsShown} more lines are invalid");
        }

        await PrintCountsAsync(parsed, valid, expired);
        return invalid == 0 ? ExitCode.Success : ExitCode.Usage;
    }

    private Task<int> PrintCountsAsync(ParseResult parsed, long keys, long expired)
    {
        bool isDryRun = parsed.GetValue(_dryRun);
        object json = isDryRun ? new DryRunOutput(keys, expired) : new ImportOutput(keys, expired);
        string status = isDryRun ? "to import" : "imported";
        string table = $"{keys:N0} keys {status}, {expired:N0} expired ones skipped";
        return PrintAsync(parsed, json, $"{keys}\t{expired}", table);
    }
}
