using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes;

/// <summary>
/// Makes a master with a low disk step down if another node has room. Otherwise that one disk would make the cluster
/// refuse writes until an operator acts. A primary steps down twice, because it first becomes the secondary. Node
/// scheduler only.
/// </summary>
internal sealed class LowDiskStepDown(NodeContext context, RoleManager roleManager, RoleChanges roleChanges)
{
    // A compaction or a temporary file can take the reserve for a moment. That must not cause a full sync.
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    private long? _lowSince; // a timestamp; null unless this node is a master with a low disk
    private Task _attempt = Task.CompletedTask;

    /// <summary>Looks at the disk, and begins a step-down if it is due. Call it about once a second.</summary>
    public void Check()
    {
        if (roleManager.Role == NodeRole.Cache || !context.IsDiskLow)
        {
            _lowSince = null;
            return;
        }

        _lowSince ??= context.Timestamp;
        if (context.TimeSince(_lowSince.Value) >= Patience && _attempt.IsCompleted)
        {
            _attempt = TryStepDownAsync();
            context.Supervise(_attempt);
        }
    }

    private async Task TryStepDownAsync()
    {
        // During a maintenance, an operator may stop one master, and relies on the other.
        if (roleManager.Views.Active is not { Maintenance: null, IsSplitBrain: false } view)
        {
            return;
        }

        PingReply?[] pings = await context.PingOthersAsync();
        PingReply? successor = FindSuccessor(view, [.. pings.OfType<PingReply>()]);
        if (successor is null || roleManager.Views.Newest != view || roleChanges.IsStopping)
        {
            return;
        }

        RoleResult result = await roleChanges.StepDownAsync();
        if (result.IsDone && view.Primary != context.Self)
        {
            // If the successor fails, the registry may choose this node again before the next check.
            _lowSince = null;
            context.Log.SteppedDownWithLowDisk(successor.Id.Name);
            context.Events.SteppedDownWithLowDisk(successor.Id.Name);
        }
    }

    // Returns a node that could replace this one. Returns null if the other master could not accept writes alone.
    private PingReply? FindSuccessor(MasterView view, PingReply[] others)
    {
        PingReply? otherMaster = Array.Find(others, node => view.InSyncSet.Contains(node.Id));
        if (otherMaster is not { IsLeaving: false, Disk.Space: DiskSpace.Enough })
        {
            return null;
        }

        DiskNeeds needs = context.Store.RecentNeeds;
        var own = new DiskReport(FileBytes: needs.FileBytes, ReserveBytes: needs.ReserveBytes);
        return Array.Find(others, node =>
            node.Id != otherMaster.Id && node.CanTakeRole && node.HasContacted(otherMaster.Id) && node.HasRoomFor(own)
        );
    }
}
