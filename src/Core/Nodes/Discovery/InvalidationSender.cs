using System.Runtime.InteropServices;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Discovery;

/// <summary>
/// Sends the keys that the primary has changed to all nodes, so that they need not wait for their next poll. Each
/// datagram wakes every node, so a pause follows it. Node scheduler only.
/// </summary>
internal sealed class InvalidationSender(NodeContext context, DatagramChannel channel)
{
    /// <summary>The most changes that wait for a datagram. Nodes learn of further ones by their polls.</summary>
    public const int MaxUnsentChanges = 256;

    /// <summary>The least time between two datagrams with changes.</summary>
    public static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(5);

    /// <summary>The time between two heartbeats, from which nodes learn that multicast reaches them.</summary>
    public static readonly TimeSpan HeartbeatPeriod = TimeSpan.FromSeconds(1);

    private readonly List<ChangedKey> _unsent = [];
    private Task _sending = Task.CompletedTask;

    /// <summary>Sends the changes of an applied batch: at once, or after the pause.</summary>
    public void OnApplied(Batch batch)
    {
        if (context.Transport.Members.Count < 2)
        {
            return;
        }

        // Nodes learn of longer keys by their polls.
        IEnumerable<ChangedKey> changes = batch.Changes.Where(static change => DatagramCodec.CanCarry(change.Key));
        _unsent.AddRange(changes.Take(MaxUnsentChanges - _unsent.Count));
        if (_sending.IsCompleted)
        {
            _sending = SendAsync();
            context.Supervise(_sending);
        }
    }

    /// <summary>
    /// Multicasts an empty invalidation in each period while this node is the primary. Other invalidations prove
    /// nothing, because a primary without multicast sends them by unicast.
    /// </summary>
    public async Task RunHeartbeatsAsync(ViewTracker views)
    {
        while (context.Settings.UsesMulticast)
        {
            await context.DelayToNextPeriod(HeartbeatPeriod);
            if (views.Role == NodeRole.Primary && context.Transport.Members.Count > 1)
            {
                channel.SendInvalidation([], byMulticast: true);
            }
        }
    }

    private async Task SendAsync()
    {
        while (_unsent.Count > 0)
        {
            int sent = channel.SendInvalidation(CollectionsMarshal.AsSpan(_unsent), context.Settings.UsesMulticast);
            _unsent.RemoveRange(0, sent);
            await context.Delay(Pause);
        }
    }
}
