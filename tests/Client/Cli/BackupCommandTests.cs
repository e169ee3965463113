using System.Security.Cryptography;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Cli.Setup;
using Diststore.Core.Model;
using Diststore.Storage.Files;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

public sealed class BackupCommandTests : IAsyncLifetime
{
    private readonly TempDirectory _folder = new();

    private TestServer _server = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync();
        _server.Configuration.Change("Masters:MinInSync=2");
    }

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_missing_folder_is_named()
    {
        CliRun run = await BackUpAsync("missing/");

        Assert.Equal(6, run.Code);
        Assert.EndsWith("missing/ does not exist; create it first\n", run.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_backup_has_its_name_once_it_is_whole()
    {
        Needs.Unix("file modes");
        byte[] backup = Serve(300_000);
        CliRun run = await BackUpAsync("a.backup");
        Assert.Equal((0, $"{_folder.Path}/a.backup\n", ""), (run.Code, run.Output, run.Error));
        Assert.Equal(backup, await File.ReadAllBytesAsync(_folder["a.backup"]));
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(_folder["a.backup"]));

        Serve(10);
        CliRun refused = await BackUpAsync("a.backup");
        Assert.Equal(
            (2, $"diststore: {_folder.Path}/a.backup exists; use --overwrite to replace it\n"),
            (refused.Code, refused.Error)
        );
        Assert.Equal(backup.Length, new FileInfo(_folder["a.backup"]).Length);
        Assert.Equal(
            $$"""{"file":"{{_folder.Path}}/a.backup","bytes":42,"deleted":[]}""" + "\n",
            (await BackUpAsync("a.backup", "--overwrite", "-o", "json")).Output
        );
        Assert.Equal(["a.backup"], Files());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task An_incomplete_backup_leaves_no_file_and_replaces_none(bool isCut)
    {
        Serve(10);
        await BackUpAsync("a.backup");
        _server.Store.BackupParts = isCut ? new([new byte[100_000], null!]) : new([new byte[100_000]]);
        CliRun run = await BackUpAsync("a.backup", "--overwrite");
        Assert.Equal((3, ""), (run.Code, run.Output));
        Assert.StartsWith("diststore: the backup is incomplete: ", run.Error, StringComparison.Ordinal);
        Assert.Equal(["a.backup"], Files());
        Assert.Equal(42, new FileInfo(_folder["a.backup"]).Length);
    }

    [Fact]
    public async Task A_backup_stops_before_the_reserve_of_the_local_node_and_deletes_no_older_one()
    {
        const string Older = "diststore-20240101T000000Z.backup";
        await File.WriteAllTextAsync(_folder[Older], "");
        using TempDirectory settings = SetUpNode(_folder.Path, reserveBytes: new DriveInfo(_folder.Path).TotalSize);
        Serve(300_000);

        CliRun run = await BackUpAsync("", "--keep", "1", "--directory", settings.Path);

        Assert.Equal(ExitCode.File, run.Code);
        Assert.Contains("that this machine needs. Back up to another", run.Error, StringComparison.Ordinal);
        Assert.Equal([Older], Files());
    }

    [Fact]
    public async Task A_backup_beside_a_node_with_room_is_made()
    {
        using TempDirectory settings = SetUpNode(_folder.Path, reserveBytes: 1000);
        Serve(300_000);

        Assert.Equal(0, (await BackUpAsync("a.backup", "--directory", settings.Path)).Code);
    }

    [Fact]
    public async Task A_node_with_a_low_disk_can_be_backed_up_to_another_one()
    {
        Needs.Linux("/dev/shm");
        using TempDirectory settings = SetUpNode("/dev/shm", reserveBytes: new DriveInfo(_folder.Path).TotalSize);
        Serve(300_000);

        Assert.Equal(0, (await BackUpAsync("a.backup", "--directory", settings.Path)).Code);
    }

    [Fact]
    public async Task Pipes_are_written_to_and_links_are_followed()
    {
        string pipe = _folder["pipe"];
        Assert.Equal(0, (await Shell.RunAsync("mkfifo", [pipe], null)).Code);
        Serve(10);
        Task<byte[]> read = Task.Run(() => File.ReadAllBytes(pipe)); // blocks until the other end is open
        Assert.Equal(0, (await BackUpAsync("pipe", "--overwrite")).Code);
        Assert.Equal(42, (await read).Length);
        Assert.False(FileStatus.Of(pipe).IsRegular);

        string disk = Directory.CreateDirectory(_folder["disk"]).FullName;
        File.CreateSymbolicLink(_folder["last"], Path.Combine(disk, "a.backup"));
        Serve(10);
        Assert.Equal(0, (await BackUpAsync("last")).Code);
        Assert.Equal(42, new FileInfo(Path.Combine(disk, "a.backup")).Length);
        Assert.Equal(["disk", "last", "pipe"], Files());
    }

    [Fact]
    public async Task The_file_of_a_killed_backup_is_deleted_even_if_the_next_one_fails()
    {
        await File.WriteAllTextAsync(_folder["diststore-20240101T000000Z.backup.x.partial"], "");
        await File.WriteAllTextAsync(_folder["main.backup.z.partial"], "");
        _server.Store.BackupParts = new([new byte[100]]);

        Assert.Equal(ExitCode.Unavailable, (await BackUpAsync("", "--keep", "1")).Code);
        Assert.Equal(["main.backup.z.partial"], Files());
    }

    [Fact]
    public async Task The_file_of_a_running_backup_stays()
    {
        using IDisposable running = new BackupFolder(_folder.Path, DateTimeOffset.UtcNow).Lock();
        await File.WriteAllTextAsync(_folder["diststore-20240101T000000Z.backup.x.partial"], "");

        CliRun run = await BackUpAsync("");

        Assert.Contains("another command", run.Error, StringComparison.Ordinal);
        Assert.Contains("diststore-20240101T000000Z.backup.x.partial", Files());
    }

    [Fact]
    public async Task Only_a_stored_backup_is_reported()
    {
        Serve(10);
        Assert.Equal(0, (await CliRun.OfAsync(_server, "backup", "-")).Code);
        _server.Store.BackupParts = new([new byte[100]]);
        Assert.Equal(ExitCode.Unavailable, (await BackUpAsync("a.backup")).Code);
        Assert.Empty(_server.Store.Reported);

        Assert.Equal(0, (await CliRun.OfAsync(_server, "backup", "--stored")).Code);
        Serve(10);
        await BackUpAsync("a.backup");
        Serve(10);
        await BackUpAsync("");
        Assert.Equal(3, _server.Store.Reported.Count(static request => request.Action == OperatorAction.Backup));
    }

    [Fact]
    public async Task A_backup_and_its_configuration_are_written_and_deleted_together()
    {
        WriteBackup(day: 1, bytes: 42);
        Serve(10);

        string made = (await BackUpAsync("", "--keep", "1")).Output.Trim();

        Assert.Equal([made, BackupFolder.ConfigurationOf(made)], Files().Select(name => _folder[name]));
        string exported = (await CliRun.OfAsync(_server, "config", "export")).Output;
        Assert.Equal(exported, await File.ReadAllTextAsync(BackupFolder.ConfigurationOf(made)));
    }

    [Theory]
    [InlineData(60, 50, 40, new int[0])]
    [InlineData(1050, 1000, 42, new[] { 2 })]
    [InlineData(1000, 200, 42, new[] { 1 })]
    public async Task The_last_large_backup_of_an_emptied_cluster_stays(
        int first,
        int second,
        int third,
        int[] keptDays
    )
    {
        WriteBackup(day: 1, first);
        WriteBackup(day: 2, second);
        WriteBackup(day: 3, third);
        Serve(10);

        CliRun run = await BackUpAsync("", "--keep", "1");

        Assert.Equal(keptDays.Select(NameOf), Backups()[..^1]);
        Assert.Equal(keptDays.Length > 0, run.Error.Contains("less than half", StringComparison.Ordinal));
    }

    [Fact]
    public async Task An_automatic_backup_is_made_unless_the_folder_has_one_of_today()
    {
        var day = new DateTimeOffset(2024, 1, 1, 0, 0, 0, TimeSpan.Zero);
        WriteBackup(day: 1, bytes: 42);
        Assert.True(new BackupFolder(_folder.Path, day.AddHours(23)).HasBackupOfToday);
        Assert.False(new BackupFolder(_folder.Path, day.AddHours(24)).HasBackupOfToday);
        Serve(10);

        Assert.NotEmpty((await BackUpAsync("", "--keep", "7", "--auto")).Output);
        CliRun again = await BackUpAsync("", "--keep", "7", "--auto");

        Assert.Equal((0, "", ""), (again.Code, again.Output, again.Error));
    }

    [Fact]
    public async Task An_automatic_backup_leaves_room_for_a_master_even_if_the_node_is_down()
    {
        WriteBackup(day: 1, bytes: 42);
        WriteBackup(day: 2, bytes: 42);
        using TempDirectory settings = SetUpNode(_folder["no data yet"], reserveBytes: 0);
        _server.Store.LiveBytes = new DriveInfo(_folder.Path).AvailableFreeSpace / 4;
        Serve(10);

        CliRun run = await BackUpAsync("", "--keep", "7", "--auto", "--directory", settings.Path);

        Assert.Equal(ExitCode.File, run.Code);
        Assert.Contains("Back up to another disk", run.Error, StringComparison.Ordinal);
        Assert.Equal([NameOf(1), NameOf(2)], Backups());
        Assert.NotEmpty(_server.Store.BackupParts); // the download has not begun
    }

    [Fact]
    public async Task Check_warns_of_an_old_backup_only_if_it_gets_the_folder()
    {
        _server.Store.Status = FakeCluster.Healthy;
        WriteBackup(day: 1, bytes: 42);
        Assert.Equal(0, (await CliRun.OfAsync(_server, "check")).Code);
        Assert.Equal(1, (await CliRun.OfAsync(_server, "check", "--backups", _folder["none"])).Code);
        CliRun old = await CliRun.OfAsync(_server, "check", "--backups", _folder.Path);
        Assert.Equal((1, $"WARNING: {_folder.Path} has no backup of the last 26 hours.\n"), (old.Code, old.Output));

        await File.WriteAllTextAsync(new BackupFolder(_folder.Path, DateTimeOffset.UtcNow.AddHours(-25)).NewFile, "");
        Assert.Equal(0, (await CliRun.OfAsync(_server, "check", "--backups", _folder.Path)).Code);
    }

    [Fact]
    public async Task Only_the_newest_in_a_folder_are_kept()
    {
        string[] others =
        [
            "diststore-20200101T000000Z.backup.old",
            "diststore-x.backup",
            "main-20200101T000000Z.backup",
            "notes",
        ];
        string[] series =
        [
            "diststore-20240101T000000Z.backup",
            "diststore-20250101T000000Z.backup",
            "diststore-20250101T000001Z.backup",
        ];
        foreach (string file in (string[])[.. others, .. series])
        {
            await File.WriteAllTextAsync(_folder[file], "");
        }

        Serve(10);
        CliRun run = await BackUpAsync("", "--keep", "2", "-o", "table");
        Assert.Equal(0, run.Code);
        Assert.EndsWith(": 42 bytes; 2 older deleted\n", run.Output, StringComparison.Ordinal);
        Assert.Equal(others.Length + 3, Files().Length);
        Assert.Contains("diststore-20250101T000001Z.backup", Files());
        Assert.All(others, file => Assert.Contains(file, Files()));
    }

    [Fact]
    public async Task Backups_with_a_future_date_are_neither_deleted_nor_counted()
    {
        string[] later = ["diststore-29990101T000000Z.backup", "diststore-29990102T000000Z.backup"];
        string[] earlier = ["diststore-20240101T000000Z.backup", "diststore-20250101T000000Z.backup"];
        foreach (string file in (string[])[.. later, .. earlier])
        {
            await File.WriteAllTextAsync(_folder[file], "");
        }

        Serve(10);
        CliRun run = await BackUpAsync("", "--keep", "2");
        Assert.Equal(0, run.Code);
        Assert.Equal(
            $"diststore: 2 backups have a later date than {run.Output.Trim()}. A clock was wrong, so they were neither counted nor deleted\n",
            run.Error
        );
        Assert.Equal([earlier[1], Path.GetFileName(run.Output.Trim()), .. later], Backups());
    }

    [Fact]
    public async Task Errors_are_reported_before_a_file_is_written()
    {
        Serve(10);
        Assert.Equal(2, (await BackUpAsync("a.backup", "--keep", "2")).Code);
        Assert.Equal(2, (await BackUpAsync("", "--keep", "0")).Code);
        Assert.Equal(2, (await BackUpAsync("", "--auto")).Code);
        Assert.Equal(2, (await BackUpAsync("a.backup", "--stored")).Code);
        Assert.Equal(2, (await BackUpAsync("a.backup", "--verify", "--keep", "2")).Code);
        Assert.Equal(6, (await BackUpAsync("none/a.backup")).Code);
        await _server.StopAsync();
        Assert.Equal(3, (await BackUpAsync("a.backup", "--timeout", "0.3")).Code);
        Assert.Empty(Files());
    }

    [Fact]
    public async Task A_backup_is_verified_and_described()
    {
        string whole = FrozenFiles.PathOf("primary.backup", FrozenFiles.FirstRelease);
        CliRun run = await new Surroundings().RunAsync("backup", "--verify", whole);
        Assert.Equal(
            (
                0,
                $"{whole} is a backup of the cluster frozen, made 2026-01-02T03:04:05Z: 24 entries up to 1-573, 71.7 kB.\n",
                ""
            ),
            (run.Code, run.Output, run.Error)
        );

        byte[] bytes = await File.ReadAllBytesAsync(whole);
        run = await CliRun.OfAsync(bytes, canAsk: false, "backup", "-", "--verify", "-o", "json");
        Assert.Equal(
            """{"cluster":"frozen","entries":24,"bytes":71679,"sequence":573,"epoch":1,"madeAt":"2026-01-02T03:04:05.000Z"}"""
                + "\n",
            run.Output
        );

        run = await CliRun.OfAsync(bytes[..^1], canAsk: false, "backup", "-", "--verify");
        Assert.Equal(
            (1, "", "diststore: - is not a complete backup: it ends too early\n"),
            (run.Code, run.Output, run.Error)
        );
        Assert.Equal(6, (await new Surroundings().RunAsync("backup", "--verify", _folder["none"])).Code);
    }

    [Theory]
    [InlineData(0, "0 bytes")]
    [InlineData(999, "999 bytes")]
    [InlineData(1_000, "1.00 kB")]
    [InlineData(9_999, "10.0 kB")]
    [InlineData(99_960, "100 kB")]
    [InlineData(999_499, "999 kB")]
    [InlineData(999_500, "1.00 MB")]
    [InlineData(long.MaxValue, "9223372 TB")]
    public void Amounts_have_three_digits(long bytes, string text) => Assert.Equal(text, Bytes.Text(bytes));

    private static string NameOf(int day) => $"diststore-202401{day:00}T000000Z.backup";

    private void WriteBackup(int day, int bytes)
    {
        File.WriteAllBytes(_folder[NameOf(day)], new byte[bytes]);
        File.WriteAllText(BackupFolder.ConfigurationOf(_folder[NameOf(day)]), "");
    }

    private string[] Backups() => [.. Files().Where(static name => name.EndsWith(".backup", StringComparison.Ordinal))];

    private Task<CliRun> BackUpAsync(string file, params string[] options) =>
        CliRun.OfAsync(_server, ["backup", _folder[file], .. options]);

    // Returns a folder with the settings of the node a.
    private TempDirectory SetUpNode(string dataPath, long reserveBytes)
    {
        ClusterStatus healthy = FakeCluster.Healthy();
        NodeStatus local = healthy.Nodes[0] with { ReserveBytes = reserveBytes };
        _server.Store.Status = () => healthy with { Nodes = [local, .. healthy.Nodes.Skip(1)] };
        var folder = new TempDirectory();
        var settings = new ServerSettings(folder["diststore.json"], isGateway: false, "{}");
        File.WriteAllText(settings.Path, settings.With("Node:Name", "a").With("Data:Path", dataPath).Text);
        return folder;
    }

    private string[] Files() =>
        [
            .. Directory
                .EnumerateFileSystemEntries(_folder.Path)
                .Select(static file => Path.GetFileName(file))
                .Order(StringComparer.Ordinal),
        ];

    // In parts, with the checksum in the last one, like a master.
    private byte[] Serve(int bytes)
    {
        byte[] content = RandomNumberGenerator.GetBytes(bytes);
        byte[] checksum = SHA256.HashData(content);
        _server.Store.BackupParts = new([content[..(bytes / 2)], content[(bytes / 2)..], checksum[..7], checksum[7..]]);
        return [.. content, .. checksum];
    }
}
