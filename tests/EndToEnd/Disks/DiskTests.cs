using System.Net;
using System.Runtime.Versioning;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Disks;

/// <summary>Damaged and full disks, and data directories that are in use or belong to another cluster.</summary>
public sealed class DiskTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    [Fact, Trait("Category", "long")]
    public async Task A_damaged_table_of_the_secondary_is_never_served_and_it_syncs_in_full()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 2, Settings = [Damage.SmallCache] }
        );
        string[] keys = Damage.LargeKeys;
        await Damage.FillAsync(cluster[1].Http, cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        SiloProcess damaged = cluster[view.Secondary!];
        await Damage.FlipBytesAsync(cluster.DataOf(damaged));

        // Until the node finds the damage, every value that it returns must be right.
        await Eventually.TrueAsync(
            async () =>
            {
                foreach (string key in keys)
                {
                    Answer answer = await damaged.Http.GetLocalAsync(key);
                    Assert.True(
                        answer.Status != 200 || answer.Text == Damage.ValueOf(key),
                        $"{key} at {damaged.Name}: {answer}"
                    );
                }

                return damaged.HasLogged("quarantines its damaged store") ? null : "it has not found the damage";
            },
            Deadline,
            cluster.Tails
        );

        ClusterView after = await Eventually.GetAsync<ClusterView>(
            async () =>
            {
                ClusterView now = await cluster[view.Primary!].Http.ClusterAsync();
                return now.Masters.Count == 2 && now.Epoch > view.Epoch ? (now, null) : (null, $"{now}");
            },
            Deadline,
            cluster.Tails
        );
        Assert.True(damaged.IsRunning, damaged.Tail);
        await damaged.WaitForLogAsync("Full, from");
        cluster[after.Primary!].Kill();
        await damaged.Http.PostUntilDoneAsync("after", "1", cluster.Tails);
        await Damage.CheckAllAsync(damaged.Http, cluster.Tails);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task The_last_master_quarantines_its_damaged_data_and_refuses_writes()
    {
        using var silo = new OneSilo(Damage.SmallCache, HttpCalls.ShortWait);
        using ChildProcess process = await silo.StartAsync();
        string[] keys = Damage.LargeKeys;
        await Damage.FillAsync(silo.Http, () => process.Tail());
        await Damage.FlipBytesAsync(silo.Data);
        int next = 0;
        await Eventually.TrueAsync(
            async () =>
            {
                string key = keys[next++ % keys.Length];
                Answer answer = await silo.Http.FetchAsync($"/v1/kv/{key}");
                Assert.True(answer.Status is 200 or 503, $"{key}: {answer}");
                Assert.True(answer.Status != 200 || answer.Text == Damage.ValueOf(key), $"{key}: {answer}");
                return process.Output.Contains("quarantines its damaged store", StringComparison.Ordinal)
                    ? null
                    : "it has not found the damage";
            },
            Deadline,
            () => process.Tail()
        );
        await RefusesAsync(silo, process);
        process.Kill();

        // The registry of a single node forgets the view with the process.
        using ChildProcess again = silo.Start();
        await RefusesAsync(silo, again);
        Assert.NotEmpty(
            Directory.EnumerateFiles(Path.Combine(silo.Data, "quarantine"), "*.sst", SearchOption.AllDirectories)
        );
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_lone_node_repairs_a_store_whose_pointer_is_lost()
    {
        using var silo = new OneSilo();
        using (ChildProcess process = await silo.StartAsync())
        {
            await Damage.FillAsync(silo.Http, () => process.Tail());
            process.Kill();
        }

        File.Delete(Path.Combine(silo.Data, "CURRENT"));
        using ChildProcess again = await silo.StartAsync();
        await Eventually.TrueAsync(
            async () =>
                await silo.Http.FetchAsync($"/v1/kv/{Damage.LargeKeys[0]}").OrNothingAsync() is { Status: 200 }
                    ? null
                    : "the store is not repaired",
            Deadline,
            () => again.Tail()
        );
        await Damage.CheckAllAsync(silo.Http, () => again.Tail());
    }

    [Fact, Trait("Category", "long")]
    public async Task A_folder_that_is_in_use_is_refused()
    {
        using var silo = new OneSilo();
        using ChildProcess process = await silo.StartAsync();
        await silo.Http.PostUntilDoneAsync("a", "1", () => process.Tail());

        using var other = new OneSilo();
        await other.FailsWithOneLineAsync([$"--Diststore:Data:Path={silo.Data}"], "in use by another process");

        Assert.Equal("1", (await HttpCalls.SteadyAsync(() => silo.Http.GetAsync("a"))).Text);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_folder_of_another_cluster_is_refused_and_one_with_a_torn_log_is_quarantined()
    {
        using var silo = new OneSilo();
        using (ChildProcess process = await silo.StartAsync())
        {
            await silo.Http.PostUntilDoneAsync("a", "1", () => process.Tail());
            await silo.Http.PostUntilDoneAsync("b", "1", () => process.Tail());
            process.Kill();
        }

        await silo.FailsWithOneLineAsync(["--Diststore:Cluster:Id=other"], "belongs to the cluster 'diststore'");
        using (ChildProcess process = await silo.StartAsync())
        {
            Assert.Equal(
                "1",
                (await HttpCalls.UntilKnownAsync(() => silo.Http.GetAsync("b"), () => process.Tail())).Text
            );
            await silo.Http.PostUntilDoneAsync("c", "1", () => process.Tail());
            process.Kill();
        }

        string log = Directory
            .EnumerateFiles(silo.Data, "*.log")
            .OrderBy(static file => file, StringComparer.Ordinal)
            .Last();
        using (FileStream file = File.OpenWrite(log))
        {
            file.SetLength(file.Length - 10);
        }

        using ChildProcess last = silo.Start();
        await RefusesAsync(silo, last);
        Assert.Contains("was cut off", last.Output, StringComparison.Ordinal);
    }

    [Fact, Trait("Category", "long")]
    [UnsupportedOSPlatform("windows")]
    public async Task A_node_without_root_warns_on_a_volume_of_root_and_keeps_its_files_private()
    {
        Needs.NothingMissing(OtherUser.Missing);
        using var silo = new OneSilo();

        // Like a new volume with Kubernetes' fsGroup.
        Programs.Run("install", "-d", "--mode=755", silo.Directory, Path.GetDirectoryName(silo.Data)!);
        Programs.Run("install", "-d", "--mode=2775", "--group=4321", silo.Data);
        Programs.Run("install", "-d", "--mode=700", Path.Combine(silo.Data, "lost+found"));

        using ChildProcess node = await silo.StartAsync("setpriv", "--reuid=4321", "--regid=4321", "--clear-groups");

        await Eventually.TrueAsync(() =>
            node.Output.Contains($"The data directory {silo.Data} cannot be made private", StringComparison.Ordinal)
        );
        node.Kill();
        Assert.True(File.Exists(Path.Combine(silo.Data, "CURRENT")));
        Assert.Equal("", Programs.Run("find", silo.Data, "-mindepth", "1", "-perm", "/077"));
    }

    [Fact]
    public async Task A_restore_says_why_it_does_nothing()
    {
        using var silo = new OneSilo();
        await silo.FailsWithOneLineAsync(["--restore", "missing"], "missing");
        string file = Path.Combine(silo.Directory, "file");
        await File.WriteAllTextAsync(file, "something else altogether");
        await silo.FailsWithOneLineAsync(["--restore", file], "it is not a backup");
        Assert.Empty(Directory.EnumerateFiles(silo.Data, "*.sst"));
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_secondary_whose_disk_is_full_is_dropped_and_nothing_is_lost()
    {
        using SmallDisk disk = SmallDisk.Mount("64m");
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 2,
                Prepare = data =>
                {
                    Directory.CreateDirectory(data);
                    Directory.CreateSymbolicLink(Path.Combine(data, "node-02"), disk.Path);
                },
            }
        );
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        Assert.Equal("node-02", view.Secondary);

        await SmallDisk.OverflowAsync([disk], cluster[1].Http, async () =>
            (await cluster[1].Http.ClusterAsync()).Epoch > view.Epoch
        );

        await cluster[1].Http.PutUntilDoneAsync("after", "1", cluster.Tails);
        ClusterView after = await cluster[1].Http.ClusterAsync();
        Assert.True(after.Primary == "node-01" && after.Masters.Count == 0, $"{view} then {after}\n{cluster.Tails()}");
        await SmallDisk.HoldsAsync(cluster[1].Http);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_node_on_a_full_disk_says_so_and_starts_when_there_is_space()
    {
        using SmallDisk disk = SmallDisk.Mount("64m");
        disk.Fill();
        using var silo = new OneSilo($"Data:Path={Path.Combine(disk.Path, "data")}");
        using ChildProcess process = silo.Start();
        const string Reason = "No space left on device";
        await Eventually.TrueAsync(
            async () =>
                await silo.Http.FetchAsync("/health/ready") is { Status: 503 } answer
                && answer.Text.Contains(Reason, StringComparison.Ordinal)
                    ? null
                    : "it does not say that the disk is full",
            Deadline,
            () => process.Tail()
        );
        Assert.Equal(200, (await silo.Http.FetchAsync("/health/live")).Status);
        Answer write = await silo.Http.PutAsync("key", "1");
        Assert.True(write.Status == 503 && write.Text.Contains(Reason, StringComparison.Ordinal), $"{write}");
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    process.Output.Contains("at least every 30 s", StringComparison.Ordinal)
                        ? null
                        : "the log does not say that it tries again"
                ),
            Deadline,
            () => process.Tail()
        );

        disk.Free();
        await Readiness.WaitAsync("the node", silo.Http, process);
        await silo.Http.PostUntilDoneAsync("key", "2", () => process.Tail());
    }

    // Neither a write nor a read of the data succeeds, and the reason is there.
    private static async Task RefusesAsync(OneSilo silo, ChildProcess process) =>
        await Eventually.TrueAsync(
            async () =>
            {
                Answer write = await silo.Http.PutAsync("after", "1"),
                    read = await silo.Http.FetchAsync("/v1/kv/b");
                Assert.True(write.Status == 503 && read.Status == 503, $"{write}, {read}");
                return write.Text.Contains("the data of alone is damaged and was quarantined", StringComparison.Ordinal)
                    ? null
                    : $"{write}";
            },
            Deadline,
            () => process.Tail()
        );

    /// <summary>A single node in its own process, with its own directory.</summary>
    private sealed class OneSilo : IDisposable
    {
        private readonly TempDirectory _directory = new();
        private readonly string[] _command;
        private int _runs;

        public OneSilo(params string[] settings)
        {
            int[] ports = Ports.Free(4, [IPAddress.Loopback]);
            Http = new HttpCalls(IPAddress.Loopback, ports[0]);
            string[] all =
            [
                "Node:Name=alone",
                $"Http:Port={ports[0]}",
                $"Silo:Port={ports[1]}",
                $"Silo:GatewayPort={ports[2]}",
                $"Multicast:Port={ports[3]}",
                .. settings,
            ];
            _command = [.. Programs.Silo, .. all.Select(static setting => "--Diststore:" + setting)];
        }

        public HttpCalls Http { get; }

        public string Directory => _directory.Path;

        public string Data => Path.Combine(_directory.Path, "data", "alone");

        public ChildProcess Start(params string[] wrapper) =>
            ChildProcess.Start(_directory.Path, $"run-{++_runs}", [.. wrapper, .. _command]);

        public async Task<ChildProcess> StartAsync(params string[] wrapper)
        {
            ChildProcess process = Start(wrapper);
            await Readiness.WaitAsync("the node", Http, process);
            return process;
        }

        public async Task FailsWithOneLineAsync(string[] arguments, string words)
        {
            using ChildProcess process = ChildProcess.Start(
                _directory.Path,
                $"run-{++_runs}",
                [.. _command, .. arguments]
            );
            Assert.Equal(1, await process.WaitForExitAsync(Deadline));
            string output = process.Output.Trim();
            Assert.Contains(words, output, StringComparison.Ordinal);
            Assert.True(output.Split('\n').Length == 1, $"more than one line:\n{output}");
        }

        public void Dispose()
        {
            Http.Dispose();
            _directory.Dispose();
        }
    }
}
