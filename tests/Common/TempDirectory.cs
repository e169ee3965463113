namespace Diststore.Tests.Common;

/// <summary>A temporary directory. It is kept if the environment variable <c>DISTSTORE_KEEP_LOGS</c> is set.</summary>
/// <param name="inMemory">Whether to avoid the disk if possible, for tests that a slow one would break.</param>
internal sealed class TempDirectory(bool inMemory = false) : IDisposable
{
    /// <summary>The full path.</summary>
    public string Path { get; } = inMemory && Directory.Exists("/dev/shm") ? CreateIn("/dev/shm") : CreateOnDisk();

    /// <summary>Returns the path of an entry in this directory.</summary>
    public string this[string name] => System.IO.Path.Combine(Path, name);

    /// <inheritdoc/>
    public void Dispose()
    {
        if (string.IsNullOrEmpty(Environment.GetEnvironmentVariable("DISTSTORE_KEEP_LOGS")))
        {
            Directory.Delete(Path, recursive: true);
        }
    }

    // Backups need a disk.
    private static string CreateOnDisk() =>
        new DriveInfo(System.IO.Path.GetTempPath()).DriveType == DriveType.Ram
            ? CreateIn("/var/tmp")
            : Directory.CreateTempSubdirectory("diststore-").FullName;

    private static string CreateIn(string parent) =>
        Directory.CreateDirectory($"{parent}/diststore-{Guid.NewGuid():N}").FullName;
}
