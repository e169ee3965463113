using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Connections;

namespace Diststore.Server.Connections;

/// <summary>
/// Follows how a client reads responses and sends bodies. An HTTP/1.1 connection has one as a feature, and so has each
/// request of HTTP/2. Aborts it if the client reads nothing for <see cref="ReadTimeout"/>. Otherwise the client could
/// hold its memory forever.
/// </summary>
/// <param name="time">The clock.</param>
/// <param name="abort">Aborts the connection or the HTTP/2 request.</param>
internal sealed class ClientProgress(TimeProvider time, Action<ConnectionAbortedException> abort)
{
    /// <summary>
    /// How long a client may read nothing while its buffers are full: those of the system, and
    /// <see cref="ClientPorts.ResponseBufferBytes"/>.
    /// </summary>
    public static readonly TimeSpan ReadTimeout = TimeSpan.FromSeconds(60);

    /// <summary>
    /// How long a client may stall at <c>Limits:MaxConnections</c>: read nothing, or be late with its body at
    /// <see cref="MemoryLimiter.MinBytesPerSecond"/>.
    /// </summary>
    public static readonly TimeSpan ContendedStallTimeout = TimeSpan.FromSeconds(2);

    private const long NotWaiting = long.MaxValue;

    private long _unreadSince = NotWaiting; // timestamp; written by the sender
    private long _bodyDueSince = NotWaiting; // timestamp; written by the reader of the body

    /// <summary>The timestamp since which the client has stalled; null if it makes progress.</summary>
    public long? StalledSince =>
        Math.Min(Volatile.Read(ref _unreadSince), Volatile.Read(ref _bodyDueSince)) is var since and not NotWaiting
        && time.GetElapsedTime(since) >= ContendedStallTimeout
            ? since
            : null;

    /// <summary>Waits until the client has read enough for more to be sent.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<FlushResult> WaitForReaderAsync(ValueTask<FlushResult> flush)
    {
        Volatile.Write(ref _unreadSince, time.GetTimestamp());
        ITimer timeout = StartReadTimer();

        // Waits for a running callback. Otherwise it could abort the next request.
        await using (timeout.ConfigureAwait(false))
        {
            FlushResult flushed = await flush.ConfigureAwait(false);
            Volatile.Write(ref _unreadSince, NotWaiting);
            return flushed;
        }
    }

    /// <summary>Begins to wait for more of a request's body.</summary>
    public void WaitForBody()
    {
        if (_bodyDueSince == NotWaiting)
        {
            Volatile.Write(ref _bodyDueSince, time.GetTimestamp());
        }
    }

    /// <summary>Reports received bytes of the body. Bytes that arrive early give no credit for later ones.</summary>
    public void OnBodyReceived(long bytes)
    {
        if (_bodyDueSince != NotWaiting)
        {
            long paid = bytes * time.TimestampFrequency / MemoryLimiter.MinBytesPerSecond;
            Volatile.Write(ref _bodyDueSince, Math.Min(_bodyDueSince + paid, time.GetTimestamp()));
        }
    }

    /// <summary>Ends the wait for the body.</summary>
    public void EndBody() => Volatile.Write(ref _bodyDueSince, NotWaiting);

    /// <summary>Aborts after <see cref="ReadTimeout"/>, unless the timer is disposed before.</summary>
    public ITimer StartReadTimer() =>
        time.CreateTimer(
            static progress => ((ClientProgress)progress!).AbortSlow(),
            this,
            ReadTimeout,
            Timeout.InfiniteTimeSpan
        );

    private void AbortSlow() =>
        abort(new ConnectionAbortedException($"the client has read nothing for {ReadTimeout.TotalSeconds} s"));
}
