using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Replication.Primary.Reads;

/// <summary>
/// The first pages of listings that a master has read. One is served again only if a scan of the store would give the
/// same keys, so it is good for a strong listing too. Node scheduler only.
/// </summary>
internal sealed class UnchangedPages(NodeContext context, RecentChanges changes)
{
    private readonly PageTable _pages = new(4 * ListQuery.MaxBytes, context.Time);

    /// <summary>Returns the page of a query, unless a key in its range may have changed or expired.</summary>
    public ListResult? Find(ListQuery query, Guid timeline, DateTimeOffset now)
    {
        StoreState state = context.State;
        bool areChangesKnown = changes.Timeline == timeline && changes.End == state.Applied;
        if (!areChangesKnown || _pages.Find(query) is not { } page || page.Timeline != timeline)
        {
            return null;
        }

        InvalidationPage since = changes.PageAfter(page.Position, TimeSpan.Zero);
        bool isUnchanged =
            since is { IsComplete: true, RequiresReset: false }
            && !since.Changes.Any(change => query.Covers(change.Key, page));
        TimeSpan? timeToLive = page.Keys.Min(static key => key.ExpiresAt) - now;
        if (!isUnchanged || timeToLive <= TimeSpan.Zero)
        {
            return null;
        }

        // The store shows a batch a moment before its state does, so a get may have seen a pending change already.
        if (PendingKeys.MayInclude(state, key => query.Covers(key, page)))
        {
            return null;
        }

        ListResult current = page with { Position = state.Applied, TimeToLive = timeToLive };
        if (!since.Changes.IsEmpty)
        {
            Keep(query, current); // so that the next listing need not check the same changes
        }

        return current;
    }

    /// <summary>Keeps a page. Later pages are rarely read twice, and a count lacks the expiry of each key.</summary>
    public void Keep(ListQuery query, ListResult page)
    {
        if (query is { After: null, Fields: not ListFields.Count })
        {
            _pages.TryAdd(query, page);
        }
    }
}
