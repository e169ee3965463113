using System.ComponentModel;
using System.Diagnostics;
using System.IO.Pipes;
using System.Runtime.InteropServices;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Core.Concurrency;

namespace Diststore.Cli.Running;

/// <summary>
/// A user's command with all processes that it starts. They get this program's signals, and are killed when this object
/// is disposed of. On Linux, they are also killed if this program is.
/// </summary>
internal sealed partial class ProcessGroup : IDisposable
{
    private const int SignalKill = 9;
    private const int SignalTerminate = 15;

    // Leaves a guard in the command's process group. It waits until the pipe $1 is closed, and then kills the group. It
    // is no child of the command, which may wait for all its children.
    private const string Guard =
        "( (trap '' HUP INT QUIT TERM; read _ </dev/fd/$1; kill -s KILL 0) >/dev/null 2>&1 & ); shift; exec \"$@\"";

    private readonly AnonymousPipeServerStream _lifeline = new(PipeDirection.Out, HandleInheritability.Inheritable);
    private readonly List<PosixSignalRegistration> _signals = [];

    /// <exception cref="CommandFailedException">The command cannot be started.</exception>
    public ProcessGroup(Terminal terminal, string[] command, Action<ProcessStartInfo> configure)
    {
        ProcessStartInfo start = OperatingSystem.IsLinux()
            ? new(
                new ExternalProgram(terminal, "setsid").Find(),
                ["/bin/sh", "-c", Guard, "diststore", _lifeline.GetClientHandleAsString(), .. command]
            )
            : new(command[0], command[1..]);
        configure(start);
        Process = Start(start);
        _lifeline.DisposeLocalCopyOfClientHandle();
    }

    /// <summary>The command's first process.</summary>
    public Process Process { get; }

    /// <summary>Starts a single process.</summary>
    /// <exception cref="CommandFailedException">It cannot be started.</exception>
    public static Process Start(ProcessStartInfo start)
    {
        try
        {
            return Process.Start(start)!;
        }
        catch (Win32Exception e)
        {
            throw new CommandFailedException(ExitCode.File, $"cannot run {start.FileName}: {e.Message}", e);
        }
    }

    /// <summary>Passes the signals that would end this program on to the command instead.</summary>
    public void ForwardSignals()
    {
        if (OperatingSystem.IsWindows())
        {
            return;
        }

        // Ctrl-Z becomes the signal 0, which does nothing. It would stop only this program, and not the command.
        (PosixSignal, int)[] numbers =
        [
            (PosixSignal.SIGHUP, 1),
            (PosixSignal.SIGINT, 2),
            (PosixSignal.SIGQUIT, 3),
            (PosixSignal.SIGTERM, SignalTerminate),
            (PosixSignal.SIGTSTP, 0),
        ];
        foreach ((PosixSignal signal, int number) in numbers)
        {
            _signals.Add(PosixSignalRegistration.Create(signal, context =>
                {
                    context.Cancel = true;
                    Send(number);
                }));
        }
    }

    /// <summary>Asks the command to end, and waits for at most this time.</summary>
    public Task TerminateAsync(TimeSpan time)
    {
        Send(SignalTerminate);
        return Process.WaitForExitAsync().EndsWithinAsync(time, TimeProvider.System);
    }

    public void Dispose()
    {
        _signals.ForEach(static signal => signal.Dispose());
        Send(SignalKill);
        Process.Kill(entireProcessTree: true);
        Process.Dispose();
        _lifeline.Dispose();
    }

    [LibraryImport("libc", EntryPoint = "kill")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int Kill(int process, int signal);

    // The group exists only on Linux, and there from a moment after the start.
    private void Send(int signal)
    {
        if (!OperatingSystem.IsWindows() && Kill(-Process.Id, signal) != 0 && !Process.HasExited)
        {
            _ = Kill(Process.Id, signal);
        }
    }
}
