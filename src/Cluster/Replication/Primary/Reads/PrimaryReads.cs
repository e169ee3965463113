using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Cleanup;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Storage;

namespace Diststore.Cluster.Replication.Primary.Reads;

/// <summary>Reads that only the primary can answer. Node scheduler only.</summary>
internal sealed class PrimaryReads(
    NodeContext context,
    PrimaryState primary,
    PrimaryVerifier verifier,
    ExpirySweep expiry,
    InvalidationSource invalidations,
    ReadSourceTracker readSource
)
{
    // The maximum number of rounds of one read. If a strong read finds expired entries, it writes their tombstones and
    // reads again.
    internal const int MaxFetchRounds = 3;

    /// <summary>Limits the snapshots that are read at the same time. Each needs memory for its entries.</summary>
    internal const int MaxSnapshots = 16;

    // Limits the reads that wait because of MaxSnapshots, each for at most one reply timeout.
    private const int MaxWaitingSnapshots = 1024;

    private readonly ConcurrencyLimiter _snapshotLimiter = new(
        MaxSnapshots,
        MaxWaitingSnapshots,
        context.Settings.ReplyTimeout,
        context.Time
    );

    /// <summary>
    /// Returns a reply for each key, with the key's entry or with "not found". A reply that does not fit into the
    /// message is <see langword="null"/>. All replies have the status <see cref="FetchStatus.Unknown"/> if this node
    /// cannot verify that it is the primary, or if the last round still finds expired entries.
    /// </summary>
    public async Task<FetchReply?[]> FetchAsync(FetchRequest[] requests)
    {
        for (int round = 0; round < MaxFetchRounds; round++)
        {
            if (!await IsCurrentForAsync(requests))
            {
                break;
            }

            ReadSource source = readSource.Current;
            Guid timeline = primary.View.Timeline;
            LogPosition applied = context.State.Applied;
            IReadOnlyList<Entry?> entries = await ReadAsync(requests);
            if (primary.HasEnded)
            {
                break;
            }

            var state = new ReadState(timeline, applied, source.Age(context.Time), context.UtcNow);
            string[] expired =
            [
                .. entries
                    .Where((entry, i) => requests[i].IsStrong && state.HasExpired(entry))
                    .Select(static entry => entry!.Key),
            ];
            if (expired.Length == 0)
            {
                var replies = new FetchReply?[requests.Length];
                for (int i = 0; i < entries.Count; i++)
                {
                    replies[i] = Reply(requests[i], entries[i], state);
                }

                return replies;
            }

            await expiry.ExpireAsync(expired);
        }

        return [.. requests.Select(_ => new FetchReply(FetchStatus.Unknown, View: primary.NewestView))];
    }

    /// <summary>
    /// Verifies that this node is the primary, and then reads many keys from one snapshot of the store. Expiry is
    /// judged at one time for all keys. If entries have expired, writes their tombstones and reads again.
    /// </summary>
    public Task<Reply<Entry?[]>> ReadSnapshotAsync(MultiGetRequest query) =>
        _snapshotLimiter.RunAsync(
            () => ReadSnapshotInRoundsAsync(query),
            static () => Refusal.Busy(RefusalText.TooManySnapshots)
        );

    /// <summary>
    /// Turns stored entries into the answer of a strong read, by replacing each tombstone with <see langword="null"/>.
    /// Returns false if an entry has expired, because its tombstone must be in the log first. Thread-safe.
    /// </summary>
    public static bool TryMakeSnapshot(Entry?[] entries, DateTimeOffset now)
    {
        bool hasExpired = false;
        for (int i = 0; i < entries.Length; i++)
        {
            if (entries[i] is { IsTombstone: true })
            {
                entries[i] = null;
            }
            else if (entries[i]?.HasExpired(now) == true)
            {
                hasExpired = true;
            }
        }

        return !hasExpired;
    }

    private async ValueTask<bool> IsCurrentForAsync(FetchRequest[] requests)
    {
        if (requests.All(static request => request.IsStrong))
        {
            return await verifier.VerifyForReadAsync();
        }

        // If a reader has seen a sequence that this node has not applied, another node may be the primary by now.
        bool needsVerification = requests.Any(request =>
            request.IsStrong || context.State.Applied.Sequence < request.MinSequence
        );
        if (needsVerification)
        {
            return primary.IsReady && await verifier.VerifyAsync();
        }

        return await verifier.IsCurrentAsync(requests.Min(static request => request.MaxAge));
    }

    private async Task<Reply<Entry?[]>> ReadSnapshotInRoundsAsync(MultiGetRequest query)
    {
        for (int round = 0; round < MaxFetchRounds; round++)
        {
            if (!await verifier.VerifyForReadAsync() || primary.HasEnded)
            {
                return primary.NotPrimary;
            }

            long maxBytes = query.EntryBytesFor(MultiGetRequest.MaxValueBytes);
            IReadOnlyList<Entry?> stored = await context.Store.ReadOptimisticSnapshotAsync(query.Keys, maxBytes);
            if (primary.HasEnded)
            {
                return primary.NotPrimary;
            }

            DateTimeOffset now = context.UtcNow;
            Entry?[] entries = [.. stored];
            if (TryMakeSnapshot(entries, now))
            {
                int fitting = MultiGetResult.CountThatFit(entries, MultiGetRequest.MaxValueBytes);
                return entries[..fitting];
            }

            await expiry.ExpireAsync(query.Keys);
        }

        return new Refusal(RefusalCode.ExpiryPending, RefusalText.ExpiryPending);
    }

    private async ValueTask<IReadOnlyList<Entry?>> ReadAsync(FetchRequest[] requests)
    {
        if (requests.Length == 1)
        {
            return [await context.Visible.ReadAsync(requests[0].Key)];
        }

        string[] keys = [.. requests.Select(static request => request.Key)];
        ManyEntries read = await context.Visible.ReadManyAsync(keys, BatchLimits.MaxResponseBytes);
        return read.Entries;
    }

    private FetchReply Reply(FetchRequest request, Entry? entry, in ReadState state)
    {
        // A strong read has no age, because this node has verified its role after the request arrived.
        TimeSpan age = request.IsStrong ? TimeSpan.Zero : state.Age;
        if (entry is null || entry.IsTombstone || state.HasExpired(entry))
        {
            // An expiry must not be cached before its tombstone is in the log. If the primary's clock is set back, the
            // key exists again, and no invalidation says so.
            return new FetchReply(
                FetchStatus.NotFound,
                CompleteThrough: state.Applied,
                Age: age,
                LocalOnlyHolders: request.IncludesLocalOnlyHolders ? invalidations.GetLocalOnlyHolders() : null,
                Timeline: state.HasExpired(entry) ? Guid.Empty : state.Timeline
            );
        }

        return new FetchReply(
            FetchStatus.Found,
            entry,
            RemainingTimeToLive: entry.ExpiresAt - state.Now,
            CompleteThrough: state.Applied,
            Age: age,
            Timeline: state.Timeline
        );
    }

    // The state of the primary at one read, which the replies for all keys share.
    private readonly record struct ReadState(Guid Timeline, LogPosition Applied, TimeSpan Age, DateTimeOffset Now)
    {
        public bool HasExpired(Entry? entry) => entry is { IsTombstone: false } && entry.HasExpired(Now);
    }
}
