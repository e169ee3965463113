using System.CommandLine;
using Diststore.Client;

namespace Diststore.Cli;

/// <summary>Shows the masters and all live nodes, once or continuously.</summary>
internal sealed class ShowClusterCommand : ClusterCommand
{
    private const double WatchedCallSeconds = 5; // limits the age of the displayed state

    private readonly Option<bool> _watch = new("--watch", "-w") { Description = "Update the output every second until Ctrl-C." };

    public ShowClusterCommand(SharedOptions shared, Terminal terminal)
        : base(
            "cluster", "Show the masters and all live nodes with their roles and replication lag.", shared, terminal,
            "diststore cluster", "diststore cluster --watch", "diststore cluster -o json | jq -r '.masters.primary'") => AddParameters(_watch);

    /// <inheritdoc/>
    protected override double? DefaultTimeoutSeconds(ParseResult parsed) => parsed.GetValue(_watch) ? WatchedCallSeconds : null;

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(DiststoreClient client, ParseResult parsed, CancellationToken cancellation)
    {
        OutputKind output = OutputOf(parsed);
        if (!parsed.GetValue(_watch))
        {
            await ShowAsync(output, await client.Cluster.GetAsync(cancellation));
            return ExitCode.Success;
        }

        if (output == OutputKind.Table && Terminal.IsOutputTerminal)
        {
            await RedrawAsync(async () => ClusterText.Table(await client.Cluster.GetAsync(cancellation)), cancellation);
        }
        else
        {
            await RepeatAsync(async () => await ShowAsync(output, await client.Cluster.GetAsync(cancellation)), Terminal.Report, cancellation);
        }

        return ExitCode.Success;
    }

    private async Task ShowAsync(OutputKind output, ClusterState state)
    {
        if (output == OutputKind.Table)
        {
            ClusterText.Write(Terminal.Screen, Terminal.IsOutputTerminal, state);
        }
        else
        {
            await Terminal.Text.WriteLineAsync(output == OutputKind.Json ? ClusterText.Json(state) : ClusterText.Plain(state));
        }

        await Terminal.Text.FlushAsync(CancellationToken.None);
    }
}
