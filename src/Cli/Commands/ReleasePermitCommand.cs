using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;

namespace Diststore.Cli.Commands;

/// <summary>
/// Releases the restart permit of a node that cannot do that itself. Runs the server program <c>diststored</c>, because
/// only that program has the cluster key.
/// </summary>
internal sealed class ReleasePermitCommand : CliCommand
{
    private readonly Argument<string> _node = new("node") { Description = "The name of the node.", HelpName = "NODE" };
    private readonly Option<string?> _config = Daemon.CreateConfigOption();

    public ReleasePermitCommand(SharedOptions shared)
        : base(
            "release-permit",
            "Stop waiting for the planned restart of a node, so that others can be upgraded. Run it on any node.",
            shared,
            "diststore release-permit c"
        )
    {
        AddParameters(_node, _config);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        string[] settings = Daemon.SettingsArguments(parsed.GetValue(_config), Shared.FolderOf(parsed));
        string[] arguments = ["--release-permit", parsed.GetRequiredValue(_node), .. settings];
        string report = await new Daemon(Terminal).RunAsync(arguments, cancellationToken);
        return await PrintAsync(parsed, new DoneOutput(report), report);
    }
}
