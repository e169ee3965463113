using System.Net;
using System.Text.Json;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Hosting;

/// <summary>The programs' interface to service managers and scripts.</summary>
public sealed class ServiceTests
{
    private const string Ready = "READY=1\nSTATUS=Ready";
    private const string Alive = "WATCHDOG=1";
    private const string Stopping = "STOPPING=1";

    private static readonly TimeSpan Watchdog = TimeSpan.FromSeconds(1);

    [Fact, Trait("Category", "long")]
    public async Task The_service_manager_is_told_when_each_is_ready_that_it_lives_and_when_it_stops()
    {
        using var directory = new TempDirectory();
        int[] ports = Ports.Free(4, [IPAddress.Loopback]);
        using var ofGateway = new ServiceManagerSocket(directory.Path, "gateway.notify");
        using var ofNode = new ServiceManagerSocket(directory.Path, "node.notify");
        using ChildProcess gateway = ChildProcess.Start(
            directory.Path,
            "gateway",
            [
                .. ofGateway.Prefix(Watchdog),
                .. Programs.Gateway,
                $"--Diststore:Http:Port={ports[3]}",
                $"--Diststore:Cluster:Join=127.0.0.1:{ports[2]}",
            ]
        );
        using var gatewayHttp = new HttpCalls(IPAddress.Loopback, ports[3]);

        // Without a cluster, the gateway reports that it is not ready and asks for more time.
        await ofGateway.ReceiveUntilAsync(
            "EXTEND_TIMEOUT_USEC=30000000\nSTATUS=Not ready: the gateway has not yet found"
        );
        Assert.Equal(503, (await gatewayHttp.FetchAsync("/health/ready")).Status);

        using var node = new SiloProcess(
            "lone",
            IPAddress.Loopback,
            ports[0],
            directory.Path,
            [$"Silo:Port={ports[1]}", $"Silo:GatewayPort={ports[2]}", "Multicast:Enabled=false"],
            network: null,
            ofNode.Prefix(Watchdog)
        );
        node.Start();
        await ofNode.ReceiveUntilAsync(Ready);
        Assert.Equal(200, (await node.Http.FetchAsync("/health/ready")).Status);
        await ofGateway.ReceiveUntilAsync(Ready);
        Assert.Equal(200, (await gatewayHttp.FetchAsync("/health/ready")).Status);

        for (int i = 0; i < 3; i++)
        {
            await ofNode.ReceiveUntilAsync(Alive);
            await ofGateway.ReceiveUntilAsync(Alive);
        }

        // Both at once: a socket that is not read is soon full, and its sender would wait.
        await Task.WhenAll(StopAsync(gateway, ofGateway), StopAsync(node.Process, ofNode));

        static async Task StopAsync(ChildProcess process, ServiceManagerSocket socket)
        {
            process.Terminate();
            IReadOnlyList<string> messages = await socket.ReceiveUntilAsync(Stopping);
            // Sent once.
            Assert.DoesNotContain(messages, static state => state.StartsWith("READY", StringComparison.Ordinal));
            Assert.Equal(0, await process.WaitForExitAsync(Eventually.Timeout));
        }
    }

    [Fact, Trait("Category", "long")]
    public async Task A_backup_is_verified_without_a_store_and_a_damaged_one_is_refused_with_a_sentence()
    {
        using var directory = new TempDirectory();
        int[] ports = Ports.Free(3, [IPAddress.Loopback]);
        using var node = new SiloProcess(
            "lone",
            IPAddress.Loopback,
            ports[0],
            directory.Path,
            [$"Silo:Port={ports[1]}", $"Silo:GatewayPort={ports[2]}", "Multicast:Enabled=false", "Cluster:Id=shop"],
            network: null,
            []
        );
        node.Start();
        await node.WaitUntilReadyAsync();
        await node.Http.PostUntilDoneAsync("a", "1");
        await node.Http.PostUntilDoneAsync("b", "2");
        byte[] backup = (await node.Http.SendAsync(HttpMethod.Post, "/v1/cluster/backup")).Body;
        string file = Path.Combine(directory.Path, "backup");
        await File.WriteAllBytesAsync(file, backup);

        string[] verify = [.. Programs.Cli, "backup", "--verify", file, "-o", "json"];
        (int exit, string output) = await ChildProcess.RunAsync(directory.Path, verify);
        Assert.True(exit == 0, output);
        JsonElement found = JsonDocument.Parse(output).RootElement;
        Assert.Equal(
            ("shop", 2, backup.Length, 4), // the idempotency record of each write takes a sequence too
            (
                found.GetProperty("cluster").GetString(),
                found.GetProperty("entries").GetInt32(),
                found.GetProperty("bytes").GetInt32(),
                found.GetProperty("sequence").GetInt32()
            )
        );

        backup[^40] ^= 1;
        await File.WriteAllBytesAsync(file, backup);
        (exit, output) = await ChildProcess.RunAsync(directory.Path, verify);
        Assert.True(
            exit == 1
                && output.StartsWith($"diststore: {file} is not a complete backup: it ", StringComparison.Ordinal),
            output
        );
        Assert.DoesNotContain('\n', output.TrimEnd());
    }

    [Fact, Trait("Category", "long")]
    public async Task Each_says_which_release_it_is()
    {
        using var directory = new TempDirectory();
        int[] ports = Ports.Free(3, [IPAddress.Loopback]);
        using var node = new SiloProcess(
            "lone",
            IPAddress.Loopback,
            ports[0],
            directory.Path,
            [$"Silo:Port={ports[1]}", $"Silo:GatewayPort={ports[2]}", "Multicast:Enabled=false"],
            network: null,
            []
        );
        node.Start();
        await node.WaitUntilReadyAsync();
        string version = JsonDocument
            .Parse((await node.Http.FetchAsync("/v1/cluster")).Text)
            .RootElement.GetProperty("nodes")[0]
            .GetProperty("version")
            .GetString()!;
        Assert.Matches(
            $"(?m)^diststore_build_info\\{{.*version=\"{version}\".*\\}} 1",
            (await node.Http.FetchAsync("/metrics")).Text
        );
        await node.WaitForLogAsync($"Diststore {version}: this is a node of cluster 'diststore'");
        foreach (
            (string name, IReadOnlyList<string> program) in new[]
            {
                ("diststored", Programs.Silo),
                ("diststore-gateway", Programs.Gateway),
            }
        )
        {
            using ChildProcess process = ChildProcess.Start(directory.Path, name, [.. program, "--version"]);
            Assert.Equal(0, await process.WaitForExitAsync(Eventually.Timeout));
            Assert.Equal($"{name} {version}", process.Output.TrimEnd());
        }
    }
}
