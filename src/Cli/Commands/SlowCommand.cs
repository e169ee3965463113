using System.CommandLine;
using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Client;
using Diststore.Core.Model.Health;
using Diststore.Server.Formats;

namespace Diststore.Cli.Commands;

/// <summary>Says why the cluster is slow.</summary>
internal sealed class SlowCommand(SharedOptions shared)
    : ClusterCommand(
        "slow",
        "Show where the time of recent writes goes, and the commands that have cost the primary most in the last hour.",
        shared,
        "diststore slow"
    )
{
    private static readonly string[] Titles =
    [
        "TIME",
        "MS",
        "RUNS",
        "WAITED",
        "COMMAND",
        "TOKEN",
        "CLIENT",
        "AT",
        "KEY",
    ];

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        SlowResponse slow = await client.Cluster.GetSlowAsync(cancellationToken);
        if (OutputOf(parsed) == OutputKind.Json)
        {
            return await PrintAsync(parsed, slow, plain: "");
        }

        // A lack of processor time would look like a slow disk or a slow network.
        ClusterState state = await client.Cluster.GetAsync(cancellationToken);
        IEnumerable<string> starved = state.Warnings.Where(static warning =>
            warning.Contains(RefusalText.LacksProcessorTime)
        );
        string[][] rows = Array.ConvertAll(slow.Commands, CellsOf);
        string[] commands =
            OutputOf(parsed) == OutputKind.Table
                ? Columns.Align([Titles, .. rows])
                : Array.ConvertAll(rows, static row => string.Join('\t', row));
        string[] lines =
        [
            .. starved.Select(static warning => $"{warning}."),
            .. Describe(slow),
            .. rows is [] ? ["No command has taken 10 ms at this primary in the last hour."] : commands.Prepend(""),
        ];
        return await PrintAsync(parsed, slow, EscapedText.ForTerminal(string.Join('\n', lines)));
    }

    private static string[] Describe(SlowResponse slow)
    {
        if (slow.Writes is not { } times)
        {
            return [$"The primary {slow.Primary} has completed no write in the last minutes, or since it took over."];
        }

        double sum = times.Queue + times.Evaluation + times.Disk + times.OtherMaster;
        string cause = times.Largest == "queue" ? $", which waits mostly for {NameOf(times.BusiestStep)}" : "";
        return
        [
            string.Create(
                CultureInfo.InvariantCulture,
                $"Recent writes took {sum:F1} ms at the primary {slow.Primary}: queue {times.Queue:F1}, evaluation {times.Evaluation:F1}, its disk {times.Disk:F1}, other master {times.OtherMaster:F1}."
            ),
            $"The largest part is {NameOf(times.Largest)}{cause}.",
        ];

        string NameOf(string part) =>
            part switch
            {
                "evaluation" => "the evaluation of commands",
                "disk" => $"the disk of the primary {slow.Primary}",
                "otherMaster" => $"the other master {slow.OtherMaster}: its disk, or the network to it",
                _ => $"the {part}",
            };
    }

    private static string[] CellsOf(SlowCommandBody command)
    {
        string?[] cells =
        [
            command.Running ? "running" : Rfc3339.Format(command.Time),
            $"{command.Milliseconds}",
            $"{command.Runs}",
            $"{command.Waited}",
            command.Name,
            command.Token,
            command.Client,
            command.Process,
            command.Key,
        ];
        return Array.ConvertAll(cells, static cell => cell is null ? "-" : EscapedText.Of(cell));
    }
}
