using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;

namespace Diststore.Cli.Setup;

/// <summary>A service of the Debian package, under systemd or with its init script.</summary>
/// <param name="terminal">Provides the environment.</param>
/// <param name="name">The name of the service.</param>
internal sealed class PackagedService(Terminal terminal, string name)
{
    public static bool HasSystemd => Directory.Exists("/run/systemd/system");

    /// <summary>The command that shows the end of the service's log.</summary>
    public string LogCommand => HasSystemd ? $"journalctl -u {name} -n 20" : $"tail /var/log/diststore/{name}.log";

    /// <summary>
    /// Starts the service now and at each boot. Does not wait for it, because it may wait for other machines.
    /// </summary>
    public async Task EnableAndStartAsync(CancellationToken cancellationToken)
    {
        if (HasSystemd)
        {
            await RunAsync("systemctl", ["enable", name], cancellationToken);
            await RunAsync("systemctl", ["start", "--no-block", name], cancellationToken);
        }
        else
        {
            await RunAsync("update-rc.d", [name, "enable"], cancellationToken);
            await RunAsync("service", [name, "start", "--no-block"], cancellationToken);
        }
    }

    public Task StopAsync(CancellationToken cancellationToken) =>
        HasSystemd
            ? RunAsync("systemctl", ["stop", name], cancellationToken)
            : RunAsync("service", [name, "stop"], cancellationToken);

    private Task<string> RunAsync(string program, string[] arguments, CancellationToken cancellationToken) =>
        new ExternalProgram(terminal, program).RunAsync(arguments, cancellationToken);
}
