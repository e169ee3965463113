using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes.Polling;

/// <summary>
/// Keeps a node's data current: polls the primary for changes. The data is current as of the time at which the poll was
/// <em>sent</em>, minus the age in the reply. A primary that does not answer is reported to the
/// <see cref="PrimaryLocator"/>. On the primary, a poll instead verifies that the node still is the primary. Node
/// scheduler only.
/// </summary>
internal sealed class InvalidationPoller(
    NodeContext context,
    RoleManager roleManager,
    PrimaryLocator locator,
    DatagramMonitor datagramMonitor
)
{
    // With four polls within the staleness bound, one or two lost polls do not make the data too old.
    private const int PollsPerBound = 4;

    // Pages per poll, so that a node that has fallen behind does not read pages forever.
    private const int MaxPagesPerPoll = 64;

    // Polls also notice a lost primary, so they stay frequent with a long staleness bound.
    private static readonly TimeSpan MaxPeriod = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan MinReplyTimeout = TimeSpan.FromMilliseconds(100);

    // The least time between two polls that reads ask for.
    private static readonly TimeSpan MinPauseForReads = TimeSpan.FromMilliseconds(20);

    private long _failingSince = context.Timestamp; // a timestamp; volatile
    private FreshnessTimestamp _polledForReadAt = FreshnessTimestamp.Never;

    /// <summary>The time since the last successful poll, or since the node's view became active. Thread-safe.</summary>
    public TimeSpan FailingTime => context.TimeSince(Volatile.Read(ref _failingSince));

    /// <summary>True if the latest polls have said that this node has local-only entries.</summary>
    public bool HasReportedLocalOnly { get; private set; }

    private SingleFlight<bool> SharedPoll => field ??= new(PollAsync);

    private TimeSpan Period => (context.Settings.MaxStaleness / PollsPerBound).AtMost(MaxPeriod);

    // A third of the staleness bound, but at least MinReplyTimeout and at most Settings.ReplyTimeout. The data's age
    // counts from the sending of the poll, so a later reply would be of little use.
    private TimeSpan ReplyTimeout
    {
        get
        {
            TimeSpan third = context.Settings.MaxStaleness / 3;
            if (third < MinReplyTimeout)
            {
                return MinReplyTimeout;
            }

            return third.AtMost(context.Settings.ReplyTimeout);
        }
    }

    /// <summary>Polls until the node stops.</summary>
    public async Task RunAsync()
    {
        while (true)
        {
            roleManager.Reporter.ReportIfDiskIsLate(hasFailed: roleManager.Primary is { State.HasStoreFailed: true });
            bool isCurrent = await RefreshAsync();
            datagramMonitor.OnPolled(isCurrent, Period);
            if (isCurrent || roleManager.Views.Newest is null)
            {
                ResetFailingTime();
            }

            await context.DelayToNextPeriod(Period);
        }
    }

    /// <summary>
    /// Polls without waiting for the next period. The primary then learns sooner that this node has entered a view.
    /// </summary>
    public void PollSoon() => context.Supervise(RefreshAsync());

    /// <summary>
    /// Polls soon if a read needs a sequence that this node's data lacks. A client sends the sequence of its last write
    /// with every read, so all its keys would otherwise miss until the next period.
    /// </summary>
    public void PollIfBehind(in ReadOptions options)
    {
        bool isBehind = !options.IsStrong && options.MinSequence > roleManager.Changes.End.Sequence;
        if (isBehind && _polledForReadAt.Age(context.Time) >= MinPauseForReads)
        {
            _polledForReadAt = FreshnessTimestamp.Now(context.Time);
            PollSoon();
        }
    }

    public void ResetFailingTime() => Volatile.Write(ref _failingSince, context.Timestamp);

    /// <summary>
    /// Runs or joins a poll that begins after this call. Returns true if the poll has made the node's data current.
    /// </summary>
    public Task<bool> RefreshAsync() => SharedPoll.NextAsync();

    private async Task<bool> PollAsync()
    {
        if (roleManager.Primary is { } primary)
        {
            return primary.State.IsReady && await primary.Verifier.VerifyAsync();
        }

        for (int pages = 0; pages < MaxPagesPerPoll; pages++)
        {
            MasterView? view = roleManager.Views.Active;
            if (view is null)
            {
                return false;
            }

            bool isSecondary = roleManager.Role == NodeRole.Secondary;
            bool hasLocalOnly = context.State.LocalOnlyEntries > 0;
            HasReportedLocalOnly &= hasLocalOnly;
            LocalCache.CacheState cacheState = roleManager.LocalCache.CurrentState;
            var request = new InvalidationRequest(
                view.Epoch,
                isSecondary,
                cacheState.Timeline,
                cacheState.CompleteThrough,
                context.Name,
                hasLocalOnly
            );
            FreshnessTimestamp sentAt = FreshnessTimestamp.Now(context.Time);
            Reply<InvalidationReply>? answer = await context.CallAsync(
                view.Primary.Name,
                node => roleManager.Reporter.ReportIfLateAsync(view, node.Primary.GetInvalidationsAsync(request)),
                ReplyTimeout
            );
            HasReportedLocalOnly = hasLocalOnly;
            if (answer is not { Value: { } reply })
            {
                locator.OnPrimaryFailed(view, answer?.Refusal?.View);
                return false;
            }

            roleManager.Views.Adopt(reply.View);

            // The reply does not count if this node's role or view has changed since the request.
            if (!roleManager.Views.IsActiveIn(view) || roleManager.Primary is not null)
            {
                return false;
            }

            // After a pause of this process, the time in the reply can be of any age.
            TimeSpan roundTrip = sentAt.Age(context.Time);
            if (reply.PrimaryClock is { } clock && roundTrip <= ReplyTimeout)
            {
                context.Clock.Set(clock, context.Timestamp, maxLag: roundTrip, reply.TimeDoubt);
            }

            if (isSecondary)
            {
                return await roleManager.Replication.OnInvalidationsAsync(view, reply, sentAt);
            }

            roleManager.OnInvalidations(cacheState, reply.Page, sentAt);
            if (reply.Page.IsComplete)
            {
                return true;
            }
        }

        return false;
    }
}
