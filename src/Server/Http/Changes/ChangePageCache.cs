using Diststore.Core.Model.Entries;
using Diststore.Server.Settings;

namespace Diststore.Server.Http.Changes;

/// <summary>
/// Shares pages of changes between streams and limits their memory. A stream <i>holds</i> a page while sending the page
/// to its client. A page without holders is <i>retained</i> for a short time, for streams that are slightly behind. If
/// no memory is left, a read waits in a queue. Meanwhile the cache <i>evicts</i> (ends) the streams that have held a
/// page for the longest time.
/// </summary>
internal sealed class ChangePageCache(ServerOptions options, TimeProvider time, CancellationToken stopping)
{
    /// <summary>
    /// The memory that is reserved before a read: the usual maximum of <see cref="FeedPage.Bytes"/>. A full page has
    /// <see cref="ChangesQuery.MaxBytes"/> of entries, and also their Base64 text in two formats. Together these take
    /// almost four times the size of the entries.
    /// </summary>
    public const long BytesPerRead = 4L * ChangesQuery.MaxBytes;

    // The time for which a page stays in the cache after its last holder has released it.
    private static readonly TimeSpan RetentionTime = TimeSpan.FromSeconds(1);

    // A page that is older than this is not given to further streams, because its keys may have changed again.
    private static readonly TimeSpan MaxPageAge = TimeSpan.FromSeconds(10);

    private readonly Lock _gate = new(); // guards all fields below
    private readonly Dictionary<FeedPoint, FeedPage> _pages = []; // the newest page for each position and filter
    private readonly LinkedList<FeedPage> _retained = new(); // released pages, oldest first
    private readonly LinkedList<ChangeWatcher> _holders = new(); // streams that hold a page, by ascending HeldSince
    private readonly LinkedList<WaitingRead> _waitingReads = new(); // reads that wait for memory, oldest first
    private LogPosition _highestPosition;
    private long _usedBytes; // of all pages, and of the reservations of running reads

    /// <summary>The memory of all pages and running reads, in bytes.</summary>
    public long Bytes
    {
        get
        {
            lock (_gate)
            {
                return _usedBytes;
            }
        }
    }

    /// <summary>The highest log position that a read has returned.</summary>
    public LogPosition HighestPosition
    {
        get
        {
            lock (_gate)
            {
                return _highestPosition;
            }
        }
    }

    private TimeSpan EvictionInterval => options.ChangeHoldGrace / 2;

    /// <summary>Returns the cached page for a position and holds it for the watcher; null if there is none.</summary>
    public FeedPage? TryHold(ChangeWatcher watcher, ResumeToken since)
    {
        lock (_gate)
        {
            DropExpired();
            if (
                !_pages.TryGetValue(new FeedPoint(since, watcher.Filter), out FeedPage? page)
                || time.GetElapsedTime(page.ReadStartedAt) >= MaxPageAge
            )
            {
                return null;
            }

            Hold(watcher, page);
            return page;
        }
    }

    /// <summary>
    /// Adds a page, and holds it for its watchers. The page's memory replaces the <paramref name="reservedBytes"/> of
    /// its read. Returns false if the page does not fit; the caller must then release the reservation.
    /// </summary>
    public bool TryAdd(FeedPage page, long reservedBytes, IEnumerable<ChangeWatcher> watchers)
    {
        lock (_gate)
        {
            if (page.Bytes <= reservedBytes)
            {
                _usedBytes -= reservedBytes - page.Bytes;
            }
            else if (!TryReserve(page.Bytes, replacedBytes: reservedBytes))
            {
                return false;
            }

            RaiseHighestPosition(page.Result.Last);
            RaiseHighestPosition(page.Result.ReadAt);

            // A page without changes takes no memory, so the cache need not track it.
            if (page.Bytes > 0)
            {
                StoreAndHold(page, watchers);
            }

            GrantMemoryToWaitingReads();
            return true;
        }
    }

    /// <summary>Releases memory that was reserved for a read.</summary>
    public void Release(long reservedBytes)
    {
        lock (_gate)
        {
            _usedBytes -= reservedBytes;
            GrantMemoryToWaitingReads();
        }
    }

    /// <summary>Releases the watcher's page, if it holds one.</summary>
    public void Release(ChangeWatcher watcher)
    {
        lock (_gate)
        {
            if (watcher.Page is not { } page)
            {
                return;
            }

            watcher.Page = null;
            _holders.Remove(watcher.HolderListNode);
            if (!watcher.IsEvicted)
            {
                // For an evicted watcher, EvictSlowest has decremented ActiveHolders already.
                page.ActiveHolders--;
            }

            page.Holders--;
            if (page.Holders == 0)
            {
                RetainOrFree(page);
                GrantMemoryToWaitingReads();
            }
        }
    }

    /// <summary>
    /// Reserves memory for a read. If none is left, waits and evicts slow streams. Returns false after
    /// <see cref="ServerOptions.ChangeMemoryTimeout"/>, or if the process is stopping.
    /// </summary>
    public async Task<bool> AcquireAsync(long bytes)
    {
        LinkedListNode<WaitingRead> waiting;
        lock (_gate)
        {
            if (_waitingReads.Count == 0 && TryReserve(bytes))
            {
                return true;
            }

            var granted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            waiting = _waitingReads.AddLast(new WaitingRead(bytes, granted));
        }

        long started = time.GetTimestamp();
        while (true)
        {
            try
            {
                EvictSlowest();
                await waiting.Value.Granted.Task.WaitAsync(EvictionInterval, time, stopping);
                return true;
            }
            catch (Exception exception) when (exception is TimeoutException or OperationCanceledException)
            {
                lock (_gate)
                {
                    // GrantMemoryToWaitingReads may have granted the memory just now. It has then removed this read
                    // from _waitingReads.
                    if (waiting.List is null)
                    {
                        return true;
                    }

                    if (stopping.IsCancellationRequested || time.GetElapsedTime(started) >= options.ChangeMemoryTimeout)
                    {
                        _waitingReads.Remove(waiting);
                        return false;
                    }
                }
            }
        }
    }

