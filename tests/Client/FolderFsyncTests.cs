using Diststore.Cli.Setup;
using Diststore.Cli.Transfer;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests;

/// <summary>The files of the command line and of the client survive a power cut.</summary>
public sealed class FolderFsyncTests : IDisposable
{
    private readonly TempDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_backup_or_another_complete_file(bool overwrite)
    {
        await using var file = new AtomicFile(_folder["backup"]);

        string[] calls = await FileCalls.RecordAsync(_folder.Path, () => file.Complete(overwrite));

        FileCalls.AssertContains(calls, "fsync backup.*.partial", "* backup.*.partial backup");
        Assert.Equal("fsync .", calls[^1]);
    }

    [Theory]
    [InlineData(1)] // of the file
    [InlineData(2)] // of the folder
    public async Task A_file_is_not_complete_if_an_fsync_fails(int number)
    {
        await using var file = new AtomicFile(_folder["backup"]);

        await FileCalls.FailFsyncAsync(number, () => Assert.Throws<IOException>(() => file.Complete(overwrite: true)));
    }

    [Fact]
    public async Task A_new_folder_of_settings()
    {
        var settings = new SettingsFolder(_folder["etc"]);

        string[] calls = await FileCalls.RecordAsync(_folder.Path, () => settings.Lock().Dispose());

        FileCalls.AssertContains(calls, "mkdir etc", "mkdir etc/secrets", "fsync etc", "fsync .");
    }

    [Fact]
    public async Task The_last_known_values()
    {
        var values = new Dictionary<string, string?>();

        string[] calls = await FileCalls.RecordAsync(_folder.Path, () => LastKnownValues.Write(_folder["a"], values));

        Assert.Equal(["create a.partial", "fsync a.partial", "rename a.partial a", "fsync ."], calls);
    }
}
