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
        [],
        "",
        "slow clients hold all memory that this process has for changes; try again later"
    );

    private readonly ChangePageCache _pageCache = new(options, time, stopping);
    private readonly Lock _gate = new(); // acquired before the cache's lock
    private readonly Dictionary<(FeedPoint From, bool IsLongPoll), SharedRead> _reads = []; // guarded by _gate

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
        var from = new FeedPoint(since, watcher.Filter);
        for (bool isRetry = false; ; isRetry = true)
        {
            SharedRead? read;
            bool isNew = false;
            lock (_gate)
            {
                if (_pageCache.TryHold(watcher, since) is { } kept)
                {
                    return kept;
                }

                if (!_reads.TryGetValue((from, isLongPoll), out read))
                {
                    isNew = true;
                    _reads[(from, isLongPoll)] = read = new SharedRead();
                }

                read.Watchers.Add(watcher);
            }

            if (isNew)
            {
                _ = RunAsync(read, from, isLongPoll ? wait : TimeSpan.Zero, watcher.HasSeenAll);
            }

            FeedPage? page = await JoinAsync(read, watcher, timeout, cancellationToken);

            // The shared read may have started before this call. If it found nothing, read again.
            if (isNew || isLongPoll || isRetry || page is not { Result.IsEmptyPage: true })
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

    private async Task RunAsync(SharedRead read, FeedPoint from, TimeSpan wait, bool hasSeenAll)
    {
        bool isLongPoll = wait > TimeSpan.Zero;
        long reserved = 0;
        try
        {
            // A long poll at the end of the log usually returns nothing, so it reserves no memory in advance. A newer
            // position of other watchers says nothing about a watcher of some keys that has seen all changes.
            bool isBehind = from.Since.Position < _pageCache.Head && !(hasSeenAll && from.Filter.Text is not null);
            long need = !isLongPoll || isBehind ? ChangePageCache.ReadBytes : 0;
            while (true)
            {
                if (need > 0 && !await _pageCache.AcquireAsync(need))
                {
                    TryComplete(read, (from, isLongPoll), new FeedPage(from, Busy, time.GetTimestamp()), 0);
                    return;
                }

                reserved = need;
                if (!HasWatchers(read, (from, isLongPoll), reserved))
                {
                    reserved = 0;
                    return;
                }

                long readAt = time.GetTimestamp();
                ChangesResult result = await diststore.ReadChangesAsync(
                    new ChangesQuery(from.Since, need > 0 ? TimeSpan.Zero : wait, from.Filter),
                    stopping
                );
                var page = new FeedPage(from, result, readAt);

                // No change follows, so wait for one without reserved memory. If the long poll returned at once, all
                // streams at this position would read in a busy loop.
                bool mustWait = isLongPoll && need > 0 && result.IsEmptyPage && !page.AdvancesPosition;
                if (!mustWait && TryComplete(read, (from, isLongPoll), page, reserved))
                {
                    reserved = 0;
                    return;
                }

                // Otherwise the page needs more memory. Read it again when that is available.
                _pageCache.Release(reserved);
                reserved = 0;
                need = mustWait ? 0 : Math.Max(ChangePageCache.ReadBytes, page.Bytes);
            }
        }
        catch (Exception exception)
        {
            Fail(read, (from, isLongPoll), exception, reserved);
        }
    }

    // Returns false if no watcher is left. Then the read has ended and its memory is released.
    private bool HasWatchers(SharedRead read, (FeedPoint, bool) key, long reserved)
    {
        lock (_gate)
        {
            if (read.Watchers.Count > 0)
            {
                return true;
            }

            _reads.Remove(key);
        }

        _pageCache.Release(reserved);
        read.Done.SetCanceled(CancellationToken.None);
        return false;
    }

    // Returns false if the page does not fit. Ends the read under the same lock, so that every watcher gets the page.
    private bool TryComplete(SharedRead read, (FeedPoint, bool) key, FeedPage page, long reserved)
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

    private void Fail(SharedRead read, (FeedPoint, bool) key, Exception exception, long reserved)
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

    private sealed class SharedRead
    {
        public TaskCompletionSource<FeedPage> Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public HashSet<ChangeWatcher> Watchers { get; } = [];
    }
}
