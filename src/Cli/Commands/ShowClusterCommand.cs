using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Shows the masters and all nodes, once or continuously.</summary>
internal sealed class ShowClusterCommand : ClusterCommand
{
    // The timeout of each call with --watch. The timeout is short, because the screen shows the old state while a call
    // waits.
    private const double WatchTimeoutSeconds = 5;
    private const string ClearScreen = "\e[H\e[J"; // ECMA-48: cursor to the top, erase below

    private readonly Option<bool> _watch = new("--watch", "-w")
    {
        Description = "Update the output every second until Ctrl-C.",
    };

    public ShowClusterCommand(SharedOptions shared)
        : base(
            "cluster",
            "Show all nodes with their roles and replication lag, and the gateways.",
            shared,
            "diststore cluster",
            "diststore cluster --watch",
            "diststore cluster -o json | jq -r '.masters.primary'"
        ) => AddParameters(_watch);

    /// <inheritdoc/>
    protected override double? DefaultTimeoutSeconds(ParseResult parsed) =>
        parsed.GetValue(_watch) ? WatchTimeoutSeconds : null;

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        if (!parsed.GetValue(_watch))
        {
            await ShowAsync(parsed, await client.Cluster.GetAsync(cancellationToken));
            return ExitCode.Success;
        }

        bool clearsScreen = OutputOf(parsed) == OutputKind.Table && Terminal.IsOutputTerminal;
        await RepeatAsync(UpdateAsync, cancellationToken);
        return ExitCode.Success;

        async Task UpdateAsync()
        {
            ClusterState state = await client.Cluster.GetAsync(cancellationToken);
            if (clearsScreen)
            {
                await Terminal.Text.WriteAsync(ClearScreen);
            }

            await ShowAsync(parsed, state);
        }
    }

    private async Task ShowAsync(ParseResult parsed, ClusterState state)
    {
        await PrintAsync(parsed, ClusterText.Output(state), ClusterText.Plain(state), ClusterText.Table(state));
        await Terminal.Text.FlushAsync(CancellationToken.None);
    }
}
