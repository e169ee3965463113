using System.CommandLine;
using System.Text.Json;
using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;

namespace Diststore.Cli.Operating;

/// <summary>The report of <c>diststored --verify</c> about a backup, in two formats.</summary>
/// <param name="Json">The report as a line of JSON.</param>
/// <param name="Description">The report as text, without a final period.</param>
internal sealed record BackupReport(string Json, string Description);

/// <summary>The parsed JSON output of <c>diststored --verify</c>.</summary>
internal sealed record VerifiedBackup(
    string Cluster,
    long Entries,
    long Bytes,
    long Sequence,
    long Epoch,
    DateTimeOffset MadeAt
);

/// <summary>The output of <c>diststored --voters</c>.</summary>
internal sealed record VoterList(ListedVoter[] Voters);

/// <summary>A voter in a <see cref="VoterList"/>.</summary>
internal sealed record ListedVoter(string Address, string Role, bool Answers);

/// <summary>Runs <c>diststored</c>, the only program that reads and writes stores.</summary>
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

    /// <summary>Reads and verifies a whole backup.</summary>
    /// <exception cref="CommandFailedException">The backup is damaged.</exception>
    public async Task<BackupReport> VerifyAsync(string file, CancellationToken cancellationToken)
    {
        if (FileNames.IsRegularOrNew(file))
        {
            // File.OpenRead throws if the file is unreadable. Without this test, an unreadable file would make
            // diststored fail, and would be reported as a damaged backup. A pipe is not tested, because it can be
            // opened only once.
            using FileStream readable = File.OpenRead(file);
        }

        string[] arguments = ["--verify", FileNames.InputPath(file)];
        return ParseBackupReport(await _program.RunAsync(arguments, cancellationToken, ExitCode.Negative));
    }

    /// <summary>Runs <c>diststored</c> and returns its standard output.</summary>
    /// <exception cref="CommandFailedException">
    /// <c>diststored</c> failed. The message is the last line of its standard error.
    /// </exception>
    public Task<string> RunAsync(IEnumerable<string> arguments, CancellationToken cancellationToken) =>
        _program.RunAsync(arguments, cancellationToken);

    /// <summary>Throws if a node would refuse its settings.</summary>
    public Task ValidateAsync(string config, CancellationToken cancellationToken) =>
        RunAsync(["--config", config, "--where"], cancellationToken);

    /// <summary>Returns the hosts of the voters; none if no answering node knows them.</summary>
    public async Task<string[]> ReadVoterHostsAsync(string config, CancellationToken cancellationToken)
    {
        string shown = await RunAsync(["--voters", "show", "--config", config], cancellationToken);
        IEnumerable<ListedVoter> voters = CliJson
            .Parse<VoterList>(shown)
            .Voters.Where(static voter => voter.Role != "none");
        return [.. voters.Select(static voter => voter.Address.Split(':')[0])];
    }

    private static BackupReport ParseBackupReport(string line)
    {
        try
        {
            VerifiedBackup backup = CliJson.Parse<VerifiedBackup>(line);
            return new BackupReport(
                line,
                $"a backup of the cluster {backup.Cluster}, made {backup.MadeAt.UtcDateTime:s}Z: "
                    + $"{backup.Entries:N0} entries up to {backup.Epoch}-{backup.Sequence}, {Bytes.Text(backup.Bytes)}"
            );
        }
        catch (JsonException exception)
        {
            throw new CommandFailedException(
                ExitCode.File,
                $"{ProgramName} has another version: cannot read its output '{line}'",
                exception
            );
        }
    }
}
