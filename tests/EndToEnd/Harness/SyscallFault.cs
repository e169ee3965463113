using System.Globalization;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>Makes system calls of a running program fail, or slow, until this object is disposed.</summary>
internal sealed class SyscallFault : IDisposable
{
    private readonly TempDirectory _directory;
    private readonly ChildProcess _tracer;

    private SyscallFault(TempDirectory directory, ChildProcess tracer) => (_directory, _tracer) = (directory, tracer);

    /// <summary>The reason why tests cannot use it here, or <see langword="null"/>.</summary>
    public static string? Missing
    {
        get
        {
            if (!OperatingSystem.IsLinux() || Environment.UserName != "root")
            {
                return "tracing another program needs root on Linux";
            }

            return Programs.Find("strace") is null ? "strace is not installed (Debian: apt-get install strace)" : null;
        }
    }

    /// <summary>Begins to inject errors.</summary>
    /// <param name="process">The program.</param>
    /// <param name="calls">The names of the system calls, separated by commas.</param>
    /// <param name="error">The name of the error, such as EIO.</param>
    public static Task<SyscallFault> InjectAsync(ChildProcess process, string calls, string error) =>
        TraceAsync(process, calls, $"error={error}");

    /// <summary>Kills the program at its next such call on one file or folder, before the call takes effect.</summary>
    public static Task<SyscallFault> KillAtAsync(ChildProcess process, string calls, string path) =>
        TraceAsync(process, calls, "error=EIO:signal=KILL", "-P", path);

    /// <summary>Begins to delay the end of calls.</summary>
    public static Task<SyscallFault> DelayAsync(ChildProcess process, string calls, TimeSpan delay) =>
        TraceAsync(
            process,
            calls,
            string.Create(CultureInfo.InvariantCulture, $"delay_exit={delay.TotalMicroseconds:F0}")
        );

    private static async Task<SyscallFault> TraceAsync(
        ChildProcess process,
        string calls,
        string fault,
        params string[] filter
    )
    {
        var directory = new TempDirectory();
        string id = process.Id.ToString(CultureInfo.InvariantCulture);
        string[] command =
        [
            "strace",
            "-f",
            "-p",
            id,
            "-e",
            $"trace={calls}",
            "-e",
            $"inject={calls}:{fault}",
            .. filter,
        ];
        var tracing = new SyscallFault(directory, ChildProcess.Start(directory.Path, "strace", command));
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    tracing._tracer.Output.Contains(" attached", StringComparison.Ordinal) ? null : "not attached"
                ),
            Eventually.Timeout,
            () => tracing._tracer.Tail()
        );
        return tracing;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _tracer.Dispose();
        _directory.Dispose();
    }
}
