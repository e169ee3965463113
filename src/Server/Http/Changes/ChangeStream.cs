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
            TimeSpan timeout = isLive ? UntilHeartbeat : Timeout.InfiniteTimeSpan;
            long startedAt = time.GetTimestamp();
            FeedPage? page = await source.ReadAsync(wait < timeout || !isLive ? wait : timeout, timeout);
            bool isHasty =
                wait > MinWait
                && timeout > MinWait
                && page?.Result.Count == 0
                && time.GetElapsedTime(startedAt) < MinWait;
            ResumeToken before = source.Position;
            await SendAsync(page);
            source.Release();
            bool hasMoved = source.Position != before;
            bool isResponse =
                page?.Result is { Outcome: ChangesOutcome.Page } result && (hasMoved || result.Count == 0);
            if (
                page?.Result.Outcome == ChangesOutcome.Gone
                || (isResponse && !isLive && (!hasMoved || source.Position.Position >= until))
            )
            {
                return true;
            }

            // A slow response counts too. Only the time without any response is limited.
            respondedAt = isResponse ? time.GetTimestamp() : respondedAt;
            if (
                cancellationToken.IsCancellationRequested
                || time.GetElapsedTime(respondedAt) > options.ChangeSourceTimeout
            )
            {
                return isLive;
            }

            if (page is not null && (!isResponse || (isHasty && !hasMoved)))
            {
                // The read failed, or returned at once without progress. Avoid a busy loop.
                await source.PauseAsync(time);
            }

            wait = isLive ? ChangesQuery.MaxWait : TimeSpan.Zero;
        }
    }

    private TimeSpan UntilHeartbeat =>
        options.ChangeHeartbeat - sink.Silence is var left && left > MinTimeout ? left : MinTimeout;

    private async ValueTask SendAsync(FeedPage? page)
    {
        int sent = 0;
        FormattedPage? text = page?.Result.Count > 0 ? await page.FormatAsync(format) : null;
        for (int i = 0; i < text?.Count; i++)
        {
            if (source.TryAdvance(text.IdOf(i)))
            {
                await text.SendAsync(i, sink);
                sent++;
            }
            else
            {
                LogNotAscending(text.IdOf(i), source.Position);
            }
        }

        if (page?.Result is { Outcome: ChangesOutcome.Page } read)
        {
            // The log may have been scanned further than the last change of the page.
            source.TryAdvance(read.TokenAt(read.Through));
        }

        bool isGone = page?.Result.Outcome == ChangesOutcome.Gone;
        bool isSilent = sent == 0 && sink.Silence >= options.ChangeHeartbeat;
        if (isGone || isSilent)
        {
            await sink.WriteAsync(isGone ? format.Gone : format.Heartbeat(source.Position));
        }

        if (isGone || isSilent || sent > 0)
        {
            await sink.FlushAsync();
        }
    }

    [LoggerMessage(1002, LogLevel.Error, "Skipped the change {Version} because it is not newer than {Position}.")]
    private partial void LogNotAscending(ResumeToken version, ResumeToken position);
}
