using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Threading.Channels;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Running;

/// <summary>Runs a command for each input, one at a time. Repeats a failed run until a newer input replaces it.</summary>
internal sealed class RepeatedCommand(Terminal terminal, string[] command)
{
    private static readonly TimeSpan FirstPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MaxPause = TimeSpan.FromMinutes(1);

    // After Ctrl-C or SIGTERM, a run gets this long to complete its files. The program ends after twice that time.
    private static readonly TimeSpan FinishTime = TimeSpan.FromSeconds(5);

    private readonly Channel<byte[]> _inputs = Channel.CreateBounded<byte[]>(
        new BoundedChannelOptions(capacity: 1) { FullMode = BoundedChannelFullMode.DropOldest }
    );

    private volatile int _runningId; // 0 between the runs

    /// <summary>Sets the standard input of the next run. Thread-safe.</summary>
    public void Offer(byte[] input) => _inputs.Writer.TryWrite(input);

    /// <summary>Runs until it is canceled.</summary>
    /// <exception cref="CommandFailedException">The command cannot be started for its first run.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        ArgumentBytes.ReportInvalidVariables(terminal);
        PosixSignalRegistration[] handlers = UserCommand.Handle(terminal, UserCommand.OwnSignals, PassOn);
        try
        {
            await RepeatAsync(cancellationToken);
        }
        finally
        {
            Array.ForEach(handlers, static handler => handler.Dispose());
        }
    }

    private void PassOn(Signal signal)
    {
        if (_runningId is > 0 and var id)
        {
            ProcessFamily.Send(id, signal);
        }
    }

    private async Task RepeatAsync(CancellationToken cancellationToken)
    {
        byte[] input = await _inputs.Reader.ReadAsync(cancellationToken);
        TimeSpan pause = FirstPause;
        for (bool isFirst = true; ; isFirst = false)
        {
            // A process that the command leaves behind may read its input until the next run, or hold it open unread.
            using var next = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            using var feeding = new CancellationTokenSource();
            string? failure = await RunOnceAsync(input, isFirst, feeding.Token, cancellationToken);
            cancellationToken.ThrowIfCancellationRequested();
            if (failure is not null)
            {
                terminal.Report($"{failure}; it runs again in {pause.TotalSeconds} s");
                next.CancelAfter(pause);
            }

            pause = failure is null ? FirstPause : TimeSpan.FromTicks(Math.Min(2 * pause.Ticks, MaxPause.Ticks));
            try
            {
                input = await _inputs.Reader.ReadAsync(next.Token);
            }
            catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
            {
                // The pause is over, and the input stays.
            }

            await feeding.CancelAsync();
        }
    }

    private static async Task FeedAsync(Stream pipe, byte[] input, CancellationToken cancellationToken)
    {
        try
        {
            await using (pipe)
            {
                await pipe.WriteAsync(input, cancellationToken);
            }
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            // The command does not need all of its input.
        }
    }

    // Returns why the run has failed, or null. The command stays in this program's session, and so keeps its terminal.
    private async Task<string?> RunOnceAsync(
        byte[] input,
        bool isFirst,
        CancellationToken feeding,
        CancellationToken end
    )
    {
        try
        {
            using Process process = UserCommand.Start(terminal, command, static start =>
                start.RedirectStandardInput = true
            );
            _runningId = process.Id;
            _ = FeedAsync(process.StandardInput.BaseStream, input, feeding);
            await process.WaitForExitAsync(end).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!process.HasExited)
            {
                await FinishAsync(process);
            }

            end.ThrowIfCancellationRequested();
            return process.ExitCode == 0 ? null : $"{command[0]} exited with code {process.ExitCode}";
        }
        catch (CommandFailedException e) when (!isFirst)
        {
            return e.Message; // a deployment may be replacing the command
        }
        finally
        {
            _runningId = 0;
        }
    }

    private async Task FinishAsync(Process process)
    {
        using var finishTime = new CancellationTokenSource(FinishTime);
        await process.WaitForExitAsync(finishTime.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!process.HasExited)
        {
            var family = new ProcessFamily(process.Id);
            family.Send(Signal.Terminate);
            using var endTime = new CancellationTokenSource(FinishTime * 0.8);
            if (!await family.WaitForEndAsync(endTime.Token))
            {
                terminal.Report($"{command[0]} has not ended after SIGTERM, and goes on as the process {process.Id}");
            }
        }
    }
}
