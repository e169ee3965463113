using System.Runtime.InteropServices;

namespace Diststore.Redis;

/// <summary>Reads the processor time of a thread, which .NET has no cheap way to do.</summary>
internal static class ThreadClock
{
    /// <summary>
    /// Returns a function that reads the time of the calling thread. Any thread may call that function while this
    /// thread lives. Returns null on other systems than Linux.
    /// </summary>
    public static Func<TimeSpan>? OfCurrentThread()
    {
        if (!OperatingSystem.IsLinux() || GetThreadClock(GetCurrentThread(), out int clock) != 0)
        {
            return null;
        }

        return () =>
        {
            _ = GetTime(clock, out TimeSpec now); // fails only after the end of the thread
            return TimeSpan.FromSeconds((long)now.Seconds)
                + TimeSpan.FromTicks(now.Nanoseconds / TimeSpan.NanosecondsPerTick);
        };
    }

    [DllImport("libc", EntryPoint = "pthread_self")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static extern nint GetCurrentThread();

    [DllImport("libc", EntryPoint = "pthread_getcpuclockid")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static extern int GetThreadClock(nint thread, out int clock);

    [DllImport("libc", EntryPoint = "clock_gettime")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static extern int GetTime(int clock, out TimeSpec time);

    private readonly record struct TimeSpec(nint Seconds, nint Nanoseconds);
}
