using System.Globalization;
using System.Net;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Storage;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Disks;

/// <summary>The commands <c>backup</c> and <c>restore</c> with pipes, further disks, and a slow user.</summary>
[Trait("Category", "nightly")]
public sealed class SingleNodeBackupTests(ITestOutputHelper output) : IDisposable
{
    private readonly TempDirectory _folder = new();
    private readonly int[] _ports = Ports.Free(4, [IPAddress.Loopback]);

    private string Match => $"--to redis://127.0.0.1:{_ports[3]} --url http://127.0.0.1:{_ports[0]} --match";

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_backup_is_restored_from_a_pipe()
    {
        using (SiloProcess node = await StartAsync(_folder["data"]))
        {
            await node.Http.PutUntilDoneAsync("key", "1");
            await RunAsync(0, "diststore backup a.backup && diststore delete key");

            Assert.EndsWith(
                "1\t0",
                await RunAsync(0, $"cat a.backup | diststore restore - {Match} key --yes"),
                StringComparison.Ordinal
            );
            await RunAsync(0, "diststore delete key");
            Assert.EndsWith(
                "1\t0",
                await RunAsync(0, $"diststore restore <(cat a.backup) {Match} key --yes"),
                StringComparison.Ordinal
            );
            await RunAsync(0, "diststore delete key");
        }

        Assert.Contains(
            "--yes",
            await RunAsync(2, "diststore restore <(cat a.backup) --directory ."),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "it ends too early",
            await RunAsync(5, "head -c -1 a.backup | diststore restore - --directory . --yes"),
            StringComparison.Ordinal
        );
        await RunAsync(0, "cat a.backup | diststore restore - --directory . --yes");

        using SiloProcess restored = await StartAsync(_folder["data"]);
        Assert.Equal("1", (await HttpCalls.UntilKnownAsync(() => restored.Http.ReadStrongAsync("key"))).Text);
    }

    [Fact]
    public async Task A_second_disk_of_the_same_size_takes_automatic_backups()
    {
        Needs.NothingMissing(LoopDisk.Missing);
        using LoopDisk first = LoopDisk.Create(_folder["first"]);
        using LoopDisk second = LoopDisk.Create(_folder["second"]);
        using SiloProcess node = await StartAsync(Path.Combine(first.Path, "data"));
        await node.Http.PutUntilDoneAsync("key", "1");

        // Each disk has less than the 1 GiB that must stay free on the node's.
        await RunAsync(0, "diststore backup second/ --keep 7 --auto --directory .");
        await RunAsync(6, "diststore backup first/ --keep 7 --auto --directory .");
    }

    [Fact]
    public async Task A_late_confirmation_restores_only_the_keys_of_the_preview()
    {
        Assert.SkipWhen(Programs.Find("script") is null, "script is not installed (Debian: apt-get install bsdutils)");
        using SiloProcess node = await StartAsync(_folder["data"]);
        using Wire redis = await Wire.ConnectAsync(_ports[3]);
        await redis.SendAsync("SET jobs:lost 1", "RPUSH jobs:queue done", "BLPOP jobs:queue 0");
        await RunAsync(0, "diststore backup a.backup && diststore delete jobs:lost");

        // The time matters: a node puts the element of an unacked pop back after about 10 s.
        string shown = await RunAsync(
            0,
            $"(sleep 20; echo yes) | script -qec 'bash -c \"diststore restore a.backup {Match} jobs:\\*\"' /dev/null"
        );

        Assert.Contains("1 key would return", shown, StringComparison.Ordinal);
        Assert.Equal("[jobs:lost]", await redis.AskAsync("KEYS jobs:*"));
    }

    [Theory]
    [InlineData(2)]
    [InlineData(-2)]
    public async Task A_restore_on_a_machine_with_a_wrong_clock_goes_by_the_time_of_the_cluster(int hoursAhead)
    {
        Needs.NothingMissing(FakeClock.Missing);
        using SiloProcess node = await StartAsync(_folder["data"]);
        using Wire redis = await Wire.ConnectAsync(_ports[3]);
        await redis.SendAsync("SET session:live old EX 1800", "SET session:lost old EX 1800");
        await RunAsync(0, "diststore backup a.backup && diststore delete session:lost");
        string expiry = await redis.AskAsync("PEXPIRETIME session:live");
        await WriteBackupAsync("ended.backup", DateTimeOffset.UtcNow.AddHours(-1), sessionCount: 1);
        string restore = $"{string.Join(' ', FakeClock.OffByHours(hoursAhead))} diststore restore {Match} 'session:*'";

        Assert.EndsWith("2\t0", await RunAsync(0, $"{restore} a.backup --replace --yes"), StringComparison.Ordinal);
        Assert.Equal("[old old]", await redis.AskAsync("MGET session:live session:lost"));
        Assert.Equal(expiry, await redis.AskAsync("PEXPIRETIME session:live"));
        Assert.Contains("no key of the backup", await RunAsync(1, $"{restore} ended.backup --yes"));
    }

