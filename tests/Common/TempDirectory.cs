namespace Diststore.Tests.Common;

/// <summary>A temporary directory. It is kept if the environment variable <c>DISTSTORE_KEEP_LOGS</c> is set.</summary>
/// <param name="inMemory">Whether to avoid the disk if possible, for tests that a slow one would break.</param>
internal sealed class TempDirectory(bool inMemory = false) : IDisposable
{
    /// <summary>The full path.</summary>
    public string Path { get; } =
        inMemory && Directory.Exists("/dev/shm")
            ? Directory.CreateDirectory($"/dev/shm/diststore-{Guid.NewGuid():N}").FullName
            : Directory.CreateTempSubdirectory("diststore-").FullName;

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
}
