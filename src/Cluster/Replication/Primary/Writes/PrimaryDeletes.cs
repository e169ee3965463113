using Diststore.Cluster.Replication.Primary.Reads;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>
/// Deletes keys by prefix, one page at a time. The deletes use the normal write queue, so that other clients can write
/// in between. Node scheduler only.
/// </summary>
internal sealed class PrimaryDeletes(
    NodeContext context,
    PrimaryState primary,
    PrimaryVerifier verifier,
    WriteScheduler writeScheduler
)
{
    /// <summary>The maximum number of keys that one page deletes.</summary>
    public const int MaxKeys = 256;

    /// <summary>The maximum number of pages in progress. Further requests are rejected.</summary>
    public const int MaxPages = 16;

    private int _activePages;

    /// <summary>
    /// Deletes the next page of keys. A key that is written at the same time may or may not be deleted.
    /// </summary>
    public async Task<PrefixDeleteReply> DeleteAsync(PrefixDeleteRequest request)
    {
        // Until the primary is ready, its store may lack keys that a former primary has acknowledged.
        if (!primary.IsReady || request.Epoch != primary.View.Epoch)
        {
            return new PrefixDeleteReply(WriteOutcome.NotPrimary, Deleted: 0, request.After, primary.NewestView);
        }

        if (primary.ReasonToRefuseOnArrival is { } reason)
        {
            return new PrefixDeleteReply(WriteOutcome.Unavailable, Deleted: 0, request.After, primary.View, reason);
        }

        if (_activePages >= MaxPages)
        {
            return new PrefixDeleteReply(
                WriteOutcome.Busy,
                Deleted: 0,
                request.After,
                primary.View,
                $"the primary is already deleting {MaxPages} pages of keys; try again later"
            );
        }

        _activePages++;
        try
        {
            return await DeletePageAsync(request);
        }
        finally
        {
            _activePages--;
        }
    }

    private async Task<PrefixDeleteReply> DeletePageAsync(PrefixDeleteRequest request)
    {
        var scan = new HeaderScan(
            request.Prefix,
            request.After,
            Math.Clamp(request.Limit, 1, MaxKeys),
            ListQuery.MaxBytes,
            context.UtcNow
        );
        HeaderPage page = await context.Store.ScanUserHeadersAsync(scan);
        if (DatabasePrefixes.AreSparedBy(request.Prefix))
        {
            page = WithoutDatabases(page);
        }

        // A committed delete proves that this node is still the primary. An empty page needs a verification instead.
        if (!page.Headers.Any() && !await verifier.VerifyAsync())
        {
            return new PrefixDeleteReply(WriteOutcome.NotPrimary, Deleted: 0, request.After, primary.NewestView);
        }

        WriteReply[] replies = await Task.WhenAll(page.Headers.Select(DeleteKeyAsync));
        int deleted = replies.Count(static reply => reply.Outcome == WriteOutcome.Deleted);
        WriteReply? failure = Array.Find(replies, static reply =>
            reply.Outcome is not (WriteOutcome.Deleted or WriteOutcome.NotFound)
        );
        if (failure is not null)
        {
            // The reply repeats request.After, so that the caller tries the same page again.
            return new PrefixDeleteReply(failure.Outcome, deleted, request.After, failure.View, failure.Result.Detail);
        }

        // The version of the newest tombstone, or the position of the scan if no key was deleted.
        LogPosition lastPosition = replies.Select(static reply => reply.Result.Version).Append(page.Applied).Max();
        return new PrefixDeleteReply(
            WriteOutcome.Done,
            deleted,
            page.Next,
            primary.View,
            DeletedThrough: page.Applied,
            Last: lastPosition
        );
    }

    // Leaves out the keys of the numbered databases. If the page ends among them, the next page begins behind them all.
    // Otherwise each request could use up its time on skipping them, and never reach the later keys.
    private static HeaderPage WithoutDatabases(HeaderPage page)
    {
        const string BehindDatabases = DatabasePrefixes.Reserved + "\U0010FFFF";
        bool endsInDatabases =
            DatabasePrefixes.IsReserved(page.Next) && KeyOrder.Instance.Compare(page.Next, BehindDatabases) < 0;
        return page with
        {
            Headers = page.Headers.RemoveAll(static header => DatabasePrefixes.IsReserved(header.Key)),
            Next = endsInDatabases ? BehindDatabases : page.Next,
        };
    }

    private Task<WriteReply> DeleteKeyAsync(EntryHeader header)
    {
        var delete = Transaction.Of(new Write(header.Key, Value: null));
        return writeScheduler.EnqueueAsync(new WaitingWrite(delete, context.Instruments));
    }
}
