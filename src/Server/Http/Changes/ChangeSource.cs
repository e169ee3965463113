using Diststore.Core.Model;
using Diststore.Core.Model.Entries;

namespace Diststore.Server.Http.Changes;

/// <summary>Reads the pages for one stream of changes, and keeps the position that the stream has reached.</summary>
internal sealed class ChangeSource(
    IDiststore diststore,
    ChangeFeed feed,
    ChangeWatcher watcher,
    ResumeToken since,
    CancellationToken cancellationToken
)
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// The resume token of the last change that was sent, or of the later position through which the log had no change
    /// for this stream.
    /// </summary>
    public ResumeToken Position { get; private set; } = since;

    /// <summary>Advances the position to a change. Returns false if the change is not newer.</summary>
    public bool TryAdvance(ResumeToken change)
    {
        if (change.Position <= Position.Position)
        {
            return false;
        }

        Position = change;
        return true;
    }

    /// <summary>
    /// Releases the last page and reads the next one. Waits up to <paramref name="wait"/> for a change. Returns
    /// <see langword="null"/> if the store has not responded within <paramref name="timeout"/>.
    /// </summary>
    public async ValueTask<FeedPage?> ReadAsync(TimeSpan wait, TimeSpan timeout)
    {
        feed.Release(watcher);
        try
        {
            FeedPage? page = await feed.ReadAsync(watcher, Position, wait, timeout, cancellationToken);
            if (page is not null)
            {
                watcher.HasReachedEndOfLog = ReachesEndOfLog(page.Result);
            }

            return page;
        }
        catch (OperationCanceledException)
        {
            var stopped = new ChangesResult(ChangesOutcome.Unavailable, Entries: [], Node: "", "the stream has ended");
            return new FeedPage(new FeedPoint(Position, watcher.Filter), stopped, readAt: 0);
        }
    }

    /// <summary>Releases the last page.</summary>
    public void Release() => feed.Release(watcher);

    /// <summary>
    /// Returns the primary's applied position, at which a stream that is not live ends. If no primary responds, returns
    /// the maximum position; the stream then ends when a read finds no further change.
    /// </summary>
    public async ValueTask<LogPosition> GetEndAsync()
    {
        // Every listing of keys reports the primary's applied position, so a listing of one key is enough.
        ListResult listing = await diststore.ListAsync(
            new ListQuery(Prefix: "", After: null, Limit: 1),
            cancellationToken
        );
        return listing.IsAvailable ? listing.Position : new LogPosition(long.MaxValue, long.MaxValue);
    }

    /// <summary>Waits before a retry, or until the stream ends.</summary>
    public async Task PauseAsync(TimeProvider time) =>
        await Task.Delay(RetryPause, time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    // ReadAt is the applied position at the time of the read. Through is the position up to which the read scanned.
    private static bool ReachesEndOfLog(ChangesResult result) =>
        result.Outcome == ChangesOutcome.Page && result.ReadAt != LogPosition.Zero && result.Through >= result.ReadAt;
}
