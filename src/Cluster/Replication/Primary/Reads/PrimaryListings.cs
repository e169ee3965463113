using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Cleanup;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Replication.Primary.Reads;

/// <summary>Lists keys on the primary. Node scheduler only.</summary>
internal sealed class PrimaryListings(
    NodeContext context,
    PrimaryState primary,
    PrimaryVerifier verifier,
    BatchEvaluator evaluator,
    Eviction eviction
)
{
    /// <summary>
    /// The maximum number of pages in progress. Further requests are rejected. A page with values counts as
    /// <see cref="ValuesWeight"/> pages, because it may contain a value of the largest size.
    /// </summary>
    public const int MaxPages = 64;

    private const int ValuesWeight = 8;

    // The maximum number of scans of the store for one request that counts keys. Each scan reads a limited number of
    // rows, so other work can run in between.
    private const int MaxCountScans = 16;

    private int _activeWeight; // the pages in progress; one with values counts ValuesWeight times

    public async Task<Reply<ListResult>> ListAsync(ListQuery query)
    {
        int weight = query.Fields == ListFields.Values ? ValuesWeight : 1;
        if (_activeWeight + weight > MaxPages)
        {
            return Refusal.Busy($"the primary is already building {MaxPages} pages of keys; try again later");
        }

        _activeWeight += weight;
        try
        {
            bool isCurrent;
            if (query.IsStrong)
            {
                isCurrent = await verifier.VerifyForReadAsync();
            }
            else
            {
                isCurrent = await verifier.IsCurrentAsync(context.Settings.MaxStaleness);
            }

            if (!isCurrent)
            {
                return primary.NotPrimary;
            }

            ListResult page = await ReadPageAsync(query);
            return primary.HasEnded ? primary.NotPrimary : page;
        }
        finally
        {
            _activeWeight -= weight;
        }
    }

    private Task<ListResult> ReadPageAsync(ListQuery query)
    {
        return query.Fields switch
        {
            ListFields.Values => ListValuesAsync(query),
            ListFields.Count => CountAsync(query),
            ListFields.Totals => Task.FromResult(ReadTotals()),
            _ => ListKeysAsync(query),
        };
    }

    private ListResult ReadTotals()
    {
        StoreState state = context.State;
        var totals = new KeyTotals(
            state.KeyCounts,
            state.LiveBytes,
            context.ClusterSettings.DataMaxBytes,
            eviction.EvictedKeys,
            primary.View.WriteDisks,
            [.. context.ClusterSettings.EvictableDatabases],
            evaluator.EventFlags,
            evaluator.ExpiredKeys,
            Math.Max(evaluator.PeakBytes, state.LiveBytes),
            primary.View.Timeline
        );
        return new ListResult(Keys: [], Next: null, state.Applied, Totals: totals);
    }

    private async Task<ListResult> ListKeysAsync(ListQuery query)
    {
        HeaderPage page = await ScanPageAsync(query);
        return ToListResult(page, [.. page.Headers.Select(static header => ToListedKey(header))]);
    }

    // The values are read after the keys. In between, a key may have been overwritten or deleted, so the page may show
    // changes that are newer than page.Applied. That is harmless: a client that continues with the change feed from
    // that position receives these changes again.
    private async Task<ListResult> ListValuesAsync(ListQuery query)
    {
        HeaderPage page = await ScanPageAsync(query);
        ManyEntries read = await context.Store.ReadManyAsync(
            [.. page.Headers.Select(static header => header.Key)],
            ListQuery.MaxBytes
        );
        DateTimeOffset now = context.UtcNow;
        ListedKey[] keys =
        [
            .. read
                .Entries.OfType<Entry>()
                .Where(entry => !entry.IsTombstone && !entry.HasExpired(now))
                .Select(static entry => ToListedKey(EntryHeader.Of(entry), entry.Value)),
        ];
        int count = read.Entries.Count;
        if (count < page.Headers.Length)
        {
            // Not all values fit, so the next page continues after the last key whose value was read.
            page = page with { Next = page.Headers[count - 1].Key };
        }

        return ToListResult(page, keys);
    }

    private async Task<ListResult> CountAsync(ListQuery query)
    {
        long count = 0;
        long bytes = 0;
        int scans = 0;
        string? after = query.After;
        HeaderPage page;
        do
        {
            page = await ScanAsync(query, after, limit: int.MaxValue, maxBytes: int.MaxValue);
            count += page.Headers.Length;
            bytes += page.Headers.Sum(static header => (long)header.ValueBytes);
            after = page.Next;
            scans++;
        } while (after is not null && scans < MaxCountScans);

        ListResult result = ToListResult(page, keys: []);
        return result with { Count = count, ValueBytes = bytes };
    }

    private ValueTask<HeaderPage> ScanAsync(ListQuery query, string? after, int limit, int maxBytes) =>
        context.Store.ScanUserHeadersAsync(new HeaderScan(query.Prefix, after, limit, maxBytes, context.UtcNow));

    private ValueTask<HeaderPage> ScanPageAsync(ListQuery query) =>
        ScanAsync(query, query.After, Math.Clamp(query.Limit, 1, ListQuery.MaxLimit), ListQuery.MaxBytes);

    private static ListedKey ToListedKey(EntryHeader header, byte[]? value = null) =>
        new(header.Key, header.Version, header.ValueBytes, header.Format, header.ExpiresAt, value);

    private static ListResult ToListResult(HeaderPage page, ListedKey[] keys) => new(keys, page.Next, page.Applied);
}
