using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>
/// Checks the health of a cluster for monitoring. The exit code is always a <see cref="HealthLevel"/>.
/// </summary>
internal sealed class CheckCommand : CliCommand
{
    private const double CallTimeoutSeconds = 8; // monitoring systems usually give up after 10 seconds
    private const int MaxBackupHours = 26;
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);

    private readonly Option<int> _masters = new("--masters")
    {
        Description = "Expected number of masters in sync, 1 or 2. Use 1 for a lone node.",
        HelpName = "N",
        DefaultValueFactory = static _ => 2,
    };

    private readonly Option<string?> _nodes = new("--nodes")
    {
        Description =
            "Expected number of live nodes, or their names with commas. "
            + "Without it, the check can miss a node that an operator has stopped.",
        HelpName = "N|NAMES",
    };

    private readonly Option<int> _gateways = new("--gateways")
    {
        Description = "Expected number of gateways. Without it, the check does not report a lost gateway.",
        HelpName = "N",
    };

    private readonly Option<string?> _backups = new("--backups")
    {
        Description = $"Warn unless this folder has a backup of the last {MaxBackupHours} hours.",
        HelpName = "FOLDER",
    };

    private readonly Option<string?> _wait = new("--wait")
    {
        Description =
            "Repeat the check until the cluster is healthy, for at most this time: "
            + "seconds, or a number with s, m, h or d.",
        HelpName = "TIME",
    };

    public CheckCommand(SharedOptions shared)
        : base(
            "check",
            "Check the health of the cluster. Exit code 0: healthy, 1: warning, 2: critical or no response.",
            shared,
            "diststore check",
            "diststore check --url https://10.0.0.11:8444,https://10.0.0.12:8444 --nodes 5",
            "diststore check --masters 1",
            "diststore check --nodes a,b,c --wait 5m"
        )
    {
        AddParameters(_masters, _nodes, _gateways, _backups, _wait);
    }

    /// <summary>Maps every failure to "critical", because monitoring systems know only the health levels.</summary>
    /// <inheritdoc/>
    protected override int MapExitCode(int code) => (int)HealthLevel.Critical;

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        Health health;
        try
        {
            health = await CheckUntilHealthyAsync(parsed, cancellationToken);
            if (parsed.GetValue(_backups) is { } folder && !HasRecentBackup(folder))
            {
                health = health.WithWarning($"{folder} has no backup of the last {MaxBackupHours} hours");
            }
        }
        catch (Exception exception)
        {
            // Also catches the exceptions of bugs in this program. Monitoring must get a health level in every case.
            health = HealthOf(exception);
        }

        var json = new CheckOutput(health.Level.ToString().ToLowerInvariant(), health.Findings);
        await PrintAsync(parsed, json, health.Summary);
        return (int)health.Level;
    }

    // Checks until the cluster is healthy or the time of --wait has passed, and returns the last result.
    private async Task<Health> CheckUntilHealthyAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        ExpectedCluster expected = ParseExpectedCluster(parsed);
        TimeSpan wait = parsed.GetValue(_wait) is { } time ? Durations.Parse(time) : TimeSpan.Zero;
        long began = Stopwatch.GetTimestamp();
        using DiststoreClient client = Shared.CreateClient(parsed, CallTimeoutSeconds);
        Health health = await CheckOnceAsync(client, expected, cancellationToken);
        while (health.Level != HealthLevel.Ok && Stopwatch.GetElapsedTime(began) < wait)
        {
            await Task.Delay(CheckInterval, TimeProvider.System, cancellationToken);
            health = await CheckOnceAsync(client, expected, cancellationToken);
        }

        return health;
    }

    private ExpectedCluster ParseExpectedCluster(ParseResult parsed)
    {
        int masters = parsed.GetValue(_masters);
        // Without --nodes, one live node is enough. The value of --nodes is either a number or a list of names.
        string nodes = parsed.GetValue(_nodes) ?? "1";
        string[] names = [];
        if (!int.TryParse(nodes, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out int count))
        {
            names = nodes.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        }

        bool hasNodes = count > 0 || names.Length > 0;
        if (masters is not (1 or 2) || !hasNodes)
        {
            throw new UsageException("--masters must be 1 or 2, --nodes a positive number or names");
        }

        return new ExpectedCluster(masters, count, names, parsed.GetValue(_gateways));
    }

    private static async Task<Health> CheckOnceAsync(
        DiststoreClient client,
        ExpectedCluster expected,
        CancellationToken cancellationToken
    )
    {
        try
        {
            ClusterState state = await client.Cluster.GetAsync(cancellationToken);
            return Health.Of(state, expected);
        }
        catch (DiststoreException exception)
        {
            return HealthOf(exception);
        }
    }

    private static bool HasRecentBackup(string folder)
    {
        DateTimeOffset now = TimeProvider.System.GetUtcNow();
        return Directory.Exists(folder) && new BackupFolder(folder, now).NewestTime > now.AddHours(-MaxBackupHours);
    }

    private static Health HealthOf(Exception exception) =>
        new(HealthLevel.Critical, [ReasonOf(exception).TrimEnd('.')]);

    private static string ReasonOf(Exception exception)
    {
        // A node that is not ready gives the reason in Detail. The exception's message would put the address and the
        // number of attempts before that reason.
        if (exception is DiststoreUnavailableException { Detail: { } detail })
        {
            return detail;
        }

        return Failures.Of(exception)?.Message ?? exception.Message;
    }
}
