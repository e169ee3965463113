using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>Decides whether an error stops the node. Node scheduler only.</summary>
/// <param name="context">The node's services.</param>
/// <param name="roleManager">The node's role manager.</param>
/// <param name="onFailed">Called once, when the node has stopped because of an error.</param>
internal sealed class NodeFailure(NodeContext context, RoleManager roleManager, Action<Exception> onFailed)
{
    private static readonly TimeSpan RoomCheckPeriod = TimeSpan.FromSeconds(1);

    private volatile bool _hasFailed;
    private bool _isWaitingForRoom;

    /// <summary>True if the node has stopped because of an error. Thread-safe.</summary>
    public bool HasFailed => _hasFailed;

    // True if this node is an in-sync master, and the newest view does not change its role.
    private bool KeepsRole =>
        roleManager.Role.IsInSyncMaster() && roleManager.Views.Newest?.RoleOf(context.Self) == roleManager.Role;

    /// <summary>
    /// A master whose disk is full goes on read-only until one of the masters has room. After any other failure, only
    /// the last in-sync master goes on read-only, because it cannot hand over its role. All other nodes stop.
    /// </summary>
    public void OnWriteFailed(StoreFailedException reason)
    {
        if (!reason.IsDiskFull && roleManager.Primary is { State: { HasEnded: false, View.OtherInSync: false } } last)
        {
            last.ContinueReadOnly(reason);
        }
        else
        {
            OnError(reason);
        }
    }

    /// <summary>Handles an error that a part of the node has reported through <see cref="NodeContext.Fail"/>.</summary>
    public void OnError(Exception reason)
    {
        if (reason is StoreFailedException { IsDiskFull: true } diskFull && KeepsRole)
        {
            OnDiskFull(diskFull);
        }
        else if (reason is StoreFailedException && KeepsRole && roleManager.Primary is { State.HasStoreFailed: true })
        {
            // The store of a read-only primary has already failed to write, so further store failures are only logged.
            context.Log.OperationFailed(reason.Message);
        }
        else
        {
            Stop(reason);
        }
    }

    /// <summary>
    /// Stops the node, as after a failed disk read: it must never report an unreadable key as missing.
    /// </summary>
    public void Stop(Exception reason)
    {
        if (_hasFailed || context.Stopping.IsCancellationRequested)
        {
            return;
        }

        _hasFailed = true;
        context.Log.Failed(reason);
        roleManager.Stop();
        context.Stop();
        onFailed(reason);
    }

    // The disks of both masters tend to fill at the same time, and a node that has stopped cannot open its store
    // without room. So the secondary stays too: the primary needs its confirmations for reads.
    private void OnDiskFull(StoreFailedException reason)
    {
        roleManager.Primary?.ContinueReadOnly(reason);
        if (!_isWaitingForRoom)
        {
            _isWaitingForRoom = true;
            context.Supervise(StopWhenWritesCanResumeAsync(reason));
        }
    }

    // The host restarts a stopped node, and reopens its store. The failed store itself is never written again, because
    // a repeated fsync can report success for data that the first one has lost.
    private async Task StopWhenWritesCanResumeAsync(StoreFailedException reason)
    {
        while (context.Store.RecentSpace == DiskSpace.Full && !await HasOtherMasterRoomAsync())
        {
            await context.Delay(RoomCheckPeriod);
        }

        Stop(reason);
    }

    private async Task<bool> HasOtherMasterRoomAsync()
    {
        if (roleManager.Views.Newest?.InSyncSet.FirstOrDefault(master => master != context.Self) is not { } other)
        {
            return false;
        }

        PingReply? reply = await context.CallAsync(other.Name, static node => node.Peer.PingAsync(write: false));
        return reply is { Disk.Space: not DiskSpace.Full };
    }
}
