using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Disks;

/// <summary>The commands <c>backup</c> and <c>restore</c> as processes, which are killed and lack room.</summary>
[Trait("Category", "nightly")]
public sealed partial class BackupCommandTests : IAsyncLifetime
{
    private const int Lists = 600;
    private const int Elements = 1500; // more than one piece

    private readonly TempDirectory _folder = new();
    private readonly int _redisPort = Ports.Free(1, [IPAddress.Loopback])[0];
    private ProcessCluster _cluster = null!;
    private SiloProcess _primary = null!;
    private SiloProcess _entry = null!; // the commands call this node

    private string Cache => _folder["cache"];

    public async ValueTask InitializeAsync()
    {
        _cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={_redisPort}"] }
        );
        await _cluster[1].Http.PutUntilDoneAsync("first", "1", _cluster.Tails);
        ClusterView view = await _cluster.WaitForTwoMastersAsync(_cluster[1], Eventually.Timeout);
        _primary = _cluster[view.Primary!];
        _entry = _cluster[view.Secondary!];
    }

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_killed_restore_leaves_no_half_key_and_its_repeat_ends_through_a_failover()
    {
        Needs.Linux("/proc");
        using Wire redis = await Wire.ConnectAsync(_redisPort, _entry.Address);
        string[] keys = [.. Enumerable.Range(0, Lists).Select(static number => $"jobs:{number}")];
        string elements = string.Join(' ', Enumerable.Range(0, Elements));
        await redis.SendAsync(keys.Select(key => $"RPUSH {key} {elements}"));
        await RunAsync(0, "backup", "a.backup");
        await redis.SendAsync(keys.Select(static key => $"DEL {key}"));

        using ChildProcess killed = Start(Restore("a.backup", "jobs:*"));
        await Eventually.TrueAsync("a key is back", async () => await CountAsync() > 0);
        killed.Pause();
        int node = int.Parse(Programs.Run("pgrep", "-P", $"{killed.Id}"), CultureInfo.InvariantCulture);
        await AssertStrangerGetsNothingAsync(node);
        killed.Kill();
        await Eventually.TrueAsync("the temporary node has ended", () =>
            Task.FromResult(!File.Exists($"/proc/{node}/exe"))
        );
        int restored = await CountAsync();
        Assert.InRange(restored, 1, Lists / 2);

        using ChildProcess repeat = Start(Restore("a.backup", "jobs:*"));
        await Eventually.TrueAsync("a further key is back", async () => await CountAsync() > restored);
        _primary.Kill();
        Assert.False(repeat.HasExited);
        Assert.True(await repeat.WaitForExitAsync(TimeSpan.FromMinutes(2)) == 0, repeat.Output);

        Assert.Equal(Lists, await CountAsync());
        Assert.All(await redis.SendAsync(keys.Select(static key => $"LRANGE {key} 0 -1")), list =>
            Assert.Equal($"[{elements}]", list)
        );
        Assert.Equal($":{Lists + 1}", await redis.AskAsync("DBSIZE"));
        Assert.Empty(Directory.GetFileSystemEntries(Cache));

        // Returns the number of restored lists. Each must be complete.
        async Task<int> CountAsync()
        {
            string[] lengths = await redis.SendAsync(keys.Select(static key => $"LLEN {key}"));
            Assert.Empty(lengths.Except([":0", $":{Elements}"]));
            return lengths.Count(static length => length != ":0");
        }
    }

    [Fact]
    public async Task A_wrong_file_or_pattern_changes_nothing()
    {
        await RunAsync(0, "backup", "a.backup");
        await RunAsync(0, "delete", "first");
        byte[] backup = await File.ReadAllBytesAsync(_folder["a.backup"]);
        await File.WriteAllBytesAsync(_folder["cut.backup"], backup[..^1]);
        backup[^1] ^= 1;
        await File.WriteAllBytesAsync(_folder["damaged.backup"], backup);

        Assert.Contains("it ends too early", await RunAsync(5, Restore("cut.backup", "*")), StringComparison.Ordinal);
        Assert.Contains(
            "checksum does not match",
            await RunAsync(5, Restore("damaged.backup", "*")),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "no key of the backup",
            await RunAsync(1, Restore("a.backup", "none")),
            StringComparison.Ordinal
        );
        Assert.Contains(
            $"add --from-cluster {_cluster.Id}",
            await RunAsync(5, Restore("a.backup", "*")[..^2]),
            StringComparison.Ordinal
        );

        Assert.Equal(404, (await _entry.Http.ReadStrongAsync("first")).Status);
        Assert.Empty(Directory.GetFileSystemEntries(Cache));
    }

    [Fact]
    public async Task A_backup_survives_a_stalled_reader_and_finds_room_on_a_small_disk()
    {
        Needs.NothingMissing(LoopDisk.Missing);
        byte[] value = new byte[4_000_000];
        for (int number = 0; number < 10; number++)
        {
            using var body = new ByteArrayContent(value);
            Assert.Equal(201, (await _entry.Http.SendAsync(HttpMethod.Put, $"/v1/kv/large-{number}", body)).Status);
        }

        string stalled = $"{string.Join(' ', Command("backup", "-"))} | (sleep 25; cat >a.backup)";
        (int code, string output) = await ChildProcess.RunAsync(
            _folder.Path,
            ["bash", "-o", "pipefail", "-c", stalled]
        );
        Assert.True(code == 0, output);

        // Beside the tenth that stays free, the disk has room for 3.3 backups. One of them is that of a killed run.
        using LoopDisk disk = LoopDisk.Create(_folder["disk"]);
        var drive = new DriveInfo(disk.Path);
        long roomBytes = (drive.TotalSize / 10) + (33 * new FileInfo(_folder["a.backup"]).Length / 10);
        long ballastBytes = drive.AvailableFreeSpace - roomBytes;
        Programs.Run("fallocate", "-l", $"{ballastBytes}", Path.Combine(disk.Path, "ballast"));
        string first = Path.Combine(disk.Path, "diststore-20240101T000000Z.backup");
        string second = Path.Combine(disk.Path, "diststore-20240102T000000Z.backup");
        Array.ForEach([first, second, $"{second}.x.partial"], file => File.Copy(_folder["a.backup"], file));
        string made = (await RunAsync(0, "backup", disk.Path, "--keep", "3")).Trim();
        Assert.Empty(Directory.GetFiles(disk.Path, "*.partial"));

        string third = Path.Combine(disk.Path, "diststore-20240103T000000Z.backup");
        File.Move(made, third);
        made = (await RunAsync(0, "backup", disk.Path, "--keep", "7", "--auto")).Trim();
        Assert.Equal([second, third, made], Directory.GetFiles(disk.Path, "*.backup").Order(StringComparer.Ordinal));
    }

    // No port may answer with data: neither HTTP, nor Redis, nor those for nodes and gateways.
    private static async Task AssertStrangerGetsNothingAsync(int node)
    {
        string[] listeners =
        [
            .. Programs
                .Run("ss", "-Hltunp")
                .Split('\n')
                .Where(line => line.Contains($"pid={node},", StringComparison.Ordinal)),
        ];
        List<string> answers = [];
        foreach (IPEndPoint port in listeners.Select(static line => IPEndPoint.Parse(Address().Match(line).Value)))
        {
            Assert.Equal(IPAddress.Loopback, port.Address);
            foreach (string request in (string[])["GET /v1/kv/first HTTP/1.0\r\n\r\n", "GET first\r\nQUIT\r\n"])
            {
                using var stranger = new TcpClient();
                await stranger.ConnectAsync(port);
                await stranger.GetStream().WriteAsync(Encoding.ASCII.GetBytes(request));
                answers.Add(await ReadLineAsync(stranger));
            }
        }

        Assert.Contains("HTTP/1.1 401 Unauthorized", answers);
        Assert.Contains(answers, static answer => answer.StartsWith("-NOAUTH", StringComparison.Ordinal));

        // The byte 0x15 begins an alert of TLS.
        Assert.All(answers, static answer => Assert.Matches("^(HTTP/1.1 4|-|\u0015|$)", answer));
    }

    private static async Task<string> ReadLineAsync(TcpClient client)
    {
        try
        {
            using var reader = new StreamReader(client.GetStream());
            return await reader.ReadLineAsync().WaitAsync(Eventually.Timeout) ?? "";
        }
        catch (IOException)
        {
            return ""; // the server has reset the connection
        }
    }

    [GeneratedRegex(@"[\d.]+:\d+")]
    private static partial Regex Address();

    private string[] Restore(string file, string pattern) =>
        [
            "restore",
            file,
            "--match",
            pattern,
            "--yes",
            "--to",
            $"redis://{_entry.Address}:{_redisPort}",
            "--from-cluster",
            _cluster.Id,
        ];

    // The temporary node must ignore the settings in the environment.
    private string[] Command(params string[] arguments) =>
        [
            "env",
            $"DOTNET_ROOT={Path.GetDirectoryName(Environment.ProcessPath)}",
            $"DISTSTORED={Programs.Launcher(Programs.Silo)}",
            $"XDG_CACHE_HOME={Cache}",
            $"Diststore__Cluster__Join={_entry.Address}",
            .. Programs.Cli,
            .. arguments,
            "--url",
            _entry.Http.Url,
        ];

    private ChildProcess Start(string[] arguments) =>
        ChildProcess.Start(_folder.Path, $"{Guid.NewGuid()}", Command(arguments));

    private async Task<string> RunAsync(int expectedCode, params string[] arguments)
    {
        (int code, string output) = await ChildProcess.RunAsync(_folder.Path, Command(arguments));
        Assert.True(code == expectedCode, $"exit code {code}: {output}");
        return output;
    }
}
