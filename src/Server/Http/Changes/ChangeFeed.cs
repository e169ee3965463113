using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Settings;

namespace Diststore.Server.Http.Changes;

/// <summary>
/// Reads changes for all streams of this process. A <i>stream</i> is one response of <c>GET /v1/changes</c>, and is
/// represented by a <see cref="ChangeWatcher"/>. Streams with the same position and filter share one read and the
/// resulting page. A stream holds a page only while sending the page to its client. The <see cref="ChangePageCache"/>
/// limits the memory of all pages.
/// </summary>
internal sealed class ChangeFeed(
    IDiststore diststore,
    ServerOptions options,
    TimeProvider time,
    CancellationToken stopping
)
{
    private static readonly ChangesResult BusyResult = new(
        ChangesOutcome.Busy,
        Entries: [],
        Node: "",
        "slow clients hold all memory that this process has for changes; try again later"
    );

    private readonly ChangePageCache _pageCache = new(options, time, stopping);
    private readonly Lock _gate = new(); // lock order: _gate first, then the lock inside _pageCache
    private readonly Dictionary<ReadKey, SharedRead> _reads = []; // guarded by _gate

    /// <summary>The memory of all pages, in bytes.</summary>
    public long Bytes => _pageCache.Bytes;

    /// <summary>
    /// Reads changes after a position and waits up to <paramref name="wait"/> for the first one. Returns
    /// <see langword="null"/> if the read has not completed within <paramref name="timeout"/>.
    /// <paramref name="watcher"/> holds the page until <see cref="Release"/>.
    /// </summary>
    public async ValueTask<FeedPage?> ReadAsync(
        ChangeWatcher watcher,
        ResumeToken since,
        TimeSpan wait,
        TimeSpan timeout,
        CancellationToken cancellationToken
    )
    {
        bool isLongPoll = wait > TimeSpan.Zero;
        var readKey = new ReadKey(new FeedPoint(since, watcher.Filter), isLongPoll);
        for (bool isRetry = false; ; isRetry = true)
        {
            SharedRead? read;
            bool startsRead = false;
            lock (_gate)
            {
                if (_pageCache.TryHold(watcher, since) is { } cached)
                {
                    return cached;
                }

                if (!_reads.TryGetValue(readKey, out read))
                {
                    startsRead = true;
                    read = new SharedRead();
                    _reads[readKey] = read;
                }

                read.Watchers.Add(watcher);
            }

            if (startsRead)
            {
                _ = RunSharedReadAsync(read, readKey, isLongPoll ? wait : TimeSpan.Zero, watcher.HasReachedEndOfLog);
            }

            FeedPage? page = await WaitForPageAsync(read, watcher, timeout, cancellationToken);

            // If this call joined a read that another stream had started, the shared read may have missed a change that
            // was committed just before this call. So if the page is empty, read once more.
            bool isEmpty = page is not null && page.Result.IsEmptyPage;
            bool mayBeOutdated = !startsRead && !isLongPoll && !isRetry;
            bool mustReadAgain = isEmpty && mayBeOutdated;
            if (!mustReadAgain)
            {
                return page;
            }
        }
    }

    /// <summary>Releases the watcher's page, if it holds one.</summary>
    public void Release(ChangeWatcher watcher) => _pageCache.Release(watcher);

    private async ValueTask<FeedPage?> WaitForPageAsync(
        SharedRead read,
        ChangeWatcher watcher,
        TimeSpan timeout,
        CancellationToken cancellationToken
    )
    {
        bool hasPage = false;
        try
        {
            FeedPage page = await read.Done.Task.WaitAsync(timeout, time, cancellationToken);
            hasPage = true;
            return page;
        }
        // Only the timeout of WaitAsync gives null. If the read itself has thrown a TimeoutException, the exception is
        // passed on.
        catch (TimeoutException) when (!read.Done.Task.IsFaulted)
        {
            return null;
        }
        finally
        {
            if (!hasPage)
            {
                Leave(read, watcher);
            }
        }
    }

    // Takes a watcher out of a read after a timeout or a cancellation. The read may have completed just now and given
    // the watcher its page, so release that page too.
    private void Leave(SharedRead read, ChangeWatcher watcher)
    {
        lock (_gate)
        {
            read.Watchers.Remove(watcher);
        }

        Release(watcher);
    }

    // Reserves memory, reads one page, and completes the read for all its watchers. hasReachedEndOfLog is
    // ChangeWatcher.HasReachedEndOfLog of the watcher that started the read.
    private async Task RunSharedReadAsync(SharedRead read, ReadKey readKey, TimeSpan wait, bool hasReachedEndOfLog)
    {
        FeedPoint from = readKey.From;
        bool isLongPoll = readKey.IsLongPoll;
        long reservedBytes = 0;
        try
        {
            // Memory is reserved in advance only if the read will probably return changes. A long poll usually returns
            // none, unless its stream is behind. A stream is behind if some other read has returned a later position
            // than the stream's. But a filtered stream whose last read reached the end of the log does not count as
            // behind, because the later changes probably do not match its filter.
            bool isFilteredAndCurrent = hasReachedEndOfLog && from.Filter.Text is not null;
            bool isBehind = from.Since.Position < _pageCache.HighestPosition && !isFilteredAndCurrent;
            bool expectsChanges = !isLongPoll || isBehind;
            long neededBytes = expectsChanges ? ChangePageCache.BytesPerRead : 0;
            while (true)
            {
                if (neededBytes > 0 && !await _pageCache.AcquireAsync(neededBytes))
                {
                    TryComplete(read, readKey, new FeedPage(from, BusyResult, time.GetTimestamp()), reservedBytes: 0);
                    return;
                }

                reservedBytes = neededBytes;
                if (EndIfAbandoned(read, readKey, reservedBytes))
                {
                    reservedBytes = 0;
                    return;
                }

                // A read with reserved memory does not wait for changes. Otherwise idle streams would use up the
                // memory.
                var query = new ChangesQuery(from.Since, neededBytes > 0 ? TimeSpan.Zero : wait, from.Filter);
                long readStartedAt = time.GetTimestamp();
                ChangesResult result = await diststore.ReadChangesAsync(query, stopping);
                var page = new FeedPage(from, result, readStartedAt);

                // If a long poll had reserved memory, the query above did not wait. If that query found nothing, the
                // next round repeats it as a waiting query without reserved memory. Returning the empty page instead
                // would make all streams at this position read in a busy loop.
                bool mustWait = isLongPoll && neededBytes > 0 && result.IsEmptyPage && !page.AdvancesPosition;
                if (!mustWait && TryComplete(read, readKey, page, reservedBytes))
                {
                    reservedBytes = 0;
                    return;
                }

                // The read has to wait for a change, or its page needs more memory. In both cases it is repeated.
                _pageCache.Release(reservedBytes);
                reservedBytes = 0;
                neededBytes = mustWait ? 0 : Math.Max(ChangePageCache.BytesPerRead, page.Bytes);
            }
        }
        catch (Exception exception)
        {
            Fail(read, readKey, exception, reservedBytes);
        }
    }

    // If no watcher is left, ends the read, releases its memory and returns true.
    private bool EndIfAbandoned(SharedRead read, ReadKey readKey, long reservedBytes)
    {
        lock (_gate)
        {
            if (read.Watchers.Count > 0)
            {
                return false;
            }

            _reads.Remove(readKey);
        }

        _pageCache.Release(reservedBytes);
        read.Done.SetCanceled(CancellationToken.None);
        return true;
    }

    // Gives the page to all watchers of the read, and ends the read. Returns false if the page does not fit into the
    // cache's memory. TryAdd and the removal from _reads happen under one lock. Otherwise a watcher could join the read
    // after TryAdd, and use the page although the cache does not count that watcher as a holder.
    private bool TryComplete(SharedRead read, ReadKey readKey, FeedPage page, long reservedBytes)
    {
        lock (_gate)
        {
            if (!_pageCache.TryAdd(page, reservedBytes, read.Watchers))
            {
                return false;
            }

            _reads.Remove(readKey);
        }

        read.Done.SetResult(page);
        return true;
    }

    private void Fail(SharedRead read, ReadKey readKey, Exception exception, long reservedBytes)
    {
        lock (_gate)
        {
            _reads.Remove(readKey);
        }

        _pageCache.Release(reservedBytes);
        read.Done.SetException(exception);

        // Marks the exception as observed, because all watchers may have left the read.
        _ = read.Done.Task.Exception;
    }

    /// <summary>Identifies the reads that streams can share.</summary>
    private readonly record struct ReadKey(FeedPoint From, bool IsLongPoll);

    private sealed class SharedRead
    {
        public TaskCompletionSource<FeedPage> Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public HashSet<ChangeWatcher> Watchers { get; } = [];
    }
}
