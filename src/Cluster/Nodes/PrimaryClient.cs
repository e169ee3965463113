using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Health;
using Diststore.Cluster.Replication;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes;

/// <summary>
/// Calls the primary for the clients of this node: in this process, directly, or through a relay.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="views">The node's views.</param>
/// <param name="locator">Finds the primary, and reports its failures.</param>
/// <param name="observer">Knows why no primary answers.</param>
/// <param name="requests">Counts the requests in progress.</param>
/// <param name="local">Answers the calls if this node is the primary.</param>
internal sealed class PrimaryClient(
    NodeContext context,
    ViewTracker views,
    PrimaryLocator locator,
    ClusterObserver observer,
    ActiveRequests requests,
    IPrimary local
)
{
    private static readonly Refusal Stopped = Refusal.Unavailable(ActiveRequests.StoppedMessage);

    /// <summary>
    /// Makes a call that is safe to repeat, until a primary answers or <see cref="PrimaryLocator.Timeout"/> has passed.
    /// Thread-safe.
    /// </summary>
    /// <param name="call">The call.</param>
    /// <param name="timeout">The timeout of one attempt; by default <see cref="NodeSettings.ReplyTimeout"/>.</param>
    /// <param name="largeRequest">See <see cref="SendAsync"/>.</param>
    /// <param name="minEpoch">If the known view has a lower epoch, the registry's view is read first.</param>
    /// <param name="cancellationToken">Stops further attempts.</param>
    public async ValueTask<Reply<T>> AskAsync<T>(
        Func<IPrimary, Task<Reply<T>>> call,
        TimeSpan? timeout = null,
        object? largeRequest = null,
        long minEpoch = 0,
        CancellationToken cancellationToken = default
    )
    {
        Reply<T> reply = await requests.ServeAsync<Reply<T>>(RepeatAsync, Stopped, cancellationToken);
        return reply.From(context.Name);

        async Task<Reply<T>> RepeatAsync() =>
            await locator.CallPrimaryAsync<Reply<T>>(TryOnceAsync, minEpoch, cancellationToken)
            ?? Refusal.Unavailable(observer.LatestAvailability.NoAnswerReason);

        async Task<PrimaryAttempt<Reply<T>>> TryOnceAsync(MasterView view)
        {
            Reply<T>? reply = await context.CallAsync(
                view.Primary.Name,
                () => SendAsync(view, call, largeRequest),
                timeout
            );
            bool hasFailed = reply is null || reply.Refusal?.Code == RefusalCode.NotPrimary;
            return hasFailed ? PrimaryAttempt<Reply<T>>.Failed(reply?.Refusal?.View) : reply!;
        }
    }

    /// <summary>Reads many keys from one state of the primary. Thread-safe.</summary>
    public Task<Reply<Entry?[]>> AskForSnapshotAsync(string[] keys) =>
        AskAsync(primary => primary.ReadSnapshotAsync(new MultiGetRequest(keys)), locator.Timeout).AsTask();

    /// <summary>
    /// Makes one call to the primary of a view, without a timeout. Throws like <see cref="ITransport.Node"/>. Node
    /// scheduler only.
    /// </summary>
    /// <param name="view">The view.</param>
    /// <param name="call">The call.</param>
    /// <param name="largeRequest">The call's argument, if it must travel in chunks.</param>
    public async Task<T> SendAsync<T>(MasterView view, Func<IPrimary, Task<T>> call, object? largeRequest = null)
    {
        if (view.Primary == context.Self)
        {
            // Until this node has taken its role, it would refuse its own call.
            await views.AdoptAndWaitAsync(view);
            return await call(local);
        }

        PeerCalls node = context.Node(view.Primary.Name);
        return await (
            largeRequest is null ? call(node.Primary) : context.Transport.CallInChunksAsync<T>(node, largeRequest)
        );
    }
}
