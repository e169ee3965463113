using System.Runtime.CompilerServices;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes.Polling;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Discovery;

/// <summary>Checks the datagrams of other nodes, and passes each to the part that handles it. Thread-safe.</summary>
internal sealed class DatagramReceiver(
    NodeContext context,
    DatagramChannel channel,
    RoleManager roleManager,
    WhoHasResponder responder,
    PendingQueries queries,
    GatewayInvalidationFeed gatewayFeed
)
{
    // Datagrams in progress. Queries read the store, the others wait for the scheduler. Excess ones are dropped.
    private const int MaxActiveQueries = 512;
    private const int MaxActiveDatagrams = 4096;

    private readonly StrongBox<int> _activeQueries = new(); // who-has queries in progress
    private readonly StrongBox<int> _activeDatagrams = new(); // other datagrams in progress

    /// <summary>Handles a datagram from the live node <paramref name="sender"/>.</summary>
    public void Receive(string sender, ReadOnlySpan<byte> datagram)
    {
        if (!channel.TryRead(sender, datagram, out Datagram message))
        {
            context.Instruments.DatagramRefused();
            return;
        }

        bool isQuery = message.Type == DatagramType.WhoHas;
        StrongBox<int> active = isQuery ? _activeQueries : _activeDatagrams;
        if (Volatile.Read(ref active.Value) >= (isQuery ? MaxActiveQueries : MaxActiveDatagrams))
        {
            context.Instruments.DatagramRefused();
            return;
        }

        Interlocked.Increment(ref active.Value);
        ValueTask handling = isQuery
            ? responder.HandleAsync(sender, message)
            : new ValueTask(HandleAsync(sender, message));
        if (handling.IsCompletedSuccessfully)
        {
            // Most queries complete at once: the key is in memory, or not on this node.
            Interlocked.Decrement(ref active.Value);
            return;
        }

        Task handled = handling.AsTask();
        context.RunInBackground(handled);
        handled.ContinueWith(
            static (_, active) => Interlocked.Decrement(ref ((StrongBox<int>)active!).Value),
            active,
            CancellationToken.None,
            TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default
        );
    }

    private Task<bool> HandleAsync(string sender, Datagram datagram) =>
        context.OnSchedulerAsync(() =>
            datagram.Type == DatagramType.Invalidation ? OnInvalidation(datagram) : OnQueryAnswer(sender, datagram)
        );

    private Task<bool> OnInvalidation(Datagram invalidation)
    {
        foreach (ChangedKey change in invalidation.Changes)
        {
            roleManager.Copies.OnChanged(change);
        }

        gatewayFeed.OnInvalidation(invalidation.Changes.AsSpan());
        return Task.FromResult(true);
    }

    private Task<bool> OnQueryAnswer(string sender, Datagram answer)
    {
        queries.OnResponse(sender, answer.Type, answer.RequestId);
        return Task.FromResult(true);
    }
}
