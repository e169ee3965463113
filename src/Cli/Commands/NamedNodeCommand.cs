using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;

namespace Diststore.Cli.Commands;

/// <summary>
/// Asks the voters to change what they know of a node. Runs <c>diststored</c> with the option of the command's name,
/// because only that program has the cluster key.
/// </summary>
internal sealed class NamedNodeCommand : CliCommand
{
    private readonly Argument<string> _node = new("node") { Description = "The name of the node.", HelpName = "NODE" };
    private readonly Option<string?> _config = Daemon.CreateConfigOption();

    private NamedNodeCommand(string name, string description, SharedOptions shared)
        : base(name, description, shared, $"diststore {name} c")
    {
        AddParameters(_node, _config);
    }

    public static NamedNodeCommand Forget(SharedOptions shared) =>
        new("forget", "Stop reporting a node that is down and will not come back. Run it on another node.", shared);

    public static NamedNodeCommand ReleasePermit(SharedOptions shared) =>
        new(
            "release-permit",
            "Stop waiting for the planned restart of a node, so that others can be upgraded. Run it on any node.",
            shared
        );

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        string[] arguments =
        [
            $"--{Name}",
            parsed.GetValue(_node)!,
            .. Daemon.SettingsArguments(parsed.GetValue(_config), Shared.FolderOf(parsed)),
        ];
        string report = await new Daemon(Terminal).RunAsync(arguments, cancellationToken);
        return await PrintAsync(parsed, new DoneOutput(report), report);
    }
}
