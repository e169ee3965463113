using Diststore.Cluster.Context;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>
/// The primary's calls to the registry. A request for a change is repeated until this node sees a newer view, the role
/// ends, the store fails, or <c>isWanted</c> returns false. Node scheduler only.
/// </summary>
internal sealed class RegistryRequests(NodeContext context, PrimaryState primary, ViewTracker views)
{
    private static readonly TimeSpan WitnessPause = TimeSpan.FromMilliseconds(250);

    /// <summary>Returns the stored view; <see langword="null"/> if there is none, or no reply came in time.</summary>
    public Task<MasterView?> ReadAsync() => context.CallRegistryAsync(static registry => registry.ReadAsync());

    /// <summary>
    /// Returns true if the registry answers and still stores the view of this primary. Adopts a newer stored view.
    /// </summary>
    public async Task<bool> IsViewStillStoredAsync()
    {
        MasterView current = primary.View;
        MasterView? stored = await ReadAsync();
        views.Adopt(stored);

        return stored?.Epoch == current.Epoch;
    }

    /// <summary>Asks to add a learner that has persisted the log through <paramref name="sequence"/>.</summary>
    public Task AddToInSyncAsync(MasterView view, MasterId learner, long sequence, Func<bool> isWanted) =>
        AskUntilNewViewAsync(view, isWanted, registry =>
            registry.AddToInSyncAsync(view.Epoch, context.Self, learner, sequence)
        );

    /// <summary>Asks to remove the other master from the in-sync set.</summary>
    public Task RemoveFromInSyncAsync(MasterView view, Func<bool> isWanted) =>
        AskUntilNewViewAsync(view, isWanted, registry => registry.RemoveFromInSyncAsync(view.Epoch, context.Self));

    /// <summary>Asks to go on without the witness. The registry may keep it for hours, so this asks less often.</summary>
    public Task DropWitnessAsync(MasterView view, string reason, Func<bool> isWanted) =>
        AskUntilNewViewAsync(view, isWanted, registry => registry.DropWitnessAsync(view.Epoch, reason), WitnessPause);

    /// <summary>Asks to make the secondary the primary.</summary>
    public Task HandOverAsync(MasterView view) =>
        AskUntilNewViewAsync(
            view,
            isWanted: static () => true,
            registry => registry.HandOverAsync(view.Epoch, context.Self, context.State.Last.Sequence)
        );

    // The request is repeated even after a reply with the current epoch, because an earlier request may still be
    // carried out.
    private async Task AskUntilNewViewAsync(
        MasterView view,
        Func<bool> isWanted,
        Func<IRegistry, Task<MasterView?>> ask,
        TimeSpan? pause = null
    )
    {
        while (
            !primary.HasEnded && !primary.HasStoreFailed && primary.View == view && views.IsNewest(view) && isWanted()
        )
        {
            MasterView? stored = await context.CallRegistryAsync(ask);
            views.Adopt(stored);

            if (views.IsNewest(view))
            {
                await context.Delay(pause ?? NodeContext.RetryPause);
            }
        }
    }
}
