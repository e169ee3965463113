using System.Runtime.InteropServices;

namespace Diststore.Cli.Invocation;

/// <summary>Tells a regular file from a directory, a device or a pipe, on Linux. .NET has no API for that.</summary>
internal static partial class FileType
{
    private const int CurrentDirectory = -100; // AT_FDCWD
    private const int EmptyPathFlag = 0x1000; // AT_EMPTY_PATH
    private const int RequestFileType = 1; // STATX_TYPE
    private const int TypeMask = 0xF000; // S_IFMT
    private const int RegularType = 0x8000; // S_IFREG

    // The layout of struct statx, see statx(2). It is the same on every architecture.
    private const int StatusBytes = 256;
    private const int ModeOffset = 28;

    /// <summary>Returns whether a path leads to a regular file.</summary>
    /// <exception cref="IOException">The status cannot be read.</exception>
    public static bool IsRegular(string path) => IsRegular(CurrentDirectory, path, flags: 0, nameInErrors: path);

    /// <summary>Returns whether an open file is regular, even if it was renamed or deleted.</summary>
    /// <exception cref="IOException">The status cannot be read.</exception>
    public static bool IsRegular(FileStream file) =>
        // With AT_EMPTY_PATH and an empty path, statx describes the descriptor itself.
        IsRegular((int)file.SafeFileHandle.DangerousGetHandle(), path: "", EmptyPathFlag, file.Name);

    private static bool IsRegular(int directory, string path, int flags, string nameInErrors)
    {
        Span<byte> status = stackalloc byte[StatusBytes];
        if (Statx(directory, path, flags, RequestFileType, status) != 0)
        {
            throw new IOException($"{nameInErrors}: {Marshal.GetLastPInvokeErrorMessage()}");
        }

        return (MemoryMarshal.Read<ushort>(status[ModeOffset..]) & TypeMask) == RegularType;
    }

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int Statx(int directory, string path, int flags, int mask, Span<byte> status);
}
