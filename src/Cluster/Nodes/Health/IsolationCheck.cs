using Diststore.Cluster.Context;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes.Health;

/// <summary>
/// Finds out whether this node is <em>isolated</em>: it reaches no other node. Load balancers must then send clients to
/// other nodes. Node scheduler only, except for <see cref="IsIsolated"/>.
/// </summary>
internal sealed class IsolationCheck(NodeContext context)
{
    private volatile bool _isIsolated;
    private bool _hasReachedOthers; // at some time since this node's start
    private bool _mayBeIsolated; // no other node replied in the last round
    private bool _isPinging;

    /// <summary>
    /// True if no other node replied in the last round of <see cref="ClusterObserver"/>, and a ping of all members then
    /// got no reply either. Thread-safe.
    /// </summary>
    public bool IsIsolated => _isIsolated;

    /// <summary>
    /// Evaluates the replies to one round of pings by <see cref="ClusterObserver"/>. A round usually pings only the
    /// masters. So if no other node has replied, this node pings all members before it counts as isolated.
    /// </summary>
    public void OnRound(MasterView? view, IEnumerable<PingReply> replies)
    {
        bool reachesOthers = replies.Any(reply => reply.Id.Name != context.Name);
        _hasReachedOthers |= reachesOthers;

        // A node that has never reached another one does not count as isolated. Otherwise the first node of a cluster
        // would not become ready, and a rolling start would never start the second node.
        _mayBeIsolated = !reachesOthers && _hasReachedOthers && !ServesAlone(view);
        if (!_mayBeIsolated)
        {
            SetIsolated(false);
        }
        else if (!_isPinging)
        {
            context.Supervise(PingAllAsync());
        }
    }

    private bool ServesAlone(MasterView? view)
    {
        if (view is null)
        {
            // The only member can elect itself.
            return context.Transport.Members.Count == 1;
        }

        // A primary without a secondary or a witness serves all requests without other nodes.
        return view is { OtherInSync: false, Witness: null } && view.Primary.StoreId == context.Self.StoreId;
    }

    private async Task PingAllAsync()
    {
        _isPinging = true;
        PingReply?[] replies = await context.PingOthersAsync();
        _isPinging = false;
        SetIsolated(_mayBeIsolated && replies.All(static reply => reply is null));
    }

    private void SetIsolated(bool isIsolated)
    {
        if (isIsolated && !_isIsolated)
        {
            context.Log.Isolated();
        }
        else if (!isIsolated && _isIsolated)
        {
            context.Log.IsolationEnded();
        }

        _isIsolated = isIsolated;
    }
}
