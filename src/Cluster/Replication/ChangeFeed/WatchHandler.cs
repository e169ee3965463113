using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Replication.ChangeFeed;

/// <summary>Serves the change feed on the primary. Node scheduler only.</summary>
/// <remarks>
/// There may be many watchers, with different positions and filters; <see cref="ChangeReader"/> lets them share reads.
/// If a scan finds no match and the request's waiting time is not over, another scan continues at the end of the first.
/// </remarks>
internal sealed class WatchHandler(NodeContext context, PrimaryState primary, RegistryRequests registry)
{
    /// <summary>
    /// The pause after a scan that reached the end of the log without a match. All watchers share one pause, and then
    /// scan again together. So the number of scans depends on time, and not on the number of batches.
    /// </summary>
    public static readonly TimeSpan ScanPause = TimeSpan.FromMilliseconds(50);

    private static readonly Refusal Gone = new(
        RefusalCode.Gone,
        "the resume token is too old or belongs to another timeline; list the keys again"
    );

    private readonly ChangeReader _reader = new(context);
    private readonly AsyncCondition _appliedOrEnded = new();
    private Task _pause = Task.CompletedTask; // the current pause

    /// <summary>
    /// Returns the latest change of each key that matches the filter and has changed after the resume token. Committed
    /// changes are never rolled back, so the primary need not be verified.
    /// </summary>
    public async Task<Reply<ChangesResult>> ReadChangesAsync(ChangesQuery query)
    {
        if (!primary.IsReady)
        {
            return primary.NotPrimary;
        }

        // If the watcher has seen a higher epoch, this node may have been deposed.
        LogPosition latestSeen = query.Since.TimelineBound;
        if (latestSeen.Epoch > primary.View.Epoch && !await registry.IsViewStillStoredAsync())
        {
            return primary.NotPrimary;
        }

        if (latestSeen.Epoch > primary.View.Epoch)
        {
            // The registry still stores this node's view, so no primary of this cluster had that epoch. The resume
            // token belongs to a lost timeline or to another cluster.
            return Gone;
        }

        TimeSpan wait = query.Wait.AtMost(ChangesQuery.MaxWait);
        long started = context.Timestamp;
        ResumeToken token = query.Since; // the log up to this resume token was scanned without a match
        while (true)
        {
            Reply<ChangesResult> reply = await ScanAsync(token, query.Filter, GetRemaining);
            if (reply.Refusal?.Code == RefusalCode.Busy && token != query.Since)
            {
                // Return the progress of the earlier scans, so that the watcher does not repeat them.
                return EmptyPage(token);
            }

            if (reply.Value is not { Count: 0 } page || GetRemaining() <= TimeSpan.Zero)
            {
                return reply;
            }

            token = page.TokenAt(page.Through);

            // Pause only if the scan has reached the end of the log. Otherwise the next scan starts at once.
            if (token.Position.Sequence >= page.ReadAt.Sequence)
            {
                await PauseAsync();
            }
        }

        TimeSpan GetRemaining() => wait - context.TimeSince(started);
    }

    /// <summary>Waits until a batch is applied or the role ends. Returns false after the timeout.</summary>
    public Task<bool> WaitForChangeAsync(TimeSpan wait) =>
        _appliedOrEnded.WaitAsync(wait, context.Time, context.Stopping);

    /// <summary>Wakes all waiting requests, because a batch was applied or the role has ended.</summary>
    public void Wake() => _appliedOrEnded.NotifyAll();

    private async Task<Reply<ChangesResult>> ScanAsync(
        ResumeToken since,
        ChangeFilter filter,
        Func<TimeSpan> getRemaining
    )
    {
        while (!primary.HasEnded && context.State.Applied.Sequence <= since.Position.Sequence)
        {
            bool hasChanged = await WaitForChangeAsync(getRemaining());
            if (!hasChanged)
            {
                break;
            }
        }

        StoreState state = context.State;
        if (primary.HasEnded)
        {
            return primary.NotPrimary;
        }

        if (HasResumeTokenExpired(since, state))
        {
            return Gone;
        }

        if (since.Position.Sequence >= state.Applied.Sequence)
        {
            return EmptyPage(since) with { EndsBatch = since.TimelineBound.Sequence <= state.Applied.Sequence };
        }

        // HasEnded is checked after the scan, because the role may end during it, and another timeline may begin.
        ChangeScan? scan = await _reader.ScanAsync(since.Position.Sequence, filter);
        if (primary.HasEnded)
        {
            return primary.NotPrimary;
        }

        if (scan is null)
        {
            return Refusal.Busy("the primary serves its maximum number of change readers; try again later");
        }

        // Checked again, because tombstones that the watcher needs may have been purged during the scan.
        bool mayMissTombstones = !since.IsStart && since.CompactionBound.Sequence < scan.CompactedThrough;
        return mayMissTombstones ? Gone : ResultOf(scan, since);
    }

    // True if the watcher cannot continue from its position, for one of two reasons. Either since.TimelineBound, the
    // latest position that the watcher has seen, is not in this log. Or tombstones after since.CompactionBound were
    // purged.
    private bool HasResumeTokenExpired(ResumeToken since, StoreState state)
    {
        // The watcher followed another log if this log has a different epoch at the sequence of since.Position. If
        // since.Position equals since.TimelineBound, the checks of TimelineBound below find that out instead.
        bool isOfAnotherLog =
            since.Position != since.TimelineBound
            && state.Epochs.PositionAt(since.Position.Sequence) is { } position
            && position != since.Position;
        if (isOfAnotherLog)
        {
            return true;
        }

        if (since.TimelineBound.Sequence > state.Applied.Sequence)
        {
            // The watcher is ahead of this store. The store can still catch up with a position of the current epoch,
            // but not with a position of an earlier epoch.
            return since.TimelineBound.Epoch < primary.View.Epoch;
        }

        if (since.IsStart)
        {
            return false;
        }

        bool mayMissTombstones = since.CompactionBound.Sequence < state.CompactedThrough;
        return mayMissTombstones || !state.Epochs.Contains(since.TimelineBound, state.Applied);
    }

    // Starts a shared pause, or joins the current one.
    private Task PauseAsync()
    {
        if (_pause.IsCompleted)
        {
            _pause = DelayOnSchedulerAsync();
        }

        return _pause;

        // This task completes on the node's scheduler, so all watchers are queued before the first one scans. The
        // timer's thread would race with that scan, and split the watchers into groups that each scan alone.
        async Task DelayOnSchedulerAsync() => await context.Delay(ScanPause);
    }

    private static ChangesResult EmptyPage(ResumeToken scanned) =>
        new([], Through: scanned.Position, SnapshotThrough: scanned.SnapshotThrough, ReadAt: scanned.ReadAt);

    private static ChangesResult ResultOf(ChangeScan scan, ResumeToken since) =>
        new(
            scan.Entries,
            Through: scan.ThroughPosition(since.Position),
            SnapshotThrough: since.IsStart ? scan.Applied : since.SnapshotThrough,
            ReadAt: scan.ReadAt,
            Headers: scan.Headers,
            EndsBatch: scan.IsComplete
                && scan.ReadAt == scan.Applied
                && since.TimelineBound.Sequence <= scan.Applied.Sequence
        );
}
