using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Replication.Primary;

namespace Diststore.Core.Replication.ChangeFeed;

/// <summary>Serves the change feed on the primary. Node scheduler only.</summary>
/// <remarks>
/// There may be many watchers, with different positions and filters; <see cref="ChangeReader"/> lets them share reads.
/// A scan without matches does not end a request that may still wait. The next scan continues where it ended.
/// </remarks>
internal sealed class WatchHandler(NodeContext context, PrimaryRole primary)
{
    /// <summary>
    /// The pause after a scan that found nothing. All watchers that wait for it scan again together. Their cost
    /// therefore depends on time, and not on the number of batches.
    /// </summary>
    public static readonly TimeSpan ScanPause = TimeSpan.FromMilliseconds(50);

    private readonly ChangeReader _reads = new(context);
    private readonly AsyncCondition _change = new();
    private Task _pause = Task.CompletedTask; // the current pause

    /// <summary>
    /// Returns applied changes after a position, each key's latest, that match the filter. Committed changes are never
    /// rolled back, so the primary need not be verified.
    /// </summary>
    public async Task<WatchReply> WatchAsync(ChangesQuery query)
    {
        LogPosition historyBound = query.Since.HistoryBound;
        if (!primary.IsReady || (historyBound.Epoch > primary.View.Epoch && !await primary.IsStoredAsync()))
        {
            return NotPrimary();
        }

        if (historyBound.Epoch > primary.View.Epoch)
        {
            // No primary had that epoch. The token belongs to a lost history or to another cluster.
            return Gone;
        }

        TimeSpan wait = query.Wait < ChangesQuery.MaxWait ? query.Wait : ChangesQuery.MaxWait;
        long started = context.Time.GetTimestamp();
        ResumeToken token = query.Since; // everything up to here was scanned without a match
        while (true)
        {
            WatchReply reply = await ScanAsync(token, query.Filter, GetRemaining);
            if (reply.IsBusy && token != query.Since)
            {
                return Page(EmptyPage(token));
            }

            if (reply.Page is not { IsEmptyPage: true } page || GetRemaining() <= TimeSpan.Zero)
            {
                return reply;
            }

            token = page.TokenAt(page.Through);
            if (token.Position.Sequence >= page.ReadAt.Sequence)
            {
                await PauseAsync();
            }
        }

        TimeSpan GetRemaining() => wait - context.Time.GetElapsedTime(started);
    }

    /// <summary>Waits until more is applied or the role ends. Returns false after the timeout.</summary>
    public Task<bool> WaitForChangeAsync(TimeSpan wait) => _change.WaitAsync(wait, context.Time, context.Stopping);

    /// <summary>Wakes all waiting requests, because more is applied or the role has ended.</summary>
    public void Wake() => _change.NotifyAll();

    private static WatchReply Gone => new(null, true, null);

    private async Task<WatchReply> ScanAsync(ResumeToken since, ChangeFilter filter, Func<TimeSpan> getRemaining)
    {
        while (
            !primary.HasEnded
            && context.Store.State.Applied.Sequence <= since.Position.Sequence
            && await WaitForChangeAsync(getRemaining())
        ) { }

        StoreState state = context.Store.State;
        if (primary.HasEnded)
        {
            return NotPrimary();
        }

        if (IsGone(since, state))
        {
            return Gone;
        }

        if (since.Position.Sequence >= state.Applied.Sequence)
        {
            return Page(EmptyPage(since));
        }

        // The role may end during the scan, and another history may begin.
        ChangeScan? scan = await _reads.ScanAsync(since.Position.Sequence, filter);
        return primary.HasEnded ? NotPrimary()
            : scan is null ? new WatchReply(null, false, null, IsBusy: true)
            : !since.IsStart && since.CompactionBound.Sequence < scan.CompactedThrough ? Gone
            : Page(ResultOf(scan, since));
    }

    // A position that this store has not reached yet may still come, so the watcher waits. After the end
    // of a finished epoch it never will.
    private bool IsGone(ResumeToken since, StoreState state)
    {
        bool isAhead = since.HistoryBound.Sequence > state.Applied.Sequence;
        bool isOver = isAhead && since.HistoryBound.Epoch < primary.View.Epoch;
        bool isForeign =
            since.Position != since.HistoryBound
            && state.Epochs.PositionAt(since.Position.Sequence) is { } position
            && position != since.Position;
        bool isKnown =
            since.CompactionBound.Sequence >= state.CompactedThrough
            && state.Epochs.Contains(since.HistoryBound, state.Applied);
        return isOver || isForeign || (!isAhead && !since.IsStart && !isKnown);
    }

    // Starts a common pause, or joins the current one.
    private Task PauseAsync() =>
        _pause = _pause.IsCompleted ? Task.Delay(ScanPause, context.Time, context.Stopping) : _pause;

    private WatchReply NotPrimary() => new(null, false, primary.Newest);

    private static WatchReply Page(ChangesResult page) => new(page, false, null);

    private ChangesResult EmptyPage(ResumeToken scanned) =>
        new(
            ChangesOutcome.Page,
            [],
            context.Settings.Name,
            Through: scanned.Position,
            SnapshotThrough: scanned.SnapshotThrough,
            ReadAt: scanned.ReadAt
        );

    private ChangesResult ResultOf(ChangeScan scan, ResumeToken since) =>
        new(
            ChangesOutcome.Page,
            scan.Entries,
            context.Settings.Name,
            Through: scan.ThroughPosition(since.Position),
            SnapshotThrough: since.IsStart ? scan.Applied : since.SnapshotThrough,
            ReadAt: scan.ReadAt,
            Heads: scan.Heads
        );
}
