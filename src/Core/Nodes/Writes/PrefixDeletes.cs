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
        (LogPosition Began, LogPosition Last)? progress = null; // of the first page, and of the last one
        while (true)
        {
            PrefixDeleteReply? reply = await DeletePageAsync();
            if (reply is { Status: WriteOutcome.Busy } && deleted > 0 && progress is { } previous)
            {
                // The earlier pages are done and nothing of this one was started: report success, with more keys.
                return await FinishAsync(
                    new DeletedKeys(request.Prefix, after, previous.Began),
                    deleted,
                    previous.Last
                );
            }

            if (reply is not { Status: WriteOutcome.Done })
            {
                return Failed(reply, deleted);
            }

            (deleted, after) = (deleted + reply.Deleted, reply.Next);
            (LogPosition Began, LogPosition Last) through = (progress?.Began ?? reply.DeletedThrough, reply.Last);
            progress = through;
            TimeSpan passed = context.Time.GetElapsedTime(started);
            bool isTimeUp = passed >= (deleted > 0 ? SoftTimeout : answerTimeout);
            if (after is null || deleted >= request.Limit || isTimeUp)
            {
                return await FinishAsync(new DeletedKeys(request.Prefix, after, through.Began), deleted, through.Last);
            }
        }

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
            // Count the keys that an attempt deleted before it failed.
            int limit = (int)Math.Min(request.Limit - deleted, PrimaryDeletes.MaxKeys);
            PrefixDeleteReply? reply = await SendAsync(
                view,
                new PrefixDeleteRequest(view.Epoch, request.Prefix, after, limit)
            );
            if (reply is null)
            {
                locator.OnPrimaryFailed(view, null);
                return new PrefixDeleteReply(WriteOutcome.Unknown, 0, after, null, observer.Now.NoAnswerReason);
            }

            deleted += reply.Status == WriteOutcome.Done ? 0 : reply.Deleted;
            return reply.Status == WriteOutcome.NotPrimary
                ? PrimaryAttempt<PrefixDeleteReply>.Failed(reply.View)
                : reply;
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
            deletedKeys.Through is not null,
            Name,
            DeletedRange: deletedKeys,
            Last: last
        );
    }

    private PrefixDeleteResult Failed(PrefixDeleteReply? reply, long deleted)
    {
        WriteOutcome outcome = reply?.Status switch
        {
            // After a successful page, "nothing was done" would be wrong.
            null or WriteOutcome.Unavailable or WriteOutcome.NotPrimary => deleted > 0
                ? WriteOutcome.Unknown
                : WriteOutcome.Unavailable,
            WriteOutcome.Busy => deleted > 0 ? WriteOutcome.Unknown : WriteOutcome.Busy,
            _ => WriteOutcome.Unknown,
        };
        string reason = reply?.Detail ?? observer.Now.NoAnswerReason;
        return new PrefixDeleteResult(
            outcome,
            deleted,
            true,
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
