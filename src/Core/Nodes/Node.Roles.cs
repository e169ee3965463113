namespace Diststore.Core.Nodes;

/// <content>
/// Role changes: at an operator's request, and before the node stops. Counts user requests, so that a stop can wait for
/// them.
/// </content>
public sealed partial class Node
{
    // How long a stopping node waits for another one to take its role. A learner may have to sync first.
    private static readonly TimeSpan HandOverTimeout = TimeSpan.FromSeconds(15);

    private const string Stopped = "this node has stopped serving; try another node";

    /// <summary>Whether the node is leaving or stopping. Gateways then call another one. Any thread.</summary>
    public bool IsStopping => _isStopping;

    private RoleResult StoppedRoleResult => new(RoleOutcome.Unavailable, Name, Stopped);

    /// <inheritdoc/>
    public async ValueTask<RoleResult> StepDownAsync(string? node, CancellationToken cancellation = default)
    {
        (CallOutcome outcome, RoleResult? result) = await CallNodeAsync(node, static peer => peer.StepDownAsync(), cancellation);
        return result ?? (outcome == CallOutcome.NoSuchNode
            ? new RoleResult(RoleOutcome.UnknownNode, Name, $"no live node has the name {node}")
            : new RoleResult(RoleOutcome.Unavailable, Name, $"{node} did not answer; check the cluster status"));
    }

    /// <inheritdoc/>
    public ValueTask<RoleResult> ForceElectionAsync(string node, bool acceptsDataLoss, CancellationToken cancellation = default) =>
        new(ServeAsync(() => CallRegistryAsync(r => r.ForceElectionAsync(node, acceptsDataLoss)), StoppedRoleResult, cancellation));

    /// <inheritdoc/>
    public ValueTask<RoleResult> StartMaintenanceAsync(string node, TimeSpan time, CancellationToken cancellation = default) =>
        new(ServeAsync(() => CallRegistryAsync(r => r.StartMaintenanceAsync(node, time)), StoppedRoleResult, cancellation));

    /// <inheritdoc/>
    public Task<RoleResult> StepDownAsync() =>
        ServeAsync(StepDownHereAsync, StoppedRoleResult, CancellationToken.None);

    /// <summary>
    /// Prepares a stop: gives the node's roles to others. Until <see cref="StopAsync"/> it still serves the requests of its own process,
    /// through them. If all nodes leave, the primary waits for the others and keeps its role: they still write through it.
    /// </summary>
    public Task LeaveAsync()
    {
        _isStopping = true;
        return OnSchedulerAsync(async () =>
        {
            await LeaveMastersWithTimeoutAsync(isServing: true);
            return true;
        });
    }

    /// <summary>
    /// Stops the node gracefully: rejects new requests, hands over its roles, drains requests for a limited time, ends
    /// its loops. The outcome of a request that is still in progress then is unknown.
    /// </summary>
    public Task StopAsync()
    {
        _isStopping = true;
        ReportStopping();
        return OnSchedulerAsync(async () =>
        {
            await LeaveMastersWithTimeoutAsync(isServing: false);
            await DrainRequestsAsync();
            _partition.Primary?.End();
            _context.Stop();
            return true;
        });
    }

    /// <summary>Reports the node as not ready from now on, while it still serves requests. Thread-safe.</summary>
    public void ReportStopping() => _notReadyReason = "the node is stopping";

    private async Task<RoleResult> CallRegistryAsync(Func<IRegistry, Task<OperatorReply>> request)
    {
        try
        {
            Task<OperatorReply> call = request(_context.Transport.Registry);
            OperatorReply reply = await call.WaitAsync(_writes.AnswerTimeout, _context.Time, _context.Stopping);
            if (reply.View is { } view)
            {
                _partition.Views.Adopt(view);
            }

            return new RoleResult(reply.Outcome, Name, reply.Detail);
        }
        catch (Exception e) when (e is not OperationCanceledException || !_context.Stopping.IsCancellationRequested)
        {
            _context.Log.RegistryLost(e.Message);
            return new RoleResult(RoleOutcome.Unavailable, Name, "the registry does not answer; the outcome is unknown");
        }
    }

