using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>Finds the primary, and reports it to the registry if it fails. Node scheduler only.</summary>
internal sealed class PrimaryLocator(NodeContext context, ViewTracker views)
{
    // One report makes the registry check the primary at once. So this node waits this long before it reports again.
    private static readonly TimeSpan ReportPeriod = TimeSpan.FromMilliseconds(250);

    private readonly RelaySelector _relays = new(context, views);
    private LastReport? _lastReport;

    /// <summary>True if the registry's last attempt to elect the first masters failed.</summary>
    public bool HasFailedToElect { get; private set; }

    /// <summary>The time for which a request tries to reach a primary.</summary>
    public TimeSpan Timeout => 3 * context.Settings.ReplyTimeout;

    /// <summary>
    /// Returns the newest known view. Without one, asks the registry to elect the first masters. Reads the registry
    /// first if the known epoch is below <paramref name="minEpoch"/>.
    /// </summary>
    public async Task<MasterView?> FindViewAsync(string? writer, long minEpoch = 0)
    {
        if (views.Newest?.Epoch < minEpoch)
        {
            MasterView? stored = await context.CallRegistryAsync(static registry => registry.ReadAsync());
            if (stored is not null)
            {
                views.Adopt(stored);
            }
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

    /// <summary>Calls the primary until it answers. Returns <see langword="null"/> if it does not in time.</summary>
    /// <param name="call">Calls the primary of the given view.</param>
    /// <param name="writer">For a write, the node that received it. A first election prefers it.</param>
    /// <param name="minEpoch">The lowest epoch to start with, if the registry knows such a view.</param>
    /// <param name="cancellationToken">Stops further attempts.</param>
    public async Task<T?> CallPrimaryAsync<T>(
        Func<MasterView, Task<PrimaryAttempt<T>>> call,
        string? writer = null,
        long minEpoch = 0,
        CancellationToken cancellationToken = default
    )
        where T : class
    {
        long started = context.Time.GetTimestamp();
        do
        {
            MasterView? view = await FindViewAsync(writer, minEpoch);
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
        } while (context.Time.GetElapsedTime(started) < Timeout && !cancellationToken.IsCancellationRequested);
        return null;
    }

    /// <summary>
    /// Reports a failed primary to the registry, and looks for a relay. <paramref name="repliedView"/> is the view that
    /// the primary sent.
    /// </summary>
    public void OnPrimaryFailed(MasterView view, MasterView? repliedView)
    {
        if (repliedView is not null)
        {
            views.Adopt(repliedView);
        }

        bool isDue = IsReportDue(view);
        if (views.IsNewest(view) && isDue)
        {
            _lastReport = new LastReport(view.Epoch, context.Time.GetTimestamp(), ReportPeriod);
            context.RunInBackground(ReportAsync(view));
            _relays.OnPrimaryFailed();
        }
    }

    private bool IsReportDue(MasterView view)
    {
        if (_lastReport is not { } last || last.Epoch != view.Epoch)
        {
            return true;
        }

        return context.Time.GetElapsedTime(last.Timestamp) >= last.Pause;
    }

    private async Task ReportAsync(MasterView view)
    {
        if (await context.CallRegistryAsync(registry => registry.ReportAsync(view.Epoch)) is { } stored)
        {
            views.Adopt(stored);
        }
        else
        {
            // The registry may have been lost too. The next report starts it on another node.
            _lastReport = new LastReport(view.Epoch, context.Time.GetTimestamp(), NodeContext.RetryPause);
        }
    }

    // The next report about the same epoch is due when Pause has passed since Timestamp.
    private readonly record struct LastReport(long Epoch, long Timestamp, TimeSpan Pause);
}

/// <summary>The result of one call to a primary: an answer, or the reason why there is none.</summary>
/// <param name="Answer">The answer.</param>
/// <param name="PrimaryFailed">True if the locator must report the primary to the registry.</param>
/// <param name="RepliedView">The view in the reply of the called node, if it replied.</param>
internal readonly record struct PrimaryAttempt<T>(T? Answer, bool PrimaryFailed, MasterView? RepliedView)
    where T : class
{
    /// <summary>The call says nothing about the primary. Try again.</summary>
    public static PrimaryAttempt<T> Retry => default;

    /// <summary>The primary did not answer, or not as the primary.</summary>
    public static PrimaryAttempt<T> Failed(MasterView? repliedView) =>
        new(Answer: null, PrimaryFailed: true, repliedView);

    /// <summary>Wraps an answer.</summary>
    public static implicit operator PrimaryAttempt<T>(T answer) => new(answer, PrimaryFailed: false, RepliedView: null);
}
