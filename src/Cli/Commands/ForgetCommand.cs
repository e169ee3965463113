using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;

namespace Diststore.Cli.Commands;

/// <summary>
/// Removes a node that is down from the membership. Runs the server program <c>diststored</c>, because only that
/// program has the cluster key, the secret with which nodes authenticate each other.
/// </summary>
internal sealed class ForgetCommand : CliCommand
{
    private readonly Argument<string> _node = new("node") { Description = "The name of the node.", HelpName = "NODE" };
    private readonly Option<string?> _config = Daemon.CreateConfigOption();

    public ForgetCommand(SharedOptions shared)
        : base(
            "forget",
            "Stop reporting a node that is down and will not come back. Run it on another node.",
            shared,
            "diststore forget c"
        )
    {
        AddParameters(_node, _config);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        string[] arguments =
        [
            "--forget",
            parsed.GetValue(_node)!,
            .. Daemon.SettingsArguments(parsed.GetValue(_config), Shared.FolderOf(parsed)),
        ];
        string report = await new Daemon(Terminal).RunAsync(arguments, cancellationToken);
        return await PrintAsync(parsed, new DoneOutput(report), report);
    }
}
