using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Responses;
using Diststore.Server.Settings;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Http.Changes;

/// <summary>Sends changes to one client.</summary>
internal sealed partial class ChangeStream(
    ChangeSource source,
    ChangeFormat format,
    StreamSink sink,
    ServerOptions options,
    TimeProvider time,
    ILogger logger
)
{
    // If a long poll returns an empty page faster than this, the server has not waited.
    private static readonly TimeSpan MinWait = TimeSpan.FromMilliseconds(50);

    private static readonly TimeSpan MinTimeout = TimeSpan.FromMilliseconds(1);

    /// <summary>
    /// Sends changes up to a position, or without an end if <paramref name="until"/> is null. Returns false if it could
    /// not reach the position.
    /// </summary>
    public async Task<bool> RunAsync(LogPosition? until, CancellationToken cancellationToken)
    {
        bool isLive = until is null;
        long respondedAt = time.GetTimestamp();
        TimeSpan wait = TimeSpan.Zero;
        while (true)
        {
            // A live stream must not wait beyond its next heartbeat.
            TimeSpan timeout = isLive ? TimeUntilHeartbeat() : Timeout.InfiniteTimeSpan;
            bool isHeartbeatSooner = isLive && timeout < wait;
            TimeSpan pollWait = isHeartbeatSooner ? timeout : wait;
            long startedAt = time.GetTimestamp();
            FeedPage? page = await source.ReadAsync(pollWait, timeout);
            bool isEmpty = page?.Result.Count == 0;
            bool returnedEarly = pollWait > MinWait && isEmpty && time.GetElapsedTime(startedAt) < MinWait;

            ResumeToken before = source.Position;
            await SendAsync(page);
            source.Release();
            if (page?.Result.Outcome == ChangesOutcome.Gone)
            {
                return true;
            }

            // A page whose changes were all skipped counts as a failed read.
            bool hasMoved = source.Position != before;
            bool isPage = page?.Result.Outcome == ChangesOutcome.Page;
            bool hasSucceeded = isPage && (hasMoved || isEmpty);
            if (hasSucceeded)
            {
                bool isAtEnd = !hasMoved || source.Position.Position >= until;
                if (!isLive && isAtEnd)
                {
                    return true;
                }

                // A slow response counts too. Only the time without any response is limited.
                respondedAt = time.GetTimestamp();
            }

            if (
                cancellationToken.IsCancellationRequested
                || time.GetElapsedTime(respondedAt) > options.ChangeSourceTimeout
            )
            {
                return isLive;
            }

            bool hasFailed = page is not null && !hasSucceeded;
            bool returnedWithoutProgress = returnedEarly && !hasMoved;
            if (hasFailed || returnedWithoutProgress)
            {
                // Otherwise the stream would read in a busy loop.
                await source.PauseAsync(time);
            }

            wait = isLive ? ChangesQuery.MaxWait : TimeSpan.Zero;
        }
    }

    private TimeSpan TimeUntilHeartbeat()
    {
        TimeSpan remaining = options.ChangeHeartbeat - sink.TimeSinceFlush;
        return remaining > MinTimeout ? remaining : MinTimeout;
    }

    private async ValueTask SendAsync(FeedPage? page)
    {
        int sent = 0;
        if (page is not null && page.Result.Count > 0)
        {
            FormattedPage changes = await page.FormatAsync(format);
            for (int i = 0; i < changes.Count; i++)
            {
                if (source.TryAdvance(changes.IdOf(i)))
                {
                    await changes.SendAsync(i, sink);
                    sent++;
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
        bool isHeartbeatDue = sent == 0 && sink.TimeSinceFlush >= options.ChangeHeartbeat;
        if (isGone)
        {
            await sink.WriteAsync(format.Gone);
        }
        else if (isHeartbeatDue)
        {
            await sink.WriteAsync(format.Heartbeat(source.Position));
        }

        if (isGone || isHeartbeatDue || sent > 0)
        {
            await sink.FlushAsync();
        }
    }

    [LoggerMessage(1002, LogLevel.Error, "Skipped the change {Version} because it is not newer than {Position}.")]
    private partial void LogNotAscending(ResumeToken version, ResumeToken position);
}
