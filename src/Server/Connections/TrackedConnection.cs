using Microsoft.AspNetCore.Connections;

namespace Diststore.Server.Connections;

/// <summary>The state of one open connection, stored in its features. Thread-safe.</summary>
internal sealed class TrackedConnection(ConnectionContext connection, TimeProvider time)
{
    private const int Closed = -1;

    private bool _isAuthenticated;
    private int _runningRequests; // their number, or Closed; interlocked
    private long _lastEndedAt = time.GetTimestamp();

    public ConnectionContext Connection => connection;

    /// <summary>The request counters of the connection.</summary>
    public ConnectionStats Stats { get; } = new();

    /// <summary>
    /// The timestamp at which the last request ended; until then, the timestamp at which the connection was opened.
    /// </summary>
    public long LastEndedAt => Volatile.Read(ref _lastEndedAt);

    /// <summary>Tracks whether the client reads its responses and sends its bodies.</summary>
    public ClientProgress Progress { get; } = new(time, connection.Abort);

    /// <summary>The requests of an HTTP/2 connection; null for HTTP/1.1. Set before the first request.</summary>
    public Http2Requests? Http2 { get; set; }

    /// <summary>
    /// The timestamp at which the connection became idle; null if it is busy. A connection with running requests counts
    /// as idle too if its client has stalled.
    /// </summary>
    public long? IdleSince => Volatile.Read(ref _runningRequests) == 0 ? Volatile.Read(ref _lastEndedAt) : StalledSince;

    /// <summary>True if the client has sent a valid access token, or needs none.</summary>
    public bool IsAuthenticated
    {
        get => Volatile.Read(ref _isAuthenticated);
        set => Volatile.Write(ref _isAuthenticated, value);
    }

    // The timestamp since which a new connection may replace this one; null if this connection must stay open. A
    // connection without a valid access token can always be replaced, even if it is busy.
    private long? ClosableSince => IsAuthenticated ? IdleSince : Volatile.Read(ref _lastEndedAt);

    private long? StalledSince => Progress.StalledSince ?? Http2?.StalledSince;

    /// <summary>
    /// True if this connection can be closed, and <paramref name="other"/> is null or a worse choice.
    /// </summary>
    public bool ShouldCloseBefore(TrackedConnection? other)
    {
        if (ClosableSince is not { } since)
        {
            return false;
        }

        if (other is null)
        {
            return true;
        }

        // A connection without a valid access token is closed first.
        if (IsAuthenticated != other.IsAuthenticated)
        {
            return !IsAuthenticated;
        }

        return since < other.ClosableSince;
    }

    /// <summary>Begins a request. Returns false if the connection is being closed.</summary>
    public bool TryBeginRequest()
    {
        // Increments the count by compare-and-swap, unless it is Closed. The first guess is 0, which is always right
        // for HTTP/1.1, because HTTP/1.1 runs one request at a time.
        int expected = 0;
        while (true)
        {
            int running = Interlocked.CompareExchange(ref _runningRequests, expected + 1, expected);
            if (running == Closed)
            {
                return false;
            }

            if (running == expected)
            {
                return true;
            }

            expected = running;
        }
    }

    /// <summary>Ends a request.</summary>
    public void EndRequest()
    {
        Volatile.Write(ref _lastEndedAt, time.GetTimestamp());
        Interlocked.Decrement(ref _runningRequests);
    }

    /// <summary>
    /// Returns true if the caller may abort the connection, because the connection has no request, no valid access
    /// token, or a stalled client. A connection without a request refuses all requests from now on. This method does
    /// not close the socket.
    /// </summary>
    public bool TryClaimForClosing()
    {
        bool hadNoRequest = Interlocked.CompareExchange(ref _runningRequests, Closed, 0) == 0;
        return hadNoRequest || !IsAuthenticated || StalledSince is not null;
    }

    /// <summary>
    /// Closes the connection when the client has read the last response, or after a timeout. Kestrel has no such
    /// timeout, and would wait forever.
    /// </summary>
    public async Task CloseAsync()
    {
        var closed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using CancellationTokenRegistration onClosed = connection.ConnectionClosed.UnsafeRegister(
            static state => ((TaskCompletionSource)state!).SetResult(),
            closed
        );
        using ITimer timeout = Progress.StartReadTimer();
        await connection.Transport.Input.CompleteAsync();
        await connection.Transport.Output.CompleteAsync();
        await closed.Task;
    }
}
