using System.CommandLine;
using System.ComponentModel;
using System.Diagnostics;
using System.Text;
using System.Text.Json;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Operating;

/// <summary>The description of a backup by <c>diststored --verify</c>.</summary>
/// <param name="Json">A line of JSON.</param>
/// <param name="Description">The same as text, without a final period.</param>
internal sealed record BackupContent(string Json, string Description);

/// <summary>The output of <c>diststored --verify</c>.</summary>
internal sealed record VerifiedBackup(string Cluster, long Entries, long Bytes, long Sequence, long Epoch);

/// <summary>Runs <c>diststored</c>, the only program that reads and writes stores.</summary>
internal sealed class Daemon(Terminal terminal)
{
    private const string Name = "diststored";
    private const string Variable = "DISTSTORED";
    private const string PackagedSettings = "/etc/diststore/diststore.json";
    private const int MaxOutputCharacters = 64 * 1024; // characters kept of each stream

    /// <summary>The option that names the settings file of the local node.</summary>
    public static Option<string?> NewConfigOption() =>
        new("--config")
        {
            Description = $"The settings of the local node. Default: {PackagedSettings}.",
            HelpName = "FILE",
        };

    /// <summary>Returns the program's arguments for a settings file, by default the package's if it exists.</summary>
    public static string[] SettingsOf(string? config) =>
        config is not null || File.Exists(PackagedSettings)
            ? ["--config", Path.GetFullPath(config ?? PackagedSettings)]
            : [];

    /// <summary>Reads and verifies a whole backup.</summary>
    /// <exception cref="CommandFailedException">The backup is damaged.</exception>
    public async Task<BackupContent> VerifyAsync(string file, CancellationToken cancellationToken)
    {
        if (FileNames.IsRegular(file))
        {
            // An unreadable file is not a damaged one. A pipe can be opened only once.
            using FileStream readable = File.OpenRead(file);
        }

        (int code, string output, string error) = await RunAsync(
            ["--verify", FileNames.InputPath(file)],
            cancellationToken
        );
        return code == 0
            ? Read(output)
            : throw new CommandFailedException(ExitCode.Negative, LastLine(error, $"{file} is not a complete backup"));
    }

    /// <summary>Runs the program and returns its output.</summary>
    /// <exception cref="CommandFailedException">It failed. The message is its last line.</exception>
    public async Task<string> AskAsync(IEnumerable<string> arguments, CancellationToken cancellationToken)
    {
        (int code, string output, string error) = await RunAsync(arguments, cancellationToken);
        return code == 0
            ? output.Trim()
            : throw new CommandFailedException(
                ExitCode.Refused,
                LastLine(error, $"{Name} exited with code {code}").TrimEnd('.')
            );
    }

    private async Task<(int Code, string Output, string Error)> RunAsync(
        IEnumerable<string> arguments,
        CancellationToken cancellationToken
    )
    {
        string program = Find();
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

        Task<string> output = ReadAsync(process.StandardOutput);
        Task<string> error = ReadAsync(process.StandardError);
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

        return (process.ExitCode, await output, await error);
    }

    // Returns the last line of the error output, or a default.
    private static string LastLine(string error, string defaultMessage) =>
        error.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries) is [.., var last]
            ? last
            : defaultMessage;

    private string Find()
    {
        if (terminal.Environment(Variable) is { } named)
        {
            return named;
        }

        string[] path = (terminal.Environment("PATH") ?? "").Split(
            Path.PathSeparator,
            StringSplitOptions.RemoveEmptyEntries
        );
        return path.Prepend(AppContext.BaseDirectory)
            .Select(static folder => Path.Combine(folder, Name))
            .FirstOrDefault(File.Exists)
            ?? throw new CommandFailedException(
                ExitCode.File,
                $"{Name} is neither next to this program nor on the PATH; set {Variable} to its path"
            );
    }

    // Reads to the end. Otherwise the process would block on a full pipe.
    private static async Task<string> ReadAsync(StreamReader from)
    {
        var output = new StringBuilder();
        char[] buffer = new char[4 * 1024];
        while (await from.ReadAsync(buffer) is > 0 and var count)
        {
            output.Append(buffer, 0, Math.Min(count, MaxOutputCharacters - output.Length));
        }

        return output.ToString();
    }

    private static BackupContent Read(string output)
    {
        string line = output.Trim();
        try
        {
            VerifiedBackup backup = CliJson.Parse<VerifiedBackup>(line);
            return new BackupContent(
                line,
                $"a backup of the cluster {backup.Cluster}: {backup.Entries:N0} entries up to "
                    + $"{backup.Epoch}-{backup.Sequence}, {Bytes.Text(backup.Bytes)}"
            );
        }
        catch (JsonException exception)
        {
            throw new CommandFailedException(
                ExitCode.File,
                $"{Name} has another version: cannot read its output '{line}'",
                exception
            );
        }
    }
}
