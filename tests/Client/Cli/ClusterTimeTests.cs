using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Formats;
using Diststore.Storage;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary>Commands judge expiry by the cluster's time. All wall clocks differ from it.</summary>
public sealed class ClusterTimeTests
{
    [Theory]
    [InlineData(2, false)]
    [InlineData(-2, false)]
    [InlineData(2, true)]
    [InlineData(-2, true)]
    public async Task An_import_skips_only_the_expired_entries(int hoursAhead, bool isDryRun)
    {
        var time = new TestTime { Start = DateTimeOffset.UtcNow.AddHours(-hoursAhead), Runs = true };
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync(time: time);
        string[] options = isDryRun ? ["--dry-run"] : [];

        CliRun run = await ImportAsync(time.Start, ["--url", $"{node.Address}", .. options]);

        Assert.Equal((0, "1\t1\n", ""), (run.Code, run.Output, run.Error));
        using DiststoreClient client = node.CreateClient();
        Assert.Equal(isDryRun, await client.GetAsync("live") is null);
    }

    [Fact]
    public async Task A_dry_run_without_a_cluster_says_which_clock_it_takes()
    {
        await using TestServer stopped = await TestServer.StartAsync();
        string url = $"http://127.0.0.1:{stopped.Port}";
        await stopped.StopAsync();

        CliRun run = await ImportAsync(DateTimeOffset.UtcNow, "--dry-run", "--url", url, "--timeout", "0.1");

        Assert.Equal((0, "1\t1\n"), (run.Code, run.Output));
        Assert.Contains("this machine's clock", run.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_restore_gives_its_temporary_node_the_time()
    {
        using var daemon = new FakeDaemon();
        var time = new TestTime { Start = new(2001, 2, 3, 4, 5, 6, TimeSpan.Zero), HasSystemTimers = true };
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync(time: time);
        string backup = Path.Combine(daemon.Folder, "a.backup");
        await WriteBackupAsync(backup);
        Surroundings around = daemon.Around();
        around.Environment["XDG_CACHE_HOME"] = daemon.Folder;
        string[] addresses = ["--url", $"{node.Address}", "--to", $"redis://127.0.0.1:{node.RedisPort}"];

        await around.RunAsync(["restore", backup, "--match", "*", .. addresses]);

        Assert.Contains($"--time={Rfc3339.Format(time.Start)}", Assert.Single(daemon.Asked), StringComparison.Ordinal);
    }

    private static Task<CliRun> ImportAsync(DateTimeOffset now, params string[] options)
    {
        string lines = $$"""
            {"key":"live","text":"","expiresAt":"{{now.AddHours(1):O}}"}
            {"key":"expired","text":"","expiresAt":"{{now.AddHours(-1):O}}"}
            """;
        return CliRun.OfAsync(Encoding.UTF8.GetBytes(lines), canAsk: false, ["import", .. options]);
    }

    private static async Task WriteBackupAsync(string path)
    {
        var options = new RocksStoreOptions
        {
            Path = $"{path}.store",
            ClusterId = "diststore",
            TimeProvider = TimeProvider.System,
        };
        await using RocksStore store = RocksStore.Open(options);
        var entry = new Entry("key", [1], null, new LogPosition(1, 1));
        await store.AppendAsync(1, new Batch(LogPosition.Zero, [entry], DateTimeOffset.UnixEpoch));
        await store.ApplyAsync(entry.Version);
        await using FileStream file = File.Create(path);
        await store.BackupAsync(file);
    }
}
