using Diststore.Core.Model.Entries;
using Diststore.Server.Settings;

namespace Diststore.Server.Http.Changes;

/// <summary>
/// Shares pages of changes between streams and limits their memory. If no memory is left, a read waits in a queue.
/// Meanwhile the cache ends the streams that have held a page for the longest time.
/// </summary>
internal sealed class ChangePageCache(ServerOptions options, TimeProvider time, CancellationToken stopping)
{
    /// <summary>The usual maximum of <see cref="FeedPage.Bytes"/>, reserved before a read.</summary>
    public const long ReadBytes = 4L * ChangesQuery.MaxBytes;

    // Keeps a released page for streams that are slightly behind.
    private static readonly TimeSpan RetentionTime = TimeSpan.FromSeconds(1);

    // The changes of an older page may have been superseded.
    private static readonly TimeSpan MaxPageAge = TimeSpan.FromSeconds(10);

    private readonly Lock _gate = new(); // guards all fields below
    private readonly Dictionary<FeedPoint, FeedPage> _pages = []; // newest page for each position
    private readonly LinkedList<FeedPage> _retained = new(); // released pages, oldest first
    private readonly LinkedList<ChangeWatcher> _holders = new(); // streams that hold a page, longest first
    private readonly LinkedList<WaitingRead> _queue = new(); // reads that wait for memory
    private LogPosition _head;
    private long _bytes;

    /// <summary>The memory of all pages and running reads, in bytes.</summary>
    public long Bytes
    {
        get
        {
            lock (_gate)
            {
                return _bytes;
            }
        }
    }

    /// <summary>The highest log position that a read has returned.</summary>
    public LogPosition Head
    {
        get
        {
            lock (_gate)
            {
                return _head;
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
                || time.GetElapsedTime(page.ReadAt) >= MaxPageAge
            )
            {
                return null;
            }

            Hold(watcher, page);
            return page;
        }
    }

    /// <summary>
    /// Adds a page, for which <paramref name="reserved"/> bytes were reserved, and holds it for its watchers.
    /// Returns false if it does not fit. Then the reservation stays.
    /// </summary>
    public bool TryAdd(FeedPage page, long reserved, IEnumerable<ChangeWatcher> watchers)
    {
        lock (_gate)
        {
            if (page.Bytes <= reserved)
            {
                _bytes -= reserved - page.Bytes;
            }
            else if (!TryReserve(page.Bytes, replaced: reserved))
            {
                return false;
            }

            AdvanceHead(page.Result.Last);
            AdvanceHead(page.Result.ReadAt);
            if (page.Bytes > 0)
            {
                Store(page, watchers);
            }

            ServeQueue();
            return true;
        }
    }

    /// <summary>Releases memory that was reserved for a read.</summary>
    public void Release(long reserved)
    {
        lock (_gate)
        {
            _bytes -= reserved;
            ServeQueue();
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
            _holders.Remove(watcher.Node);
            if (!watcher.IsEvicted)
            {
                page.ActiveHolders--;
            }

            page.Holders--;
            if (page.Holders == 0)
            {
                Retain(page);
                ServeQueue();
            }
        }
    }

    /// <summary>Reserves memory. Returns false after a timeout.</summary>
    public async Task<bool> AcquireAsync(long bytes)
    {
        LinkedListNode<WaitingRead> waiting;
        lock (_gate)
        {
            if (_queue.Count == 0 && TryReserve(bytes))
            {
                return true;
            }

            var granted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            waiting = _queue.AddLast(new WaitingRead(bytes, granted));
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
                    // The read leaves the queue when it gets its memory, which may have happened just now.
                    if (waiting.List is null)
                    {
                        return true;
                    }

                    if (stopping.IsCancellationRequested || time.GetElapsedTime(started) >= options.ChangeMemoryTimeout)
                    {
                        _queue.Remove(waiting);
                        return false;
                    }
                }
            }
        }
    }

    private void AdvanceHead(LogPosition position)
    {
        if (position > _head)
        {
            _head = position;
        }
    }

    private void Store(FeedPage page, IEnumerable<ChangeWatcher> watchers)
    {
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
            Retain(page);
        }
    }

    private void Hold(ChangeWatcher watcher, FeedPage page)
    {
        bool isRetained = page.Holders == 0 && page.Node.List is not null;
        if (isRetained)
        {
            _retained.Remove(page.Node);
        }

        page.Holders++;
        page.ActiveHolders++;
        watcher.Page = page;
        watcher.HeldSince = time.GetTimestamp();
        _holders.AddLast(watcher.Node);
    }

    // Keeps a page without holders for a short time if other streams can find it. Otherwise frees its memory.
    private void Retain(FeedPage page)
    {
        page.ReleasedAt = time.GetTimestamp();
        if (_pages.GetValueOrDefault(page.From) == page)
        {
            if (_retained.Count == 0)
            {
                _ = DropExpiredLaterAsync();
            }

            _retained.AddLast(page.Node);
        }
        else
        {
            _bytes -= page.Bytes;
        }
    }

    // Streams drop expired pages when they read. Without this loop, the pages would stay after the last stream has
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
                ServeQueue();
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
        _bytes -= node.Value.Bytes;
        if (_pages.GetValueOrDefault(node.Value.From) == node.Value)
        {
            _pages.Remove(node.Value.From);
        }
    }

    // Reserves bytes, which replace an earlier reservation. A page that is larger than the limit fits if it is alone.
    private bool TryReserve(long bytes, long replaced = 0)
    {
        while (_bytes + bytes - replaced > options.MaxWatchedBytes && _retained.First is { } oldest)
        {
            Drop(oldest);
        }

        bool isAlone = _bytes <= replaced;
        if (!isAlone && _bytes + bytes - replaced > options.MaxWatchedBytes)
        {
            return false;
        }

        _bytes += bytes - replaced;
        return true;
    }

    private void ServeQueue()
    {
        while (_queue.First is { } first && TryReserve(first.Value.Bytes))
        {
            _queue.Remove(first);
            first.Value.Granted.SetResult();
        }
    }

    // Ends streams that have held a page too long, slowest first, until the first read in the queue will fit.
    private void EvictSlowest()
    {
        lock (_gate)
        {
            var freed = new HashSet<FeedPage>();
            long needed = _queue.First?.Value.Bytes ?? 0;
            for (LinkedListNode<ChangeWatcher>? node = _holders.First; node is not null; node = node.Next)
            {
                ChangeWatcher watcher = node.Value;
                FeedPage page = watcher.Page!;
                if (
                    time.GetElapsedTime(watcher.HeldSince) < options.ChangeHoldGrace
                    || freed.Sum(static page => page.Bytes) >= needed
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
                    freed.Add(page);
                }
            }
        }
    }

    private readonly record struct WaitingRead(long Bytes, TaskCompletionSource Granted);
}
