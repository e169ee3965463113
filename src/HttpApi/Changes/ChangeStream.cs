using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Settings;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Server.Settings.Sections;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Changes;

/// <summary>
/// Sends changes to one client. A <i>live</i> stream goes on with new changes; any other ends at a given position. If a
/// page does not fit into the memory budget, the stream drops it, pauses until it would fit, and reads again. Not
/// thread-safe.
/// </summary>
internal sealed class ChangeStream(
    HttpContext context,
    ResumeToken since,
    ChangeFilter filter,
    ChangeFeed feed,
    ClientScheduler scheduler,
    HttpApiOptions options,
    LimitsOptions limits,
    TimeProvider time
)
{
    // If a long poll returns an empty page faster than this, the node that answered did not wait for a change.
    private static readonly TimeSpan MinWait = TimeSpan.FromMilliseconds(50);

    private static readonly TimeSpan MinTimeout = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    private readonly ClientAccount _account = context.GetAccount();
    private ResumeToken _position = since; // the next read begins after it
    private long _lastSentAt = time.GetTimestamp();
    private FeedPage? _page; // reserved, and not yet sent
    private long _refusedBytes; // the size of the last page, if it did not fit
    private bool _hasEndedBatch; // the last message, apart from heartbeats, was the end of a batch

    /// <summary>True if the client has asked for a message at the ends of batches.</summary>
    public bool MarksBatches { get; init; }

    /// <summary>The format that the client has asked for.</summary>
    public ChangeFormat Format { get; } = ChangeFormat.Of(context.Request);

    private bool OwesBatchEnd => MarksBatches && !_hasEndedBatch;

    /// <summary>Reads the first page, without waiting for a change. Its outcome decides the status code.</summary>
    public async Task<FeedPage> StartAsync(CancellationToken cancellationToken)
    {
        FeedPage page = await ReadAsync(TimeSpan.Zero).WaitAsync(cancellationToken);
        KeepIfFits(page);
        return page;
    }

    /// <summary>
    /// Sends changes up to <paramref name="until"/>. If that is null, the stream is live: it runs until it is
    /// cancelled, or until its reads have failed for too long. Returns false if a clean end of the response would hide
    /// from the client that changes are missing.
    /// </summary>
    public async Task<bool> RunAsync(LogPosition? until, CancellationToken cancellationToken)
    {
        bool isLive = until is null;
        bool mustPause = false;
        long lastSuccessAt = time.GetTimestamp();
        while (true)
        {
            bool isGone = _page?.Refusal?.Code == RefusalCode.Gone;
            bool isEmpty = _page is { IsEmpty: true };
            bool hasMoved = _page is not null && _page.Next != _position;
            await SendAsync();
            bool isAtEnd = hasMoved ? _position.Position >= until : isEmpty;
            if (isGone || (isAtEnd && !isLive))
            {
                return true;
            }

            if (hasMoved || isEmpty || _refusedBytes > 0)
            {
                lastSuccessAt = time.GetTimestamp();
            }

            if (
                cancellationToken.IsCancellationRequested
                || time.GetElapsedTime(lastSuccessAt) > options.ChangeSourceTimeout
            )
            {
                // A live stream may end cleanly at any point, because its client reconnects and resumes.
                return isLive;
            }

            if (mustPause && !hasMoved)
            {
                await Task.Delay(RetryPause, time, cancellationToken)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            mustPause = await ReadNextAsync(isLive, cancellationToken);
        }
    }

    // Tries to set _page. Returns true if repeating this at the same position needs a pause, to avoid a busy loop.
    private async Task<bool> ReadNextAsync(bool isLive, CancellationToken cancellationToken)
    {
        // Otherwise paused streams would keep the primary busy with pages that they drop.
        if (!_account.TryReserve(_refusedBytes, ReservationMode.CanPause))
        {
            return true;
        }

        _refusedBytes = 0;
        TimeSpan timeout = Timeout.InfiniteTimeSpan;
        TimeSpan wait = TimeSpan.Zero;
        if (isLive)
        {
            TimeSpan untilHeartbeat = options.ChangeHeartbeat - time.GetElapsedTime(_lastSentAt);
            timeout = untilHeartbeat.AtLeast(MinTimeout);
            wait = OwesBatchEnd ? TimeSpan.Zero : timeout.AtMost(ChangesQuery.MaxWait);
        }

        long startedAt = time.GetTimestamp();
        Task<FeedPage> read = ReadAsync(wait);
        Task waiting = read.WaitAsync(timeout, time, cancellationToken);
        await waiting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!read.IsCompleted || read.IsCanceled)
        {
            return read.IsCanceled;
        }

        FeedPage page = await read;
        KeepIfFits(page);
        bool returnedEarly = wait > MinWait && time.GetElapsedTime(startedAt) < MinWait;
        return !page.IsEmpty || returnedEarly || (OwesBatchEnd && !page.EndsBatch);
    }

    private Task<FeedPage> ReadAsync(TimeSpan wait) =>
        feed.ReadAsync(new ChangesQuery(_position, wait, filter), Format);

    private void KeepIfFits(FeedPage page)
    {
        long bytes = page.BytesToReserve(limits.MaxClientMemory.Bytes);
        if (_account.TryReserve(Math.Max(0, bytes - _account.HeldBytes), ReservationMode.CanPause))
        {
            _page = page;
        }
        else
        {
            _refusedBytes = bytes;
        }
    }

    // Sends and releases the page. If there is no text, sends a heartbeat if one is due.
    private async Task SendAsync()
    {
        // Otherwise all streams of a shared read would send on the thread that has completed it.
        await scheduler.Yield();
        _position = _page?.Next ?? _position;
        if (_page is { Text.Length: > 0 })
        {
            await _page.Text.SendAsync(context.Response.BodyWriter);
            _hasEndedBatch = false;
            _lastSentAt = time.GetTimestamp();
        }
        else if (time.GetElapsedTime(_lastSentAt) >= options.ChangeHeartbeat)
        {
            await context.Response.BodyWriter.WriteAsync(Format.Heartbeat(_position));
            _lastSentAt = time.GetTimestamp();
        }

        if (OwesBatchEnd && _page is { EndsBatch: true })
        {
            await context.Response.BodyWriter.WriteAsync(Format.BatchEnd(_position));
            _hasEndedBatch = true;
        }

        _page = null;
        _account.Reset();
    }
}
