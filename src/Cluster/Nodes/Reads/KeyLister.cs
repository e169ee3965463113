using System.Text;
using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>Lists the keys that this node holds, replicated and local-only ones. Thread-safe.</summary>
/// <remarks>Pages are ordered and of limited size. Each shows what the node holds when the page is read.</remarks>
internal sealed class KeyLister(NodeContext context, RoleManager roleManager)
{
    /// <summary>
    /// Limits the size of one page in bytes: its keys in UTF-8, plus <see cref="FramingBytes"/> for each.
    /// </summary>
    public const int MaxPageBytes = 1 << 20;

    public const int MaxPageKeys = 1 << 15;

    /// <summary>
    /// Limits the pages that are built at the same time. Further requests are refused.
    /// </summary>
    public const int MaxConcurrent = 8;

    // Bytes that a message adds to each key.
    private const int FramingBytes = 8;

    // A scan of the local cache lets other work run after this many keys. Scanning them takes roughly 0.1 ms.
    private const int KeysPerYield = 1024;

    private static readonly Comparer<string> LargestFirst = Comparer<string>.Create(
        static (x, y) => KeyOrder.Instance.Compare(y, x)
    );

    private int _activePages; // any thread

    /// <summary>Returns the first keys, or those after <paramref name="after"/>.</summary>
    public async Task<Reply<KeysResult>> ReadAsync(string? after)
    {
        try
        {
            int activePages = Interlocked.Increment(ref _activePages);
            if (activePages > MaxConcurrent)
            {
                return Refusal.Busy($"this node is already building {MaxConcurrent} pages of keys");
            }

            return await ReadPageAsync(after);
        }
        finally
        {
            Interlocked.Decrement(ref _activePages);
        }
    }

    /// <summary>
    /// Merges two ordered slices into one page, without duplicates. A slice is complete only through its
    /// <see cref="KeySlice.End"/>, so the page stops at the smaller of the two ends. A full page stops earlier.
    /// <c>Next</c> is the key after which the next page begins; <see langword="null"/> if no keys follow.
    /// </summary>
    public static (string[] Keys, string? Next) Merge(KeySlice left, KeySlice right, int maxBytes = MaxPageBytes)
    {
        string?[] ends = [left.End, right.End];
        string? end = ends.OfType<string>().Min(KeyOrder.Instance); // an end of null is larger than every key
        var keys = new List<string>(Math.Min(left.Keys.Count + right.Keys.Count, MaxPageKeys));
        long bytes = 0;
        foreach (string key in left.Keys.Union(right.Keys).Order(KeyOrder.Instance))
        {
            if (end is not null && KeyOrder.Instance.Compare(key, end) > 0)
            {
                break;
            }

            bytes += BytesInPage(key);
            if (keys.Count > 0 && (bytes > maxBytes || keys.Count == MaxPageKeys))
            {
                return ([.. keys], keys[^1]);
            }

            keys.Add(key);
        }

        return ([.. keys], end);
    }

    /// <summary>
    /// Returns one page of the smallest keys after <paramref name="after"/>. The input is unordered and may have
    /// millions of keys, so this method keeps only one page in memory.
    /// </summary>
    public static async Task<KeySlice> SmallestAsync(IEnumerable<string> keys, string? after)
    {
        // The keys of the page so far. The largest one is at the head of the queue, and leaves when the page overflows.
        var smallest = new PriorityQueue<string, string>(LargestFirst);
        long bytes = 0;
        bool hasMore = false;
        int scannedKeys = 0;
        foreach (string key in keys)
        {
            scannedKeys++;
            if (scannedKeys % KeysPerYield == 0)
            {
                await Task.Yield();
            }

            if (after is not null && KeyOrder.Instance.Compare(key, after) <= 0)
            {
                continue;
            }

            // Once the page has overflowed, a key above its largest one belongs to a later page.
            if (hasMore && KeyOrder.Instance.Compare(key, smallest.Peek()) > 0)
            {
                continue;
            }

            smallest.Enqueue(key, key);
            bytes += BytesInPage(key);
            while (smallest.Count > 1 && (bytes > MaxPageBytes || smallest.Count > MaxPageKeys))
            {
                bytes -= BytesInPage(smallest.Dequeue());
                hasMore = true;
            }
        }

        string[] page = [.. smallest.UnorderedItems.Select(static item => item.Element).Order(KeyOrder.Instance)];
        return new KeySlice(page, hasMore ? page[^1] : null);
    }

    private static int BytesInPage(string key) => Encoding.UTF8.GetByteCount(key) + FramingBytes;

    private async Task<KeysResult> ReadPageAsync(string? after)
    {
        ReadSource source = roleManager.ReadSource;
        KeySlice replicated;
        if (source.IsFromStore)
        {
            replicated = await ScanStoreAsync(after, source.ReadClock(context.Clock));
        }
        else
        {
            replicated = await SmallestAsync(roleManager.LocalCache.Keys, after);
        }

        LocalKeysPage local = await context.Store.ScanLocalOnlyAsync(after, replicated.End, MaxPageBytes);
        var localOnly = new KeySlice(local.Keys, End: local.HasMore ? local.Keys[^1] : null);
        (string[] keys, string? next) = Merge(replicated, localOnly);
        return new KeysResult(keys, next);
    }

    // Leaves out the entries that have expired by primaryClock. It is null if this node cannot estimate that clock.
    private async Task<KeySlice> ScanStoreAsync(string? after, DateTimeOffset? primaryClock)
    {
        HeaderPage page = await context.Visible.ScanHeadersAsync(
            new HeaderScan(Prefix: "", after, MaxPageKeys, MaxPageBytes, primaryClock)
        );
        return new KeySlice([.. page.Headers.Select(static header => header.Key)], page.Next);
    }
}

/// <summary>An ordered part of a list of keys.</summary>
/// <param name="Keys">The keys.</param>
/// <param name="End">The list is complete through this key; <see langword="null"/> if no keys follow.</param>
internal sealed record KeySlice(IReadOnlyList<string> Keys, string? End);
