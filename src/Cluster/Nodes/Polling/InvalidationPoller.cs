using Diststore.Cluster.Caching;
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
    // With four polls within a time limit, one or two lost polls do not let the limit run out.
    private const int PollsPerTimeLimit = 4;

    // Pages per poll, so that a node that has fallen behind does not read pages forever.
    private const int MaxPagesPerPoll = 64;

    private static readonly TimeSpan MinReplyTimeout = TimeSpan.FromMilliseconds(100);

    // The least time between two polls that reads ask for.
    private static readonly TimeSpan MinPauseForReads = TimeSpan.FromMilliseconds(20);

    // The timestamp in the primary's last reply. This node sends it back in its next LocalEntriesReport. Only the
    // primary that created a timestamp uses it.
    private PrimaryTimestamp _primaryTimestamp;
    private long _failingSince = context.Timestamp; // a timestamp; volatile
    private FreshnessTimestamp _polledForReadAt = FreshnessTimestamp.Never;

    /// <summary>The time since the last successful poll, or since the node's view became active. Thread-safe.</summary>
    public TimeSpan FailingTime => context.TimeSince(Volatile.Read(ref _failingSince));

    private SingleFlight<bool> SharedPoll => field ??= new(PollAsync);

    // The polls must meet two time limits. Cached entries may be MaxStaleness old. And each poll carries this node's
    // report on whether it has local-only entries, which is valid for MaxLocalOnlyStaleness. This second limit is
    // never the longer one, so the period follows from it.
    private TimeSpan Period => context.Settings.MaxLocalOnlyStaleness / PollsPerTimeLimit;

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
            context.SeenMembers.Record();
            roleManager.Reporter.ReportIfDiskIsLate();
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
    /// Polls without waiting for the next period. The primary then learns sooner that this node has entered a view or
    /// has a new local-only entry.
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
            // A put of a local-only entry completes sooner once the primary has acknowledged this node's report (see
            // LocalOnlyEntries). The primary needs no report from itself, because it can look at its own entries. So it
            // acknowledges its own report here.
            LocalEntriesReport ownReport = roleManager.LocalEntries.CreateReport(timestamp: default);
            bool isCurrent = primary.State.IsReady && await primary.Verifier.VerifyAsync();
            if (isCurrent)
            {
                roleManager.LocalEntries.OnAcknowledged(ownReport);
            }

            return isCurrent;
        }

        for (int pages = 0; pages < MaxPagesPerPoll; pages++)
        {
            MasterView? view = roleManager.Views.Active;
            if (view is null)
            {
                return false;
            }

            bool isSecondary = roleManager.Role == NodeRole.Secondary;
            LocalEntriesReport report = roleManager.LocalEntries.CreateReport(_primaryTimestamp);
            LocalCache.CacheState cacheState = roleManager.LocalCache.CurrentState;
            var request = new InvalidationRequest(
                view.Epoch,
                isSecondary,
                cacheState.Timeline,
                cacheState.CompleteThrough,
                report
            );
            FreshnessTimestamp sentAt = FreshnessTimestamp.Now(context.Time);
            Reply<InvalidationReply>? answer = await context.CallAsync(
                view.Primary.Name,
                node => roleManager.Reporter.ReportIfLateAsync(view, node.Primary.GetInvalidationsAsync(request)),
                ReplyTimeout
            );
            if (answer is not { Value: { } reply })
            {
                locator.OnPrimaryFailed(view, answer?.Refusal?.View);
                return false;
            }

            roleManager.LocalEntries.OnAcknowledged(report);
            _primaryTimestamp = reply.Timestamp;
            roleManager.Views.Adopt(reply.View);

            // The reply does not count if this node's role or view has changed since the request.
            if (!roleManager.Views.IsActiveIn(view) || roleManager.Primary is not null)
            {
                return false;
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
