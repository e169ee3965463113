using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Settings;

namespace Diststore.Server.Http.Changes;

/// <summary>
/// Reads changes for all streams of this process. Streams at the same position share one read and its page. A stream
/// holds a page only while it sends it. The <see cref="ChangePageCache"/> limits the memory of all pages.
/// </summary>
internal sealed class ChangeFeed(
    IDiststore diststore,
    ServerOptions options,
    TimeProvider time,
    CancellationToken stopping
)
{
    private static readonly ChangesResult Busy = new(
        ChangesOutcome.Busy,
        Entries: [],
        Node: "",
        "slow clients hold all memory that this process has for changes; try again later"
    );

    private readonly ChangePageCache _pageCache = new(options, time, stopping);
    private readonly Lock _gate = new(); // acquired before the cache's lock
    private readonly Dictionary<ReadKey, SharedRead> _reads = []; // guarded by _gate

    /// <summary>The memory of all pages, in bytes.</summary>
    public long Bytes => _pageCache.Bytes;

    /// <summary>
    /// Reads changes after a position and waits up to <paramref name="wait"/> for the first one. Returns
    /// <see langword="null"/> if the store has not responded within <paramref name="timeout"/>.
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
        var key = new ReadKey(new FeedPoint(since, watcher.Filter), isLongPoll);
        for (bool isRetry = false; ; isRetry = true)
        {
            SharedRead? read;
            bool isNew = false;
            lock (_gate)
            {
                if (_pageCache.TryHold(watcher, since) is { } cached)
                {
                    return cached;
                }

                if (!_reads.TryGetValue(key, out read))
                {
                    isNew = true;
                    read = new SharedRead();
                    _reads[key] = read;
                }

                read.Watchers.Add(watcher);
            }

            if (isNew)
            {
                _ = RunAsync(read, key, isLongPoll ? wait : TimeSpan.Zero, watcher.HasSeenAll);
            }

            FeedPage? page = await JoinAsync(read, watcher, timeout, cancellationToken);

            // A read that another stream started before this call can have missed a change. If it found nothing, read
            // once more.
            bool isEmpty = page is not null && page.Result.IsEmptyPage;
            bool mayBeOutdated = !isNew && !isLongPoll && !isRetry;
            bool mustReadAgain = isEmpty && mayBeOutdated;
            if (!mustReadAgain)
            {
                return page;
            }
        }
    }

    /// <summary>Releases the watcher's page, if it holds one.</summary>
    public void Release(ChangeWatcher watcher) => _pageCache.Release(watcher);

    private async ValueTask<FeedPage?> JoinAsync(
        SharedRead read,
        ChangeWatcher watcher,
        TimeSpan timeout,
        CancellationToken cancellationToken
    )
    {
        bool isDone = false;
        try
        {
            FeedPage page = await read.Done.Task.WaitAsync(timeout, time, cancellationToken);
            isDone = true;
            return page;
        }
        catch (TimeoutException) when (!read.Done.Task.IsFaulted)
        {
            return null;
        }
        finally
        {
            if (!isDone)
            {
                Leave(read, watcher);
            }
        }
    }

    // The page may have arrived just now, so release it too.
    private void Leave(SharedRead read, ChangeWatcher watcher)
    {
        lock (_gate)
        {
            read.Watchers.Remove(watcher);
        }

        Release(watcher);
    }

    private async Task RunAsync(SharedRead read, ReadKey key, TimeSpan wait, bool hasSeenAll)
    {
        FeedPoint from = key.From;
        bool isLongPoll = key.IsLongPoll;
        long reserved = 0;
        try
        {
            // A long poll at the end of the log usually returns nothing, so it reserves no memory in advance. If a
            // filtered watcher has seen all changes, it is at the end, even if other watchers have read newer changes.
            bool isFilteredAndCurrent = hasSeenAll && from.Filter.Text is not null;
            bool isBehind = from.Since.Position < _pageCache.Head && !isFilteredAndCurrent;
            bool expectsChanges = !isLongPoll || isBehind;
            long neededBytes = expectsChanges ? ChangePageCache.ReadBytes : 0;
            while (true)
            {
                if (neededBytes > 0 && !await _pageCache.AcquireAsync(neededBytes))
                {
                    TryComplete(read, key, new FeedPage(from, Busy, time.GetTimestamp()), reserved: 0);
                    return;
                }

                reserved = neededBytes;
                if (EndIfAbandoned(read, key, reserved))
                {
                    reserved = 0;
                    return;
                }

                // A read must not wait for changes while it holds memory.
                var query = new ChangesQuery(from.Since, neededBytes > 0 ? TimeSpan.Zero : wait, from.Filter);
                long readAt = time.GetTimestamp();
                ChangesResult result = await diststore.ReadChangesAsync(query, stopping);
                var page = new FeedPage(from, result, readAt);

                // If there is no change yet, a long poll reads again and waits, without reserved memory. If it returned
                // now, all streams at this position would read in a busy loop.
                bool mustWait = isLongPoll && neededBytes > 0 && result.IsEmptyPage && !page.AdvancesPosition;
                if (!mustWait && TryComplete(read, key, page, reserved))
                {
                    reserved = 0;
                    return;
                }

                // The read has to wait for a change, or its page needs more memory. In both cases it is repeated.
                _pageCache.Release(reserved);
                reserved = 0;
                neededBytes = mustWait ? 0 : Math.Max(ChangePageCache.ReadBytes, page.Bytes);
            }
        }
        catch (Exception exception)
        {
            Fail(read, key, exception, reserved);
        }
    }

    // If no watcher is left, ends the read, releases its memory and returns true.
    private bool EndIfAbandoned(SharedRead read, ReadKey key, long reserved)
    {
        lock (_gate)
        {
            if (read.Watchers.Count > 0)
            {
                return false;
            }

            _reads.Remove(key);
        }

        _pageCache.Release(reserved);
        read.Done.SetCanceled(CancellationToken.None);
        return true;
    }

    // Returns false if the page does not fit. Ends the read under the same lock, so that every watcher gets the page.
    private bool TryComplete(SharedRead read, ReadKey key, FeedPage page, long reserved)
    {
        lock (_gate)
        {
            if (!_pageCache.TryAdd(page, reserved, read.Watchers))
            {
                return false;
            }

            _reads.Remove(key);
        }

        read.Done.SetResult(page);
        return true;
    }

    private void Fail(SharedRead read, ReadKey key, Exception exception, long reserved)
    {
        lock (_gate)
        {
            _reads.Remove(key);
        }

        _pageCache.Release(reserved);
        read.Done.SetException(exception);

        // Marks the exception as observed, because no watcher may be left.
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
