using System.Globalization;
using System.Runtime.InteropServices;

namespace Diststore.Load.Wide;

/// <summary>A process whose processor time counts for a system.</summary>
internal sealed record ServerProcess(string Name, string Id)
{
    private const double TicksPerSecond = 100; // USER_HZ

    /// <summary>Returns its processor time. Children count, because Valkey forks to rewrite its log.</summary>
    public double ReadSeconds()
    {
        double own = ReadClock(Id) ?? throw new IOException($"the process {Id} ({Name}) has ended");
        string[] children = File.ReadAllText($"/proc/{Id}/task/{Id}/children")
            .Split(' ', StringSplitOptions.RemoveEmptyEntries);
        double running = children.Sum(static child => ReadClock(child) ?? 0);

        string stat = File.ReadAllText($"/proc/{Id}/stat");
        string[] fields = stat[(stat.LastIndexOf(')') + 2)..].Split(' ');
        double ended = (Parse(fields[13]) + Parse(fields[14])) / TicksPerSecond; // cutime and cstime
        return own + running + ended;
    }

    // The ticks in /proc are too coarse for a short turn. Returns null if the process has ended.
    private static double? ReadClock(string id)
    {
        long[] time = new long[2];
        if (GetClock(Parse(id), out int clock) != 0 || GetTime(clock, time) != 0)
        {
            return null;
        }

        return time[0] + (time[1] / 1e9);
    }

    private static int Parse(string number) => int.Parse(number, CultureInfo.InvariantCulture);

    [DllImport("libc", EntryPoint = "clock_getcpuclockid")]
    private static extern int GetClock(int process, out int clock);

    [DllImport("libc", EntryPoint = "clock_gettime")]
    private static extern int GetTime(int clock, [Out] long[] time);
}
