using System.Runtime.InteropServices;
using Diststore.Tests.Common;
using Microsoft.Win32.SafeHandles;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>An ext4 file system on a loop device, which can lose all that was not synced, as in a power cut.</summary>
internal sealed partial class LoopDisk : IDisposable
{
    private const long ImageBytes = 1L << 30; // the image is sparse
    private const nuint ShutdownRequest = 0x8004587D; // EXT4_IOC_SHUTDOWN
    private const uint NoLogFlush = 2; // EXT4_GOING_FLAGS_NOLOGFLUSH

    private readonly string _image;
    private bool _isMounted;

    private LoopDisk(string path)
    {
        Path = path;
        _image = path + ".img";
    }

    /// <summary>The reason why tests cannot use it here, or <see langword="null"/>.</summary>
    public static string? Missing { get; } = FindMissing();

    /// <summary>The mount point.</summary>
    public string Path { get; }

    /// <summary>Creates an empty file system and mounts it. Its image is a file beside the mount point.</summary>
    public static LoopDisk Create(string path)
    {
        var disk = new LoopDisk(path);
        Directory.CreateDirectory(path);
        using (FileStream image = File.Create(disk._image))
        {
            image.SetLength(ImageBytes);
        }

        Programs.Run("mkfs.ext4", "-q", disk._image);
        disk.Mount();
        return disk;
    }

    /// <summary>Stops the file system at once. It writes neither its cached data nor its journal.</summary>
    public void CutPower()
    {
        using SafeFileHandle file = File.OpenHandle(System.IO.Path.Combine(Path, "power"), FileMode.OpenOrCreate);
        if (Control(file, ShutdownRequest, NoLogFlush) != 0)
        {
            throw new IOException($"cannot shut {Path} down: error {Marshal.GetLastPInvokeError()}");
        }
    }

    /// <summary>Mounts the file system again, as after a reboot. No process may use it.</summary>
    public void Remount()
    {
        Unmount();
        Mount();
    }

    /// <inheritdoc/>
    public void Dispose() => Unmount();

    // Uses a new device each time. Another mount namespace may still hold the stopped file system of the former one.
    private void Mount()
    {
        string device = Programs.Run("losetup", "--find", "--show", _image).Trim();
        try
        {
            Programs.Run("mount", "-t", "ext4", device, Path);
            _isMounted = true;
        }
        finally
        {
            // The kernel detaches a mounted device only when it is unmounted.
            Programs.Run("losetup", "--detach", device);
        }
    }

    private void Unmount()
    {
        if (_isMounted)
        {
            Programs.Run("umount", Path);
            _isMounted = false;
        }
    }

    private static string? FindMissing()
    {
        if (!OperatingSystem.IsLinux() || Environment.UserName != "root" || !File.Exists("/dev/loop-control"))
        {
            return "a power cut needs root on Linux, and loop devices";
        }

        string[] programs = ["losetup", "mkfs.ext4", "unshare"];
        return programs.FirstOrDefault(static program => Programs.Find(program) is null) is { } missing
            ? $"{missing} is not installed (Debian: apt-get install mount e2fsprogs util-linux)"
            : null;
    }

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int Control(SafeFileHandle file, nuint request, in uint argument);
}
