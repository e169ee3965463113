using System.Runtime.InteropServices;

namespace Diststore.Grains.Hosting;

/// <summary>
/// The system's clock, with timestamps that go on counting while the machine is suspended. With .NET's own timestamps,
/// a primary would wake up and believe that its read lease is still valid. Thread-safe.
/// </summary>
internal sealed class BootTimeProvider : TimeProvider
{
    private const int ClockBootTime = 7; // CLOCK_BOOTTIME in clock_gettime(2)
    private const long NanosecondsPerSecond = 1_000_000_000;

    private BootTimeProvider() { }

    /// <summary>This clock on Linux, and the system's clock elsewhere.</summary>
    public static TimeProvider Instance { get; } = OperatingSystem.IsLinux() ? new BootTimeProvider() : System;

    public override long TimestampFrequency => NanosecondsPerSecond;

    public override long GetTimestamp()
    {
        if (GetTime(ClockBootTime, out TimeSpec time) != 0)
        {
            throw new InvalidOperationException("The kernel has no CLOCK_BOOTTIME.");
        }

        return (time.Seconds * NanosecondsPerSecond) + time.Nanoseconds;
    }

    [DllImport("libc", EntryPoint = "clock_gettime")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static extern int GetTime(int clock, out TimeSpec time);

    private readonly record struct TimeSpec(nint Seconds, nint Nanoseconds);
}
