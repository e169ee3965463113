using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes.Health;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>Strong reads of many keys, which come from one state of the primary. Node scheduler only.</summary>
internal sealed class SnapshotPath(
    NodeContext context,
    PrimaryLocator locator,
    ClusterObserver observer,
    SnapshotSessions snapshots,
    ConcurrencyLimiter limiter
)
{
    /// <summary>Reads all keys, and gathers all parts on this node.</summary>
    public Task<MultiGetResult> ReadAsync(MultiGetRequest query) =>
        limiter.RunAsync(
            async () =>
            {
                FreshnessTimestamp asked = FreshnessTimestamp.Now(context.Time);
                context.Instruments.ReadMissed(query.Keys.Length);
                SnapshotReply? reply = await AskPrimaryAsync(query, snapshots.ReadAsync);
                IReadOnlyList<Entry?>? entries = reply is null
                    ? null
                    : await reply.GatherAsync(
                        (node, id, from) =>
                            context.CallAsync<SnapshotPart>(
                                node,
                                peer => peer.ReadSnapshotRestAsync(id, from),
                                context.Settings.ReplyTimeout
                            )
                    );
                return MultiGetResult.Of(
                    reply,
                    entries,
                    context.Settings.Name,
                    query.Keys.Length,
                    asked.Age(context.Time),
                    observer.Now
                );
            },
            () => MultiGetResult.Failed(MultiGet.TooMany(context.Settings.Name))
        );

    /// <summary>Reads all keys. The caller gathers the remaining parts.</summary>
    public async Task<SnapshotReply> BeginAsync(MultiGetRequest query) =>
        await AskPrimaryAsync(query, snapshots.HandleAsync)
        ?? SnapshotReply.Without(SnapshotStatus.Unknown, context.Settings.Name);

    private Task<SnapshotReply?> AskPrimaryAsync(
        MultiGetRequest query,
        Func<MultiGetRequest, Task<SnapshotReply>> readHere
    ) =>
        locator.CallPrimaryAsync<SnapshotReply>(async view =>
        {
            SnapshotReply? reply =
                view.Primary.Name == context.Settings.Name
                    ? await WithTimeoutAsync(readHere(query))
                    : await context.CallAsync<SnapshotReply>(
                        view.Primary.Name,
                        peer => peer.ReadSnapshotAsync(query),
                        locator.Timeout
                    );
            return reply is null or { Status: SnapshotStatus.Unknown }
                ? PrimaryAttempt<SnapshotReply>.Failed(reply?.View)
                : reply;
        });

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
