using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes.Health;
using Diststore.Core.Replication;
using Diststore.Core.Replication.Primary;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Forwards the requests that are safe to repeat to a master: queries, listings, reads of changes, calls to the broker
/// and the start of backups. Node scheduler only.
/// </summary>
internal sealed class QueryPath(
    NodeContext context,
    RoleManager roleManager,
    PrimaryLocator locator,
    ClusterObserver observer
)
{
    private string Name => context.Name;

    /// <summary>Sends queries (commands that cannot write) to the primary.</summary>
    public async Task<QueryResult> QueryAsync(CommandRequest request)
    {
        QueryResult? result = await locator.CallPrimaryAsync<QueryResult>(view => QueryOnceAsync(view, request));
        return result ?? new QueryResult(Pipelines: null, observer.LatestAvailability.NoAnswerReason);
    }

    /// <summary>Lists a page of keys. Stops trying when the caller cancels.</summary>
    public async Task<ListResult> ListAsync(ListQuery query, CancellationToken cancellationToken)
    {
        ListResult? page = await locator.CallPrimaryAsync<ListResult>(
            view => ListOnceAsync(view, query),
            cancellationToken: cancellationToken
        );
        if (page is null)
        {
            string reason = observer.LatestAvailability.NoAnswerReason;
            return ListResult.Unavailable(Name, reason);
        }

        return page with
        {
            Node = Name,
        };
    }

    /// <summary>Reads a page of the change feed. Stops trying when the caller cancels.</summary>
    public async Task<ChangesResult> ReadChangesAsync(ChangesQuery query, CancellationToken cancellationToken)
    {
        // TimelineBound is the last position that the watcher has seen. If this node's view has a lower epoch, the
        // view is stale, and the locator first reads the registry's view.
        WatchReply? reply = await locator.CallPrimaryAsync<WatchReply>(
            view => WatchOnceAsync(view, query),
            minEpoch: query.Since.TimelineBound.Epoch,
            cancellationToken: cancellationToken
        );
        return reply switch
        {
            { Page: { } page } => page with { Node = Name },
            { HasResumeTokenExpired: true } => new ChangesResult(
                ChangesOutcome.Gone,
                [],
                Name,
                "the resume token is too old or belongs to another timeline; list the keys again"
            ),
            { IsBusy: true } => new ChangesResult(
                ChangesOutcome.Busy,
                [],
                Name,
                "the primary serves its maximum number of change readers; try again later"
            ),
            _ => new ChangesResult(ChangesOutcome.Unavailable, [], Name, observer.LatestAvailability.NoAnswerReason),
        };
    }

    /// <summary>Sends a request to the primary's <see cref="PubSubBroker"/>.</summary>
    public async Task<MessageReply> CallBrokerAsync(MessageRequest request)
    {
        MessageReply? reply = await locator.CallPrimaryAsync<MessageReply>(view => CallBrokerOnceAsync(view, request));
        return reply ?? new MessageReply(MessageOutcome.Unavailable);
    }

    /// <summary>Starts a backup. Prefers the secondary, because the primary has more work.</summary>
    public async Task<BackupStart> StartBackupAsync()
    {
        MasterView? view = await locator.FindViewAsync(writer: null);

        // The in-sync set lists the primary first.
        IEnumerable<MasterId> secondaryFirst = view?.InSyncSet.Reverse() ?? [];
        foreach (MasterId master in secondaryFirst)
        {
            BackupStart? start = await context.CallAsync(master.Name, static peer => peer.StartBackupAsync());
            if (start is { Outcome: not BackupOutcome.Unavailable })
            {
                return start;
            }
        }

        return new BackupStart(BackupOutcome.Unavailable, Name, Guid.Empty);
    }

    private async Task<PrimaryAttempt<QueryResult>> QueryOnceAsync(MasterView view, CommandRequest request)
    {
        Task<QueryResult?> query = roleManager.Primary is { } primary
            ? primary.Queries.RunAsync(request)
            : ForwardAsync(view.Primary.Name, request);
        return await query ?? PrimaryAttempt<QueryResult>.Failed(repliedView: null);
    }

    private Task<QueryResult?> ForwardAsync(string primary, CommandRequest request) =>
        request.IsLarge
            ? context.CallAsync(
                primary,
                (IPeer peer) => context.Transport.CallInChunksAsync<QueryResult?>(peer, request),
                CallTimeouts.LargeCommand
            )
            : context.CallAsync(primary, peer => peer.QueryOnPrimaryAsync(request), locator.Timeout);

    private async Task<PrimaryAttempt<MessageReply>> CallBrokerOnceAsync(MasterView view, MessageRequest request)
    {
        TimeSpan timeout = PubSubBroker.MaxDrainTime + context.Settings.ReplyTimeout;
        MessageReply? reply = roleManager.Primary is { } primary
            ? await primary.Broker.HandleAsync(request)
            : await context.CallAsync(view.Primary.Name, peer => peer.CallBrokerOnPrimaryAsync(request), timeout);
        bool hasFailed = reply is null or { Outcome: MessageOutcome.Unavailable };
        return hasFailed ? PrimaryAttempt<MessageReply>.Failed(reply?.View) : reply!;
    }

    private async Task<PrimaryAttempt<ListResult>> ListOnceAsync(MasterView view, ListQuery query)
    {
        ListResult? page = await context.CallAsync(view.Primary.Name, peer => peer.ListFromPrimaryAsync(query));
        return page ?? PrimaryAttempt<ListResult>.Failed(repliedView: null);
    }

    private async Task<PrimaryAttempt<WatchReply>> WatchOnceAsync(MasterView view, ChangesQuery query)
    {
        // The primary holds the call for up to MaxWait while there are no changes.
        TimeSpan timeout = ChangesQuery.MaxWait + context.Settings.ReplyTimeout;
        WatchReply? reply = await context.CallAsync(view.Primary.Name, peer => peer.WatchAsync(query), timeout);
        if (reply is null)
        {
            return PrimaryAttempt<WatchReply>.Failed(repliedView: null);
        }

        bool isFromPrimary = reply.Page is not null || reply.HasResumeTokenExpired || reply.IsBusy;
        return isFromPrimary ? reply : PrimaryAttempt<WatchReply>.Failed(reply.View);
    }
}
