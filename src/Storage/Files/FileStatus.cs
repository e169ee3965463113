using System.Runtime.InteropServices;

namespace Diststore.Storage.Files;

/// <summary>The user and group that own a file or directory. Linux only.</summary>
/// <param name="User">User id of the owner.</param>
/// <param name="Group">Group id.</param>
internal readonly partial record struct FileStatus(int User, int Group)
{
    private const int CurrentDirectory = -100; // AT_FDCWD
    private const int NoFollow = 0x100; // AT_SYMLINK_NOFOLLOW
    private const int BasicFields = 0x7FF; // STATX_BASIC_STATS

    // The layout of struct statx, see statx(2). It is the same on every architecture.
    private const int StatusBytes = 256;
    private const int UserOffset = 20;
    private const int GroupOffset = 24;

    /// <summary>
    /// Returns the owner and group of a path. For a symbolic link, the result describes the link's target. If
    /// <paramref name="ofLink"/> is true, the result describes the link itself.
    /// </summary>
    /// <exception cref="StoreOpenException">The status cannot be read.</exception>
    public static FileStatus Of(string path, bool ofLink = false)
    {
        Span<byte> status = stackalloc byte[StatusBytes];
        int flags = ofLink ? NoFollow : 0;
        int result = Statx(CurrentDirectory, path, flags, BasicFields, ref MemoryMarshal.GetReference(status));
        if (result != 0)
        {
            string problem = $"{path}: {Marshal.GetLastPInvokeErrorMessage()}";
            throw OwnerImpersonation.Unusable(path, $"has an owner that cannot be determined: {problem}");
        }

        return new FileStatus(
            MemoryMarshal.Read<int>(status[UserOffset..]),
            MemoryMarshal.Read<int>(status[GroupOffset..])
        );
    }

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int Statx(int directory, string path, int flags, int mask, ref byte status);
}
