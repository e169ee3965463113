using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Checks the health of a cluster for monitoring. Always exits with a <see cref="HealthLevel"/>.</summary>
internal sealed class CheckCommand : ExampleCommand
{
    private const double CallSeconds = 8; // monitoring usually gives up after 10
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    private readonly SharedOptions _shared;
    private readonly Option<int> _masters = new("--masters")
    {
        Description = "Expected number of masters in sync, 1 or 2. Use 1 for a lone node.",
        HelpName = "N",
        DefaultValueFactory = static _ => 2,
    };

    private readonly Option<string?> _nodes = new("--nodes")
    {
        Description =
            "Expected number of live nodes, or their names with commas. Without it, only lost masters are missed.",
        HelpName = "N|NAMES",
    };

    private readonly Option<string?> _wait = new("--wait")
    {
        Description =
            "Repeat the check until the cluster is healthy, for at most this time: seconds, or a number with s, m, h or d.",
        HelpName = "TIME",
    };

    public CheckCommand(SharedOptions shared, Terminal terminal)
        : base(
            "check",
            "Check the health of the cluster. Exit code 0: healthy, 1: warning, 2: critical or no response.",
            terminal,
            "diststore check",
            "diststore check --url http://10.0.0.11:8181,http://10.0.0.12:8181 --nodes 5",
            "diststore check --masters 1",
            "diststore check --nodes a,b,c --wait 5m"
        )
    {
        _shared = shared;
        AddParameters(_masters, _nodes, _wait);
    }

    /// <inheritdoc/>
    protected override int MapExitCode(int code) => (int)HealthLevel.Critical;

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        Health health;
        try
        {
            int masters = parsed.GetValue(_masters);
            string given = parsed.GetValue(_nodes) ?? "1";
            string[] names = int.TryParse(
                given,
                NumberStyles.AllowLeadingSign,
                CultureInfo.InvariantCulture,
                out int nodes
            )
                ? []
                : given.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
            if (masters is not (1 or 2) || (names.Length == 0 && nodes < 1))
            {
                throw new UsageException("--masters must be 1 or 2, --nodes a positive number or names");
            }

            TimeSpan wait = parsed.GetValue(_wait) is { } time ? Durations.Parse(time) : TimeSpan.Zero;
            long began = Stopwatch.GetTimestamp();
            using DiststoreClient client = _shared.ClientOf(parsed, Terminal, CallSeconds);
            health = await CheckAsync();
            while (health.Level != HealthLevel.Ok && Stopwatch.GetElapsedTime(began) < wait)
            {
                await Task.Delay(Pause, TimeProvider.System, cancellationToken);
                health = await CheckAsync();
            }

            async Task<Health> CheckAsync()
            {
                try
                {
                    return Health.Of(await client.Cluster.GetAsync(cancellationToken), masters, nodes, names);
                }
                catch (DiststoreException exception)
                {
                    return HealthOf(exception);
                }
            }
        }
        catch (Exception exception)
        {
            // Includes bugs in this program. Monitoring must learn that the state is unknown.
            health = HealthOf(exception);
        }

        await Terminal.Text.WriteLineAsync(
            _shared.OutputOf(parsed, Terminal) == OutputKind.Json
                ? CliJson.Line(new CheckOutput(health.Level.ToString().ToLowerInvariant(), health.Findings))
                : health.Summary
        );
        return (int)health.Level;
    }

    // A node that waits says what it needs. The address and the number of attempts would only hide that.
    private static Health HealthOf(Exception exception)
    {
        string? reason = exception is DiststoreUnavailableException { Detail: { } detail }
            ? detail
            : Failures.Of(exception)?.Message;
        return new(HealthLevel.Critical, [(reason ?? exception.Message).TrimEnd('.')]);
    }
}
