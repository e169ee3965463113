using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes.Health;
using Diststore.Core.Nodes.Polling;
using Diststore.Core.Replication;
using Diststore.Core.Replication.Primary;

namespace Diststore.Core.Nodes.Writes;

/// <summary>Deletes keys by prefix, page by page through the primary. Node scheduler only.</summary>
/// <remarks>
/// Stops when all keys are gone, at the request's limit, or when its time is over. Deleting a key twice is
/// harmless, so a failed page is retried.
/// </remarks>
internal sealed class PrefixDeletes(
    NodeContext context,
    RoleManager roleManager,
    PrimaryLocator locator,
    ClusterObserver observer,
    InvalidationPoller poller,
    TimeSpan answerTimeout
)
{
    private string Name => context.Settings.Name;

    // After this time the request ends if it has deleted anything. The client continues with another request.
    private TimeSpan SoftTimeout => 2 * context.Settings.ReplyTimeout;

    public async Task<PrefixDeleteResult> DeleteAsync(PrefixDelete request)
    {
        long started = context.Time.GetTimestamp();
        long deleted = 0;
        string? after = null;
        LogPosition? deletedThrough = null; // from the reply to the first page
        LogPosition last = default; // from the reply to the latest page
        while (true)
        {
            PrefixDeleteReply? reply = await DeletePageAsync();
            if (reply is { Status: WriteOutcome.Busy } && deleted > 0 && deletedThrough is not null)
            {
                // The earlier pages are done and nothing of this one was started: report success, with more keys.
                break;
            }

            if (reply is not { Status: WriteOutcome.Done })
            {
                return Failed(reply, deleted);
            }

            deleted += reply.Deleted;
            after = reply.Next;
            deletedThrough ??= reply.DeletedThrough;
            last = reply.Last;
            TimeSpan timeout = deleted > 0 ? SoftTimeout : answerTimeout;
            bool isTimeUp = context.Time.GetElapsedTime(started) >= timeout;
            if (after is null || deleted >= request.Limit || isTimeUp)
            {
                break;
            }
        }

        return await FinishAsync(new DeletedKeys(request.Prefix, after, deletedThrough.Value), deleted, last);

        async Task<PrefixDeleteReply?> DeletePageAsync()
        {
            try
            {
                return await locator.CallPrimaryAsync<PrefixDeleteReply>(TryOnceAsync);
            }
            catch (Exception e) when (deleted > 0 && e is (OperationCanceledException or StoreFailedException))
            {
                // This node is stopping. Report the keys that were deleted.
                return null;
            }
        }

        async Task<PrimaryAttempt<PrefixDeleteReply>> TryOnceAsync(MasterView view)
        {
            int limit = (int)Math.Min(request.Limit - deleted, PrimaryDeletes.MaxKeys);
            var page = new PrefixDeleteRequest(view.Epoch, request.Prefix, after, limit);
            PrefixDeleteReply? reply = await SendAsync(view, page);
            if (reply is null)
            {
                locator.OnPrimaryFailed(view, repliedView: null);
                string reason = observer.Now.NoAnswerReason;
                return new PrefixDeleteReply(WriteOutcome.Unknown, Deleted: 0, Next: after, View: null, reason);
            }

            if (reply.Status != WriteOutcome.Done)
            {
                // Count the keys that the attempt deleted before it failed.
                deleted += reply.Deleted;
            }

            if (reply.Status == WriteOutcome.NotPrimary)
            {
                return PrimaryAttempt<PrefixDeleteReply>.Failed(reply.View);
            }

            return reply;
        }
    }

    // A read on this node must not show the deleted keys again. Polling costs one call, which others share. Searching
    // all copies for the prefix would block the scheduler.
    private async Task<PrefixDeleteResult> FinishAsync(DeletedKeys deletedKeys, long deleted, LogPosition last)
    {
        await poller.RefreshAsync();
        await roleManager.Copies.OnDeletedAsync(deletedKeys, last);
        return new PrefixDeleteResult(
            WriteOutcome.Done,
            deleted,
            HasMore: deletedKeys.Through is not null,
            Name,
            DeletedRange: deletedKeys,
            Last: last
        );
    }

    private PrefixDeleteResult Failed(PrefixDeleteReply? reply, long deleted)
    {
        WriteOutcome outcome = reply?.Status switch
        {
            null or WriteOutcome.Unavailable or WriteOutcome.NotPrimary => WriteOutcome.Unavailable,
            WriteOutcome.Busy => WriteOutcome.Busy,
            _ => WriteOutcome.Unknown,
        };
        if (deleted > 0)
        {
            // Unavailable and Busy would tell the client that nothing was done.
            outcome = WriteOutcome.Unknown;
        }

        string reason = reply?.Detail ?? observer.Now.NoAnswerReason;
        return new PrefixDeleteResult(
            outcome,
            deleted,
            HasMore: true,
            Name,
            $"{reason}; {deleted} keys were deleted before; try again"
        );
    }

    // Returns null if the outcome is unknown.
    private async Task<PrefixDeleteReply?> SendAsync(MasterView view, PrefixDeleteRequest request)
    {
        if (view.Primary == context.Self)
        {
            await roleManager.Views.AdoptAndWaitAsync(view);
        }

        try
        {
            return await context.CallAsync(
                view.Primary.Name,
                peer => peer.DeletePrefixPageAsync(request),
                answerTimeout
            );
        }
        catch (OperationCanceledException)
        {
            // This node is stopping. The primary may still delete the page.
            return null;
        }
    }
}
