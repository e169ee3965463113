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
}