    private async Task<RoleResult> StepDownHereAsync()
    {
        MasterView? view = _partition.Views.Active;
        switch (_partition.Role)
        {
            case NodeRole.Primary when view is { OtherInSync: false }:
                return new RoleResult(RoleOutcome.Refused, Name, $"{Name} is the only in-sync master; no other node can take its role");
            case NodeRole.Primary:
                await _partition.Primary!.HandOverAsync();
                break;
            case NodeRole.Secondary or NodeRole.Learner:
                _hasSteppedDown = true;
                await LeaveAsync(_partition.Views.Active!);
                break;
            default:
                return new RoleResult(RoleOutcome.Refused, Name, $"{Name} is not a master");
        }

        return _partition.Views.Newest!.Epoch > view!.Epoch
            ? new RoleResult(RoleOutcome.Done, Name)
            : new RoleResult(RoleOutcome.Unavailable, Name, "the registry did not create a new view; try again");
    }

    private async Task LeaveMastersWithTimeoutAsync(bool isServing)
    {
        try
        {
            await LeaveMastersAsync(isServing).WaitAsync(HandOverTimeout, _context.Time, _context.Stopping);
        }
        catch (Exception e) when (e is TimeoutException or StoreFailedException)
        {
            _context.Log.StoppedWithRole(_partition.Role);
        }
        catch (OperationCanceledException) when (_context.Stopping.IsCancellationRequested)
        {
            // The node has failed meanwhile, and has no role any more.
        }
    }

    // Repeats until this node has no role, or no other node remains that could take it. If all nodes stop at once, a
    // handover would only move the role to another stopping node. Silent nodes are asked again, but not for long.
    // If this node still serves its process, so do the others: the primary then waits for those that are leaving.
    private async Task LeaveMastersAsync(bool isServing)
    {
        long heard = _context.Time.GetTimestamp();
        while (_partition.Role != NodeRole.Copies)
        {
            PingReply?[] others = await _context.PingOthersAsync();
            if (others.Any(other => other is not null && (isServing || other.CanTakeRole)))
            {
                heard = _context.Time.GetTimestamp();
            }
            else if (others.All(static other => other is not null) || _context.Time.GetElapsedTime(heard) >= _context.Settings.StallLimit)
            {
                return;
            }

            MasterView view = _partition.Views.Active!;
            if (_partition.Primary is not { } primary)
            {
                await LeaveAsync(view);
            }
            else if (others.Any(other => other is { IsLeaving: false } && other.Id == view.Other))
            {
                await primary.HandOverAsync();
            }

            await _context.Delay(NodeContext.RetryPause);
        }
    }

    private async Task LeaveAsync(MasterView view)
    {
        if (await _context.CallRegistryAsync(r => r.LeaveAsync(view.Epoch, _context.Self, _isStopping)) is { } stored)
        {
            await _partition.Views.AdoptAndWaitAsync(stored);
        }
    }

    private async Task DrainRequestsAsync()
    {
        long started = _context.Time.GetTimestamp();
        while (Volatile.Read(ref _activeRequests) > 0 && _context.Time.GetElapsedTime(started) < _writes.AnswerTimeout)
        {
            await Task.Delay(NodeContext.RetryPause, _context.Time);
        }
    }

    // Counts a user's request, so that a stop can drain it. If the node ends or its store fails while the request still
    // looks for a node to call, nothing was done.
    private async Task<T> ServeAsync<T>(Func<Task<T>> request, T whenStopped, CancellationToken cancellation)
    {
        Interlocked.Increment(ref _activeRequests);
        try
        {
            return await OnSchedulerAsync(request).WaitAsync(cancellation);
        }
        catch (Exception e) when (e is StoreFailedException || (e is OperationCanceledException && _context.Stopping.IsCancellationRequested))
        {
            return whenStopped;
        }
        finally
        {
            Interlocked.Decrement(ref _activeRequests);
        }
    }
}
