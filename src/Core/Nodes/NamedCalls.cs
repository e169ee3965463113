using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>Calls the node that a user has named: this one or another. Thread-safe.</summary>
internal sealed class NamedCalls(NodeContext context, IPeer self, TimeSpan answerTimeout)
{
    private const int MaxRunning = 4;
    private const int MaxWaiting = 1024;

    // Node scheduler only.
    private readonly ConcurrencyLimiter _slots = new(MaxRunning, MaxWaiting, answerTimeout / 2, context.Time);

    /// <summary>Runs a request on the named node, or with null on this one. A failure has an unknown outcome.</summary>
    public async Task<(CallOutcome Outcome, T? Result)> CallAsync<T>(
        string? node,
        Func<IPeer, Task<T>> request,
        CancellationToken cancellationToken
    )
    {
        if (node is null || node == context.Settings.Name)
        {
            return (CallOutcome.Answered, await request(self).WaitAsync(cancellationToken));
        }

        Task<T> answer = CallLimitedAsync(() => request(context.Peer(node)));

        // The caller may have cancelled before the call ends. Observe its exception anyway.
        _ = answer.ContinueWith(
            static ended => ended.Exception,
            CancellationToken.None,
            TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default
        );
        try
        {
            return (CallOutcome.Answered, await answer.WaitAsync(cancellationToken));
        }
        catch (NodeNotFoundException)
        {
            return (CallOutcome.NoSuchNode, default);
        }
        catch (Exception e) when (e is not OperationCanceledException || !cancellationToken.IsCancellationRequested)
        {
            context.Log.CallLost(node, e.Message);
            return (CallOutcome.NoAnswer, default);
        }
    }

    // A call may carry a value of the largest size, on the connection that also carries replication. It keeps its slot
    // until it ends, even if the caller has cancelled.
    private async Task<T> CallLimitedAsync<T>(Func<Task<T>> call)
    {
        if (!await context.OnSchedulerAsync(() => _slots.AcquireAsync().AsTask()))
        {
            throw new TimeoutException("too many calls to other nodes are in progress");
        }

        try
        {
            return await call().WaitAsync(answerTimeout, context.Time);
        }
        finally
        {
            _ = context.OnSchedulerAsync(() =>
            {
                _slots.Release();
                return Task.FromResult(true);
            });
        }
    }
}

/// <summary>The outcomes of a call to a named node.</summary>
internal enum CallOutcome
{
    Answered = 0,
    NoSuchNode = 1,
    NoAnswer = 2,
}
