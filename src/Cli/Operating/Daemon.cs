using System.CommandLine;
using System.ComponentModel;
using System.Diagnostics;
using System.Text;
using System.Text.Json;
using Diststore.Cli.Invocation;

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

/// <summary>Runs <c>diststored</c>, the only program that reads and writes stores.</summary>
internal sealed class Daemon(Terminal terminal)
{
    private const string ProgramName = "diststored";
    private const string ProgramPathVariable = "DISTSTORED"; // an environment variable
    private const string PackagedSettingsFile = "/etc/diststore/diststore.json";
    private const int MaxOutputCharacters = 64 * 1024; // for standard output and for standard error, each

    /// <summary>The option that names the settings file of the local node.</summary>
    public static Option<string?> CreateConfigOption() =>
        new("--config")
        {
            Description = $"The settings of the local node. Default: {PackagedSettingsFile}.",
            HelpName = "FILE",
        };

    /// <summary>
    /// Returns the arguments of <c>diststored</c> that name a settings file. If <paramref name="config"/> is null, they
    /// name the settings file of the installed package. If that file does not exist, returns no arguments.
    /// </summary>
    public static string[] SettingsArguments(string? config)
    {
        if (config is not null)
        {
            return ["--config", Path.GetFullPath(config)];
        }

        return File.Exists(PackagedSettingsFile) ? ["--config", Path.GetFullPath(PackagedSettingsFile)] : [];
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

        ProcessResult result = await RunProcessAsync(["--verify", FileNames.InputPath(file)], cancellationToken);
        if (result.ExitCode != 0)
        {
            throw new CommandFailedException(
                ExitCode.Negative,
                LastLine(result.Error, $"{file} is not a complete backup")
            );
        }

        return ParseBackupReport(result.Output);
    }

    /// <summary>Runs <c>diststored</c> and returns its standard output.</summary>
    /// <exception cref="CommandFailedException">
    /// <c>diststored</c> failed. The message is the last line of its standard error.
    /// </exception>
    public async Task<string> RunAsync(IEnumerable<string> arguments, CancellationToken cancellationToken)
    {
        ProcessResult result = await RunProcessAsync(arguments, cancellationToken);
        if (result.ExitCode != 0)
        {
            string message = LastLine(result.Error, $"{ProgramName} exited with code {result.ExitCode}");
            throw new CommandFailedException(ExitCode.Refused, message.TrimEnd('.'));
        }

        return result.Output.Trim();
    }

    private async Task<ProcessResult> RunProcessAsync(
        IEnumerable<string> arguments,
        CancellationToken cancellationToken
    )
    {
        string program = FindProgram();
        using var process = new Process();
        process.StartInfo = new ProcessStartInfo(program, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        try
        {
            process.Start();
        }
        catch (Win32Exception exception)
        {
            throw new CommandFailedException(ExitCode.File, $"cannot run {program}: {exception.Message}", exception);
        }

        Task<string> output = ReadLimitedAsync(process.StandardOutput);
        Task<string> error = ReadLimitedAsync(process.StandardError);
        try
        {
            await process.WaitForExitAsync(cancellationToken);
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            await process.WaitForExitAsync(CancellationToken.None);
            throw;
        }

        return new ProcessResult(process.ExitCode, await output, await error);
    }

    // Returns the last line of the error output, or a default.
    private static string LastLine(string error, string defaultMessage)
    {
        string[] lines = error.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        return lines.LastOrDefault(defaultMessage);
    }

    private string FindProgram()
    {
        if (terminal.GetVariable(ProgramPathVariable) is { } named)
        {
            return named;
        }

        string searchPath = terminal.GetVariable("PATH") ?? "";
        string[] folders =
        [
            AppContext.BaseDirectory,
            .. searchPath.Split(Path.PathSeparator, StringSplitOptions.RemoveEmptyEntries),
        ];
        foreach (string folder in folders)
        {
            string program = Path.Combine(folder, ProgramName);
            if (File.Exists(program))
            {
                return program;
            }
        }

        throw new CommandFailedException(
            ExitCode.File,
            $"{ProgramName} is neither next to this program nor on the PATH; set {ProgramPathVariable} to its path"
        );
    }

    // Returns at most MaxOutputCharacters characters. Reads and discards the rest, because the process would block on a
    // full pipe.
    private static async Task<string> ReadLimitedAsync(StreamReader from)
    {
        var output = new StringBuilder();
        char[] buffer = new char[4 * 1024];
        while (true)
        {
            int count = await from.ReadAsync(buffer);
            if (count == 0)
            {
                return output.ToString();
            }

            output.Append(buffer, 0, Math.Min(count, MaxOutputCharacters - output.Length));
        }
    }

    private static BackupReport ParseBackupReport(string output)
    {
        string line = output.Trim();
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

    private sealed record ProcessResult(int ExitCode, string Output, string Error);
}
