using Diststore.Server.Limits;
using Microsoft.AspNetCore.Connections;

namespace Diststore.Server.Connections;

/// <summary>The state of one open connection, stored in its features. Thread-safe.</summary>
public sealed class TrackedConnection
{
    private const int Closed = int.MinValue;

    private readonly TimeProvider _time;
    private int _runningRequests; // their number; negative once it was set to Closed; interlocked
    private long _lastEndedAt;

    internal TrackedConnection(
        ConnectionContext connection,
        ClientAccount account,
        NewConnection asNew,
        TimeProvider time
    )
    {
        Connection = connection;
        Account = account;
        AsNew = asNew;
        _time = time;
        _lastEndedAt = time.GetTimestamp();
    }

    internal ConnectionContext Connection { get; }

    /// <summary>The counters that <see cref="RequestStats"/> collects.</summary>
    public ConnectionStats Stats { get; } = new();

    /// <summary>
    /// The timestamp at which the last request ended; until then, the timestamp at which the connection was opened.
    /// </summary>
    public long LastEndedAt => Volatile.Read(ref _lastEndedAt);

    /// <summary>The memory and the transfers of the connection.</summary>
    public ClientAccount Account { get; }

    /// <summary>
    /// The timestamp at which the connection became idle; null if it is busy. A connection with running requests counts
    /// as idle too if its client has stalled.
    /// </summary>
    internal long? IdleSince => HasRequest ? Account.StalledSince : LastEndedAt;

    /// <summary>Counts the connection's memory until it is established.</summary>
    internal NewConnection AsNew { get; }

    /// <summary>True after the first accepted request. Set by <see cref="ConnectionLimit"/>.</summary>
    internal bool IsEstablished { get; set; }

    /// <summary>Sorts the connections that may be replaced, lowest first; null if this one must stay open.</summary>
    internal (bool HasRequest, long Since)? ClosingOrder => IdleSince is { } since ? (HasRequest, since) : null;

    private bool HasRequest => Volatile.Read(ref _runningRequests) != 0;

    /// <summary>Counts the bytes of an unfinished request, if the connection is still new.</summary>
    public void ChargeIfNew(long bytes) => AsNew.Charge(bytes);

    /// <summary>Begins a request. Returns false if the connection is being closed.</summary>
    public bool TryBeginRequest() => Interlocked.Increment(ref _runningRequests) > 0;

    /// <summary>Ends a request that <see cref="TryBeginRequest"/> has begun.</summary>
    public void EndRequest()
    {
        Volatile.Write(ref _lastEndedAt, _time.GetTimestamp());
        Interlocked.Decrement(ref _runningRequests);
    }

    /// <summary>
    /// Returns true if the caller may abort the connection, because the connection has no request or a stalled client.
    /// A connection without a request refuses all requests from now on. This method does not close the socket.
    /// </summary>
    internal bool TryClaimForClosing()
    {
        bool hadNoRequest = Interlocked.CompareExchange(ref _runningRequests, Closed, 0) == 0;
        return hadNoRequest || Account.StalledSince is not null;
    }

    /// <summary>
    /// Closes the connection when the client has read the last response, or after a timeout. Kestrel has no such
    /// timeout, and would wait forever.
    /// </summary>
    internal async Task CloseAsync()
    {
        var closed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using CancellationTokenRegistration onClosed = Connection.ConnectionClosed.UnsafeRegister(
            static state => ((TaskCompletionSource)state!).SetResult(),
            closed
        );
        Account.Sending.BeginWait();
        await Connection.Transport.Input.CompleteAsync();
        await Connection.Transport.Output.CompleteAsync();
        await closed.Task;
    }
}
