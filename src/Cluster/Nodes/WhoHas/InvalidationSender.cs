using System.Runtime.InteropServices;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Nodes.WhoHas;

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

    /// <summary>A key is <em>busy</em> if it was in so many datagrams in a row, and changes again at once.</summary>
    public const int BusyKeyDatagrams = 4;

    /// <summary>
    /// The time for which the puts of a busy key wait. Otherwise such a key would fill the datagrams, and nodes would
    /// drop it faster than they refresh it. A delete never waits.
    /// </summary>
    public static readonly TimeSpan BusyKeyPause = TimeSpan.FromMilliseconds(30);

    /// <summary>The time between two heartbeats, from which nodes learn that multicast reaches them.</summary>
    public static readonly TimeSpan HeartbeatPeriod = TimeSpan.FromSeconds(1);

    private readonly List<ChangedKey> _unsent = [];
    private readonly Dictionary<string, ChangedKey> _busy = []; // the latest put of each busy key
    private Task _sendingBusyKeys = Task.CompletedTask;
    private Task _sending = Task.CompletedTask;

    // For each key of the last datagram, the number of datagrams in a row that had it. Empty while nothing is sent.
    private Dictionary<string, int> _repetitions = [];

    /// <summary>Sends the changes of an applied batch: at once, or after the pause.</summary>
    public void OnApplied(Batch batch)
    {
        if (context.Transport.Members.Count < 2)
        {
            return;
        }

        foreach (LoggedEntry entry in batch.Entries.Where(static entry => !SystemKeys.IsSystem(entry.Key)))
        {
            var change = new ChangedKey(entry.Key, entry.Version);
            if (IsBusy(entry.Key) && !entry.IsTombstone)
            {
                _busy[entry.Key] = change;
            }
            else
            {
                Enqueue(change);
            }
        }

        if (_busy.Count > 0 && _sendingBusyKeys.IsCompleted)
        {
            _sendingBusyKeys = SendBusyKeysLaterAsync();
            context.Supervise(_sendingBusyKeys);
        }

        StartSending();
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

    private bool IsBusy(string key) =>
        _repetitions.GetValueOrDefault(key) >= BusyKeyDatagrams || _busy.ContainsKey(key);

    private void Enqueue(ChangedKey change)
    {
        // Nodes learn of longer keys by their polls.
        if (_unsent.Count < MaxUnsentChanges && DatagramCodec.CanCarry(change.Key))
        {
            _unsent.Add(change);
        }
    }

    private async Task SendBusyKeysLaterAsync()
    {
        await context.Delay(BusyKeyPause);
        foreach (ChangedKey change in _busy.Values)
        {
            Enqueue(change);
            _repetitions[change.Key] = BusyKeyDatagrams; // the wait does not end the row
        }

        _busy.Clear();
        StartSending();
    }

    private void StartSending()
    {
        if (_sending.IsCompleted)
        {
            _sending = SendAsync();
            context.Supervise(_sending);
        }
    }

    private async Task SendAsync()
    {
        while (_unsent.Count > 0)
        {
            int sent = channel.SendInvalidation(CollectionsMarshal.AsSpan(_unsent), context.Settings.UsesMulticast);
            IEnumerable<string> keys = _unsent.Take(sent).Select(static change => change.Key).Distinct();
            _repetitions = keys.ToDictionary(static key => key, key => _repetitions.GetValueOrDefault(key) + 1);
            _unsent.RemoveRange(0, sent);
            await context.Delay(Pause);
        }

        _repetitions.Clear();
    }
}
