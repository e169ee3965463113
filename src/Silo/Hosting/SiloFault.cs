namespace Diststore.Silo.Hosting;

/// <summary>
/// Receives fatal errors of a silo. The default handler of Orleans exits the process. This handler lets
/// <see cref="NodeSupervisor"/> restart the host, while other nodes of the process keep running.
/// </summary>
internal sealed class SiloFault : IFatalErrorHandler
{
    private readonly TaskCompletionSource<Exception> _reason = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Completes with the reason when the silo has failed.</summary>
    public Task<Exception> Reason => _reason.Task;

    /// <summary>
    /// Knows the silo's status. It is set when the host is built, because it depends on this handler.
    /// </summary>
    public ISiloStatusOracle? Oracle { get; set; }

    public bool IsUnexpected(Exception exception) => exception is not OperationCanceledException;

    public void OnFatalException(object? sender, string? context, Exception? exception)
    {
        // If the silo was declared dead, Orleans' message lists the whole membership. Use a short message instead.
        if (Oracle?.CurrentStatus == SiloStatus.Dead)
        {
            context = "the other nodes declared it dead, because it did not answer for too long";
        }

        Report(exception ?? new OrleansException(context ?? "unknown error"));
    }

    /// <summary>Records the reason why the silo has failed. Only the first report counts.</summary>
    public void Report(string reason) => Report(new OrleansException(reason));

    /// <summary>Records the exception with which the silo has failed. Only the first report counts.</summary>
    public void Report(Exception exception) => _reason.TrySetResult(exception);
}
