using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes;

/// <summary>Finds the primary, and reports a failed primary to the registry. Node scheduler only.</summary>
internal sealed class PrimaryLocator(NodeContext context, ViewTracker views, FailureReporter reporter)
{
    private readonly RelaySelector _relays = new(context, views);

    /// <summary>True if the registry's last attempt to elect the first masters failed.</summary>
    public bool HasFailedToElect { get; private set; }

    /// <summary>The time for which a request tries to reach a primary.</summary>
    public TimeSpan Timeout => 3 * context.Settings.ReplyTimeout;

    /// <summary>
    /// Returns the newest known view. If the known epoch is below <paramref name="minEpoch"/>, reads the registry's
    /// view first. If this node knows no view, asks the registry to elect the first masters. Returns
    /// <see langword="null"/> if the election fails.
    /// </summary>
    /// <param name="writer">
    /// The name of the node that received the write; null for a read. A first election prefers this node.
    /// </param>
    /// <param name="minEpoch">An epoch that the caller has already seen; 0 for none.</param>
    public async Task<MasterView?> FindViewAsync(string? writer, long minEpoch = 0)
    {
        if (views.Newest?.Epoch < minEpoch)
        {
            MasterView? stored = await context.CallRegistryAsync(static registry => registry.ReadAsync());
            views.Adopt(stored);
        }

        if (views.Newest is null)
        {
            MasterView? elected = await context.CallRegistryAsync(registry => registry.ElectAsync(writer));
            HasFailedToElect = elected is null;
            if (elected is not null)
            {
                await views.AdoptAndWaitAsync(elected);
            }
        }

        return views.Newest;
    }

    /// <summary>
    /// Repeats a call to the primary until there is an answer. Returns <see langword="null"/> if there is none within
    /// <see cref="Timeout"/>.
    /// </summary>
    /// <param name="call">Calls the primary of the given view.</param>
    /// <param name="minEpoch">If the known view has a lower epoch, the registry's view is read first.</param>
    /// <param name="cancellationToken">Stops further attempts.</param>
    public async Task<T?> CallPrimaryAsync<T>(
        Func<MasterView, Task<PrimaryAttempt<T>>> call,
        long minEpoch = 0,
        CancellationToken cancellationToken = default
    )
        where T : class
    {
        long started = context.Timestamp;
        do
        {
            MasterView? view = await FindViewAsync(writer: null, minEpoch);
            if (view is not null && !cancellationToken.IsCancellationRequested)
            {
                PrimaryAttempt<T> attempt = await call(view);
                if (attempt.Answer is not null)
                {
                    return attempt.Answer;
                }

                if (attempt.PrimaryFailed)
                {
                    OnPrimaryFailed(view, attempt.RepliedView);
                }
            }

            await context.Delay(NodeContext.RetryPause);
        } while (context.TimeSince(started) < Timeout && !cancellationToken.IsCancellationRequested);
        return null;
    }

    /// <summary>
    /// Reports the primary of <paramref name="view"/> to the registry, and looks for a relay. Does neither if a newer
    /// view is known. If the called node has refused the call, pass the view of its reply as
    /// <paramref name="repliedView"/>; this node adopts that view first.
    /// </summary>
    public void OnPrimaryFailed(MasterView view, MasterView? repliedView)
    {
        views.Adopt(repliedView);
        if (views.IsNewest(view))
        {
            reporter.Report(view);
            _relays.OnPrimaryFailed();
        }
    }
}

/// <summary>The result of one call to a primary: an answer, or the reason why there is none.</summary>
/// <param name="Answer">The answer.</param>
/// <param name="PrimaryFailed">True if the locator must report the primary to the registry.</param>
/// <param name="RepliedView">The view in the reply of the called node, if it replied.</param>
internal readonly record struct PrimaryAttempt<T>(T? Answer, bool PrimaryFailed, MasterView? RepliedView)
    where T : class
{
    /// <summary>There is no answer, and the locator tries again without reporting the primary.</summary>
    public static PrimaryAttempt<T> Retry => default;

    /// <summary>
    /// The called node did not answer, or is not the primary. The locator tells the registry, and tries again.
    /// </summary>
    public static PrimaryAttempt<T> Failed(MasterView? repliedView) =>
        new(Answer: null, PrimaryFailed: true, repliedView);

    public static implicit operator PrimaryAttempt<T>(T answer) => new(answer, PrimaryFailed: false, RepliedView: null);
}
