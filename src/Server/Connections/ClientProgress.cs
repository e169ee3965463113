using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Connections;

namespace Diststore.Server.Connections;

/// <summary>
/// Tracks whether a client reads its responses and sends its request bodies. Each HTTP/1.1 connection and each HTTP/2
/// request has one instance as a feature. If the client reads nothing for <see cref="ReadTimeout"/>, the connection or
/// request is aborted. Otherwise the client could keep the memory of its response reserved forever.
/// </summary>
/// <param name="time">The clock.</param>
/// <param name="abort">Aborts the connection or the HTTP/2 request.</param>
internal sealed class ClientProgress(TimeProvider time, Action<ConnectionAbortedException> abort)
{
    /// <summary>
    /// The maximum time for which a client may read nothing. The time begins when the socket's buffers and
    /// <see cref="ClientPorts.ResponseBufferBytes"/> are full.
    /// </summary>
    public static readonly TimeSpan ReadTimeout = TimeSpan.FromSeconds(60);

    /// <summary>
    /// The time after which a client counts as stalled, if it reads nothing or sends its body more slowly than
    /// <see cref="MemoryLimiter.MinBytesPerSecond"/>. At <c>Limits:MaxConnections</c>, a new connection can replace the
    /// connection of a stalled client.
    /// </summary>
    public static readonly TimeSpan StallThreshold = TimeSpan.FromSeconds(2);

    private const long NotWaiting = long.MaxValue;

    // The timestamp since which a flush waits for the client to read. Written only by the code that sends the response.
    private long _unreadSince = NotWaiting;

    // The timestamp by which the received part of the body was due at the minimum rate. The time since then is the lag
    // of the body. Written only by the code that reads the body.
    private long _bodyDueSince = NotWaiting;

    /// <summary>The timestamp since which the client has stalled; null if the client makes progress.</summary>
    public long? StalledSince
    {
        get
        {
            long since = Math.Min(Volatile.Read(ref _unreadSince), Volatile.Read(ref _bodyDueSince));
            bool isStalled = since != NotWaiting && time.GetElapsedTime(since) >= StallThreshold;
            return isStalled ? since : null;
        }
    }

    /// <summary>Waits until the client has read enough for more to be sent.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<FlushResult> WaitForReaderAsync(ValueTask<FlushResult> flush)
    {
        Volatile.Write(ref _unreadSince, time.GetTimestamp());
        ITimer timeout = StartReadTimer();

        // DisposeAsync waits for a running timer callback. Otherwise that callback could abort the next request.
        await using (timeout.ConfigureAwait(false))
        {
            FlushResult flushed = await flush.ConfigureAwait(false);
            Volatile.Write(ref _unreadSince, NotWaiting);
            return flushed;
        }
    }

    /// <summary>Begins to wait for more of a request's body.</summary>
    public void BeginWaitingForBody()
    {
        if (_bodyDueSince == NotWaiting)
        {
            Volatile.Write(ref _bodyDueSince, time.GetTimestamp());
        }
    }

    /// <summary>
    /// Reports received bytes of the body. A client that sends faster than the minimum rate earns no extra time for
    /// later bytes.
    /// </summary>
    public void OnBodyReceived(long bytes)
    {
        if (_bodyDueSince != NotWaiting)
        {
            // The time that these bytes may take at the minimum rate.
            long allowedTicks = bytes * time.TimestampFrequency / MemoryLimiter.MinBytesPerSecond;
            Volatile.Write(ref _bodyDueSince, Math.Min(_bodyDueSince + allowedTicks, time.GetTimestamp()));
        }
    }

    /// <summary>Ends the wait for the body.</summary>
    public void EndBody() => Volatile.Write(ref _bodyDueSince, NotWaiting);

    /// <summary>
    /// Starts a timer that aborts the connection or request after <see cref="ReadTimeout"/>, unless the timer is
    /// disposed first.
    /// </summary>
    public ITimer StartReadTimer() =>
        time.CreateTimer(
            static progress => ((ClientProgress)progress!).AbortSlowClient(),
            this,
            ReadTimeout,
            Timeout.InfiniteTimeSpan
        );

    private void AbortSlowClient() =>
        abort(new ConnectionAbortedException($"the client has read nothing for {ReadTimeout.TotalSeconds} s"));
}
