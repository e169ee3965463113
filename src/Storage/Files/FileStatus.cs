using System.Runtime.InteropServices;

namespace Diststore.Storage.Files;

/// <summary>The owner, the type and the links of a file. .NET has no API for them. Linux only.</summary>
/// <param name="User">User id of the owner.</param>
/// <param name="Group">Group id.</param>
/// <param name="IsRegular">False for a directory, a device, a pipe or a link.</param>
/// <param name="Links">The number of its hard links.</param>
public readonly partial record struct FileStatus(int User, int Group, bool IsRegular, int Links)
{
    private const int CurrentDirectory = -100; // AT_FDCWD
    private const int NoFollow = 0x100; // AT_SYMLINK_NOFOLLOW
    private const int BasicFields = 0x7FF; // STATX_BASIC_STATS
    private const int TypeMask = 0xF000; // S_IFMT
    private const int RegularType = 0x8000; // S_IFREG

    // The layout of struct statx, see statx(2). It is the same on every architecture.
    private const int StatusBytes = 256;
    private const int LinksOffset = 16;
    private const int UserOffset = 20;
    private const int GroupOffset = 24;
    private const int ModeOffset = 28;

    /// <summary>
    /// Returns the status of a path. For a symbolic link, the result describes the link's target. If
    /// <paramref name="ofLink"/> is true, the result describes the link itself.
    /// </summary>
    /// <exception cref="IOException">The status cannot be read.</exception>
    public static FileStatus Of(string path, bool ofLink = false)
    {
        Span<byte> status = stackalloc byte[StatusBytes];
        if (Statx(CurrentDirectory, path, ofLink ? NoFollow : 0, BasicFields, status) != 0)
        {
            throw new IOException($"{path}: {Marshal.GetLastPInvokeErrorMessage()}");
        }

        return new FileStatus(
            MemoryMarshal.Read<int>(status[UserOffset..]),
            MemoryMarshal.Read<int>(status[GroupOffset..]),
            (MemoryMarshal.Read<ushort>(status[ModeOffset..]) & TypeMask) == RegularType,
            MemoryMarshal.Read<int>(status[LinksOffset..])
        );
    }

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int Statx(int directory, string path, int flags, int mask, Span<byte> status);
}
