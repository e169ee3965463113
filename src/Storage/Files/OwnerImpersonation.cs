using System.Runtime.ExceptionServices;
using System.Runtime.InteropServices;

namespace Diststore.Storage.Files;

/// <summary>
/// Lets root work in another user's data directory with only that user's file permissions. New files belong to that
/// user, and links that the user left there cannot lead root to files that the user could not access.
/// </summary>
public static partial class OwnerImpersonation
{
    private const int Root = 0;
    private const int InvalidId = -1; // setfsuid(-1) and setfsgid(-1) change nothing and return the current id

    // The numbers of the system call setgroups(2).
    private const int SetGroupsOnX64 = 116;
    private const int SetGroupsOnArm64 = 159;

    /// <summary>
    /// Runs <paramref name="work"/> with the permissions of the folder's owner, if this process runs as root. Otherwise
    /// the permissions stay as they are.
    /// </summary>
    /// <exception cref="StoreOpenException">Root cannot work safely in the folder.</exception>
    public static T Run<T>(string path, Func<T> work)
    {
        if (!OperatingSystem.IsLinux() || !Environment.IsPrivilegedProcess)
        {
            return work();
        }

        FileStatus owner = OwnerOf(path);
        if (owner.User == Root)
        {
            return work();
        }

        // setfsuid(2) applies to one thread, so the work gets a thread of its own. Threads that the work starts, such
        // as RocksDB's, inherit the owner's permissions and keep them. A process that restores a store must therefore
        // do nothing else.
        T? result = default;
        ExceptionDispatchInfo? failure = null;
        var thread = new Thread(() =>
        {
            try
            {
                Impersonate(owner, path);
                result = work();
            }
            catch (Exception exception)
            {
                failure = ExceptionDispatchInfo.Capture(exception);
            }
        });
        thread.Start();
        thread.Join();
        failure?.Throw();
        return result!;
    }

    /// <summary>
    /// Returns the owner of a folder. If the folder does not exist yet, returns the owner of the nearest existing
    /// parent. Throws if the path has a link that belongs neither to root nor to that owner, because such a link could
    /// lead to anybody's folder.
    /// </summary>
    internal static FileStatus OwnerOf(string path)
    {
        string existing = Path.GetFullPath(path);
        while (!Directory.Exists(existing))
        {
            existing = Path.GetDirectoryName(existing)!;
        }

        try
        {
            FileStatus owner = FileStatus.Of(existing);
            RejectLinksOfOtherUsers(existing, owner.User);
            return owner;
        }
        catch (IOException exception)
        {
            throw Unusable(path, $"has an owner that cannot be determined: {exception.Message}");
        }
    }

    // Throws if a part of the path is a symbolic link that belongs neither to root nor to `owner`. Checks the path of
    // each link's target in the same way. The recursion ends, because a path that exists has no cycle of links.
    private static void RejectLinksOfOtherUsers(string path, int owner)
    {
        for (string? part = path; part is not null; part = Path.GetDirectoryName(part))
        {
            if (new DirectoryInfo(part).LinkTarget is not { } target)
            {
                continue;
            }

            int user = FileStatus.Of(part, ofLink: true).User;
            if (user != Root && user != owner)
            {
                throw Unusable(
                    path,
                    $"is reached by the link {part} of another user (id {user}), which root does not follow"
                );
            }

            RejectLinksOfOtherUsers(Path.GetFullPath(target, Path.GetDirectoryName(part)!), owner);
        }
    }

    private static void Impersonate(FileStatus owner, string path)
    {
        // Drops root's supplementary groups by a raw system call, because glibc's setgroups would change all threads.
        bool isX64 = RuntimeInformation.ProcessArchitecture == Architecture.X64;
        int setGroupsCallNumber = isX64 ? SetGroupsOnX64 : SetGroupsOnArm64;

        // The call is setgroups(size: 0, list: NULL).
        bool areGroupsDropped = CallSystem(setGroupsCallNumber, first: 0, second: 0) == 0;

        // setfsgid and setfsuid report no errors. So the condition below calls both again with InvalidId, which only
        // returns the current id.
        _ = SetFileSystemGroup(owner.Group);
        _ = SetFileSystemUser(owner.User);
        if (
            !areGroupsDropped
            || SetFileSystemGroup(InvalidId) != owner.Group
            || SetFileSystemUser(InvalidId) != owner.User
        )
        {
            throw Unusable(
                path,
                $"belongs to the user {owner.User}, whose permissions root cannot take here: "
                    + "run this command as that user"
            );
        }

        // The owner must be able to read this program. Otherwise loading an assembly would fail in the middle of the
        // work. This thread now has the owner's permissions, so Exists returns false if the owner cannot reach the
        // program's folder.
        if (!Directory.Exists(AppContext.BaseDirectory))
        {
            throw Unusable(
                path,
                $"belongs to the user {owner.User}, who cannot read this program in {AppContext.BaseDirectory}"
            );
        }
    }

    internal static StoreOpenException Unusable(string path, string reason) =>
        new(StoreOpenProblem.Unusable, $"the data directory {path} {reason}");

    [LibraryImport("libc", EntryPoint = "setfsuid")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int SetFileSystemUser(int user);

    [LibraryImport("libc", EntryPoint = "setfsgid")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int SetFileSystemGroup(int group);

    [LibraryImport("libc", EntryPoint = "syscall")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial nint CallSystem(nint number, nint first, nint second);
}
