using System.Buffers;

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
    /// <param name="content">The content.</param>
    /// <param name="isExposed">
    /// True if all users can read the file, or if a user who is not its owner can change it. Always false on Windows.
    /// </param>
    public static string? Read(string path, int maxBytes, out byte[] content, out bool isExposed)
    {
        content = [];
        isExposed = false;

        // One byte more than the maximum shows whether the file is too long.
        byte[] buffer = ArrayPool<byte>.Shared.Rent(maxBytes + 1);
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
            content = buffer[..file.ReadAtLeast(buffer, maxBytes + 1, throwOnEndOfStream: false)];
            if (content.Length > maxBytes)
            {
                return $"which is longer than {maxBytes} bytes";
            }

            return content.Length == 0 ? "which is empty" : null;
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
        finally
        {
            // The buffer may contain a private key.
            ArrayPool<byte>.Shared.Return(buffer, clearArray: true);
        }
    }

    /// <summary>Returns the warning for a file with a secret that other users can read or change.</summary>
    public static string Warning(string setting, string path) =>
        $"{setting} names {path}, which other users can read or change. Run chmod 640 on it.";
}
