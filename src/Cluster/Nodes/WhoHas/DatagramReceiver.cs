using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Polling;
using Diststore.Cluster.Replication;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>Checks the datagrams of other nodes, and passes each to the handler for its type. Thread-safe.</summary>
internal sealed class DatagramReceiver(
    NodeContext context,
    DatagramChannel channel,
    RoleManager roleManager,
    WhoHasResponder responder,
    PendingQueries queries,
    DatagramMonitor monitor,
    GatewayInvalidationFeed gatewayFeed
)
{
    // Limits for the datagrams in progress; further ones are dropped. A who-has query may wait for the store. The other
    // datagrams (responses and invalidations) wait for the node's scheduler.
    private const int MaxActiveQueries = 512;
    private const int MaxActiveOtherDatagrams = 4096;

    private readonly ActiveCount _activeQueries = new(MaxActiveQueries);
    private readonly ActiveCount _activeOtherDatagrams = new(MaxActiveOtherDatagrams);

    /// <summary>Handles a datagram from the live node <paramref name="sender"/>.</summary>
    public void Receive(string sender, ReadOnlySpan<byte> datagram)
    {
        if (!channel.TryRead(sender, datagram, out Datagram message))
        {
            context.Instruments.DatagramRefused();
            return;
        }

        bool isQuery = message.Type == DatagramType.WhoHas;
        ActiveCount active = isQuery ? _activeQueries : _activeOtherDatagrams;
        if (active.IsAtLimit)
        {
            context.Instruments.DatagramRefused();
            return;
        }

        active.Increment();
        ValueTask handling = isQuery
            ? responder.HandleAsync(sender, message)
            : new ValueTask(HandleOnSchedulerAsync(sender, message));
        if (handling.IsCompletedSuccessfully)
        {
            // Most queries complete at once: the key is in memory, or not on this node.
            active.Decrement();
            return;
        }

        Task handled = handling.AsTask();
        context.Supervise(handled);
        handled.ContinueWith(
            static (_, state) => ((ActiveCount)state!).Decrement(),
            active,
            CancellationToken.None,
            TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default
        );
    }

    private Task HandleOnSchedulerAsync(string sender, Datagram datagram) =>
        context.InvokeAsync(() =>
        {
            if (datagram.Type == DatagramType.Invalidation)
            {
                OnInvalidation(datagram);
            }
            else
            {
                queries.OnResponse(sender, datagram.Type, datagram.RequestId);
            }
        });

    private void OnInvalidation(Datagram invalidation)
    {
        if (invalidation.Changes.IsEmpty)
        {
            monitor.OnHeartbeat();
            return;
        }

        foreach (ChangedKey change in invalidation.Changes)
        {
            roleManager.LocalCache.OnChanged(change);
        }

        gatewayFeed.OnInvalidation(invalidation.Changes.AsSpan());
    }

    // Counts the datagrams of one kind that are in progress. Thread-safe.
    private sealed class ActiveCount(int limit)
    {
        private int _count;

        public bool IsAtLimit => Volatile.Read(ref _count) >= limit;

        public void Increment() => Interlocked.Increment(ref _count);

        public void Decrement() => Interlocked.Decrement(ref _count);
    }
}
