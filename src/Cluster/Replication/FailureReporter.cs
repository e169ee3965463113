using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication;

/// <summary>
/// Tells the registry that a master is late or has failed. A node never decides that itself, because it may be the sick
/// one. Node scheduler only.
/// </summary>
internal sealed class FailureReporter(NodeContext context, ViewTracker views)
{
    // The minimum time between two reports about the same view. One report already makes the registry check it.
    private static readonly TimeSpan ReportPeriod = TimeSpan.FromMilliseconds(250);

    private LastReport? _lastReport;

    /// <summary>Sends a report, unless a newer view is known or the last report is recent.</summary>
    public void Report(MasterView view, bool isAboutOwnDisk = false)
    {
        bool isRecent =
            _lastReport is { } last && last.Epoch == view.Epoch && context.TimeSince(last.Timestamp) < last.Pause;
        if (views.IsNewest(view) && !isRecent)
        {
            context.Supervise(ReportNowAsync(view, isAboutOwnDisk));
        }
    }

    /// <summary>Sends a report. Returns true if the registry has then seen both masters write.</summary>
    public async Task<bool> ReportNowAsync(MasterView view, bool isAboutOwnDisk = false)
    {
        _lastReport = new LastReport(view.Epoch, context.Timestamp, ReportPeriod);
        string? reporter = isAboutOwnDisk ? null : context.Name;
        ReportReply? reply = await context.CallRegistryAsync(
            registry => registry.ReportAsync(view.Epoch, reporter),
            context.Settings.Timeouts.Comparison
        );
        if (reply is null)
        {
            // The node that runs the registry may have failed too. Another call makes Orleans start the registry
            // elsewhere, so the next report is due after RetryPause, which is shorter than ReportPeriod.
            _lastReport = new LastReport(view.Epoch, context.Timestamp, NodeContext.RetryPause);
            return false;
        }

        views.Adopt(reply.View);
        return reply.HaveBothWritten;
    }

    /// <summary>Waits for a call. Sends a report if it is late, and this node is the primary or its partner.</summary>
    public async Task<T> ReportIfLateAsync<T>(MasterView view, Task<T> call)
    {
        if (view.IsOneOfTwoDisks(context.Self))
        {
            await call.WaitAsync(context.Settings.Timeouts.Late, context.Time).IgnoreFailure();
            if (!call.IsCompleted)
            {
                Report(view);
            }
        }

        return await call;
    }

    /// <summary>
    /// Sends a report if this node is the primary or its partner, and its own disk is late or has failed.
    /// </summary>
    public void ReportIfDiskIsLate(bool hasFailed)
    {
        bool isLate = context.Disk.Writes.Stall >= context.Settings.Timeouts.Late || context.Disk.HasHangingReads;
        if ((isLate || hasFailed) && views.Newest is { } view && view.IsOneOfTwoDisks(context.Self))
        {
            Report(view, isAboutOwnDisk: true);
        }
    }

    // The next report about the same epoch is due when Pause has passed since Timestamp.
    private readonly record struct LastReport(long Epoch, long Timestamp, TimeSpan Pause);
}
