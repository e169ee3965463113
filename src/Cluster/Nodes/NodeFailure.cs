using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Nodes;

/// <summary>
/// Decides whether an error stops the node. This class is part of a cycle: the store and the context
/// report their errors here, and the decision needs both. So it is created first, and then gets them through
/// <see cref="Attach"/>. Errors may be reported on any thread, and are handled on the node's scheduler.
/// </summary>
internal sealed class NodeFailure
{
    private static readonly TimeSpan RoomCheckPeriod = TimeSpan.FromSeconds(1);

    private NodeContext _context = null!;
    private RoleManager _roleManager = null!;
    private volatile bool _hasFailed;
    private bool _isWaitingForRoom;

    /// <inheritdoc cref="Node.Failed"/>
    public event Action<Exception>? Failed;

    /// <summary>True if the node has stopped because of an error. Thread-safe.</summary>
    public bool HasFailed => _hasFailed;

    // True if this node is an in-sync master, and the newest view does not change its role.
    private bool KeepsRole =>
        _roleManager.Role.IsInSyncMaster() && _roleManager.Views.Newest?.RoleOf(_context.Self) == _roleManager.Role;

    public void Attach(NodeContext context, RoleManager roleManager)
    {
        _context = context;
        _roleManager = roleManager;
    }

    /// <summary>Stops the node, because it must never report an unreadable key as missing.</summary>
    public void OnReadFailed(StoreFailedException reason) => _ = _context.InvokeAsync(() => Stop(reason));

    public void OnWriteFailed(StoreFailedException reason) =>
        _ = _context.InvokeAsync(() => HandleWriteFailure(reason));

    /// <summary>Handles an error that a part of the node has reported through <see cref="NodeContext.Fail"/>.</summary>
    public void OnError(Exception reason) => _ = _context.InvokeAsync(() => HandleError(reason));

    // A master whose disk is full goes on read-only until one of the masters has room. After any other failure, only
    // the last in-sync master goes on read-only, because it cannot hand over its role. All other nodes stop.
    private void HandleWriteFailure(StoreFailedException reason)
    {
        if (!reason.IsDiskFull && _roleManager.Primary is { State: { HasEnded: false, View.OtherInSync: false } } last)
        {
            last.ContinueReadOnly(reason);
        }
        else
        {
            HandleError(reason);
        }
    }

    private void HandleError(Exception reason)
    {
        if (reason is StoreFailedException { IsDiskFull: true } diskFull && KeepsRole)
        {
            HandleDiskFull(diskFull);
        }
        else if (reason is StoreFailedException && KeepsRole && _roleManager.Primary is { State.HasStoreFailed: true })
        {
            // The store of a read-only primary has already failed to write, so further store failures are only logged.
            _context.Log.OperationFailed(reason.Message);
        }
        else
        {
            Stop(reason);
        }
    }

    private void Stop(Exception reason)
    {
        if (_hasFailed || _context.Stopping.IsCancellationRequested)
        {
            return;
        }

        _hasFailed = true;
        _context.Log.Failed(ExceptionText.TraceOf(reason));
        _roleManager.Stop();
        _context.Stop();
        Failed?.Invoke(reason);
    }

    // The disks of both masters tend to fill at the same time, and a node that has stopped cannot open its store
    // without room. So the secondary stays too: the primary needs its confirmations for reads.
    private void HandleDiskFull(StoreFailedException reason)
    {
        _roleManager.Primary?.ContinueReadOnly(reason);
        if (!_isWaitingForRoom)
        {
            _isWaitingForRoom = true;
            _context.Supervise(StopWhenWritesCanResumeAsync(reason));
        }
    }

    // The host restarts a stopped node, and reopens its store. The failed store itself is never written again, because
    // a repeated fsync can report success for data that the first one has lost.
    private async Task StopWhenWritesCanResumeAsync(StoreFailedException reason)
    {
        while (_context.Store.RecentSpace == DiskSpace.Full && !await HasOtherMasterRoomAsync())
        {
            await _context.Delay(RoomCheckPeriod);
        }

        Stop(reason);
    }

    private async Task<bool> HasOtherMasterRoomAsync()
    {
        if (_roleManager.Views.Newest?.InSyncSet.FirstOrDefault(master => master != _context.Self) is not { } other)
        {
            return false;
        }

        PingReply? reply = await _context.CallAsync(other.Name, static node => node.Peer.PingAsync(write: false));
        return reply is { Disk.Space: not DiskSpace.Full };
    }
}
