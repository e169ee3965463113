namespace Diststore.Server.Access;

/// <summary>
/// Reads small files with settings or secrets. An error message is a relative clause, such as "which is empty". The
/// caller appends the clause to "SETTING names FILE, ".
/// </summary>
public static class SmallFile
{
    private const UnixFileMode ExposingModes =
        UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.GroupWrite;

    /// <summary>Reads a file. Returns the error message, or <see langword="null"/>.</summary>
    /// <param name="path">The file.</param>
    /// <param name="maxBytes">The maximum length of the file.</param>
    /// <param name="content">
    /// Receives the content. This buffer must be at least one byte longer than <paramref name="maxBytes"/>.
    /// </param>
    /// <param name="length">The length of the content.</param>
    /// <param name="isExposed">
    /// True if all users can read the file, or if a user who is not its owner can change it. Always false on Windows.
    /// </param>
    public static string? Read(string path, int maxBytes, Span<byte> content, out int length, out bool isExposed)
    {
        length = 0;
        isExposed = false;
        try
        {
            using var file = new FileStream(
                path,
                FileMode.Open,
                FileAccess.Read,
                FileShare.ReadWrite | FileShare.Delete,
                bufferSize: 0
            );
            isExposed =
                !OperatingSystem.IsWindows() && (File.GetUnixFileMode(file.SafeFileHandle) & ExposingModes) != 0;

            // One byte more than the maximum shows whether the file is too long.
            length = file.ReadAtLeast(content[..(maxBytes + 1)], maxBytes + 1, throwOnEndOfStream: false);
            if (length > maxBytes)
            {
                return $"which is longer than {maxBytes} bytes";
            }

            return length == 0 ? "which is empty" : null;
        }
        catch (Exception exception) when (exception is FileNotFoundException or DirectoryNotFoundException)
        {
            return "which does not exist";
        }
        catch (UnauthorizedAccessException)
        {
            return Directory.Exists(path) ? "which is a folder" : "which this process has no right to read";
        }
        catch (Exception exception) when (exception is IOException or ArgumentException or NotSupportedException)
        {
            return $"which cannot be read: {exception.Message.TrimEnd('.')}";
        }
    }

    /// <summary>Returns the warning for a file with a secret that other users can read or change.</summary>
    public static string Warning(string setting, string path) =>
        $"{setting} names {path}, which other users can read or change. Run chmod 640 on it.";
}
