using System.Diagnostics;
using System.Runtime.InteropServices;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Running;

/// <summary>
/// Runs a command under a lease. The command leads a session, so that its processes can be found, and get each signal only
/// from this program. They outlive the lease only if the command ends by itself and leaves them behind.
/// </summary>
/// <param name="terminal">Provides the environment.</param>
/// <param name="lease">The lease, which is held.</param>
/// <param name="stopTime">The time between SIGTERM and SIGKILL if the lease is lost.</param>
internal sealed class LockedRun(Terminal terminal, DiststoreLease lease, TimeSpan stopTime)
{
    private static readonly Signal[] EndingSignals = [Signal.Interrupt, Signal.Quit, Signal.Terminate];

    // SIGTSTP, or Ctrl-Z, would stop only this program, and so end the lease under the command.
    private static readonly Signal Suspend = (Signal)(OperatingSystem.IsLinux() ? 20 : 18);

    private readonly TaskCompletionSource<(int FirstId, ProcessFamily Family)> _started = new();
    private volatile bool _isAskedToEnd;
    private volatile bool _isTerminated;

    /// <summary>Returns the command's exit code; null if the lease was lost.</summary>
    public async Task<int?> RunAsync(string[] command)
    {
        ArgumentBytes.ReportInvalidVariables(terminal);
        PosixSignalRegistration[] handlers = UserCommand.Handle(
            terminal,
            [.. EndingSignals, .. UserCommand.OwnSignals, Signal.HangUp, Suspend],
            PassOn
        );
        try
        {
            using Guard? guard = handlers is not [] ? new Guard(stopTime) : null;
            using Process process = UserCommand.Start(terminal, command, start => Configure(start, guard));
            guard?.Watch(process);
            var family = new ProcessFamily(process.Id);
            _started.SetResult((process.Id, family));
            int? code = await WaitAsync(process, family);
            if (code is null && !await family.EndAsync(stopTime))
            {
                terminal.Report("a process of the command cannot be killed; it may belong to another user");
            }

            // Without Linux, only the guard reaches the rest of the command's process group.
            if (code is not null || OperatingSystem.IsLinux())
            {
                guard?.Dismiss();
            }

            return code;
        }
        finally
        {
            _started.TrySetCanceled();
            Array.ForEach(handlers, static handler => handler.Dispose());
        }
    }

    private void Configure(ProcessStartInfo start, Guard? guard)
    {
        guard?.Mark(start);
        start.Environment["DISTSTORE_FENCING_TOKEN"] = lease.FencingToken.ToString();
        if (!OperatingSystem.IsWindows())
        {
            start.StartDetached = true;
            start.StandardInputHandle = Console.OpenStandardInputHandle();
            start.StandardOutputHandle = Console.OpenStandardOutputHandle();
            start.StandardErrorHandle = Console.OpenStandardErrorHandle();
        }
    }

    private async Task<int?> WaitAsync(Process process, ProcessFamily family)
    {
        await process.WaitForExitAsync(lease.Lost).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!process.HasExited)
        {
            return null;
        }

        // A shell ends before its workers do, and starts those in the background without SIGINT.
        ProcessExitStatus status = await process.WaitForExitStatusAsync();
        if (_isAskedToEnd || status.Signal is not null)
        {
            if (!_isTerminated)
            {
                family.Send(Signal.Terminate);
            }

            await family.WaitForEndAsync(lease.Lost);
        }

        return lease.IsHeld ? status.ExitCode : null;
    }

    private void PassOn(Signal signal)
    {
        if (signal == Suspend)
        {
            return;
        }

        _isAskedToEnd |= EndingSignals.Contains(signal);
        _isTerminated |= signal == Signal.Terminate;
        _ = _started.Task.ContinueWith(
            started => Send(started.Result.FirstId, started.Result.Family),
            CancellationToken.None,
            TaskContinuationOptions.OnlyOnRanToCompletion | TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default
        );

        void Send(int firstId, ProcessFamily family)
        {
            if (!EndingSignals.Contains(signal))
            {
                ProcessFamily.Send(firstId, signal);
            }
            else
            {
                family.Send(signal);
            }
        }
    }
}
