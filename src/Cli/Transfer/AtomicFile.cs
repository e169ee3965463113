using Diststore.Cli.Invocation;
using Diststore.Storage.Files;

namespace Diststore.Cli.Transfer;

/// <summary>
/// A regular file that appears under its name only when it is complete and on disk. While the file is incomplete, it
/// has a random name in the same folder. So several processes can write to the same final name, and an attacker cannot
/// prepare a symbolic link under the temporary name. Only the file's owner can read it.
/// </summary>
internal sealed class AtomicFile : IAsyncDisposable
{
    /// <summary>The ending of the name of an incomplete file.</summary>
    public const string PartialEnding = ".partial";

    private readonly string _path;

    /// <summary>Creates the incomplete file.</summary>
    /// <param name="path">The final name. Links are followed.</param>
    public AtomicFile(string path)
    {
        _path = FileNames.FollowLinks(path);
        string incomplete = $"{_path}.{Path.GetRandomFileName()}{PartialEnding}";

        // Windows renames an open file only with FileShare.Delete.
        Content = DurableFiles.OpenPrivate(incomplete, FileMode.CreateNew, FileShare.Delete);
    }

    /// <summary>The incomplete file.</summary>
    public FileStream Content { get; }

    /// <summary>Deletes the incomplete files of a final name or pattern. No process may be writing one.</summary>
    public static void DeleteIncomplete(string path)
    {
        var target = new FileInfo(FileNames.FollowLinks(path));
        foreach (FileInfo incomplete in target.Directory!.GetFiles($"{target.Name}.*{PartialEnding}"))
        {
            incomplete.Delete();
        }
    }

    /// <summary>Flushes the file to disk and gives it its final name.</summary>
    /// <exception cref="IOException">
    /// A file with the final name exists, and <paramref name="overwrite"/> is false.
    /// </exception>
    public void Complete(bool overwrite)
    {
        DurableFiles.Fsync(Content.SafeFileHandle, _path);
        DurableFiles.Move(Content.Name, _path, overwrite);
    }

    /// <summary>Closes the file, and deletes it if it is incomplete.</summary>
    public async ValueTask DisposeAsync()
    {
        await Content.DisposeAsync();
        File.Delete(Content.Name); // does nothing if Complete has renamed the file
    }
}
