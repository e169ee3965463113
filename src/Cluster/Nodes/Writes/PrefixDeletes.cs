using Diststore.Cluster.Nodes.Health;
using Diststore.Cluster.Nodes.Polling;
using Diststore.Cluster.Replication;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Nodes.Writes;

/// <summary>Deletes keys by prefix, page by page through the primary. Node scheduler only.</summary>
/// <remarks>
/// A request ends when all keys are gone, when it has deleted as many keys as it may, or when its time is over.
/// Deleting a key twice is harmless, so a page is sent again if the called node is no longer the primary.
/// </remarks>
internal sealed class PrefixDeletes(
    NodeContext context,
    RoleManager roleManager,
    PrimaryLocator locator,
    ClusterObserver observer,
    InvalidationPoller poller,
    PrimaryClient primaryClient
)
{
    /// <summary>The result if the node has stopped. Thread-safe.</summary>
    public PrefixDeleteResult WhenStopped =>
        new(WriteOutcome.Unavailable, Deleted: 0, HasMore: true, Name, ActiveRequests.StoppedMessage);

    private string Name => context.Name;

    // A request that has deleted some keys ends this long after its start, and reports that more keys remain. The
    // client continues with another request. A request that has deleted nothing yet goes on until WriteTimeout.
    private TimeSpan TimeoutAfterProgress => context.Settings.WriteTimeout / 2;

    public async Task<PrefixDeleteResult> DeleteAsync(PrefixDelete request)
    {
        long started = context.Timestamp;
        long deletedCount = 0;
        string? resumeAfterKey = null;

        // All entries with a version up to this position are deleted. It is the first page's position: later pages
        // report higher ones, but meanwhile a key of the first page may have been written again.
        LogPosition? deletedThrough = null;
        LogPosition lastDeletePosition = default; // the log position that includes all deletes so far
        while (true)
        {
            PrefixDeleteReply? reply = await DeletePageAsync();
            if (reply is { Status: WriteOutcome.Busy } && deletedCount > 0 && deletedThrough is not null)
            {
                // The earlier pages are done, but this page was refused. Report success, and that keys remain.
                break;
            }

            if (reply is not { Status: WriteOutcome.Done })
            {
                return Failed(reply, deletedCount);
            }

            deletedCount += reply.Deleted;
            resumeAfterKey = reply.Next;
            deletedThrough ??= reply.DeletedThrough;
            lastDeletePosition = reply.Last;
            TimeSpan timeout = deletedCount > 0 ? TimeoutAfterProgress : context.Settings.WriteTimeout;
            bool isTimeUp = context.TimeSince(started) >= timeout;
            if (resumeAfterKey is null || deletedCount >= request.Limit || isTimeUp)
            {
                break;
            }
        }

        return await InvalidateAndReportDoneAsync(
            new DeletedKeys(request.Prefix, resumeAfterKey, deletedThrough.Value),
            deletedCount,
            lastDeletePosition
        );

        async Task<PrefixDeleteReply?> DeletePageAsync()
        {
            try
            {
                return await locator.CallPrimaryAsync<PrefixDeleteReply>(TryOnceAsync);
            }
            catch (Exception e) when (deletedCount > 0 && e is (OperationCanceledException or StoreFailedException))
            {
                // This node is stopping. Report the keys that were deleted.
                return null;
            }
        }

        async Task<PrimaryAttempt<PrefixDeleteReply>> TryOnceAsync(MasterView view)
        {
            int limit = (int)Math.Min(request.Limit - deletedCount, PrimaryDeletes.MaxKeys);
            var page = new PrefixDeleteRequest(view.Epoch, request.Prefix, resumeAfterKey, limit);
            PrefixDeleteReply reply = await SendAsync(view, page);
            if (reply.Status != WriteOutcome.Done)
            {
                // A failed page may have deleted some keys. The while loop counts only the keys of completed pages.
                deletedCount += reply.Deleted;
            }

            if (reply.Status == WriteOutcome.NotPrimary)
            {
                return PrimaryAttempt<PrefixDeleteReply>.Failed(reply.View);
            }

            return reply;
        }
    }

    // A read on this node must not show the deleted keys again. A poll of the primary usually drops their cached
    // entries, and is cheap. Only if the poll did not reach lastDeletePosition does OnDeletedAsync search the whole
    // local cache for the prefix, which keeps the scheduler busy.
    private async Task<PrefixDeleteResult> InvalidateAndReportDoneAsync(
        DeletedKeys deletedKeys,
        long deletedCount,
        LogPosition lastDeletePosition
    )
    {
        await poller.RefreshAsync();
        await roleManager.LocalCache.OnDeletedAsync(deletedKeys, lastDeletePosition);
        return new PrefixDeleteResult(
            WriteOutcome.Done,
            deletedCount,
            HasMore: deletedKeys.Through is not null, // a range without a last key covers the whole prefix
            Name,
            DeletedRange: deletedKeys,
            Last: lastDeletePosition
        );
    }

    private PrefixDeleteResult Failed(PrefixDeleteReply? reply, long deletedCount)
    {
        WriteOutcome outcome = reply?.Status switch
        {
            null or WriteOutcome.Unavailable or WriteOutcome.NotPrimary => WriteOutcome.Unavailable,
            WriteOutcome.Busy => WriteOutcome.Busy,
            _ => WriteOutcome.Unknown,
        };
        if (deletedCount > 0)
        {
            // Unavailable and Busy would tell the client that nothing was done.
            outcome = WriteOutcome.Unknown;
        }

        string reason = reply?.Detail ?? observer.LatestAvailability.NoAnswerReason;
        return new PrefixDeleteResult(
            outcome,
            deletedCount,
            HasMore: true,
            Name,
            $"{reason}; {deletedCount} keys were deleted before; try again"
        );
    }

    private async Task<PrefixDeleteReply> SendAsync(MasterView view, PrefixDeleteRequest request)
    {
        PrefixDeleteReply? reply = await TrySendAsync(view, request);
        if (reply is not null)
        {
            return reply;
        }

        locator.OnPrimaryFailed(view, repliedView: null);
        string reason = observer.LatestAvailability.NoAnswerReason;
        return new PrefixDeleteReply(WriteOutcome.Unknown, Deleted: 0, Next: request.After, View: null, reason);
    }

    // Returns null if the outcome is unknown.
    private async Task<PrefixDeleteReply?> TrySendAsync(MasterView view, PrefixDeleteRequest request)
    {
        try
        {
            return await context.CallAsync(
                view.Primary.Name,
                () => primaryClient.SendAsync(view, primary => primary.DeletePrefixPageAsync(request)),
                context.Settings.WriteTimeout
            );
        }
        catch (OperationCanceledException)
        {
            // This node is stopping. The primary may still delete the page.
            return null;
        }
    }
}
