using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Hosting;

/// <summary>Programs whose output is never read or cannot be written.</summary>
[Trait("Category", "nightly")]
public sealed class OutputTests
{
    private const int Requests = 3000;
    private const int Concurrency = 8;
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    // A pipe that is full from the start, and whose reader never reads.
    private const string Stuck =
        "mkfifo stuck && exec 3<>stuck; "
        + "dd if=/dev/zero of=stuck oflag=nonblock 2>/dev/null; exec \"$@\" >stuck 2>&1";
    private const string Full = "exec \"$@\" >/dev/full 2>&1";

    [Theory]
    [InlineData(true, Stuck)]
    [InlineData(true, Full)]
    [InlineData(false, Stuck)]
    [InlineData(false, Full)]
    public async Task A_process_whose_output_is_not_read_keeps_running_and_stops_cleanly(bool isNode, string shell)
    {
        Assert.SkipUnless(File.Exists("/dev/full"), "there is no /dev/full");
        using var directory = new TempDirectory();
        int[] ports = Ports.Free(4, [IPAddress.Loopback]);

        // No cluster runs at the address that the gateway joins.
        IReadOnlyList<string> settings = isNode
            ?
            [
                $"--Diststore:Silo:Port={ports[1]}",
                $"--Diststore:Silo:GatewayPort={ports[2]}",
                $"--Diststore:Multicast:Port={ports[3]}",
            ]
            : [$"--Diststore:Cluster:Join=127.0.0.1:{ports[1]}", $"--Diststore:{HttpCalls.ShortWait}"];
        using ChildProcess process = ChildProcess.Start(
            directory.Path,
            "quiet",
            [
                "/bin/sh",
                "-c",
                shell,
                "sh",
                .. isNode ? Programs.Silo : Programs.Gateway,
                $"--Diststore:Http:Port={ports[0]}",
                .. settings,
                "--Logging:LogLevel:Default=Trace",
                "--Logging:LogLevel:Microsoft=Trace",
            ]
        );
        using var http = new HttpCalls(IPAddress.Loopback, ports[0]);
        await Eventually.TrueAsync(
            async () =>
            {
                Assert.False(process.HasExited, "it has exited");
                return (await http.FetchAsync(isNode ? "/health/ready" : "/health/live")).Status == 200
                    ? null
                    : "it is not there yet";
            },
            Deadline
        );
        if (isNode)
        {
            await http.PostUntilDoneAsync("key", "1");
        }

        // Each request has its own connection, because connections are logged.
        await Parallel.ForAsync(
            0,
            Requests,
            new ParallelOptions { MaxDegreeOfParallelism = Concurrency },
            async (_, _) =>
            {
                using var once = new HttpCalls(IPAddress.Loopback, ports[0]);
                Assert.Equal(isNode ? 200 : 503, (await once.GetAsync("key")).Status);
            }
        );
        Assert.Equal(200, (await http.FetchAsync("/health/live")).Status);

        process.Terminate();
        Assert.Equal(0, await process.WaitForExitAsync(Deadline));
    }

    [Theory]
    [InlineData(true, Stuck)]
    [InlineData(true, Full)]
    [InlineData(false, Stuck)]
    [InlineData(false, Full)]
    public async Task A_process_that_cannot_print_its_error_exits_nevertheless(bool isNode, string shell)
    {
        Assert.SkipUnless(File.Exists("/dev/full"), "there is no /dev/full");
        using var directory = new TempDirectory();
        IReadOnlyList<string> program = isNode ? Programs.Silo : Programs.Gateway;
        using ChildProcess process = ChildProcess.Start(
            directory.Path,
            "quiet",
            ["/bin/sh", "-c", shell, "sh", .. program, "--Diststore:Http:Port=none"]
        );
        Assert.Equal(1, await process.WaitForExitAsync(Deadline));
    }
}
