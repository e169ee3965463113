using System.Text;
using Diststore.Cli.Transfer;
using Diststore.Core.Formats;
using Diststore.Storage.Files;

namespace Diststore.Cli.Invocation;

/// <summary>
/// Interprets the file names on a command line. Output to a device or a pipe is written directly. Output to a regular
/// file goes through an <see cref="AtomicFile"/>, which replaces the file when the output is complete.
/// </summary>
internal static class FileNames
{
    /// <summary>The name of standard input or output.</summary>
    public const string StandardStreamName = "-";

    private const int InputDescriptor = 0;
    private const int OutputDescriptor = 1;
    private const int MaxLinks = 40; // the most symbolic links that Linux follows in one path

    /// <summary>Opens the input of a command.</summary>
    /// <param name="terminal">Provides standard input.</param>
    /// <param name="name">The file name, or null for standard input.</param>
    /// <param name="contentName">The name of the content in a prompt, such as "the value".</param>
    /// <param name="cancellationToken">Cancels the wait for the writer of a pipe.</param>
    public static async Task<Stream> OpenInputAsync(
        Terminal terminal,
        string? name,
        string contentName,
        CancellationToken cancellationToken
    )
    {
        if (name is null || IsStandardStream(name, InputDescriptor))
        {
            return terminal.OpenInput(contentName);
        }

        if (Directory.Exists(name))
        {
            throw FolderError(name);
        }

        if (IsRegularOrNew(name))
        {
            return File.OpenRead(name);
        }

        FileStream pipeOrDevice = await OpenAsync(name, FileAccess.Read, cancellationToken);
        return new CancelableInputStream(pipeOrDevice);
    }

    /// <summary>Reads a small text from the input of a command. Invalid bytes become U+FFFD.</summary>
    public static async Task<string> ReadTextAsync(
        Terminal terminal,
        string name,
        string contentName,
        int maxBytes,
        CancellationToken cancellationToken
    )
    {
        await using Stream input = await OpenInputAsync(terminal, name, contentName, cancellationToken);
        byte[] content = new byte[maxBytes + 1];
        int length = await input.ReadAtLeastAsync(
            content,
            content.Length,
            throwOnEndOfStream: false,
            cancellationToken
        );
        return length <= maxBytes
            ? TextBytes.Decode(content[..length], Encoding.UTF8)
            : throw new UsageException($"{contentName} has more than {maxBytes} bytes");
    }

    public static UsageException FolderError(string name) => new($"{name} is a folder; name a file in it");

    /// <summary>Returns the path by which a child process can open the file.</summary>
    public static string InputPath(string name) =>
        IsStandardStream(name, InputDescriptor) ? "/dev/stdin" : Path.GetFullPath(name);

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
        if (name is null || IsStandardStream(name, OutputDescriptor))
        {
            return terminal.Output;
        }

        if (IsRegularOrNew(name))
        {
            return null;
        }

        if (Directory.Exists(name))
        {
            throw FolderError(name);
        }

        FileStream stream = await OpenAsync(name, FileAccess.Write, cancellationToken);
        if (OperatingSystem.IsLinux() && FileStatus.Of(name).IsRegular)
        {
            // The name stands for a descriptor, such as /dev/fd/3, behind which the shell has opened a regular file.
            // Writing at the end of that file keeps what other programs have already written.
            stream.Seek(0, SeekOrigin.End);
        }

        return stream;
    }

    /// <summary>Returns true if the name leads to a regular file, or to a file that does not exist yet.</summary>
    public static bool IsRegularOrNew(string name)
    {
        string target = FollowLinks(name);
        if (name == StandardStreamName || IsDescriptorLink(target))
        {
            return false;
        }

        if (OperatingSystem.IsLinux() && Path.Exists(target))
        {
            return FileStatus.Of(target).IsRegular;
        }

        // FileStatus works only on Linux, so a device of macOS is recognized by its folder.
        bool isDevice = OperatingSystem.IsMacOS() && target.StartsWith("/dev/", StringComparison.Ordinal);
        return !isDevice && !Directory.Exists(target);
    }

    /// <summary>Follows symbolic links and returns the full path of the target, which need not exist.</summary>
    public static string FollowLinks(string name)
    {
        string path = Path.GetFullPath(name);
        for (int links = 0; links < MaxLinks && !IsDescriptorLink(path); links++)
        {
            string? target = new FileInfo(path).LinkTarget;
            if (target is null)
            {
                break;
            }

            // A relative target is resolved against the folder of the link.
            path = Path.GetFullPath(target, Path.GetDirectoryName(path)!);
        }

        return path;
    }

    // Opening a pipe blocks until another process opens the other end. So the file is opened on another thread, and the
    // wait can be canceled.
    private static Task<FileStream> OpenAsync(string name, FileAccess access, CancellationToken cancellationToken)
    {
        return Task.Run(Open, CancellationToken.None).WaitAsync(cancellationToken);

        FileStream Open() => new(name, FileMode.Open, access, FileShare.ReadWrite, bufferSize: 0);
    }

    private static bool IsStandardStream(string name, int descriptor)
    {
        if (name == StandardStreamName)
        {
            return true;
        }

        string path = FollowLinks(name);
        return path == $"/proc/self/fd/{descriptor}" || path == $"/dev/fd/{descriptor}";
    }

    // True for a link that stands for an open descriptor, such as /proc/self/fd/1 (the target of /dev/stdout). Such a
    // link must not be followed, because its target can be a text like "pipe:[123]" instead of a path.
    private static bool IsDescriptorLink(string path) =>
        path.StartsWith("/proc/", StringComparison.Ordinal) || path.StartsWith("/dev/fd/", StringComparison.Ordinal);
}
