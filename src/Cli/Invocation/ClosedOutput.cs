using System.Runtime.InteropServices;

namespace Diststore.Cli.Invocation;

/// <summary>
/// Ends a command that waits for something to print, once the reader of its pipe has exited. Otherwise
/// <c>diststore watch | head -1</c> would end only with the next write.
/// </summary>
internal static partial class ClosedOutput
{
    public static void EndsProcess(Terminal terminal)
    {
        if (terminal.IsProcessConsole && OperatingSystem.IsLinux())
        {
            new Thread(WaitAndExit) { IsBackground = true }.Start();
        }
    }

    private static void WaitAndExit()
    {
        // A struct pollfd for standard output. Without requested events, poll reports only errors and hang-ups.
        while (Poll([1, 0], count: 1, timeoutMilliseconds: -1) < 0)
        {
            // A signal has interrupted the wait.
        }

        Environment.Exit(ExitCode.BrokenPipe);
    }

    [LibraryImport("libc", EntryPoint = "poll")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int Poll(Span<int> descriptors, nuint count, int timeoutMilliseconds);
}
