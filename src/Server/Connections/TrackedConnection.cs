using Microsoft.AspNetCore.Connections;

namespace Diststore.Server.Connections;

/// <summary>The state of one open connection; a feature of it. Thread-safe.</summary>
internal sealed class TrackedConnection(ConnectionContext connection, TimeProvider time)
{
    private const int Closed = -1;

    private bool _isKnown;
    private int _running; // number of requests, or Closed; interlocked
    private long _idleSince = time.GetTimestamp();

    public ConnectionContext Connection => connection;

    /// <summary>The numbers of its requests.</summary>
    public ConnectionStats Activity { get; } = new();

    /// <summary>The timestamp at which the last request ended.</summary>
    public long LastEndedAt => Volatile.Read(ref _idleSince);

    /// <summary>The index in the limit's list, or -1. Guarded by the limit's lock.</summary>
    public int Index { get; set; } = -1;

    /// <summary>How the client reads and sends on the connection.</summary>
    public ClientProgress Progress { get; } = new(time, connection.Abort);

    /// <summary>The requests of an HTTP/2 connection; null for HTTP/1.1. Set before the first request.</summary>
    public Http2Requests? Http2 { get; set; }

    /// <summary>The timestamp at which the connection became idle; null if it is busy.</summary>
    public long? IdleSince => Volatile.Read(ref _running) == 0 ? Volatile.Read(ref _idleSince) : StalledSince;

    /// <summary>Whether the connection has sent a valid token, or needs none.</summary>
    public bool IsKnown
    {
        get => Volatile.Read(ref _isKnown);
        set => Volatile.Write(ref _isKnown, value);
    }

    // Null if the connection must stay open. A connection without a valid token can always be closed.
    private long? ClosableSince => IsKnown ? IdleSince : Volatile.Read(ref _idleSince);

    private long? StalledSince => Progress.StalledSince ?? Http2?.StalledSince;

    /// <summary>Whether to close this connection rather than the other one.</summary>
    public bool GoesBefore(TrackedConnection? other) =>
        ClosableSince is { } since
        && (other is null || (IsKnown == other.IsKnown ? since < other.ClosableSince : !IsKnown));

    /// <summary>Begins a request. Returns false if the connection is being closed.</summary>
    public bool TryBegin()
    {
        int expected = 0; // always right for HTTP/1.1
        while (true)
        {
            int running = Interlocked.CompareExchange(ref _running, expected + 1, expected);
            if (running == expected || running == Closed)
            {
                return running != Closed;
            }

            expected = running;
        }
    }

    /// <summary>Ends a request.</summary>
    public void End()
    {
        Volatile.Write(ref _idleSince, time.GetTimestamp());
        Interlocked.Decrement(ref _running);
    }

    /// <summary>Rejects further requests. Returns false if the connection must stay open.</summary>
    public bool TryClose() =>
        Interlocked.CompareExchange(ref _running, Closed, 0) == 0 || !IsKnown || StalledSince is not null;

    /// <summary>Closes the connection when the client has read the last response. Kestrel would wait forever.</summary>
    public async Task CloseAsync()
    {
        var closed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using CancellationTokenRegistration closes = connection.ConnectionClosed.UnsafeRegister(
            static closed => ((TaskCompletionSource)closed!).SetResult(),
            closed
        );
        using ITimer timeout = Progress.StartReadTimer();
        await connection.Transport.Input.CompleteAsync();
        await connection.Transport.Output.CompleteAsync();
        await closed.Task;
    }
}
