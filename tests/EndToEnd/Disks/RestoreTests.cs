using System.Globalization;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Disks;

/// <summary>A restore of a cluster, and one to a disk that is too small.</summary>
public sealed class RestoreTests
{
    private const int Values = 30;
    private const int ValueBytes = 1 << 20;

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    [Theory, Trait("Category", "nightly")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_restore_logs_no_error(bool hasCrashed)
    {
        using var directory = new TempDirectory();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PutUntilDoneAsync("key", "1", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Timeout);
        Answer backup = await cluster[1].Http.SendAsync(HttpMethod.Post, "/v1/cluster/backup");
        await File.WriteAllBytesAsync(directory["backup"], backup.Body);
        foreach (SiloProcess node in cluster.Nodes)
        {
            if (hasCrashed)
            {
                node.Kill();
            }
            else
            {
                node.Process.Terminate();
            }
        }

        await Task.WhenAll(cluster.Nodes.Select(static node => node.Process.WaitForExitAsync(Timeout)));
        foreach (SiloProcess node in cluster.Nodes)
        {
            string[] arguments = node == cluster[1] ? ["--restore", directory["backup"]] : ["--empty"];
            (int exit, string output) = await node.RunAsync(Timeout, arguments);
            Assert.True(exit == 0, output);
        }

        await cluster.StartAgainAsync();
        await cluster.WaitForTwoMastersAsync(cluster[1], Timeout);

        Assert.All(cluster.Nodes, static node =>
            Assert.False(node.Output.Contains(" fail: ", StringComparison.Ordinal), node.Output)
        );
    }

    [Theory, Trait("Category", "nightly")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Each_restore_of_one_backup_gives_higher_versions(bool hasWrites)
    {
        using var directory = new TempDirectory();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 1 });
        SiloProcess node = cluster[1];
        await HttpCalls.SteadyAsync(() =>
            hasWrites ? node.Http.PutAsync("key", "1") : node.Http.ReadStrongAsync("key")
        );
        Answer backup = await node.Http.SendAsync(HttpMethod.Post, "/v1/cluster/backup");
        await File.WriteAllBytesAsync(directory["backup"], backup.Body);
        long lastEpoch = 1;
        for (int restore = 0; restore < 3; restore++)
        {
            node.Kill();
            (int exit, string output) = await node.RunAsync(Timeout, "--restore", directory["backup"]);
            Assert.True(exit == 0 && !output.Contains("Warning", StringComparison.Ordinal), output);
            await cluster.StartAgainAsync();

            Answer put = await HttpCalls.SteadyAsync(() => node.Http.PutAsync("lease", "1"));
            long epoch = long.Parse(put.ETag!.Trim('"').Split('-')[0], CultureInfo.InvariantCulture);
            Assert.InRange(epoch, lastEpoch + 1000, 1L << 53);
            lastEpoch = epoch;
        }
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_disk_that_fills_up_is_said_and_a_second_try_with_room_restores_all()
    {
        using SmallDisk disk = SmallDisk.Mount("24m");
        using var directory = new TempDirectory();
        int[] ports = Ports.Free(3, [IPAddress.Loopback]);
        string[] settings = [$"Silo:Port={ports[1]}", $"Silo:GatewayPort={ports[2]}", "Multicast:Enabled=false"];
        SiloProcess Node(string folder) =>
            new(
                "lone",
                IPAddress.Loopback,
                ports[0],
                directory.Path,
                [.. settings, $"Data:Path={folder}"],
                network: null,
                []
            );
        string file = Path.Combine(directory.Path, "backup");
        using (SiloProcess node = Node(Path.Combine(directory.Path, "original")))
        {
            node.Start();
            await node.WaitUntilReadyAsync();
            byte[] value = new byte[ValueBytes];
            for (int number = 0; number < Values; number++)
            {
                Random.Shared.NextBytes(value);
                using var body = new ByteArrayContent(value);
                Assert.Equal(201, (await node.Http.SendAsync(HttpMethod.Put, $"/v1/kv/long-{number}", body)).Status);
            }

            await File.WriteAllBytesAsync(
                file,
                (await node.Http.SendAsync(HttpMethod.Post, "/v1/cluster/backup")).Body
            );
            node.Process.Terminate();
            Assert.Equal(0, await node.Process.WaitForExitAsync(Timeout));
        }

        string folder = Path.Combine(disk.Path, "data");
        using SiloProcess restored = Node(folder);
        (int exit, string output) = await restored.RunAsync(Timeout, "--restore", file);
        Assert.True(exit == 1, $"exit code {exit}: {output}");
        Assert.True(
            output.Split('\n').Length == 1 && output.Contains("was not restored", StringComparison.Ordinal),
            output
        );
        long left = Directory
            .EnumerateFiles(folder, "*", SearchOption.AllDirectories)
            .Sum(static path => new FileInfo(path).Length);
        Assert.True(left < 1 << 16, $"{left} bytes were left behind");

        disk.Resize("200m");
        (exit, output) = await restored.RunAsync(Timeout, "--restore", file);
        Assert.True(exit == 0, output);
        restored.Start();
        await restored.WaitUntilReadyAsync();
        Assert.Equal(ValueBytes, (await restored.Http.ReadAsync($"long-{Values - 1}")).Body.Length);
    }
}
