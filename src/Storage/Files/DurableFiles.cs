using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Storage.Files;

/// <summary>
/// Changes files so that a power cut cannot undo the change. The fsync of a file covers only its content. A new,
/// changed or deleted name also needs an fsync of its folder. Other projects compile this file too.
/// </summary>
internal static partial class DurableFiles
{
    private const int AccessDenied = 13; // EACCES

    // On Linux, a file system without fsync answers with one of these errors.
    private const int InvalidArgument = 22; // EINVAL
    private const int NotSupported = 95; // ENOTSUP

    /// <summary>Creates a folder and its missing parents.</summary>
    /// <param name="path">The folder. It may exist already.</param>
    /// <param name="mode">The permissions of a new folder on Unix, but not of its parents.</param>
    public static void CreateFolder(string path, UnixFileMode? mode = null)
    {
        List<string> changedFolders = [];
        var folder = new DirectoryInfo(path);
        while (folder is { Exists: false, Parent: { } parent })
        {
            changedFolders.Add(parent.FullName);
            folder = parent;
        }

        if (mode is null || OperatingSystem.IsWindows())
        {
            Directory.CreateDirectory(path);
        }
        else
        {
            Directory.CreateDirectory(path, mode.Value);
        }

        changedFolders.ForEach(FsyncFolder);
    }

    /// <summary>Opens a file for unbuffered writes. Only its owner can read a new one.</summary>
    public static FileStream OpenPrivate(string file, FileMode mode, FileShare share, FileOptions flags = default)
    {
        var options = new FileStreamOptions
        {
            Mode = mode,
            Access = FileAccess.Write,
            Share = share,
            Options = flags,
            BufferSize = 0,
        };
        if (!OperatingSystem.IsWindows())
        {
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        }

        return new FileStream(file, options);
    }

    /// <summary>Writes a file that only its owner can read. An interruption can leave a part of the content.</summary>
    public static void Write(string file, ReadOnlySpan<byte> content)
    {
        WriteContent(file, content);
        FsyncFolder(FolderOf(file));
    }

    /// <summary>Writes a temporary file, and renames it. So the final file is never incomplete.</summary>
    public static void WriteAtomically(string temporary, string file, ReadOnlySpan<byte> content)
    {
        WriteContent(temporary, content);
        Move(temporary, file, overwrite: true);
    }

    /// <summary>Renames a file whose content is on the disk already.</summary>
    public static void Move(string source, string target, bool overwrite)
    {
        File.Move(source, target, overwrite);
        FsyncFolder(FolderOf(target));
        if (FolderOf(source) != FolderOf(target))
        {
            FsyncFolder(FolderOf(source));
        }
    }

    /// <summary>Deletes a file if it exists.</summary>
    public static void Delete(string file)
    {
        if (File.Exists(file))
        {
            File.Delete(file);
            FsyncFolder(FolderOf(file));
        }
    }

    /// <summary>
    /// Waits until the names in a folder are on the disk. That is impossible on Windows, and in a folder that the user
    /// may write to but not read. The method then does nothing.
    /// </summary>
    /// <exception cref="IOException">The folder cannot be opened or fsynced.</exception>
    public static void FsyncFolder(string path)
    {
        if (OperatingSystem.IsWindows())
        {
            return;
        }

        // .NET refuses to open a folder.
        nint folder = OpenFolder(path);
        if (folder == 0)
        {
            if (Marshal.GetLastPInvokeError() == AccessDenied)
            {
                return;
            }

            throw LastError(path);
        }

        try
        {
            using var handle = new SafeFileHandle(DescriptorOf(folder), ownsHandle: false);
            Fsync(handle, path);
        }
        finally
        {
            _ = CloseFolder(folder);
        }
    }

    /// <summary>
    /// Waits until the content of a file is on the disk. Use this instead of <see cref="RandomAccess.FlushToDisk"/> and
    /// <see cref="FileStream.Flush(bool)"/>. Those return normally if the file system has become read-only.
    /// </summary>
    /// <param name="file">The open file.</param>
    /// <param name="name">Its name in errors.</param>
    /// <exception cref="IOException">The fsync has failed.</exception>
    public static void Fsync(SafeFileHandle file, string name) => Fsync(file, name, FsyncDescriptor);

    /// <summary>The same without the file's times. Overwritten blocks then need no journal of the file system.</summary>
    public static void FsyncData(SafeFileHandle file, string name) => Fsync(file, name, FsyncDataOfDescriptor);

    private static void Fsync(SafeFileHandle file, string name, Func<SafeFileHandle, int> systemCall)
    {
        if (!OperatingSystem.IsLinux())
        {
            RandomAccess.FlushToDisk(file);
            return;
        }

        if (systemCall(file) != 0 && Marshal.GetLastPInvokeError() is not (InvalidArgument or NotSupported))
        {
            throw LastError(name);
        }
    }

    private static void WriteContent(string file, ReadOnlySpan<byte> content)
    {
        using FileStream stream = OpenPrivate(file, FileMode.Create, FileShare.Read);
        stream.Write(content);
        Fsync(stream.SafeFileHandle, file);
    }

    private static string FolderOf(string file) => Path.GetDirectoryName(Path.GetFullPath(file))!;

    // As in the exceptions of .NET, HResult is the error's number.
    private static IOException LastError(string path)
    {
        int error = Marshal.GetLastPInvokeError();
        return new IOException($"{path} cannot be fsynced: {Marshal.GetPInvokeErrorMessage(error)}", error);
    }

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int FsyncDescriptor(SafeFileHandle file);

    [LibraryImport("libc", EntryPoint = "fdatasync", SetLastError = true)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int FsyncDataOfDescriptor(SafeFileHandle file);

    [LibraryImport("libc", EntryPoint = "opendir", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial nint OpenFolder(string path);

    [LibraryImport("libc", EntryPoint = "dirfd")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int DescriptorOf(nint folder);

    [LibraryImport("libc", EntryPoint = "closedir")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int CloseFolder(nint folder);
}
