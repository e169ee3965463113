using System.Collections.Concurrent;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>Machines that <c>init</c> and <c>join</c> set up without the package. Each is a folder.</summary>
internal sealed class InitMachines : IDisposable
{
    private readonly TempDirectory _folder = new();
    private readonly ConcurrentDictionary<string, ChildProcess> _servers = new(StringComparer.Ordinal);

    /// <summary>The working directory of all commands.</summary>
    public string Path => _folder.Path;

    /// <summary>Returns the server of a machine.</summary>
    public ChildProcess this[string machine] => _servers[machine];

    /// <summary>Returns the beginning of a script that runs on a machine.</summary>
    public static string ShellOf(string machine) =>
        $"export DISTSTORE_DIRECTORY={machine} DOTNET_ROOT='{System.IO.Path.GetDirectoryName(Environment.ProcessPath)}' "
        + $"DISTSTORED='{Programs.Launcher(Programs.Silo)}' DISTSTORE_GATEWAY='{Programs.Launcher(Programs.Gateway)}'; "
        + $"diststore() {{ '{Programs.Launcher(Programs.Cli)}' \"$@\"; }};";

    /// <summary>Runs a command, then the command that it prints, and then the first one again.</summary>
    public async Task SetUpAsync(string machine, string command)
    {
        string start = (await RunAsync(machine, command)).TrimEnd().Split('\n')[^1];
        _servers[machine] = ChildProcess.Start(Path, machine, ["bash", "-c", $"{ShellOf(machine)} exec {start}"]);

        // Until the server answers, the repeat prints the same command.
        await Eventually.TrueAsync(
            async () => !(await RunAsync(machine, command)).Contains(start, StringComparison.Ordinal),
            () => _servers[machine].Tail()
        );
    }

    /// <summary>Runs a script on a machine, and returns its output.</summary>
    public async Task<string> RunAsync(string machine, string script, int exitCode = 0)
    {
        (int code, string output) = await ChildProcess.RunAsync(Path, ["bash", "-ec", $"{ShellOf(machine)} {script}"]);
        Assert.True(code == exitCode, $"{script}: {code}\n{output}");
        return output;
    }

    public void Dispose()
    {
        foreach (ChildProcess server in _servers.Values)
        {
            server.Dispose();
        }

        _folder.Dispose();
    }
}
