using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;

namespace Diststore.Cli.Commands;

/// <summary>The options and the last step that <c>init</c> and <c>join</c> share.</summary>
internal abstract class SetupCommand : CliCommand
{
    private const double DefaultTimeoutSeconds = 120;

    protected SetupCommand(string name, string description, SharedOptions shared, params string[] examples)
        : base(name, description, shared, examples) => AddParameters(Machine.All);

    protected MachineOptions Machine { get; } = new();

    /// <summary>Starts the server whose settings are in place, and prints the outcome.</summary>
    protected async Task<int> StartAsync(
        ParseResult parsed,
        ServerSettings settings,
        CancellationToken cancellationToken
    )
    {
        TimeSpan timeout = Shared.TimeoutOf(parsed, DefaultTimeoutSeconds);
        var start = new ServerStart(Terminal, Shared.FolderOf(parsed), settings, timeout);
        string outcome = await start.RunAsync(cancellationToken);
        return await PrintAsync(parsed, new DoneOutput(outcome), outcome);
    }
}
