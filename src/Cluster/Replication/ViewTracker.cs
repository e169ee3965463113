using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication;

/// <summary>
/// Tracks the views that this node knows. The store persists a new view before the node acts in it. Otherwise a
/// restarted node could act in an older view than before. Node scheduler only, but the properties are thread-safe.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="onActiveChanged">Called with the former view after <see cref="Active"/> has changed.</param>
internal sealed class ViewTracker(NodeContext context, Action<MasterView?> onActiveChanged)
{
    private Task _adopting = Task.CompletedTask;
    private volatile MasterView? _newest;
    private volatile MasterView? _active;
    private volatile MasterView? _conflictingView;

    public MasterView? Newest => _newest;

    /// <summary>The view that this node acts in. The node's store has persisted it, unless its disk is full.</summary>
    public MasterView? Active => _active;

    /// <summary>
    /// A newer view of another timeline, which this node does not adopt, because the node's store may hold acknowledged
    /// writes that the other timeline lacks. An operator has to decide.
    /// </summary>
    public MasterView? ConflictingView => _conflictingView;

    /// <summary>
    /// This node's role in the view that it acts in. Without a view, it is a cache node.
    /// </summary>
    public NodeRole Role => Active?.RoleOf(context.Self) ?? NodeRole.Cache;

    public bool IsNewest(MasterView view) => Newest == view;

    public bool IsActiveIn(MasterView view) => Active == view;

    public bool IsActiveAndNewest(long epoch) => Active?.Epoch == epoch && Newest?.Epoch == epoch;

    /// <summary>
    /// Adopts a view if it is newer than all known ones and does not conflict with this node's data. Ignores
    /// <see langword="null"/>, which a reply without a view has.
    /// </summary>
    public void Adopt(MasterView? view)
    {
        context.AssertOnScheduler();
        if (view is null)
        {
            return;
        }

        if (ClusterIdentity.Differ(context.State.ClusterIdentity, view.ClusterIdentity))
        {
            // Ignore a view of another cluster, because a foreign node may have sent it. ClusterObserver handles the
            // case that the registry itself stores a view of another cluster.
            return;
        }

        if (view.Epoch <= Newest?.Epoch)
        {
            return;
        }

        // After a start, Newest is null until this node adopts the view that its store remembers. Until then, the
        // remembered view serves for the comparison. The comparison below is < and not <=, so that the remembered view
        // itself can be adopted.
        MasterView? known = Newest ?? context.State.View;
        if (view.Epoch < known?.Epoch)
        {
            return;
        }

        if (known?.ConflictsWith(view, context.Self) == true)
        {
            if (ConflictingView?.Timeline != view.Timeline)
            {
                context.Log.ConflictingTimeline(view, known);
                context.Events.ConflictingTimeline();
            }

            _conflictingView = view;
            return;
        }

        _conflictingView = null;
        _newest = view;
        context.PrimaryCalls.OnView(known, view);
        _adopting = AdoptInStoreAsync(view);
        context.Supervise(_adopting);
    }

    /// <summary>Adopts a view and waits until this node acts in that view or a newer one.</summary>
    public async Task AdoptAndWaitAsync(MasterView view)
    {
        Adopt(view);
        while (Newest?.Epoch >= view.Epoch && (Active is null || Active.Epoch < view.Epoch))
        {
            await _adopting;
        }
    }

    private async Task AdoptInStoreAsync(MasterView view)
    {
        try
        {
            await context.Store.AdoptAsync(view, view.RoleOf(context.Self) == NodeRole.Primary);
        }
        catch (StoreFailedException exception) when (exception.IsDiskFull && StaysPrimaryAloneIn(view))
        {
            // The node needs the view to serve reads. Its store accepts no more writes, so nothing is acknowledged in
            // this view, and a restart may forget it.
        }

        MasterView? former = Active;
        if (former is null || view.Epoch > former.Epoch)
        {
            _active = view;
            onActiveChanged(former);
        }
    }

    private bool StaysPrimaryAloneIn(MasterView view) =>
        Role == NodeRole.Primary
        && view.Primary == context.Self
        && view.Timeline == Active!.Timeline
        && !view.OtherInSync;
}
