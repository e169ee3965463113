using System.Runtime.InteropServices;

namespace Diststore.Silo.Hosting;

internal static class FilePermissions
{
    private const int GroupAndOthersPermissionBits = 0b000_111_111;

    /// <summary>Makes new files accessible to their owner only. Does nothing on Windows.</summary>
    public static void RestrictNewFilesToOwner()
    {
        if (!OperatingSystem.IsWindows())
        {
            _ = SetMask(GroupAndOthersPermissionBits);
        }
    }

    // Sets the permission bits that new files do not get. DllImportSearchPath.System32 also has an effect on Unix: the
    // runtime then does not look for libc in the program's folder.
    [DllImport("libc", EntryPoint = "umask")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static extern int SetMask(int mask);
}
