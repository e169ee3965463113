using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes;

/// <summary>Changes roles on request, and before the node stops.</summary>
internal sealed class RoleChanges(NodeContext context, RoleManager roleManager, ActiveRequests requests)
{
    /// <summary>A stopping master waits this long for a successor, which may have to sync first.</summary>
    public static readonly TimeSpan HandOverTimeout = TimeSpan.FromSeconds(15);

    private volatile bool _isStopping;

    /// <summary>True if the node is stopping. Thread-safe.</summary>
    public bool IsStopping => _isStopping;

    /// <inheritdoc cref="PingReply.StepDownEpoch"/>
    public long StepDownEpoch { get; private set; }

    private string Name => context.Name;

    /// <summary>Records that the node is stopping. Thread-safe.</summary>
    public void OnStopping() => _isStopping = true;

    /// <summary>Passes an operator's request to the registry. Thread-safe.</summary>
    public Task<RoleResult> CallRegistryAsync(
        Func<IRegistry, Task<RoleResult>> request,
        CancellationToken cancellation
    ) => ServeAsync(() => CallRegistryOnceAsync(request), cancellation);

    /// <summary>
    /// Gives up this node's role. A primary hands its role over to the secondary. A secondary or learner
    /// stops being a master. While its successor syncs, a primary refuses with <see cref="RefusalCode.Busy"/>.
    /// Thread-safe.
    /// </summary>
    public Task<RoleResult> StepDownAsync() => ServeAsync(GiveUpRoleAsync, CancellationToken.None);

    /// <summary>
    /// Before this node stops, tries for <see cref="HandOverTimeout"/> to give its role as a master to another node.
    /// Node scheduler only.
    /// </summary>
    public async Task TryLeaveMastersAsync()
    {
        try
        {
            await GiveUpRoleWhileCandidateExistsAsync().WaitAsync(HandOverTimeout, context.Time, context.Stopping);
        }
        catch (Exception e) when (e is TimeoutException or StoreFailedException)
        {
            context.Log.StoppedWithRole(roleManager.Role);
        }
        catch (OperationCanceledException) when (context.Stopping.IsCancellationRequested)
        {
            // The node has failed meanwhile, and has no role any more.
        }
    }

    private async Task<RoleResult> ServeAsync(Func<Task<RoleResult>> request, CancellationToken cancellation)
    {
        var whenStopped = new RoleResult(Doubt: ActiveRequests.StoppedMessage);
        RoleResult result = await requests.ServeAsync(request, whenStopped, cancellation);
        return result with { Node = Name };
    }

    private async Task<RoleResult> CallRegistryOnceAsync(Func<IRegistry, Task<RoleResult>> request)
    {
        try
        {
            Task<RoleResult> call = request(context.Transport.Registry);
            RoleResult reply = await call.WaitAsync(context.Settings.WriteTimeout, context.Time, context.Stopping);
            roleManager.Views.Adopt(reply.View);
            return reply;
        }
        catch (Exception e) when (e is not OperationCanceledException || !context.Stopping.IsCancellationRequested)
        {
            context.Log.RegistryCallFailed(ExceptionText.ReasonOf(e));
            return new RoleResult(Doubt: "the registry does not answer; the outcome is unknown");
        }
    }

