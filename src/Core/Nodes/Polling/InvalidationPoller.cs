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
    // The period is a quarter of the bound. So three polls fit into the bound, and a quarter remains for the response.
    private const int PollsWithinBound = 4;

    // Pages per poll, so that a node that has fallen behind does not read pages forever.
    private const int MaxPages = 64;

    private static readonly TimeSpan MinReplyTimeout = TimeSpan.FromMilliseconds(100);

    private readonly NodeContext _context;
    private readonly RoleManager _roleManager;
    private readonly PrimaryLocator _locator;
    private readonly SingleFlight<bool> _poll;

    private PrimaryTimestamp _primaryTimestamp; // from the last response; another primary ignores it

    public InvalidationPoller(NodeContext context, RoleManager roleManager, PrimaryLocator locator)
    {
        _context = context;
        _roleManager = roleManager;
        _locator = locator;
        _poll = new SingleFlight<bool>(PollAsync);
    }

    // Depends on LocalOnlyBound, because each poll also renews the report about this node's local-only entries.
    private TimeSpan Period => _context.Settings.LocalOnlyBound / PollsWithinBound;

    // A later response would not keep the node current.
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
    public Task<bool> RefreshAsync() => _poll.NextAsync();

    private async Task<bool> PollAsync()
    {
        if (_roleManager.Primary is { } primary)
        {
            // The primary confirms its own report, because it adds itself to its list of nodes with local-only entries.
            LocalEntriesReport ownReport = _roleManager.LocalEntries.CreateReport(default);
            bool isCurrent = primary.IsReady && await primary.Verifier.VerifyAsync();
            if (isCurrent)
            {
                _roleManager.LocalEntries.OnAcknowledged(ownReport);
            }

            return isCurrent;
        }

        for (int pages = 0; pages < MaxPages; pages++)
        {
            MasterView? view = _roleManager.Views.Active;
            if (view is null)
            {
                return false;
            }

            bool isMaster = _roleManager.Role == NodeRole.Secondary;
            LocalEntriesReport report = _roleManager.LocalEntries.CreateReport(_primaryTimestamp);
            LocalCache.CopyState copies = _roleManager.Copies.CurrentState;
            var request = new InvalidationRequest(view.Epoch, isMaster, copies.History, copies.CompleteThrough, report);
            FreshnessTimestamp sent = FreshnessTimestamp.Now(_context.Time);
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

            if (isMaster)
            {
                return await _roleManager.Replication.OnInvalidationsAsync(view, reply, sent);
            }

            _roleManager.OnInvalidations(copies, page, sent);
            if (page.IsComplete)
            {
                return true;
            }
        }

        return false;
    }
}