    [Fact]
    public async Task A_restore_waits_for_its_temporary_node_until_the_timeout()
    {
        using SiloProcess node = await StartAsync(_folder["data"]);
        await node.Http.PutUntilDoneAsync("key", "1");

        // The time matters: as on a busy machine, the node stands still for longer than one attempt of a client.
        await File.WriteAllTextAsync(
            _folder["slow"],
            $$"""
            #!/bin/bash
            exec {{Programs.Launcher(Programs.Silo)}} "$@" > >(while read -r line; do
                case $line in '{"url":'*) kill -STOP $$; echo "$line"; sleep 8; kill -CONT $$ 2>/dev/null;; esac
            done)
            """
        );
        await RunAsync(0, "chmod +x slow && diststore backup a.backup && diststore delete key");
        string restore = $"DISTSTORED=$PWD/slow diststore restore a.backup {Match} key --yes";

        Assert.EndsWith("1\t0", await RunAsync(0, $"{restore} --timeout 2m"), StringComparison.Ordinal);
        Assert.Matches(
            @"the temporary node \S+ does not answer; --timeout extends the wait$",
            await RunAsync(3, $"{restore} --timeout 4s")
        );
    }

    [Fact]
    public async Task Expired_sessions_take_no_room_and_live_ones_no_more_than_the_command_asks_for()
    {
        using SmallDisk small = SmallDisk.Mount("80m");
        using SiloProcess node = await StartAsync(_folder["data"]);
        await node.Http.PutUntilDoneAsync("key", "1");
        await WriteBackupAsync("expired.backup", DateTimeOffset.UnixEpoch);
        await WriteBackupAsync("live.backup", DateTimeOffset.UtcNow.AddDays(1));
        string restore = $"diststore restore --yes {Match} lost";

        long forExpired = await MeasureCacheAsync($"{restore} expired.backup");
        long forLive = await MeasureCacheAsync($"{restore} live.backup");

        output.WriteLine($"{new FileInfo(_folder["live.backup"]).Length} in the file, {forExpired}, {forLive}");
        Assert.InRange(forExpired, 1, new FileInfo(_folder["expired.backup"]).Length / 10);
        string refusal = await RunAsync(6, $"XDG_CACHE_HOME={small.Path} {restore} live.backup");
        Assert.Contains("has no room for 173 MB; set XDG_CACHE_HOME", refusal, StringComparison.Ordinal);
        Assert.InRange(forLive, 1, 173_000_000);
        Assert.Empty(Directory.GetFileSystemEntries(small.Path));
    }

    // Runs a command, and returns the most bytes that were seen in its cache.
    private async Task<long> MeasureCacheAsync(string command)
    {
        string sizes = await RunAsync(
            0,
            $"{command} >/dev/null 2>&1 & while [ -e /proc/$! ]; do du -sb cache 2>/dev/null; sleep 0.05; done; wait $!"
        );
        return sizes.Split('\n').Max(static line => long.Parse(line.Split('\t')[0], CultureInfo.InvariantCulture));
    }

    // Writes a backup of the key "lost" and of sessions.
    private async Task WriteBackupAsync(string name, DateTimeOffset sessionsEnd, int sessionCount = 300_000)
    {
        var random = new Random(1);
        Entry[] entries =
        [
            new("lost", [1], null, new LogPosition(1, 1)),
            .. Enumerable
                .Range(2, sessionCount)
                .Select(n => new Entry($"session:{random.GetHexString(64)}", [1], null, new(1, n), sessionsEnd)),
        ];
        var options = new RocksStoreOptions
        {
            Path = _folder[$"{name}.store"],
            ClusterId = "diststore",
            TimeProvider = TimeProvider.System,
        };
        await using RocksStore store = RocksStore.Open(options);
        await store.AppendAsync(1, new Batch(LogPosition.Zero, [.. entries], DateTimeOffset.UnixEpoch));
        await store.ApplyAsync(entries[^1].Version);
        await using FileStream file = File.Create(_folder[name]);
        await store.BackupAsync(file);
    }

    private async Task<SiloProcess> StartAsync(string data)
    {
        await File.WriteAllTextAsync(
            _folder["diststore.json"],
            $$"""{"Diststore": { "Node": { "Name": "a" }, "Data": { "Path": "{{data}}" } } }"""
        );
        var node = new SiloProcess(
            "a",
            IPAddress.Loopback,
            _ports[0],
            _folder.Path,
            [
                $"Data:Path={data}",
                $"Silo:Port={_ports[1]}",
                $"Silo:GatewayPort={_ports[2]}",
                $"Redis:Port={_ports[3]}",
                "Multicast:Enabled=false",
                HttpCalls.ShortWait, // also shortens the time for which a pop may stay unacked
            ],
            network: null,
            []
        );
        node.Start();
        await node.WaitUntilReadyAsync();
        return node;
    }

    private async Task<string> RunAsync(int expectedCode, string line)
    {
        string script = $$"""
            export DOTNET_ROOT={{Path.GetDirectoryName(Environment.ProcessPath)}} XDG_CACHE_HOME={{_folder["cache"]}}
            export DISTSTORED={{Programs.Launcher(Programs.Silo)}} DISTSTORE_URL=http://127.0.0.1:{{_ports[0]}}
            PATH={{Path.GetDirectoryName(Programs.Cli[^1])}}:$PATH
            {{line}}
            """;
        (int code, string printed) = await ChildProcess.RunAsync(_folder.Path, ["bash", "-c", script]);
        Assert.True(code == expectedCode, $"exit code {code}: {printed}");
        return printed.TrimEnd();
    }
}
