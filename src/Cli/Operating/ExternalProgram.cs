using System.ComponentModel;
using System.Diagnostics;
using System.Text;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Operating;

/// <summary>Another program that a command runs, such as <c>diststored</c> or <c>systemctl</c>.</summary>
/// <param name="terminal">Provides the environment.</param>
/// <param name="name">The program's file name.</param>
internal sealed class ExternalProgram(Terminal terminal, string name)
{
    private const int MaxOutputCharacters = 64 * 1024; // for standard output and for standard error, each

    /// <summary>Changes the start, such as its environment. Unlike arguments, that is hidden from others.</summary>
    public Action<ProcessStartInfo>? Configure { get; init; }

    /// <summary>Reads standard output to its end, and returns the result of a run.</summary>
    public Func<StreamReader, Task<string>> ReadOutput { get; init; } = ReadLimitedAsync;

    /// <summary>Runs the program and returns its standard output.</summary>
    /// <param name="arguments">The arguments. Every user of the machine can read them.</param>
    /// <param name="cancellationToken">Kills the program.</param>
    /// <param name="failureCode">The <see cref="ExitCode"/> if the program fails.</param>
    /// <exception cref="CommandFailedException">
    /// The program is missing, or has failed. The message is then the last line of its standard error.
    /// </exception>
    public async Task<string> RunAsync(
        IEnumerable<string> arguments,
        CancellationToken cancellationToken,
        int failureCode = ExitCode.Refused
    )
    {
        string program = Find();
        using var process = new Process();
        process.StartInfo = new ProcessStartInfo(program, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        Configure?.Invoke(process.StartInfo);
        try
        {
            process.Start();
        }
        catch (Win32Exception exception)
        {
            throw new CommandFailedException(ExitCode.File, $"cannot run {program}: {exception.Message}", exception);
        }

        Task<string> output = ReadOutput(process.StandardOutput);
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

        if (process.ExitCode != 0)
        {
            string[] lines = (await error).Split(
                '\n',
                StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries
            );
            string message = lines.LastOrDefault($"{name} exited with code {process.ExitCode}");
            throw new CommandFailedException(failureCode, message.TrimEnd('.'));
        }

        return (await output).Trim();
    }

    /// <summary>
    /// Returns the program's path. An environment variable can give it, such as <c>DISTSTORE_GATEWAY</c> for
    /// <c>diststore-gateway</c>.
    /// </summary>
    /// <exception cref="CommandFailedException">The program is missing.</exception>
    public string Find()
    {
        string variable = name.ToUpperInvariant().Replace('-', '_').Replace('.', '_');
        if (terminal.GetVariable(variable) is { } named)
        {
            return named;
        }

        // After "su" without a dash, and in jobs of cron, root's PATH lacks /usr/sbin.
        string searchPath = terminal.GetVariable("PATH") ?? "";
        string[] folders =
        [
            AppContext.BaseDirectory,
            .. searchPath.Split(Path.PathSeparator, StringSplitOptions.RemoveEmptyEntries),
            "/usr/sbin",
        ];
        return folders.Select(folder => Path.Combine(folder, name)).FirstOrDefault(File.Exists)
            ?? throw new CommandFailedException(
                ExitCode.File,
                $"{name} is neither next to this program nor on the PATH; set {variable} to its path"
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
}
