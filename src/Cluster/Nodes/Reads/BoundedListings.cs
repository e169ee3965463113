using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>Serves the bounded listings of a node: from its store if it is a master in sync. Thread-safe.</summary>
internal sealed class BoundedListings(
    NodeContext context,
    RoleManager roleManager,
    ActiveRequests requests,
    CachedListings cached
)
{
    public async ValueTask<Reply<ListResult>> ListAsync(ListQuery query)
    {
        Reply<ListResult>? own = roleManager.ReadSource.IsFromStore
            ? await requests.ServeAsync(() => ReadStoreAsync(query), whenStopped: null, CancellationToken.None)
            : null;
        return own?.From(context.Name) ?? await cached.ListAsync(query);
    }

    // Returns null if the store is not fresh enough.
    private async Task<Reply<ListResult>?> ReadStoreAsync(ListQuery query)
    {
        // The source is read before the page, so the page is at least as fresh as the source says.
        ReadSource source = roleManager.ReadSource;
        StoreState before = context.State;
        bool isFresh = source.Age(context.Time) <= query.Options.EffectiveBound(context.Settings.MaxStaleness);
        if (!source.IsFromStore || !isFresh || source.ReadClock(context.Clock) is not { } now)
        {
            return null;
        }

        // The primary may have acknowledged a batch that is still pending on the secondary.
        bool mayLag = source.Kind == ReadSourceKind.Store && query.Options.MaxStale == TimeSpan.Zero;
        if (mayLag && PendingKeys.MayInclude(before, key => key.StartsWith(query.Prefix, StringComparison.Ordinal)))
        {
            return null;
        }

        try
        {
            // Only the primary's own clock decides that a key has expired. So the secondary also reads such keys, and
            // then leaves the page to the primary.
            DateTimeOffset readAt = mayLag ? DateTimeOffset.UnixEpoch : now;
            Reply<ListResult> reply = await roleManager.Listings.ReadAsync(query, source.Timeline, readAt);
            TimeSpan? timeToLive = reply.Value?.TimeToLive - (now - readAt);
            if (reply.IsRefused || (mayLag && timeToLive <= TimeSpan.Zero))
            {
                return null;
            }

            // In a newer view, a sync may be overwriting the store.
            if (!before.IsFullySynced || before.HighestEpoch != context.State.HighestEpoch)
            {
                return null;
            }

            return reply.Value with
            {
                Age = source.Age(context.Time),
                TimeToLive = timeToLive,
            };
        }
        catch (StoreFailedException)
        {
            return Refusal.Unavailable("this node's store has failed; try another node");
        }
    }
}
