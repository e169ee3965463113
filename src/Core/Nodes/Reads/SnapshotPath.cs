using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes.Health;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Handles strong reads of many keys. The entries of such a read are a <em>snapshot</em>: they all come from one state
/// of the primary. A snapshot that exceeds one message is fetched in <em>parts</em>. Node scheduler only.
/// </summary>
internal sealed class SnapshotPath(
    NodeContext context,
    PrimaryLocator locator,
    ClusterObserver observer,
    SnapshotSessions snapshots,
    ConcurrencyLimiter limiter
)
{
    private string Name => context.Settings.Name;

    /// <summary>Reads a snapshot for a client of this node, and fetches all its parts.</summary>
    public Task<MultiGetResult> ReadAsync(MultiGetRequest query) =>
        limiter.RunAsync(() => ReadAllPartsAsync(query), () => MultiGetResult.Failed(MultiGet.TooManyWaiting(Name)));

    /// <summary>
    /// Reads a snapshot for a gateway, and returns the first part. The gateway fetches the remaining parts itself.
    /// </summary>
    public async Task<SnapshotReply> BeginAsync(MultiGetRequest query)
    {
        SnapshotReply? reply = await AskPrimaryAsync(query, readHere: snapshots.ReadFirstPartAsync);
        return reply ?? SnapshotReply.WithoutEntries(SnapshotStatus.Unknown, Name);
    }

    private async Task<MultiGetResult> ReadAllPartsAsync(MultiGetRequest query)
    {
        FreshnessTimestamp sentAt = FreshnessTimestamp.Now(context.Time);
        context.Instruments.ReadMissed(query.Keys.Length);
        SnapshotReply? reply = await AskPrimaryAsync(query, readHere: snapshots.ReadAsync);
        IReadOnlyList<Entry?>? entries = null;
        if (reply is not null)
        {
            entries = await reply.FetchAllEntriesAsync(ReadPartAsync);
        }

        return MultiGetResult.Of(
            reply,
            entries,
            Name,
            query.Keys.Length,
            sentAt.Age(context.Time),
            observer.LatestAvailability
        );
    }

    private Task<SnapshotPart?> ReadPartAsync(string node, Guid id, int from) =>
        context.CallAsync<SnapshotPart>(
            node,
            peer => peer.ReadSnapshotRestAsync(id, from),
            context.Settings.ReplyTimeout
        );

    // Uses readHere instead of a call if this node is the primary.
    private Task<SnapshotReply?> AskPrimaryAsync(
        MultiGetRequest query,
        Func<MultiGetRequest, Task<SnapshotReply>> readHere
    ) => locator.CallPrimaryAsync<SnapshotReply>(view => AskOnceAsync(view.Primary.Name, query, readHere));

    private async Task<PrimaryAttempt<SnapshotReply>> AskOnceAsync(
        string primary,
        MultiGetRequest query,
        Func<MultiGetRequest, Task<SnapshotReply>> readHere
    )
    {
        SnapshotReply? reply;
        if (primary == Name)
        {
            reply = await WithTimeoutAsync(readHere(query));
        }
        else
        {
            reply = await context.CallAsync<SnapshotReply>(
                primary,
                peer => peer.ReadSnapshotAsync(query),
                locator.Timeout
            );
        }

        if (reply is null || reply.Status == SnapshotStatus.Unknown)
        {
            return PrimaryAttempt<SnapshotReply>.Failed(reply?.View);
        }

        return reply;
    }

    private async Task<SnapshotReply?> WithTimeoutAsync(Task<SnapshotReply> read)
    {
        try
        {
            return await read.WaitAsync(locator.Timeout, context.Time, context.Stopping);
        }
        catch (TimeoutException)
        {
            return null;
        }
    }
}