    private async Task<RoleResult> GiveUpRoleAsync()
    {
        MasterView? view = roleManager.Views.Active;
        switch (roleManager.Role)
        {
            case NodeRole.Primary when view is { OtherInSync: false, Other.Name: var learner }:
                return RoleResult.Refused(RefusalCode.Busy, $"{learner} still copies the data; try again later");
            case NodeRole.Primary when view is { OtherInSync: false }:
                string text = $"{Name} is the only in-sync master; no other node can take its role";
                return RoleResult.Refused(RefusalCode.NotAllowed, text);
            case NodeRole.Primary:
                await roleManager.Primary!.Handover.RunAsync();

                // Otherwise the next step-down could find a slow node still in its former role, and would do nothing.
                await roleManager.Views.AdoptAndWaitAsync(roleManager.Views.Newest!);
                break;
            case NodeRole.Secondary or NodeRole.Learner:
                StepDownEpoch = view!.Epoch;
                await AskRegistryToRemoveSelfAsync(roleManager.Views.Active!);
                break;
            default:
                return RoleResult.Refused(RefusalCode.NotAllowed, $"{Name} is not a master");
        }

        // A new view is not enough, because it may come from the step-down of the other master.
        NodeRole role = roleManager.Views.Newest!.RoleOf(context.Self);
        bool isDone = view!.Primary == context.Self ? role != NodeRole.Primary : role == NodeRole.Cache;
        return new RoleResult(Doubt: isDone ? null : $"the registry has not taken the role from {Name}; try again");
    }

    // Repeats until this node is neither a master nor the witness, or until no candidate remains. A
    // candidate is a node that could take the role. A stopping node is no candidate: if all nodes stop at once, the
    // role would otherwise only move between them. A node that does not answer may be a candidate, so the loop waits up
    // to Settings.StallLimit for such nodes.
    private async Task GiveUpRoleWhileCandidateExistsAsync()
    {
        long candidateSeenAt = context.Timestamp;
        while (roleManager.Role != NodeRole.Cache || roleManager.Witness.Own is not null)
        {
            PingReply?[] others = await context.PingOthersAsync();
            if (!CanVotersSpareThisNode(others))
            {
                return;
            }

            if (others.Any(static other => other is { CanTakeRole: true }))
            {
                candidateSeenAt = context.Timestamp;
            }
            else
            {
                bool haveAllReplied = others.All(static other => other is not null);
                if (haveAllReplied || context.TimeSince(candidateSeenAt) >= context.Settings.StallLimit)
                {
                    return;
                }
            }

            MasterView view = roleManager.Views.Active!;
            if (roleManager.Role == NodeRole.Cache)
            {
                await AskForReleaseAsWitnessAsync(view, others);

                // If the witness stays in the view, only a new secondary can relieve it.
                if (!others.Any(other => other is { CanTakeRole: true } && other.Id != view.Primary))
                {
                    return;
                }
            }
            else if (roleManager.Primary is not { } primary)
            {
                await AskRegistryToRemoveSelfAsync(view);
            }
            else if (others.Any(other => other is { IsLeaving: false } && other.Id == view.Other))
            {
                // Only the other master can become the primary. It has answered, and is not stopping.
                await primary.Handover.RunAsync();
            }

            await context.Delay(NodeContext.RetryPause);
        }
    }

    // If most voters stop, this node keeps its role, and writes wait for its return. Otherwise the last node would
    // be alone in sync, and a majority that starts again without it could not go on.
    private bool CanVotersSpareThisNode(PingReply?[] others)
    {
        int voters = context.Services.Voters().Voters.Length;
        int staying = others.Count(static other => other is { Voters: not null, IsLeaving: false });
        return voters < VoterReport.MinToSpareOne || staying > voters / 2;
    }

    // A primary that stops too needs the witness for its last writes, and may not be the first to return.
    private async Task AskForReleaseAsWitnessAsync(MasterView view, PingReply?[] others)
    {
        if (
            view.IsWitness(context.Self)
            && others.Any(other => other is { IsLeaving: false } && other.Id == view.Primary)
        )
        {
            string reason = $"the witness {Name} stops";
            roleManager.Views.Adopt(
                await context.CallRegistryAsync(registry => registry.DropWitnessAsync(view.Epoch, reason))
            );
        }
    }

    private async Task AskRegistryToRemoveSelfAsync(MasterView view)
    {
        MasterView? stored = await context.CallRegistryAsync(registry =>
            registry.LeaveAsync(view.Epoch, context.Self, stops: _isStopping)
        );
        if (stored is not null)
        {
            await roleManager.Views.AdoptAndWaitAsync(stored);
        }
    }
}
