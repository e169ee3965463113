using System.Diagnostics;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary>Runs bash scripts with the real program.</summary>
internal static class Shell
{
    private static readonly TimeSpan Deadline = TimeSpan.FromMinutes(2);

    /// <summary>Runs a script with a test server. A script that hangs fails the test.</summary>
    /// <param name="server">The server.</param>
    /// <param name="lines">The script.</param>
    /// <param name="folder">The working directory.</param>
    /// <param name="environment">Additional environment variables.</param>
    public static Task<CliRun> RunAsync(
        TestServer server,
        string lines,
        string? folder = null,
        params (string Name, string Value)[] environment
    ) =>
        RunAsync(
            "bash",
            ["--norc", "-c", lines],
            folder,
            [
                .. environment,
                ("DISTSTORE_URL", $"http://127.0.0.1:{server.Port}"),
                ("PATH", $"{Repository.ProgramFolder}:{Path()}"),
            ]
        );

    /// <summary>Runs a program.</summary>
    public static async Task<CliRun> RunAsync(
        string program,
        string[] arguments,
        string? folder,
        params (string Name, string Value)[] environment
    )
    {
        string[] command = DefaultSignals.Wrap([program, .. arguments]);
        var start = new ProcessStartInfo(command[0], command[1..])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            WorkingDirectory = folder ?? "",
        };
        // The tests run in dotnet.
        start.Environment["DOTNET_ROOT"] = System.IO.Path.GetDirectoryName(Environment.ProcessPath);
        foreach ((string name, string value) in environment)
        {
            start.Environment[name] = value;
        }

        using Process process = Process.Start(start)!;
        try
        {
            using var output = new MemoryStream();
            Task copied = process.StandardOutput.BaseStream.CopyToAsync(output);
            Task<string> error = process.StandardError.ReadToEndAsync();
            await Task.WhenAll(copied, error, process.WaitForExitAsync()).WaitAsync(Deadline);
            return new CliRun(process.ExitCode, output.ToArray(), await error);
        }
        finally
        {
            if (!process.HasExited)
            {
                process.Kill(entireProcessTree: true);
            }
        }
    }

    private static string Path() => Environment.GetEnvironmentVariable("PATH") ?? "";
}
