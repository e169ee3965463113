using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Redis;
using Diststore.Cli.Transfer;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Imports the entries of an export, or all data of a server that speaks the Redis protocol.</summary>
internal sealed class ImportCommand : ClusterCommand
{
    private const int MaxConnections = 64;
    private const int DefaultConnections = 16;
    private const int MaxErrorsShown = 20;
    private const double DryRunTimeoutSeconds = 2;

    private readonly Argument<string?> _file = new("file")
    {
        Description = "The file to import, or redis://HOST:PORT with --to. Default: standard input, also for -.",
        HelpName = "FILE",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<bool> _dryRun = new("--dry-run")
    {
        Description = "Only check each line, which needs no cluster. With --to, only report what an import would do.",
    };
    private readonly Option<int> _connections = new("--connections")
    {
        Description = $"Number of concurrent transactions, 1 to {MaxConnections}.",
        HelpName = "N",
        DefaultValueFactory = static _ => DefaultConnections,
    };

    private readonly Option<string?> _to = new("--to")
    {
        Description = "Copy all databases to this Redis port: redis://[[USER]:PASSWORD@]HOST[:PORT], or rediss://.",
        HelpName = "URL",
    };
    private readonly Option<string?> _fromPasswordFile = new("--from-password-file")
    {
        Description = "With --to: file with the password of the source in its first line.",
        HelpName = "FILE",
    };
    private readonly Option<string?> _toPasswordFile = new("--to-password-file")
    {
        Description = "With --to: file with the password or access token of the target in its first line.",
        HelpName = "FILE",
    };
    private readonly Option<string?> _match = new("--match")
    {
        Description = "With --to: on both sides, ignore the keys that do not match this pattern of SCAN.",
        HelpName = "PATTERN",
    };

    private readonly Option<bool> _replace = new("--replace")
    {
        Description = "With --to: accept a target that has keys. Overwrites or deletes them; try --dry-run first.",
    };
    private readonly Option<bool> _force = new("--force")
    {
        Description = "With --to: begin although the target cannot take everything. Skips the reported keys.",
    };

    private readonly Option<bool> _follow = new("--follow")
    {
        Description = "With --to: copy while programs write to the source, until you confirm that they have stopped.",
    };

    public ImportCommand(SharedOptions shared)
        : base(
            "import",
            "Store the entries of an export, also of 'consul kv export', or copy all data from Redis. Expired entries are skipped.",
            shared,
            "diststore import all.jsonl",
            "zcat images.jsonl.gz | diststore import --dry-run",
            "diststore import redis://10.0.0.1:6379 --to rediss://10.0.0.11:6379 --to-password-file token"
        )
    {
        AddParameters(
            _file,
            _dryRun,
            _connections,
            _to,
            _fromPasswordFile,
            _toPasswordFile,
            _match,
            _replace,
            _force,
            _follow
        );
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string? name = parsed.GetValue(_file);
        if (parsed.GetValue(_to) is { } to)
        {
            return await ImportRedisAsync(name ?? "", to, parsed, cancellationToken);
        }

        Option[] redisOptions = [_fromPasswordFile, _toPasswordFile, _match, _replace, _force, _follow];
        bool isForRedis = Array.Exists(redisOptions, option => parsed.GetResult(option) is { Implicit: false });
        if (isForRedis || name?.Contains("://") == true)
        {
            throw new UsageException("an import from Redis needs --to with the address of the target");
        }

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

        var import = new Import(client, new FileLines(stream, Terminal.Report), connections);
        try
        {
            using var progress = new ProgressLine(Terminal);
            await import.RunAsync(progress, cancellationToken);
        }
        catch (Exception e) when (Failures.Of(e) is { } failure && (e is not UsageException || import.StoredCount > 0))
        {
            Terminal.Report(
                $"{failure.Message}; at least {import.StoredCount} keys were imported. To import all, repeat the command"
            );
            return failure.Code;
        }

        return await PrintCountsAsync(parsed, import.StoredCount, import.ExpiredCount);
    }

    private async Task<int> ImportRedisAsync(
        string from,
        string to,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        bool follows = parsed.GetValue(_follow);
        if (follows && parsed.GetValue(_match) is not null)
        {
            throw new UsageException("--follow cannot be combined with --match");
        }

        RedisAddress sourceAddress = AddressOf(from, "source", parsed.GetValue(_fromPasswordFile));
        RedisAddress targetAddress = AddressOf(to, "target", parsed.GetValue(_toPasswordFile));
        await using var source = await RedisClient.ConnectAsync(
            sourceAddress,
            "source",
            Shared.RedisOptionsOf(parsed, sourceAddress.Host),
            cancellationToken,
            subscribes: follows
        );
        await using var target = await RedisClient.ConnectAsync(
            targetAddress,
            "target",
            Shared.RedisOptionsOf(parsed, targetAddress.Host),
            cancellationToken
        );
        source.Pattern = parsed.GetValue(_match) ?? "*";
        target.Pattern = source.Pattern;
        var run = new RedisImportRun(source, target, Terminal)
        {
            Replaces = parsed.GetValue(_replace),
            IsForced = parsed.GetValue(_force),
            IsDryRun = parsed.GetValue(_dryRun),
            Follows = follows,
        };
        RedisImportOutput counts = await run.RunAsync(cancellationToken);
        string comparison = counts.Different is { } different ? $"{different:N0} different" : "not compared";

        string table = run.IsDryRun
            ? $"{counts.Copied:N0} keys to copy, {counts.Skipped:N0} to skip"
            : $"{counts.Copied:N0} keys copied, {counts.Skipped:N0} skipped, {comparison}";
        string plain = $"{counts.Copied}\t{counts.Skipped}\t{counts.Different}";
        if (counts.Deleted is { } deleted)
        {
            table += $", {deleted:N0} to delete in the target";
            plain += $"\t{deleted}";
        }

        if (run.IsDryRun)
        {
            Terminal.Report("this was a dry run, so nothing was copied");
        }

        await PrintAsync(parsed, counts, plain, table);
        return counts.Different > 0 ? ExitCode.Negative : ExitCode.Success;
    }

    private static RedisAddress AddressOf(string url, string role, string? passwordFile)
    {
        RedisAddress address = RedisAddress.Parse(url, role);
        return address with { Password = SharedOptions.ReadSecret(passwordFile) ?? address.Password };
    }

    private async Task<int> CheckAsync(Stream stream, ParseResult parsed, CancellationToken cancellationToken)
    {
        using DiststoreClient client = Shared.CreateClient(parsed, DryRunTimeoutSeconds);
        var lines = new FileLines(stream, Terminal.Report);
        long valid = 0;
        long expired = 0;
        long invalid = 0;
        DateTimeOffset? now = null;
        while (await lines.ReadAsync(cancellationToken) is { } line)
        {
            try
            {
                // The entry is null for a blank line.
                FileEntry? entry = Import.Parse(line, lines.LineNumber);
                if (entry?.ExpiresAt is not null)
                {
                    now ??= await ReadTimeForDryRunAsync(client, cancellationToken);
                }

                if (entry?.ExpiresAt <= now)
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

    // Files are also checked on machines that reach no cluster.
    private async Task<DateTimeOffset> ReadTimeForDryRunAsync(
        DiststoreClient client,
        CancellationToken cancellationToken
    )
    {
        try
        {
            return await client.Cluster.GetTimeAsync(cancellationToken);
        }
        catch (DiststoreException exception)
        {
            string reason = Failures.MessageOf(exception);
            Terminal.Report($"counting expired entries by this machine's clock, for lack of the cluster's: {reason}");
            return TimeProvider.System.GetUtcNow();
        }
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
