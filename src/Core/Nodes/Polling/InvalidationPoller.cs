using Diststore.Core.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes.Discovery;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Polling;

/// <summary>
/// Keeps a node's data current: polls the primary for changes. The data is current as of the time at which the poll was
/// <em>sent</em>, minus the age in the reply. A primary that does not answer is reported to the
/// <see cref="PrimaryLocator"/>. On the primary, a poll instead verifies that the node still is the primary. Node
/// scheduler only.
/// </summary>
internal sealed class InvalidationPoller
{
    // With four polls within a time limit, one or two lost polls do not let the limit run out.
    private const int PollsPerTimeLimit = 4;

    // Pages per poll, so that a node that has fallen behind does not read pages forever.
    private const int MaxPagesPerPoll = 64;

    private static readonly TimeSpan MinReplyTimeout = TimeSpan.FromMilliseconds(100);

    private readonly NodeContext _context;
    private readonly RoleManager _roleManager;
    private readonly PrimaryLocator _locator;
    private readonly DatagramMonitor _datagramMonitor;
    private readonly SingleFlight<bool> _sharedPoll;

    // The timestamp in the primary's last reply. This node sends it back in its next LocalEntriesReport. Only the
    // primary that created a timestamp uses it.
    private PrimaryTimestamp _primaryTimestamp;
    private long _failingSince; // a timestamp; volatile

    public InvalidationPoller(
        NodeContext context,
        RoleManager roleManager,
        PrimaryLocator locator,
        DatagramMonitor datagramMonitor
    )
    {
        _context = context;
        _roleManager = roleManager;
        _locator = locator;
        _datagramMonitor = datagramMonitor;
        _sharedPoll = new SingleFlight<bool>(PollAsync);
        ResetFailingTime();
    }

    /// <summary>The time since the last successful poll, or since the node's view became active. Thread-safe.</summary>
    public TimeSpan FailingTime => _context.Time.GetElapsedTime(Volatile.Read(ref _failingSince));

    // The polls must meet two time limits. Cached entries may be MaxStaleness old. And each poll carries this node's
    // report on whether it has local-only entries, which is valid for MaxLocalOnlyStaleness. That is never longer
    // than MaxStaleness, so it decides.
    private TimeSpan Period => _context.Settings.MaxLocalOnlyStaleness / PollsPerTimeLimit;

    // A third of the staleness bound, but at least MinReplyTimeout and at most Settings.ReplyTimeout. The data's age
    // counts from the sending of the poll, so a later reply would be of little use.
    private TimeSpan ReplyTimeout
    {
        get
        {
            TimeSpan third = _context.Settings.MaxStaleness / 3;
            if (third < MinReplyTimeout)
            {
                return MinReplyTimeout;
            }

            return third < _context.Settings.ReplyTimeout ? third : _context.Settings.ReplyTimeout;
        }
    }

    /// <summary>Polls until the node stops.</summary>
    public async Task RunAsync()
    {
        while (true)
        {
            _context.SeenMembers.Record();
            _roleManager.Reporter.ReportIfDiskIsLate();
            bool isCurrent = await RefreshAsync();
            _datagramMonitor.OnPolled(isCurrent, Period);
            if (isCurrent || _roleManager.Views.Newest is null)
            {
                ResetFailingTime();
            }

            await _context.DelayToNextPeriod(Period);
        }
    }

    public void ResetFailingTime() => Volatile.Write(ref _failingSince, _context.Timestamp);

    /// <summary>
    /// Runs or joins a poll that begins after this call. Returns true if the poll has made the node's data current.
    /// </summary>
    public Task<bool> RefreshAsync() => _sharedPoll.NextAsync();

    private async Task<bool> PollAsync()
    {
        if (_roleManager.Primary is { } primary)
        {
            // A put of a local-only entry completes sooner once the primary has acknowledged this node's report (see
            // LocalOnlyEntries). The primary needs no report from itself, because it can look at its own entries. So it
            // acknowledges its own report here.
            LocalEntriesReport ownReport = _roleManager.LocalEntries.CreateReport(timestamp: default);
            bool isCurrent = primary.State.IsReady && await primary.Verifier.VerifyAsync();
            if (isCurrent)
            {
                _roleManager.LocalEntries.OnAcknowledged(ownReport);
            }

            return isCurrent;
        }

        for (int pages = 0; pages < MaxPagesPerPoll; pages++)
        {
            MasterView? view = _roleManager.Views.Active;
            if (view is null)
            {
                return false;
            }

            bool isSecondary = _roleManager.Role == NodeRole.Secondary;
            LocalEntriesReport report = _roleManager.LocalEntries.CreateReport(_primaryTimestamp);
            LocalCache.CacheState cacheState = _roleManager.LocalCache.CurrentState;
            var request = new InvalidationRequest(
                view.Epoch,
                isSecondary,
                cacheState.Timeline,
                cacheState.CompleteThrough,
                report
            );
            FreshnessTimestamp sentAt = FreshnessTimestamp.Now(_context.Time);
            Reply<InvalidationReply>? answer = await _context.CallAsync(
                view.Primary.Name,
                node => _roleManager.Reporter.ReportIfLateAsync(view, node.Primary.GetInvalidationsAsync(request)),
                ReplyTimeout
            );
            if (answer is not { Value: { } reply })
            {
                _locator.OnPrimaryFailed(view, answer?.Refusal?.View);
                return false;
            }

            _roleManager.LocalEntries.OnAcknowledged(report);
            _primaryTimestamp = reply.Timestamp;
            _roleManager.Views.Adopt(reply.View);

            // The reply does not count if this node's role or view has changed since the request.
            if (!_roleManager.Views.IsActiveIn(view) || _roleManager.Primary is not null)
            {
                return false;
            }

            if (isSecondary)
            {
                return await _roleManager.Replication.OnInvalidationsAsync(view, reply, sentAt);
            }

            _roleManager.OnInvalidations(cacheState, reply.Page, sentAt);
            if (reply.Page.IsComplete)
            {
                return true;
            }
        }

        return false;
    }
}
