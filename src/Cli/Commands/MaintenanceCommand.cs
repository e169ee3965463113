using System.CommandLine;
using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Reserves the role of a master during maintenance.</summary>
internal sealed class MaintenanceCommand : ClusterCommand
{
    private static readonly TimeSpan MaxDuration = TimeSpan.FromDays(1);

    private readonly Argument<string> _node = new("node") { Description = "The master's name.", HelpName = "NODE" };
    private readonly Option<string?> _for = new("--for")
    {
        Description = "Duration, up to a day: seconds, or a number with s, m, h or d.",
        HelpName = "TIME",
    };

    private readonly Option<bool> _end = new("--end") { Description = "End the maintenance." };

    public MaintenanceCommand(SharedOptions shared)
        : base(
            "maintenance",
            "Keep a master from being replaced during a planned stop. It then copies only the changes it missed.",
            shared,
            "diststore maintenance a --for 10m",
            "diststore maintenance a --end"
        )
    {
        AddParameters(_node, _for, _end);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string node = parsed.GetRequiredValue(_node);
        bool ends = parsed.GetValue(_end);
        string? durationText = parsed.GetValue(_for);
        bool begins = durationText is not null;
        if (begins == ends)
        {
            throw new UsageException("give either --for TIME or --end");
        }

        // With --end the duration is zero. A duration of zero ends the restart grace.
        TimeSpan duration = durationText is null ? TimeSpan.Zero : ParseDuration(durationText);

        ClusterState state = await client.Cluster.SetMaintenanceAsync(node, duration, cancellationToken);
        string seconds = Math.Floor(duration.TotalSeconds).ToString("N0", CultureInfo.InvariantCulture);
        string sentence = ends
            ? $"The maintenance of {node} has ended. Its role is no longer reserved."
            : $"If {node} stops within {seconds} s, its role is reserved for {seconds} s.";
        return await PrintAsync(parsed, ClusterText.Output(state), sentence);
    }

    private static TimeSpan ParseDuration(string text)
    {
        TimeSpan time = Durations.Parse(text);
        if (time < TimeSpan.FromSeconds(1) || time > MaxDuration)
        {
            throw new UsageException("--for must be one second to one day");
        }

        return time;
    }
}
