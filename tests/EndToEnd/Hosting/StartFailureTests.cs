using System.Net;
using System.Net.Sockets;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Hosting;

/// <summary>A program that cannot start exits with an error code and one line that names the cause.</summary>
[Trait("Category", "long")]
public sealed class StartFailureTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    // The tests of the settings have all other ones.
    [Fact]
    public Task A_node_names_the_setting_that_is_wrong() =>
        FailsWithOneLineAsync(Programs.Silo, ["--Diststore:Node:Nmae=a"], "Node:Nmae");

    [Fact]
    public Task A_gateway_names_the_setting_that_is_wrong() =>
        FailsWithOneLineAsync(Programs.Gateway, ["--Diststore:Cluster:Join=,"], "Cluster:Join");

    [Theory]
    [InlineData("Http:Port")]
    [InlineData("Silo:Port")]
    public async Task A_node_names_the_port_that_is_taken(string setting)
    {
        using var taken = new TcpListener(IPAddress.Loopback, 0);
        taken.Start();
        int port = ((IPEndPoint)taken.LocalEndpoint).Port;
        await FailsWithOneLineAsync(Programs.Silo, [$"--Diststore:{setting}={port}"], $"{port}");
    }

    [Fact]
    public async Task A_gateway_names_the_port_that_is_taken()
    {
        using var taken = new TcpListener(IPAddress.Loopback, 0);
        taken.Start();
        int port = ((IPEndPoint)taken.LocalEndpoint).Port;
        await FailsWithOneLineAsync(Programs.Gateway, [$"--Diststore:Http:Port={port}"], $"{port}");
    }

    [Fact]
    public Task A_node_beyond_loopback_wants_a_key() =>
        FailsWithOneLineAsync(Programs.Silo, ["--Diststore:Node:Address=192.0.2.1"], "Security:ClusterKey");

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_terminal_that_closes_stops_it_in_order(bool isGateway)
    {
        using var directory = new TempDirectory();
        using ChildProcess process = isGateway
            ? Start(Programs.Gateway, directory, "--Diststore:Cluster:Join=127.0.0.1:1")
            : Start(Programs.Silo, directory);
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    process.Output.Contains("Ctrl-C stops", StringComparison.Ordinal) ? null : "it has not started yet"
                ),
            Eventually.Timeout,
            () => process.Tail()
        );

        process.HangUp();

        Assert.True(await process.WaitForExitAsync(Deadline) == 0, process.Tail());
        Assert.False(process.Output.Contains("   at ", StringComparison.Ordinal), process.Output);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Help_is_given_and_nothing_started(bool isGateway)
    {
        using var directory = new TempDirectory();
        using ChildProcess process = ChildProcess.Start(
            directory.Path,
            "help",
            [.. isGateway ? Programs.Gateway : Programs.Silo, "-h"]
        );
        Assert.Equal(0, await process.WaitForExitAsync(Deadline));
        Assert.Contains("--http-port ", process.Output, StringComparison.Ordinal);
    }

    // Starts a program on free ports.
    private static ChildProcess Start(
        IReadOnlyList<string> program,
        TempDirectory directory,
        params string[] settings
    ) => ChildProcess.Start(directory.Path, "started", [.. program, .. FreePorts(program), .. settings]);

    private static string[] FreePorts(IReadOnlyList<string> program)
    {
        int[] ports = Ports.Free(4, [IPAddress.Loopback]);
        return program == Programs.Gateway
            ? [$"--Diststore:Http:Port={ports[0]}"]
            :
            [
                $"--Diststore:Http:Port={ports[0]}",
                $"--Diststore:Silo:Port={ports[1]}",
                $"--Diststore:Silo:GatewayPort={ports[2]}",
                $"--Diststore:Multicast:Port={ports[3]}",
            ];
    }

    private static async Task<string> FailsWithOneLineAsync(
        IReadOnlyList<string> program,
        IReadOnlyList<string> arguments,
        string named
    )
    {
        using var directory = new TempDirectory();

        // The arguments under test come last, so they override the free ports.
        using ChildProcess process = Start(program, directory, [.. arguments]);
        int exit = await process.WaitForExitAsync(Deadline);
        string output = process.Output.Trim();
        Assert.True(exit != 0, $"exit code 0; output:\n{output}");
        Assert.True(exit < 128, $"it was killed by a signal ({exit}); output:\n{output}");
        Assert.Contains(named, output, StringComparison.Ordinal);
        Assert.DoesNotContain("   at ", output, StringComparison.Ordinal);
        Assert.DoesNotContain("Exception", output, StringComparison.Ordinal);
        Assert.True(output.Split('\n').Length == 1, $"more than one line:\n{output}");
        return output;
    }
}
