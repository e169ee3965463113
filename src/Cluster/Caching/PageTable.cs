using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Caching;

/// <summary>
/// The cached pages of listings. If they exceed their limits, the page that was read longest ago goes.
/// <see cref="Find"/> is thread-safe, and callers must serialize all other calls.
/// </summary>
/// <param name="maxBytes">The limit for the keys and values of all pages.</param>
/// <param name="time">The clock.</param>
internal sealed class PageTable(long maxBytes, TimeProvider time)
{
    public const int MaxPages = 64;

    private volatile Page[] _pages = []; // replaced, and never changed

    /// <summary>Returns the page of a query without options, unless one of its keys may have expired.</summary>
    public ListResult? Find(ListQuery query)
    {
        foreach (Page page in _pages)
        {
            if (page.Query == query)
            {
                page.ReadAt = time.GetTimestamp();
                TimeSpan? timeToLive = page.Result.TimeToLive - time.GetElapsedTime(page.AddedAt);
                return timeToLive <= TimeSpan.Zero ? null : page.Result with { TimeToLive = timeToLive };
            }
        }

        return null;
    }

    public bool TryAdd(ListQuery query, ListResult result)
    {
        long bytes = result.Keys.Sum(static listed => (long)Entry.SizeOfKey(listed.Key) + (listed.Value?.Length ?? 0));
        if (bytes > maxBytes)
        {
            return false;
        }

        List<Page> pages = [.. _pages.Where(page => page.Query != query).OrderByDescending(static page => page.ReadAt)];
        pages.Insert(0, new Page(query, result, bytes, time.GetTimestamp()) { ReadAt = time.GetTimestamp() });
        while (pages.Count > MaxPages || pages.Sum(static page => page.Bytes) > maxBytes)
        {
            pages.RemoveAt(pages.Count - 1);
        }

        _pages = [.. pages];
        return true;
    }

    /// <summary>Removes the pages that have the key in their range, and were read before a sequence.</summary>
    public void DropOlderThan(string key, long sequence)
    {
        foreach (Page page in _pages)
        {
            if (page.Result.Position.Sequence < sequence && page.Query.Covers(key, page.Result))
            {
                _pages = [.. _pages.Except([page])];
            }
        }
    }

    public void Clear() => _pages = [];

    private sealed record Page(ListQuery Query, ListResult Result, long Bytes, long AddedAt)
    {
        public long ReadAt { get; set; } // a timestamp
    }
}
