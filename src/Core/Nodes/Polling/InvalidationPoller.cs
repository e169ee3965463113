using Diststore.Core.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Polling;

/// <summary>
/// Keeps a node current: polls the primary for changes. On the primary itself it verifies that the node still is the
/// primary. The node is current as of the time at which the request was *sent*, less the age in the response. A primary
/// that does not answer is reported to the <see cref="PrimaryLocator"/>. Node scheduler only.
/// </summary>
internal sealed class InvalidationPoller
{
    // The period between polls is a quarter of LocalOnlyBound, which is at most the staleness bound. So three polls fit
    // into that time, and a quarter remains for the response.
    private const int PeriodsPerBound = 4;

    // Pages per poll, so that a node that has fallen behind does not read pages forever.
    private const int MaxPagesPerPoll = 64;

    private static readonly TimeSpan MinReplyTimeout = TimeSpan.FromMilliseconds(100);

    private readonly NodeContext _context;
    private readonly RoleManager _roleManager;
    private readonly PrimaryLocator _locator;
    private readonly SingleFlight<bool> _sharedPoll;

    // The primary's timestamp in its last response. The next report on local-only entries repeats it. Another primary
    // ignores it.
    private PrimaryTimestamp _primaryTimestamp;

    public InvalidationPoller(NodeContext context, RoleManager roleManager, PrimaryLocator locator)
    {
        _context = context;
        _roleManager = roleManager;
        _locator = locator;
        _sharedPoll = new SingleFlight<bool>(PollAsync);
    }

    // Each poll also renews this node's report on whether it has local-only entries. That report is valid only for
    // LocalOnlyBound, so the period depends on it and not on the staleness bound.
    private TimeSpan Period => _context.Settings.LocalOnlyBound / PeriodsPerBound;

    // A third of the staleness bound, within limits. The age counts from the sending, so a later response would hardly
    // keep the node current.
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
            _context.RecordMembers();
            await RefreshAsync();
            await _context.DelayToNextPeriod(Period);
        }
    }

    /// <summary>Runs or joins a poll that begins after this call. Returns whether the node is current.</summary>
    public Task<bool> RefreshAsync() => _sharedPoll.NextAsync();

    private async Task<bool> PollAsync()
    {
        if (_roleManager.Primary is { } primary)
        {
            // Other nodes report their local-only entries in a poll, and the primary's reply acknowledges the report.
            // The primary adds itself to its list of nodes with such entries, so it acknowledges its own report here.
            LocalEntriesReport ownReport = _roleManager.LocalEntries.CreateReport(timestamp: default);
            bool isCurrent = primary.IsReady && await primary.Verifier.VerifyAsync();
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
            LocalCache.CopyState copies = _roleManager.Copies.CurrentState;
            var request = new InvalidationRequest(
                view.Epoch,
                isSecondary,
                copies.History,
                copies.CompleteThrough,
                report
            );
            FreshnessTimestamp sentAt = FreshnessTimestamp.Now(_context.Time);
            InvalidationReply? reply = await _context.CallAsync(
                view.Primary.Name,
                peer => peer.GetInvalidationsAsync(request),
                ReplyTimeout
            );
            if (reply is not { Page: { } page })
            {
                _locator.OnPrimaryFailed(view, reply?.View);
                return false;
            }

            _roleManager.LocalEntries.OnAcknowledged(report);
            _primaryTimestamp = reply.Timestamp;
            if (reply.View is { } repliedView)
            {
                _roleManager.Views.Adopt(repliedView);
            }

            // The response does not count if this node's role or view has changed since the request.
            if (!_roleManager.Views.IsActiveIn(view) || _roleManager.Primary is not null)
            {
                return false;
            }

            if (isSecondary)
            {
                return await _roleManager.Replication.OnInvalidationsAsync(view, reply, sentAt);
            }

            _roleManager.OnInvalidations(copies, page, sentAt);
            if (page.IsComplete)
            {
                return true;
            }
        }

        return false;
    }
}
