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
        using ChildProcess gateway = StartGateway(directory, ofGateway, httpPort: ports[3], nodePort: ports[2]);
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

    [Fact, Trait("Category", "nightly")]
    public async Task A_gateway_without_a_cluster_ends_its_start_and_says_that_it_is_not_ready()
    {
        using var directory = new TempDirectory();
        int[] ports = Ports.Free(2, [IPAddress.Loopback]);
        using var manager = new ServiceManagerSocket(directory.Path, "notify");
        using ChildProcess gateway = StartGateway(directory, manager, httpPort: ports[0], nodePort: ports[1]);

        await manager.ReceiveUntilAsync("READY=1\nSTATUS=Not ready: the gateway has not yet found");
    }

    [Fact, Trait("Category", "nightly")]
    public async Task The_boot_does_not_wait_for_a_node()
    {
        Assert.SkipWhen(Programs.Find("systemd-analyze") is null, "systemd is not installed");
        using var units = new TempDirectory();
        string unit = await File.ReadAllTextAsync(Path.Combine(Programs.Root(), "packaging/debian/diststored.service"));
        await File.WriteAllTextAsync(units["node.service"], unit.Replace("@HARDENING@", "", StringComparison.Ordinal));
        await File.WriteAllTextAsync(units["boot.target"], "[Unit]\nWants=node.service\n");

        (_, string dump) = await ChildProcess.RunAsync(
            units.Path,
            ["env", "SYSTEMD_LOG_LEVEL=debug", "systemd-analyze", "verify", units["boot.target"], units["node.service"]]
        );

        Assert.Contains("Wants: node.service", dump, StringComparison.Ordinal);
        Assert.DoesNotContain("After: node.service", dump, StringComparison.Ordinal);
        string ofNode = dump[dump.LastIndexOf("-> Unit node.service", StringComparison.Ordinal)..];
        string[] kept = ["Requires: sysinit", "After: basic", "Conflicts: shutdown", "Before: shutdown"];
        Assert.All(kept, order => Assert.Contains(order, ofNode, StringComparison.Ordinal));
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_node_with_another_host_name_uses_the_only_store_of_its_volume_and_refuses_several()
    {
        using var volume = new TempDirectory();
        await RunNodeAsync(["--name", "former-host"], static http => http.PutUntilDoneAsync("key", "1"));

        await RunNodeAsync([], static async http =>
        {
            Answer answer = await HttpCalls.UntilKnownAsync(() => http.ReadStrongAsync("key"));
            Assert.Equal((200, "former-host"), (answer.Status, answer.Node));
        });

        await RunNodeAsync(["--name", "second"], static http => http.PutUntilDoneAsync("key", "2"));
        (int exit, string output) = await ChildProcess.RunAsync(volume.Path, [.. Programs.Silo, "--http-port", "0"]);
        Assert.Equal(1, exit);
        Assert.Contains("former-host, second", output, StringComparison.Ordinal);
        Assert.Equal(2, Directory.GetDirectories(volume["data"]).Length);

        async Task RunNodeAsync(string[] arguments, Func<HttpCalls, Task> use)
        {
            int[] ports = Ports.Free(3, [IPAddress.Loopback]);
            using ChildProcess node = ChildProcess.Start(
                volume.Path,
                $"{Guid.NewGuid()}",
                [
                    .. Programs.Silo,
                    .. arguments,
                    $"--Diststore:Http:Port={ports[0]}",
                    $"--Diststore:Silo:Port={ports[1]}",
                    $"--Diststore:Silo:GatewayPort={ports[2]}",
                    "--Diststore:Multicast:Enabled=false",
                ]
            );
            using var http = new HttpCalls(IPAddress.Loopback, ports[0]);
            await Readiness.WaitAsync("the node", http, node);
            await use(http);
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
            ("shop", 2, backup.Length, 5), // idempotency records and the prefixes of the history take sequences too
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

    private static ChildProcess StartGateway(
        TempDirectory directory,
        ServiceManagerSocket manager,
        int httpPort,
        int nodePort
    ) =>
        ChildProcess.Start(
            directory.Path,
            "gateway",
            [
                .. manager.Prefix(Watchdog),
                .. Programs.Gateway,
                $"--Diststore:Http:Port={httpPort}",
                $"--Diststore:Cluster:Join=127.0.0.1:{nodePort}",
            ]
        );
}
