using System.Text;
using Diststore.Core.Caching;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>Lists the keys that this node holds, replicated and local-only ones. Thread-safe.</summary>
/// <remarks>Pages are ordered and of limited size. Each shows what the node holds at that time.</remarks>
internal sealed class NodeKeys(NodeContext context, RoleManager roleManager, LocalCache copies)
{
    /// <summary>Bytes of one page: its keys in UTF-8, and the framing of each.</summary>
    public const int MaxPageBytes = 1 << 20;

    /// <summary>Keys of one page.</summary>
    public const int MaxPageKeys = 1 << 15;

    /// <summary>Pages that are built at the same time. Further requests get <see cref="KeysOutcome.Busy"/>.</summary>
    public const int MaxConcurrent = 8;

    // Bytes that a message adds to each key.
    private const int FramingBytes = 8;

    // Keys that are scanned, in about 0.1 ms, before other work can run on this scheduler.
    private const int KeysPerYield = 1024;

    private static readonly Comparer<string> LargestFirst = Comparer<string>.Create(
        static (x, y) => KeyOrder.Instance.Compare(y, x)
    );

    private int _activePages; // any thread

    /// <summary>Returns the first keys, or those after <paramref name="after"/>.</summary>
    public async Task<KeysResult> ReadAsync(string? after)
    {
        try
        {
            return Interlocked.Increment(ref _activePages) <= MaxConcurrent
                ? await ReadPageAsync(after)
                : new KeysResult(
                    KeysOutcome.Busy,
                    [],
                    null,
                    context.Settings.Name,
                    $"this node is already building {MaxConcurrent} pages of keys"
                );
        }
        finally
        {
            Interlocked.Decrement(ref _activePages);
        }
    }

    /// <summary>
    /// Merges two ordered slices and removes duplicates. The page ends where the first slice ends, because the other
    /// one may be incomplete after that point. It also ends when it is full.
    /// </summary>
    public static (string[] Keys, string? Next) Merge(KeySlice left, KeySlice right, int maxBytes = MaxPageBytes)
    {
        string? end =
            left.End is null ? right.End
            : right.End is null || KeyOrder.Instance.Compare(left.End, right.End) <= 0 ? left.End
            : right.End;
        var keys = new List<string>(Math.Min(left.Keys.Count + right.Keys.Count, MaxPageKeys));
        long bytes = 0;
        for (int l = 0, r = 0; l < left.Keys.Count || r < right.Keys.Count; )
        {
            int order =
                l == left.Keys.Count ? 1
                : r == right.Keys.Count ? -1
                : KeyOrder.Instance.Compare(left.Keys[l], right.Keys[r]);
            string key = order <= 0 ? left.Keys[l] : right.Keys[r];
            l += order <= 0 ? 1 : 0;
            r += order >= 0 ? 1 : 0;
            if (end is not null && KeyOrder.Instance.Compare(key, end) > 0)
            {
                break;
            }

            bytes += Cost(key);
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
        var smallest = new PriorityQueue<string, string>(LargestFirst);
        long bytes = 0;
        bool more = false;
        int seen = 0;
        foreach (string key in keys)
        {
            if (++seen % KeysPerYield == 0)
            {
                await Task.Yield();
            }

            // After the first key that did not fit, larger keys belong to the next page.
            if (
                (after is not null && KeyOrder.Instance.Compare(key, after) <= 0)
                || (more && KeyOrder.Instance.Compare(key, smallest.Peek()) > 0)
            )
            {
                continue;
            }

            smallest.Enqueue(key, key);
            bytes += Cost(key);
            while (smallest.Count > 1 && (bytes > MaxPageBytes || smallest.Count > MaxPageKeys))
            {
                bytes -= Cost(smallest.Dequeue());
                more = true;
            }
        }

        string[] page = [.. smallest.UnorderedItems.Select(static item => item.Element).Order(KeyOrder.Instance)];
        return new KeySlice(page, more ? page[^1] : null);
    }

    private static int Cost(string key) => Encoding.UTF8.GetByteCount(key) + FramingBytes;

    private async Task<KeysResult> ReadPageAsync(string? after)
    {
        ReadSource source = roleManager.ReadSource;
        KeySlice replicated = source.IsFromStore
            ? await StoredAsync(after, source.PrimaryNow(context.Time))
            : await SmallestAsync(copies.Keys, after);
        LocalKeysPage local = await context.Store.ScanLocalOnlyAsync(after, replicated.End, MaxPageBytes);
        (string[] keys, string? next) = Merge(
            replicated,
            new KeySlice(local.Keys, local.HasMore ? local.Keys[^1] : null)
        );
        return new KeysResult(KeysOutcome.Page, keys, next, context.Settings.Name);
    }

    private async Task<KeySlice> StoredAsync(string? after, DateTimeOffset? now)
    {
        HeadPage page = await context.Store.ScanHeadsAsync(new HeadScan("", after, MaxPageKeys, MaxPageBytes, now));
        return new KeySlice([.. page.Heads.Select(static head => head.Key)], page.Next);
    }
}

/// <summary>An ordered part of a list of keys.</summary>
/// <param name="Keys">The keys.</param>
/// <param name="End">The list is complete through this key; <see langword="null"/> if no keys follow.</param>
internal sealed record KeySlice(IReadOnlyList<string> Keys, string? End);
