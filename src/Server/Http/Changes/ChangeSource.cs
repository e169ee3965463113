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
    /// <summary>
    /// The position after which the next read begins. Normally this is the position of the last change that was sent.
    /// The position is later if the log was scanned further without a change for this stream.
    /// </summary>
    public ResumeToken Position { get; private set; } = since;

    /// <summary>
    /// Moves <see cref="Position"/> forward to <paramref name="next"/>. Returns false if <paramref name="next"/> is not
    /// later than <see cref="Position"/>.
    /// </summary>
    public bool TryAdvance(ResumeToken next)
    {
        if (next.Position <= Position.Position)
        {
            return false;
        }

        Position = next;
        return true;
    }

    /// <summary>
    /// Releases the page of the previous read, and reads the next page. Waits up to <paramref name="wait"/> for a
    /// change. Returns <see langword="null"/> if the read has not completed within <paramref name="timeout"/>.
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

            // This page never enters the cache, so nothing uses its timestamp.
            return new FeedPage(new FeedPoint(Position, watcher.Filter), stopped, readStartedAt: 0);
        }
    }

    /// <summary>Releases the page of the previous read.</summary>
    public void Release() => feed.Release(watcher);

    /// <summary>
    /// Returns the position at which a stream with <c>live=false</c> ends: the primary's applied position. If no
    /// primary responds, returns the maximum position; the stream then ends when a read finds no further change.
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

    // result.ReadAt is the applied position at the time of the read. result.Through is the position up to which the
    // read scanned.
    private static bool ReachesEndOfLog(ChangesResult result) =>
        result.Outcome == ChangesOutcome.Page && result.ReadAt != LogPosition.Zero && result.Through >= result.ReadAt;
}
