using Diststore.Core.Concurrency;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Context;

/// <summary>The node that passes all calls of this node on to the primary.</summary>
/// <param name="Name">The name of the relay.</param>
/// <param name="Primary">The name of the primary.</param>
internal sealed record Relay(string Name, string Primary);

/// <summary>
/// Holds the relay for this node's calls to the primary, and cancels the calls that can no longer expect a reply.
/// Node scheduler only, except for <see cref="Relay"/>.
/// </summary>
internal sealed class PrimaryCalls(NodeContext context)
{
    // By node name. Holds the current primary, and former primaries that are still in sync.
    private readonly Dictionary<string, Calls> _callsByPrimary = [];
    private volatile Relay? _relay;

    /// <summary>The relay; <see langword="null"/> while the node calls the primary directly. Thread-safe.</summary>
    public Relay? Relay
    {
        get => _relay;
        set => _relay = value;
    }

    private TimeSpan CancellationDelay => context.Settings.ReplyTimeout / 4;

    /// <summary>
    /// Records the newest view. Cancels the calls to each former primary that is no longer in sync, because such a node
    /// may hang. Calls to a lost primary end at once. After a handover they end a little later, so that replies that
    /// are on their way can still arrive.
    /// </summary>
    public void OnView(MasterView? before, MasterView view)
    {
        Calls[] outOfSync = [.. _callsByPrimary.Values.Where(primary => !view.InSyncSet.Contains(primary.Id))];
        foreach (Calls former in outOfSync)
        {
            _callsByPrimary.Remove(former.Id.Name);
            bool isLost = before?.Primary == former.Id && before.Epoch + 1 == view.Epoch;
            context.Supervise(CancelCallsAsync(former.Cancellation, isLost ? TimeSpan.Zero : CancellationDelay));
        }

        _callsByPrimary.TryAdd(view.Primary.Name, new Calls(view.Primary, new CancellationTokenSource()));
    }

    /// <summary>
    /// Cancels, after a short delay, the calls to the primary that are under way now. <c>RelaySelector</c> calls
    /// this method when it has selected a relay, because earlier calls still use the cut link.
    /// </summary>
    public void EndEarlierCallsTo(string primary)
    {
        if (_callsByPrimary.TryGetValue(primary, out Calls earlier))
        {
            _callsByPrimary[primary] = new Calls(earlier.Id, new CancellationTokenSource());
            context.Supervise(CancelCallsAsync(earlier.Cancellation, CancellationDelay));
        }
    }

    /// <summary>
    /// Returns the cancellation token for a call to a node. It is cancelled if this node stops. If
    /// <paramref name="node"/> is the primary, it is also cancelled when the primary leaves the in-sync set, or
    /// when this node selects a new relay.
    /// </summary>
    public CancellationToken CancellationFor(string node)
    {
        context.AssertOnScheduler();
        if (!context.Stopping.IsCancellationRequested && _callsByPrimary.TryGetValue(node, out Calls primary))
        {
            return primary.Cancellation.Token;
        }

        return context.Stopping;
    }

    /// <summary>Cancels all calls at once, because this node stops.</summary>
    public void CancelAll()
    {
        foreach (Calls primary in _callsByPrimary.Values)
        {
            primary.Cancellation.Cancel();
        }
    }

    private async Task CancelCallsAsync(CancellationTokenSource calls, TimeSpan delay)
    {
        await Task.Yield(); // so that no caller continues in the middle of a change of the view
        await context.Delay(delay).IgnoreFailure();
        Cancel(calls);

        // CancelAsync would run the callbacks on the thread pool.
        static void Cancel(CancellationTokenSource source) => source.Cancel();
    }

    // A primary, with the source that cancels the calls to it.
    private readonly record struct Calls(MasterId Id, CancellationTokenSource Cancellation);
}
