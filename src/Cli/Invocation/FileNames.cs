using Diststore.Cli.Transfer;

namespace Diststore.Cli.Invocation;

/// <summary>Interprets file names. Devices and pipes are opened, regular files are replaced.</summary>
internal static class FileNames
{
    /// <summary>The name of standard input or output.</summary>
    public const string Standard = "-";

    private const int InputDescriptor = 0;
    private const int OutputDescriptor = 1;
    private const int MaxLinks = 40; // as in Linux

    /// <summary>Opens the input of a command.</summary>
    /// <param name="terminal">Provides standard input.</param>
    /// <param name="name">The file name, or null for standard input.</param>
    /// <param name="what">The name of the content, with its article, for a prompt.</param>
    /// <param name="cancellationToken">Cancels the wait for the writer of a pipe.</param>
    public static async Task<Stream> OpenInputAsync(
        Terminal terminal,
        string? name,
        string what,
        CancellationToken cancellationToken
    ) =>
        name is null || IsStandard(name, InputDescriptor) ? terminal.InputFor(what)
        : Directory.Exists(name) ? throw IsFolder(name)
        : IsRegular(name) ? File.OpenRead(name)
        : new StandardInput(await OpenAsync(name, FileAccess.Read, cancellationToken));

    /// <summary>Returns the path by which a child process can open the file.</summary>
    public static string InputPath(string name) =>
        IsStandard(name, InputDescriptor) ? "/dev/stdin" : Path.GetFullPath(name);

    /// <summary>
    /// Opens the output of a command. Returns null for a regular or new file, which needs an <see cref="AtomicFile"/>.
    /// </summary>
    /// <exception cref="UsageException">The name is that of a folder.</exception>
    public static async Task<Stream?> OpenOutputAsync(
        Terminal terminal,
        string? name,
        CancellationToken cancellationToken
    )
    {
        if (name is null || IsStandard(name, OutputDescriptor))
        {
            return terminal.Output;
        }

        if (IsRegular(name))
        {
            return null;
        }

        if (Directory.Exists(name))
        {
            throw IsFolder(name);
        }

        FileStream stream = await OpenAsync(name, FileAccess.Write, cancellationToken);
        if (OperatingSystem.IsLinux() && FileType.IsRegular(stream))
        {
            // Reached through /dev/fd. Appends, to keep the output of other programs.
            stream.Seek(0, SeekOrigin.End);
        }

        return stream;
    }

    /// <summary>Returns whether the name is that of a regular or new file.</summary>
    public static bool IsRegular(string name)
    {
        string target = Follow(name);
        return name != Standard
            && !IsOfOpenFile(target)
            && (
                OperatingSystem.IsLinux() && Path.Exists(target)
                    ? FileType.IsRegular(target)
                    : !Directory.Exists(target)
            );
    }

    /// <summary>Follows symbolic links and returns the full path of the target, which need not exist.</summary>
    public static string Follow(string name)
    {
        string path = Path.GetFullPath(name);
        for (
            int links = 0;
            links < MaxLinks && !IsOfOpenFile(path) && new FileInfo(path).LinkTarget is { } target;
            links++
        )
        {
            path = Path.GetFullPath(target, Path.GetDirectoryName(path)!);
        }

        return path;
    }

    // Blocks until another process opens the other end of a pipe.
    private static Task<FileStream> OpenAsync(string name, FileAccess access, CancellationToken cancellationToken) =>
        Task.Run(
                () => new FileStream(name, FileMode.Open, access, FileShare.ReadWrite, bufferSize: 0),
                CancellationToken.None
            )
            .WaitAsync(cancellationToken);

    private static UsageException IsFolder(string name) => new($"{name} is a folder; name a file in it");

    private static bool IsStandard(string name, int descriptor) =>
        name == Standard
        || (Follow(name) is var path && (path == $"/proc/self/fd/{descriptor}" || path == $"/dev/fd/{descriptor}"));

    // The target of /dev/stdout. Such a link stands for an open file, and its text may not be a valid path.
    private static bool IsOfOpenFile(string path) =>
        path.StartsWith("/proc/", StringComparison.Ordinal) || path.StartsWith("/dev/fd/", StringComparison.Ordinal);
}
