using System.CommandLine;
using System.Text.Json;
using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;
using Diststore.Server.Hosting;

namespace Diststore.Cli.Operating;

/// <summary>Runs <c>diststored</c>, which changes the data and the voters of this machine's node.</summary>
internal sealed class Daemon(Terminal terminal)
{
    public const string ProgramName = "diststored";

    private readonly ExternalProgram _program = new(terminal, ProgramName);

    /// <summary>The option that names the settings file of the local node.</summary>
    public static Option<string?> CreateConfigOption() =>
        new("--config")
        {
            Description = "The settings of the local node. Default: diststore.json in the folder of --directory.",
            HelpName = "FILE",
        };

    /// <summary>
    /// Returns the arguments of <c>diststored</c> that name a settings file. If <paramref name="config"/> is null, they
    /// name the node's file in the folder. If that is the package's folder and lacks the file, returns no arguments.
    /// </summary>
    public static string[] SettingsArguments(string? config, SettingsFolder folder)
    {
        string file = config ?? folder.SettingsPath(isGateway: false);
        bool isNamed = config is not null || !folder.IsPackaged;
        return isNamed || File.Exists(file) ? ["--config", Path.GetFullPath(file)] : [];
    }

    /// <summary>Runs <c>diststored</c> and returns its standard output.</summary>
    /// <exception cref="CommandFailedException">
    /// <c>diststored</c> failed. The message is the last line of its standard error.
    /// </exception>
    public Task<string> RunAsync(IEnumerable<string> arguments, CancellationToken cancellationToken) =>
        _program.RunAsync(arguments, cancellationToken);

    /// <summary>Returns the hosts of the voters; none if no answering node knows them.</summary>
    public async Task<string[]> ReadVoterHostsAsync(string config, CancellationToken cancellationToken)
    {
        string shown = await RunAsync(["--voters", "show", "--config", config], cancellationToken);
        IEnumerable<ListedVoter> voters = ParseVoters(shown).Where(static voter => voter.IsMember);
        return [.. voters.Select(static voter => voter.Address.Split(':')[0])];
    }

    /// <summary>Parses the output of <c>--voters</c>.</summary>
    public static ListedVoter[] ParseVoters(string line) =>
        JsonSerializer.Deserialize(line, OutputJson.Default.VoterList)!.Voters;
}
