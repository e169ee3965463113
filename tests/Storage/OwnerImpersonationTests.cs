using System.Diagnostics;
using System.Runtime.Versioning;
using Diststore.Storage.Files;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests;

/// <summary>Data directories of other users, who may have planted links for root.</summary>
[UnsupportedOSPlatform("windows")]
public sealed class OwnerImpersonationTests : IDisposable
{
    private const string User = "4321:4321";

    private readonly TestFolder _folder = new();

    private string Data => _folder.Options.Path;

    private string Elsewhere => Path.Combine(_folder.Path, "elsewhere");

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("diststore.lock")]
    [InlineData("diststore.mark")]
    [InlineData("CURRENT")]
    [InlineData("LOG")]
    [InlineData("000004.log")]
    public async Task A_link_in_place_of_a_store_file_is_rejected(string name)
    {
        Needs.Unix("symbolic links");
        Directory.CreateDirectory(Data);
        File.CreateSymbolicLink(Path.Combine(Data, "notes"), Elsewhere); // not a store file, so it is allowed
        await _folder.Open().DisposeAsync();
        File.Delete(Path.Combine(Data, name));
        File.CreateSymbolicLink(Path.Combine(Data, name), Elsewhere);
        StoreOpenException refused = Assert.Throws<StoreOpenException>(_folder.Open);
        Assert.Equal(
            (
                StoreOpenProblem.Unusable,
                $"the data directory {Data} has a link in place of its file {name}: remove the link"
            ),
            (refused.Problem, refused.Message)
        );
        Assert.False(File.Exists(Elsewhere));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_folder_of_other_files_stays_as_it_is(bool isRestored)
    {
        Needs.Unix("file modes");
        // Like /var/log, which has files with the names of store files.
        Directory.CreateDirectory(Data);
        File.WriteAllText(Path.Combine(Data, "syslog.log"), "somebody's");
        UnixFileMode rights = File.GetUnixFileMode(Data);
        StoreOpenException refusal = Assert.Throws<StoreOpenException>(() =>
        {
            if (isRestored)
            {
                RocksStore.Restore(Stream.Null, _folder.Options);
            }
            else
            {
                RocksStore.Wipe(Data);
            }
        });
        Assert.Contains("it has other files and no store", refusal.Message, StringComparison.Ordinal);
        Assert.Equal((1, rights), (Directory.GetFileSystemEntries(Data).Length, File.GetUnixFileMode(Data)));
    }

    [Fact]
    public async Task Files_restored_by_root_belong_to_the_owner_of_the_folder()
    {
        Needs.NothingMissing(OtherUser.Missing);
        string file = Path.Combine(_folder.Path, "backup");
        await using (FileStream backup = File.Create(file))
        await using (RocksStore store = _folder.Open())
        {
            await store.WriteAsync(("a", "1"));
            await store.BackupAsync(backup);
        }

        RocksStore.Wipe(Data);
        File.SetUnixFileMode(_folder.Path, File.GetUnixFileMode(_folder.Path) | UnixFileMode.OtherExecute);
        await RunAsync("chown", "--recursive", User, Data);

        // Only root can read the backup. Needs a separate process, because RocksDB's threads keep their permissions.
        File.SetUnixFileMode(file, UnixFileMode.UserRead);
        await RunAsync("dotnet", typeof(OwnerImpersonationTests).Assembly.Location, "restore", Data, file);
        string owners = await RunAsync("find", Data, "-printf", "%U:%G\\n");
        Assert.Equal(User, Assert.Single(owners.Split('\n').Distinct()));
        Assert.True(owners.Length > 5 * User.Length, owners);
    }

    [Fact]
    public async Task The_error_for_files_of_root_names_the_remedy()
    {
        Needs.NothingMissing(OtherUser.Missing);
        await _folder.Open().DisposeAsync();
        File.SetUnixFileMode(_folder.Path, File.GetUnixFileMode(_folder.Path) | UnixFileMode.OtherExecute);
        File.SetUnixFileMode(Path.Combine(Data, "diststore.lock"), UnixFileMode.UserRead | UnixFileMode.UserWrite);
        await RunAsync("chown", User, Data);
        StoreOpenException refused = Assert.Throws<StoreOpenException>(() =>
            OwnerImpersonation.Run(Data, () => DataDirectory.Acquire(Data))
        );
        Assert.Contains(
            "cannot be written to: this user may not open diststore.lock",
            refused.Message,
            StringComparison.Ordinal
        );
        await RunAsync("chown", "--recursive", User, Data);
        OwnerImpersonation.Run(Data, () => DataDirectory.Acquire(Data)).Dispose();
    }

    [Fact]
    public async Task Root_does_not_follow_links_of_other_users()
    {
        Needs.NothingMissing(OtherUser.Missing);
        UnixFileMode rights = File.GetUnixFileMode(Directory.CreateDirectory(Elsewhere).FullName);
        File.CreateSymbolicLink(Data, Elsewhere);
        await RunAsync("chown", "--no-dereference", User, Data);
        StoreOpenException refused = Assert.Throws<StoreOpenException>(_folder.Open);
        Assert.Contains(
            $"is reached by the link {Data} of another user (id 4321)",
            refused.Message,
            StringComparison.Ordinal
        );
        Assert.Equal(
            (rights, 0),
            (File.GetUnixFileMode(Elsewhere), Directory.EnumerateFileSystemEntries(Elsewhere).Count())
        );

        // Links of root and of the owner are allowed.
        await RunAsync("chown", "--no-dereference", "0:0", Data);
        await _folder.Open().DisposeAsync();
        await RunAsync("chown", "--no-dereference", User, Data, Elsewhere);
        await _folder.Open().DisposeAsync();
    }

    private static async Task<string> RunAsync(string program, params string[] arguments)
    {
        using Process process = Process.Start(
            new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true }
        )!;
        string output = await process.StandardOutput.ReadToEndAsync();
        await process.WaitForExitAsync();
        Assert.Equal(0, process.ExitCode);
        return output.Trim();
    }
}
