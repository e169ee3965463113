using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Replication.Primary.Reads;

/// <summary>Reads the pages of listings from a master's store. Node scheduler only.</summary>
internal sealed class StoreListings(NodeContext context, RecentChanges changes)
{
    /// <summary>
    /// The maximum number of pages in progress. A page with values counts as <see cref="ValuesWeight"/> pages, because
    /// it may contain a value of the largest size.
    /// </summary>
    public const int MaxPages = 64;

    /// <summary>The maximum number of requests that wait for their turn.</summary>
    public const int MaxWaiting = 1024;

    private const int ValuesWeight = 8;

    // The maximum number of scans of the store for one request that counts keys. Each scan reads a limited number of
    // rows, so other work can run in between.
    private const int MaxCountScans = 16;

    private readonly UnchangedPages _unchanged = new(context, changes);
    private readonly ConcurrencyLimiter _pages = new(
        MaxPages,
        MaxWaiting,
        context.Settings.ReplyTimeout / 2, // another node waits no longer than the whole timeout
        context.Time
    );

    /// <summary>Reads a page, without the keys that have expired at <paramref name="now"/>.</summary>
    public Task<Reply<ListResult>> ReadAsync(ListQuery query, Guid timeline, DateTimeOffset now)
    {
        if (_unchanged.Find(query, timeline, now) is { } unchanged)
        {
            return Task.FromResult<Reply<ListResult>>(unchanged);
        }

        long began = context.Timestamp;
        return _pages.RunAsync(
            ReadPageAsync,
            static () => Refusal.Busy($"the master is already building {MaxPages} pages of keys; try again later"),
            query.Fields == ListFields.Values ? ValuesWeight : 1
        );

        async Task<Reply<ListResult>> ReadPageAsync()
        {
            ListResult page = await (query.Fields == ListFields.Count ? CountAsync(query, now) : ListAsync(query, now));
            page = page with { Timeline = timeline, TimeToLive = page.TimeToLive - context.TimeSince(began) };
            _unchanged.Keep(query, page);
            return page;
        }
    }

    private static ListedKey ToListedKey(EntryHeader header, byte[]? value = null) =>
        new(header.Key, header.Version, header.ValueBytes, header.Format, header.ExpiresAt, value);

    // The values are read after the keys. In between, a key may have been overwritten or deleted, so the page may show
    // changes that are newer than page.Applied. That is harmless: a client that continues with the change feed from
    // that position receives these changes again.
    private async Task<ListResult> ListAsync(ListQuery query, DateTimeOffset now)
    {
        int limit = Math.Clamp(query.Limit, 1, ListQuery.MaxLimit);
        HeaderPage page = await context.Store.ScanUserHeadersAsync(
            new HeaderScan(query.Prefix, query.After, limit, ListQuery.MaxBytes, now)
        );
        IEnumerable<ListedKey> listed = page.Headers.Select(static header => ToListedKey(header));
        if (query.Fields == ListFields.Values)
        {
            string[] names = [.. page.Headers.Select(static header => header.Key)];
            IReadOnlyList<Entry?> entries = (await context.Store.ReadManyAsync(names, ListQuery.MaxBytes)).Entries;
            listed = entries
                .OfType<Entry>()
                .Where(entry => !entry.IsTombstone && !entry.HasExpired(now))
                .Select(static entry => ToListedKey(EntryHeader.Of(entry), entry.Value));

            // If not all values fit, the next page continues after the last key whose value was read.
            page = entries.Count < names.Length ? page with { Next = names[entries.Count - 1] } : page;
        }

        ListedKey[] keys = [.. listed];
        return new ListResult(keys, page.Next, page.Applied, TimeToLive: keys.Min(static key => key.ExpiresAt) - now);
    }

    // The result has the position of its first scan, so that a cache drops it at any later change.
    private async Task<ListResult> CountAsync(ListQuery query, DateTimeOffset now)
    {
        var total = new ListResult(Keys: [], query.After, context.State.Applied);
        for (int scans = 0; scans == 0 || (total.Next is not null && scans < MaxCountScans); scans++)
        {
            HeaderPage page = await context.Store.ScanUserHeadersAsync(
                new HeaderScan(query.Prefix, total.Next, int.MaxValue, int.MaxValue, now)
            );
            total = total with
            {
                Next = page.Next,
                Count = total.Count + page.Headers.Length,
                ValueBytes = total.ValueBytes + page.Headers.Sum(static header => (long)header.ValueBytes),
                TimeToLive = page.Headers.Select(header => header.ExpiresAt - now).Append(total.TimeToLive).Min(),
            };
        }

        return total;
    }
}