    private void RaiseHighestPosition(LogPosition position)
    {
        if (position > _highestPosition)
        {
            _highestPosition = position;
        }
    }

    private void StoreAndHold(FeedPage page, IEnumerable<ChangeWatcher> watchers)
    {
        // Only a page that advances the position goes into _pages. After any other page, a stream would ask for the
        // same position, and get the same cached page again and again.
        if (page.AdvancesPosition)
        {
            _pages[page.From] = page;
        }

        foreach (ChangeWatcher watcher in watchers)
        {
            Hold(watcher, page);
        }

        if (page.Holders == 0)
        {
            RetainOrFree(page);
        }
    }

    private void Hold(ChangeWatcher watcher, FeedPage page)
    {
        bool isRetained = page.Holders == 0 && page.RetainedListNode.List is not null;
        if (isRetained)
        {
            _retained.Remove(page.RetainedListNode);
        }

        page.Holders++;
        page.ActiveHolders++;
        watcher.Page = page;
        watcher.HeldSince = time.GetTimestamp();
        _holders.AddLast(watcher.HolderListNode);
    }

    // Handles a page that has no holders. If the page is still in _pages, where other streams can find it, retains the
    // page for RetentionTime. Otherwise frees the page's memory at once.
    private void RetainOrFree(FeedPage page)
    {
        page.ReleasedAt = time.GetTimestamp();
        if (_pages.GetValueOrDefault(page.From) == page)
        {
            if (_retained.Count == 0)
            {
                _ = DropExpiredLaterAsync();
            }

            _retained.AddLast(page.RetainedListNode);
        }
        else
        {
            _usedBytes -= page.Bytes;
        }
    }

    // TryHold drops expired pages whenever a stream reads. This loop drops those that remain after the last stream has
    // ended.
    private async Task DropExpiredLaterAsync()
    {
        bool hasPages = true;
        while (hasPages && !stopping.IsCancellationRequested)
        {
            await Task.Delay(RetentionTime, time, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            lock (_gate)
            {
                DropExpired();
                GrantMemoryToWaitingReads();
                hasPages = _retained.Count > 0;
            }
        }
    }

    private void DropExpired()
    {
        while (_retained.First is { } oldest && time.GetElapsedTime(oldest.Value.ReleasedAt) >= RetentionTime)
        {
            Drop(oldest);
        }
    }

    private void Drop(LinkedListNode<FeedPage> node)
    {
        _retained.Remove(node);
        _usedBytes -= node.Value.Bytes;
        if (_pages.GetValueOrDefault(node.Value.From) == node.Value)
        {
            _pages.Remove(node.Value.From);
        }
    }

    // Replaces an earlier reservation of "replacedBytes" by one of "bytes". Drops retained pages to make room. If no
    // other memory is in use, the reservation may exceed MaxWatchedBytes, so that even a page above that limit can be
    // sent.
    private bool TryReserve(long bytes, long replacedBytes = 0)
    {
        while (_usedBytes + bytes - replacedBytes > options.MaxWatchedBytes && _retained.First is { } oldest)
        {
            Drop(oldest);
        }

        bool isAlone = _usedBytes <= replacedBytes;
        if (!isAlone && _usedBytes + bytes - replacedBytes > options.MaxWatchedBytes)
        {
            return false;
        }

        _usedBytes += bytes - replacedBytes;
        return true;
    }

    private void GrantMemoryToWaitingReads()
    {
        while (_waitingReads.First is { } first && TryReserve(first.Value.Bytes))
        {
            _waitingReads.Remove(first);
            first.Value.Granted.SetResult();
        }
    }

    // Ends streams that have held a page for ChangeHoldGrace or longer, beginning with the one that has held its page
    // longest. A page will be freed once all its holders are ended. Stops when such pages have enough bytes for the
    // first waiting read. Their memory becomes free only later, when the ended streams release their pages.
    private void EvictSlowest()
    {
        lock (_gate)
        {
            var pagesToBeFreed = new HashSet<FeedPage>();
            long neededBytes = _waitingReads.First?.Value.Bytes ?? 0;
            for (LinkedListNode<ChangeWatcher>? node = _holders.First; node is not null; node = node.Next)
            {
                ChangeWatcher watcher = node.Value;
                FeedPage page = watcher.Page!;
                if (
                    time.GetElapsedTime(watcher.HeldSince) < options.ChangeHoldGrace
                    || pagesToBeFreed.Sum(static freed => freed.Bytes) >= neededBytes
                )
                {
                    break;
                }

                if (!watcher.IsEvicted)
                {
                    watcher.Evict();
                    page.ActiveHolders--;
                }

                if (page.ActiveHolders == 0)
                {
                    pagesToBeFreed.Add(page);
                }
            }
        }
    }

    private readonly record struct WaitingRead(long Bytes, TaskCompletionSource Granted);
}
