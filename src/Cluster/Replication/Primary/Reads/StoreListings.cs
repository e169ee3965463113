using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Replication.Primary.Reads;

/// <summary>
/// Reads the pages of listings from a master's store. Each page comes from one snapshot, so it never shows a part of a
/// transaction. Node scheduler only.
/// </summary>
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
    // rows.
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
            // System keys are never listed.
            ListResult page = SystemKeys.IsSystem(query.Prefix)
                ? new ListResult(Keys: [], Next: null, context.State.Applied)
                : await context.Store.ReadInSnapshotAsync(store =>
                    query.Fields == ListFields.Count ? Count(store, query, now) : List(store, query, now)
                );
            page = page with { Timeline = timeline, TimeToLive = page.TimeToLive - context.TimeSince(began) };
            _unchanged.Keep(query, page);
            return page;
        }
    }

    private static HeaderPage Scan(IKeyReader store, HeaderScan scan) => store.Flushes.Hide(store.ScanHeaders(scan));

    private static ListResult List(IKeyReader store, ListQuery query, DateTimeOffset now)
    {
        int limit = Math.Clamp(query.Limit, 1, ListQuery.MaxLimit);
        HeaderPage page = Scan(store, new HeaderScan(query.Prefix, query.After, limit, ListQuery.MaxBytes, now));
        bool hasValues = query.Fields == ListFields.Values;
        string? next = page.Next;
        List<ListedKey> keys = [];
        long bytes = 0;
        foreach (EntryHeader header in page.Headers)
        {
            bytes += Entry.SizeOfKey(header.Key) + header.ValueBytes;
            if (hasValues && keys.Count > 0 && bytes > ListQuery.MaxBytes)
            {
                next = keys[^1].Key;
                break;
            }

            byte[]? value = hasValues ? store.Read(header.Key, needsValue: true).Value : null;
            keys.Add(new(header.Key, header.Version, header.ValueBytes, header.Format, header.ExpiresAt, value));
        }

        return new ListResult([.. keys], next, page.Applied, TimeToLive: keys.Min(static key => key.ExpiresAt) - now);
    }

    private static ListResult Count(IKeyReader store, ListQuery query, DateTimeOffset now)
    {
        var total = new ListResult(Keys: [], query.After, Position: default);
        for (int scans = 0; scans == 0 || (total.Next is not null && scans < MaxCountScans); scans++)
        {
            HeaderPage page = Scan(store, new HeaderScan(query.Prefix, total.Next, int.MaxValue, int.MaxValue, now));
            total = total with
            {
                Next = page.Next,
                Position = page.Applied,
                Count = total.Count + page.Headers.Length,
                ValueBytes = total.ValueBytes + page.Headers.Sum(static header => (long)header.ValueBytes),
                TimeToLive = page.Headers.Select(header => header.ExpiresAt - now).Append(total.TimeToLive).Min(),
            };
        }

        return total;
    }
}
