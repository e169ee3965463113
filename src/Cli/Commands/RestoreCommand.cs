using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Cli.Redis;
using Diststore.Cli.Setup;
using Diststore.Client;
using Diststore.Server.Hosting;

namespace Diststore.Cli.Commands;

/// <summary>
/// Brings keys of a backup back into a running cluster, or lets <c>diststored</c> replace the data of a stopped node.
/// </summary>
internal sealed class RestoreCommand : CliCommand
{
    private readonly Argument<string?> _file = new("file")
    {
        Description = "The backup, or - for standard input.",
        HelpName = "FILE",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<string?> _match = new("--match")
    {
        Description = "Bring back the missing keys that match a pattern such as jobs:*, while the cluster runs.",
        HelpName = "PATTERN",
    };

    private readonly Option<bool> _replace = new("--replace")
    {
        Description = "With --match: also overwrite or delete the matching keys that the cluster has.",
    };

    private readonly Option<string?> _to = new("--to")
    {
        Description = "With --match: the cluster's Redis port, as for import. Default: that of this machine.",
        HelpName = "URL",
    };

    private readonly Option<string?> _fromCluster = new("--from-cluster")
    {
        Description = "Accept a backup of the cluster with this Cluster:Id.",
        HelpName = "NAME",
    };

    private readonly Option<bool> _empty = new("--empty")
    {
        Description =
            "Only delete the store of this node. Run it on all other nodes, which then sync from the restored one.",
    };

    private readonly Option<string?> _source = new("--source")
    {
        Description = "Begin a new cluster with the data of NODE. Run it on NODE, which keeps its store.",
        HelpName = "NODE",
    };

    private readonly Option<string?> _config = Daemon.CreateConfigOption();
    private readonly Option<bool> _yes = new("--yes", "-y") { Description = "Do not ask for confirmation." };

    public RestoreCommand(SharedOptions shared)
        : base(
            "restore",
            "Bring back keys of a backup with --match. Or stop all nodes, and replace all data with a backup.",
            shared,
            "diststore restore monday.backup --match 'jobs:*'",
            "diststore restore monday.backup",
            "diststore restore --empty",
            "diststore restore --source a"
        )
    {
        AddParameters(_file, _match, _replace, _to, _fromCluster, _empty, _source, _config, _yes);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        string[] operation = OperationArguments(parsed);
        string? pattern = parsed.GetValue(_match);
        string? file = parsed.GetValue(_file);
        if (pattern is not null && file is not null && parsed.GetValue(_config) is null)
        {
            return await RestoreKeysAsync(file, pattern, parsed, cancellationToken);
        }

        if (parsed.GetValue(_replace) || (pattern ?? parsed.GetValue(_to)) is not null)
        {
            throw new UsageException("--replace and --to need --match, which needs FILE and takes no --config");
        }

        string[] arguments =
        [
            .. operation,
            .. Daemon.SettingsArguments(parsed.GetValue(_config), Shared.FolderOf(parsed)),
        ];
        var daemon = new Daemon(Terminal);
        if (!parsed.GetValue(_yes))
        {
            if (file is not null)
            {
                if (!FileNames.IsRegularOrNew(file))
                {
                    throw new UsageException("a preview would use up the pipe; name a file, or add --yes");
                }

                Terminal.Report("without --match, this replaces all data of the cluster");
            }

            string preview = await daemon.RunAsync([.. arguments, "--dry-run"], cancellationToken);
            await Terminal.Error.WriteLineAsync(preview);
            if (!await Prompts.ConfirmByTypingAsync(Terminal, "yes", "--yes", cancellationToken))
            {
                return ExitCode.Negative;
            }
        }

        string report = await daemon.RunAsync(arguments, cancellationToken);
        return await PrintAsync(parsed, new DoneOutput(report), report);
    }

    private async Task<int> RestoreKeysAsync(
        string file,
        string pattern,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        ServerSettings? settings = SharedOptions.ReadSettings(Shared.FolderOf(parsed));
        RedisAddress address = FindRedisPort(parsed, settings);
        await using RedisClient redis = await RedisClient.ConnectAsync(
            address,
            "cluster",
            Shared.RedisOptionsOf(parsed, address.Host),
            cancellationToken
        );
        using DiststoreClient http = Shared.CreateClient(parsed);

        await using var node = new TemporaryNode(Terminal);
        NodeReserve reserve = await NodeReserve.FindAsync(http, settings, node.Disk, cancellationToken);
        Terminal.Report($"reading {file} for {redis.Name}");
        string cluster = parsed.GetValue(_fromCluster) ?? (settings?.Cluster ?? new()).Id;
        await using Stream input = await FileNames.OpenInputAsync(Terminal, file, "the backup", cancellationToken);
        node.Restore(input, cluster, await ReadTimeAsync(redis), reserve.RoomBytes, cancellationToken);
        NodeAddresses started = await node.StartAsync(await ReadTimeAsync(redis), cancellationToken);

        // There is no other address to try, so one attempt may take all the time.
        TimeSpan timeout = Shared.ClientOptionsOf(parsed).Timeout;
        var options = new DiststoreClientOptions
        {
            Addresses = { new Uri(started.Url) },
            Token = node.Token,
            Timeout = timeout,
            AttemptTimeout = timeout,
        };
        using var backupHttp = new DiststoreClient(options);
        RedisAddress backup = RedisAddress.Parse($"redis://{node.Token}@{started.Redis}", "temporary node");
        backup = backup with { IsKnown = true };
        await using RedisClient backupRedis = await RedisClient.ConnectAsync(
            backup,
            "temporary node",
            options,
            cancellationToken
        );

        var restore = new KeyRestore(
            new(backupRedis, backupHttp),
            new(redis, http),
            parsed.GetValue(_replace),
            Terminal,
            cancellationToken
        );
        var counts = new RestoreOutput(Restored: 0, Deleted: 0);
        bool hasChanges = await restore.PreviewAsync(pattern) > 0;
        bool asks = hasChanges && !parsed.GetValue(_yes);
        if (asks && !await Prompts.ConfirmByTypingAsync(Terminal, "yes", "--yes", cancellationToken))
        {
            return ExitCode.Negative;
        }

        try
        {
            if (hasChanges)
            {
                counts = await restore.RunAsync(pattern);
            }

            await restore.DeleteTemporaryKeysAsync();
        }
        catch (Exception exception) when (exception is not UsageException && Failures.Of(exception) is { } failure)
        {
            // A part of a collection could use up the quota. The first failure is the one to report.
            await restore.DeleteTemporaryKeysAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw Failures.Incomplete(
                failure,
                "some keys may be back. To restore the rest, repeat the command",
                exception
            );
        }

        string table = $"{counts.Restored:N0} keys restored, {counts.Deleted:N0} deleted";
        return await PrintAsync(parsed, counts, $"{counts.Restored}\t{counts.Deleted}", table);
    }

    private static async Task<DateTimeOffset> ReadTimeAsync(RedisClient cluster) =>
        DateTimeOffset.FromUnixTimeMilliseconds(await cluster.RepeatAsync(cluster.TimeAsync));

    private RedisAddress FindRedisPort(ParseResult parsed, ServerSettings? settings)
    {
        DiststoreClientOptions http = Shared.ClientOptionsOf(parsed);
        if (parsed.GetValue(_to) is { } url)
        {
            // The access token goes only to a host that gets it by HTTP too, and as safely.
            RedisAddress named = RedisAddress.Parse(url, "cluster");
            bool isKnown = http.Addresses.Any(address =>
                address.IdnHost == named.Host && (named.UsesTls || address.Scheme == "http")
            );
            return isKnown ? named with { Password = named.Password ?? http.Token } : named;
        }

        int port = settings?.Redis.Port ?? 0;
        if (port == 0 || !Shared.AddressesOf(parsed).AreFromSettings)
        {
            throw new UsageException(
                "--match needs a Redis port of the cluster. Name it with --to, "
                    + "or set Redis:Port on this machine and leave out --url"
            );
        }

        return new RedisAddress(settings!.RedisHost, port, settings.HasCertificate, User: null, http.Token)
        {
            IsKnown = true,
        };
    }

    private string[] OperationArguments(ParseResult parsed)
    {
        string? file = parsed.GetValue(_file);
        string? source = parsed.GetValue(_source);
        bool[] operations = [file is not null, source is not null, parsed.GetValue(_empty)];
        if (operations.Count(static isGiven => isGiven) != 1)
        {
            throw new UsageException("give exactly one of FILE, --empty and --source");
        }

        if (Directory.Exists(file))
        {
            throw FileNames.FolderError(file);
        }

        if (file is not null)
        {
            string[] from = parsed.GetValue(_fromCluster) is { } cluster ? ["--from-cluster", cluster] : [];
            return ["--restore", FileNames.InputPath(file), .. from];
        }

        if (source is not null)
        {
            return ["--source", source];
        }

        return ["--empty"];
    }
}
