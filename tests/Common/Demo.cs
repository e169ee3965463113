using System.Net;

namespace Diststore.Tests.Common;

/// <summary>Starts several nodes in one process, as the README does with <c>--nodes</c>.</summary>
internal static class Demo
{
    private const int MaxNodes = 4;

    /// <summary>
    /// Returns the first of the ports for <see cref="Start"/>. Each node takes the next one of three kinds, and all
    /// share one for multicast.
    /// </summary>
    public static int FreePorts() => Ports.Free((3 * MaxNodes) + 1, [IPAddress.Loopback])[0];

    /// <summary>Starts the process. The first node serves HTTP at <paramref name="port"/>.</summary>
    public static ChildProcess Start(TempDirectory directory, int port, int nodes, params string[] arguments) =>
        ChildProcess.Start(
            directory.Path,
            $"demo-{nodes}",
            [
                .. Programs.Silo,
                "--nodes",
                $"{nodes}",
                $"--Diststore:Http:Port={port}",
                $"--Diststore:Silo:Port={port + MaxNodes}",
                $"--Diststore:Silo:GatewayPort={port + (2 * MaxNodes)}",
                $"--Diststore:Multicast:Port={port + (3 * MaxNodes)}",
                .. arguments,
            ]
        );

    /// <summary>Waits until the process has printed that its nodes run.</summary>
    public static Task WaitForBannerAsync(ChildProcess demo) =>
        Eventually.TrueAsync(() => demo.Output.Contains("Ctrl-C", StringComparison.Ordinal), () => demo.Tail());
}
