namespace Diststore.Tests.Common;

/// <summary>Skips a test on a system that lacks a feature.</summary>
internal static class Needs
{
    /// <summary>Skips the test, unless the description of what is missing is null.</summary>
    public static void NothingMissing(string? missing)
    {
        if (missing is not null)
        {
            Assert.Skip(missing);
        }
    }

    /// <summary>Skips the test on all systems but Linux.</summary>
    public static void Linux(string feature) =>
        Assert.SkipUnless(OperatingSystem.IsLinux(), $"needs Linux for {feature}");

    /// <summary>Skips the test on Windows.</summary>
    public static void Unix(string feature) =>
        Assert.SkipWhen(OperatingSystem.IsWindows(), $"needs Unix for {feature}");

    /// <summary>Skips the test on macOS, whose only loopback address for IPv4 is 127.0.0.1.</summary>
    public static void LoopbackAliases() =>
        Assert.SkipWhen(OperatingSystem.IsMacOS(), "needs addresses such as 127.0.0.2");

    /// <summary>
    /// Returns a file system of 400 to 1,000 MiB that the test may fill, or skips the test. Root makes one with
    /// <c>mount -t tmpfs -o size=400m none /mnt/medium</c>.
    /// </summary>
    public static string MediumDisk()
    {
        string? disk = Environment.GetEnvironmentVariable("DISTSTORE_MEDIUM_DISK");
        Assert.SkipWhen(
            string.IsNullOrEmpty(disk),
            "DISTSTORE_MEDIUM_DISK names no file system that the test may fill"
        );
        Assert.InRange(new DriveInfo(disk).TotalSize, 400 << 20, 1000 << 20);
        return disk;
    }
}
