using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Responses;
using Diststore.Server.Settings;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Http.Changes;

/// <summary>
/// Sends changes to one client. A <i>live</i> stream goes on with new changes; any other ends at a given position.
/// </summary>
internal sealed partial class ChangeStream(
    ChangeSource source,
    ChangeFormat format,
    StreamSink sink,
    ServerOptions options,
    TimeProvider time,
    ILogger logger
)
{
    // If a long poll returns an empty page faster than this, the node that answered did not wait for a change.
    private static readonly TimeSpan MinWait = TimeSpan.FromMilliseconds(50);

    private static readonly TimeSpan MinTimeout = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// Sends changes up to <paramref name="until"/>. If <paramref name="until"/> is null, the stream is live: it runs
    /// until it is cancelled, or until its reads have failed for too long. Returns true if the response may end
    /// cleanly. This is so for a live stream, for a stream that has reached its end, and after the message
    /// <see cref="ChangeFormat.Gone"/>. Returns false if a clean end would hide from the client that changes are
    /// missing.
    /// </summary>
    public async Task<bool> RunAsync(LogPosition? until, CancellationToken cancellationToken)
    {
        bool isLive = until is null;
        long lastSuccessAt = time.GetTimestamp();

        // The first read does not wait for a change. The later reads of a live stream are long polls.
        TimeSpan wait = TimeSpan.Zero;
        while (true)
        {
            // A live stream must not wait beyond its next heartbeat.
            TimeSpan readTimeout = isLive ? TimeUntilHeartbeat() : Timeout.InfiniteTimeSpan;
            bool isHeartbeatSooner = isLive && readTimeout < wait;
            TimeSpan pollWait = isHeartbeatSooner ? readTimeout : wait;
            long startedAt = time.GetTimestamp();
            FeedPage? page = await source.ReadAsync(pollWait, readTimeout);
            bool isEmpty = page?.Result.Count == 0;
            bool returnedEarly = pollWait > MinWait && isEmpty && time.GetElapsedTime(startedAt) < MinWait;

            ResumeToken positionBefore = source.Position;
            await SendAsync(page);
            source.Release();
            if (page?.Result.Outcome == ChangesOutcome.Gone)
            {
                return true;
            }

            // SendAsync skips changes that are not newer than the stream's position. If SendAsync has skipped all
            // changes of a page, the position has not moved, and the read counts as failed.
            bool hasMoved = source.Position != positionBefore;
            bool isReadOk = page?.Result.Outcome == ChangesOutcome.Page;
            bool hasSucceeded = isReadOk && (hasMoved || isEmpty);
            if (hasSucceeded)
            {
                bool isAtEnd = !hasMoved || source.Position.Position >= until;
                if (!isLive && isAtEnd)
                {
                    return true;
                }

                // The timestamp is taken after the read, so that a slow but successful read does not count towards
                // ChangeSourceTimeout.
                lastSuccessAt = time.GetTimestamp();
            }

            if (
                cancellationToken.IsCancellationRequested
                || time.GetElapsedTime(lastSuccessAt) > options.ChangeSourceTimeout
            )
            {
                // A live stream may end cleanly at any point, because its client reconnects and resumes. Any other
                // stream has not reached "until" here, and so is incomplete.
                return isLive;
            }

            bool hasFailed = page is not null && !hasSucceeded;
            bool returnedWithoutProgress = returnedEarly && !hasMoved;
            if (hasFailed || returnedWithoutProgress)
            {
                // Without this pause, the stream would read in a busy loop.
                await Task.Delay(RetryPause, time, cancellationToken)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            wait = isLive ? ChangesQuery.MaxWait : TimeSpan.Zero;
        }
    }

    private TimeSpan TimeUntilHeartbeat()
    {
        TimeSpan remaining = options.ChangeHeartbeat - sink.TimeSinceFlush;
        return remaining > MinTimeout ? remaining : MinTimeout;
    }

    // Sends the changes of a page, or the message "gone", or a heartbeat if one is due. The page is null if the read
    // has timed out.
    private async ValueTask SendAsync(FeedPage? page)
    {
        int sentChanges = 0;
        if (page is not null && page.Result.Count > 0)
        {
            FormattedPage changes = await page.FormatAsync(format);
            for (int i = 0; i < changes.Count; i++)
            {
                if (source.TryAdvance(changes.IdOf(i)))
                {
                    await changes.SendAsync(i, sink);
                    sentChanges++;
                }
                else
                {
                    LogNotAscending(changes.IdOf(i), source.Position);
                }
            }
        }

        if (page?.Result is { Outcome: ChangesOutcome.Page } read)
        {
            // The log may have been scanned further than the last change of the page.
            source.TryAdvance(read.TokenAt(read.Through));
        }

        bool isGone = page?.Result.Outcome == ChangesOutcome.Gone;
        bool isHeartbeatDue = sentChanges == 0 && sink.TimeSinceFlush >= options.ChangeHeartbeat;
        if (isGone)
        {
            await sink.WriteAsync(format.Gone);
        }
        else if (isHeartbeatDue)
        {
            await sink.WriteAsync(format.Heartbeat(source.Position));
        }

        if (isGone || isHeartbeatDue || sentChanges > 0)
        {
            await sink.FlushAsync();
        }
    }

    [LoggerMessage(1002, LogLevel.Error, "Skipped the change {Version} because it is not newer than {Position}.")]
    private partial void LogNotAscending(ResumeToken version, ResumeToken position);
}
