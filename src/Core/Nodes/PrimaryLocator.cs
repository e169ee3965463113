using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>Finds the primary, and reports it to the registry if it fails. Node scheduler only.</summary>
internal sealed class PrimaryLocator(NodeContext context, ViewTracker views)
{
    // One report makes the registry check the primary at once. Further ones within this time are not sent, unless it
    // fails.
    private static readonly TimeSpan ReportPeriod = TimeSpan.FromMilliseconds(250);

    private readonly RelaySelector _relays = new(context, views);
    private (long Epoch, long At, TimeSpan Pause)? _reported;

    /// <summary>Whether the registry's last attempt to elect the first masters failed.</summary>
    public bool HasFailedToElect { get; private set; }

    /// <summary>How long a request tries to reach a primary.</summary>
    public TimeSpan Timeout => 3 * context.Settings.ReplyTimeout;

    /// <summary>
    /// Returns the newest known view. Without one, has the registry elect the first masters. Reads the registry first
    /// if the known epoch is below <paramref name="atLeast"/>.
    /// </summary>
    public async Task<MasterView?> CurrentAsync(string? writer, long atLeast = 0)
    {
        if (views.Newest?.Epoch < atLeast && await context.CallRegistryAsync(static r => r.ReadAsync()) is { } stored)
        {
            views.Adopt(stored);
        }

        if (views.Newest is null)
        {
            MasterView? elected = await context.CallRegistryAsync(r => r.ElectAsync(writer));
            HasFailedToElect = elected is null;
            if (elected is not null)
            {
                await views.AdoptAndWaitAsync(elected);
            }
        }

        return views.Newest;
    }

    /// <summary>Calls the primary until it answers. Returns <see langword="null"/> if it does not in time.</summary>
    /// <param name="ask">Calls the primary of the given view.</param>
    /// <param name="writer">The node that received a write, if it is one. A first election prefers it.</param>
    /// <param name="atLeast">The lowest epoch to start with, if the registry knows such a view.</param>
    /// <param name="cancellationToken">Stops further attempts.</param>
    public async Task<T?> CallPrimaryAsync<T>(
        Func<MasterView, Task<PrimaryAttempt<T>>> ask,
        string? writer = null,
        long atLeast = 0,
        CancellationToken cancellationToken = default
    )
        where T : class
    {
        long started = context.Time.GetTimestamp();
        do
        {
            if (await CurrentAsync(writer, atLeast) is { } view && !cancellationToken.IsCancellationRequested)
            {
                PrimaryAttempt<T> attempt = await ask(view);
                if (attempt.Answer is not null)
                {
                    return attempt.Answer;
                }

                if (attempt.PrimaryFailed)
                {
                    OnPrimaryFailed(view, attempt.Theirs);
                }
            }

            await context.Delay(NodeContext.RetryPause);
        } while (context.Time.GetElapsedTime(started) < Timeout && !cancellationToken.IsCancellationRequested);
        return null;
    }

    /// <summary>
    /// Reports a failed primary to the registry, and looks for a relay. <paramref name="theirs"/> is the view that the
    /// primary sent.
    /// </summary>
    public void OnPrimaryFailed(MasterView view, MasterView? theirs)
    {
        if (theirs is not null)
        {
            views.Adopt(theirs);
        }

        bool isDue =
            _reported is not { } last || last.Epoch != view.Epoch || context.Time.GetElapsedTime(last.At) >= last.Pause;
        if (views.IsNewest(view) && isDue)
        {
            _reported = (view.Epoch, context.Time.GetTimestamp(), ReportPeriod);
            context.RunInBackground(ReportAsync(view));
            _relays.OnPrimaryFailed();
        }
    }

    private async Task ReportAsync(MasterView view)
    {
        if (await context.CallRegistryAsync(r => r.ReportAsync(view.Epoch)) is { } stored)
        {
            views.Adopt(stored);
        }
        else
        {
            // The registry may have been lost too. The next report starts it on another node.
            _reported = (view.Epoch, context.Time.GetTimestamp(), NodeContext.RetryPause);
        }
    }
}

/// <summary>The result of one call to a primary: an answer, or the reason why there is none.</summary>
/// <param name="Answer">The answer.</param>
/// <param name="PrimaryFailed">Whether to report the primary.</param>
/// <param name="Theirs">The view that it replied with.</param>
internal readonly record struct PrimaryAttempt<T>(T? Answer, bool PrimaryFailed, MasterView? Theirs)
    where T : class
{
    /// <summary>The call says nothing about the primary. Try again.</summary>
    public static PrimaryAttempt<T> Again => default;

    /// <summary>The primary did not answer, or not as the primary.</summary>
    public static PrimaryAttempt<T> Failed(MasterView? theirs) => new(null, true, theirs);

    /// <summary>Wraps an answer.</summary>
    public static implicit operator PrimaryAttempt<T>(T answer) => new(answer, false, null);
}
