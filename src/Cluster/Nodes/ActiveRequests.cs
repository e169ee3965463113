using Diststore.Cluster.Context;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Nodes;

/// <summary>Runs the requests of users, and counts them so that a stop can wait for them. Thread-safe.</summary>
internal sealed class ActiveRequests(NodeContext context)
{
    /// <summary>The error text for a request that arrives after the node has stopped.</summary>
    public const string StoppedMessage = "this node has stopped serving; try another node";

    private int _count;

    /// <summary>
    /// Runs a request on the node's scheduler. If the request throws because the node stops or the store has failed,
    /// the result is <paramref name="whenStopped"/>. For a write, this result may say "not done", because
    /// <c>WritePath</c> throws only if no attempt can have been done.
    /// </summary>
    public async Task<T> ServeAsync<T>(Func<Task<T>> request, T whenStopped, CancellationToken cancellationToken)
    {
        Interlocked.Increment(ref _count);
        try
        {
            return await context.InvokeAsync(request).WaitAsync(cancellationToken);
        }
        catch (StoreFailedException)
        {
            return whenStopped;
        }
        catch (OperationCanceledException) when (context.Stopping.IsCancellationRequested)
        {
            return whenStopped;
        }
        finally
        {
            Interlocked.Decrement(ref _count);
        }
    }

    /// <summary>Waits until no request is in progress, or until the timeout. Node scheduler only.</summary>
    public async Task DrainAsync(TimeSpan timeout)
    {
        long started = context.Timestamp;
        while (Volatile.Read(ref _count) > 0 && context.TimeSince(started) < timeout)
        {
            await Task.Delay(NodeContext.RetryPause, context.Time);
        }
    }
}
