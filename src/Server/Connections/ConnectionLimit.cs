using System.Net;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Connections;

/// <summary>
/// Limits the connections of clients. A connection is <i>new</i> until its first accepted request, and then
/// <i>established</i>. New ones displace only each other, see <see cref="NewConnections"/>. Beyond
/// <c>Limits:MaxConnections</c>, a connection that becomes established replaces the one that has been idle longest. If
/// none is idle, it replaces the one whose client has stalled longest (see <see cref="ClientAccount"/>), or else is
/// closed. Subscribers are never idle, so they may take only half of the connections. Thread-safe.
/// </summary>
public sealed partial class ConnectionLimit(
    int maxConnections,
    MemoryBudget budget,
    TimeProvider time,
    ILogger logger,
    Action? onReached = null
) : IDisposable
{
    /// <summary>
    /// The time that clients get to read their last responses when the host stops. The host's timeout for the shutdown
    /// is longer, because the node also needs time to hand over its role.
    /// </summary>
    internal static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The number of new connections that may exceed <c>Limits:MaxConnections</c>. Otherwise idle connections could
    /// keep every further client from showing its access token.
    /// </summary>
    internal const int SpareConnections = 32;

    private const int MinNewBytes = 2 * 1024 * 1024; // with less, a few ordinary clients would evict each other
    private const string EvictionReason = "it has sent no accepted request, and other new connections need room";
    private const string RefusalReason = "Limits:MaxConnections is reached, and none is idle";

    private static readonly TimeSpan LogPeriod = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly HashSet<TrackedConnection> _open = []; // guarded by _lock
    private readonly HashSet<TrackedConnection> _established = []; // without replaced ones; guarded by _lock
    private readonly NewConnections _new = new(Math.Max(MinNewBytes, budget.MaxBytes / 8), time);

    // Otherwise thousands of evictions would fill the thread pool. In the clients' own queue they would wait behind the
    // flood, and keep their memory meanwhile.
    private readonly ClientScheduler _disconnects = new();

    // Each LogThrottle allows one log line per period and address. All clients are passed as IPAddress.None, so they
    // share that one line.
    private readonly LogThrottle _connectionRefusalLines = new(time, LogPeriod);
    private readonly LogThrottle _subscriberRefusalLines = new(time, LogPeriod);
    private readonly LogThrottle _disconnectLines = new(time, LogPeriod);
    private int _subscribers; // guarded by _lock
    private ITimer? _stopTimer;

    /// <summary>
    /// The maximum number of subscribers: Redis clients that subscribe or track keys, and HTTP watchers.
    /// </summary>
    public int MaxSubscribers { get; } = Math.Max(1, maxConnections / 2);

    /// <summary>The number of new and established connections.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _established.Count + _new.Count;
            }
        }
    }

    internal TrackedConnection[] OpenConnections
    {
        get
        {
            lock (_lock)
            {
                return [.. _open];
            }
        }
    }

    /// <summary>Closes all connections after <see cref="StopTimeout"/>. Called once when the host stops.</summary>
    internal void OnStopping() =>
        _stopTimer = time.CreateTimer(
            static limit => ((ConnectionLimit)limit!).AbortAll(),
            this,
            StopTimeout,
            Timeout.InfiniteTimeSpan
        );

    /// <inheritdoc/>
    public void Dispose() => _stopTimer?.Dispose();

    /// <summary>Counts a subscriber until <see cref="RemoveSubscriber"/>. Returns false at the limit.</summary>
    public bool TryAddSubscriber()
    {
        lock (_lock)
        {
            if (_subscribers < MaxSubscribers)
            {
                _subscribers++;
                return true;
            }
        }

        if (_subscriberRefusalLines.ShouldLog(IPAddress.None, out _))
        {
            LogSubscriberRefused(MaxSubscribers);
        }

        return false;
    }

    /// <summary>Removes a subscriber that <see cref="TryAddSubscriber"/> has counted.</summary>
    public void RemoveSubscriber()
    {
        lock (_lock)
        {
            _subscribers--;
        }
    }

    /// <summary>
    /// Serves a new connection. If the limit is reached and no connection can be replaced, sends the bytes of
    /// <paramref name="refusal"/>, if any, and closes the new connection.
    /// </summary>
    internal async Task ServeAsync(ConnectionContext connection, ConnectionDelegate serve, byte[]? refusal = null)
    {
        var account = new ClientAccount(budget, reason => Disconnect(connection, reason));
        if (TryAdd(connection, account) is not { } tracked)
        {
            await RefuseAsync(connection, refusal);
            return;
        }

        connection.Features.Set(tracked);
        try
        {
            await serve(connection);
        }
        finally
        {
            await tracked.CloseAsync();
            budget.Remove(account);
            account.Reset();
            lock (_lock)
            {
                _open.Remove(tracked);
                _established.Remove(tracked);
                _new.Remove(tracked.AsNew);
            }
        }
    }

    /// <summary>
    /// Counts a connection as established, because its client has sent a request with a valid access token, or needs
    /// none. If the connection was evicted or finds no room, closes it and returns false.
    /// </summary>
    public bool TryEstablish(TrackedConnection connection)
    {
        if (connection.IsEstablished)
        {
            return true;
        }

        lock (_lock)
        {
            bool isEvicted = !_new.Remove(connection.AsNew);
            if (isEvicted || !TryMakeRoom())
            {
                connection.Account.Close(isEvicted ? EvictionReason : RefusalReason);
                return false;
            }

            _established.Add(connection);
            connection.IsEstablished = true;
            return true;
        }
    }

    /// <summary>
    /// Runs an action behind the disconnects that are queued. If accepts did not wait for them, evicted connections
    /// would pile up, each with its memory and its file descriptor.
    /// </summary>
    internal void AfterDisconnects(Action action) => _disconnects.RunOrEnqueue(action);

    private async Task RefuseAsync(ConnectionContext connection, byte[]? refusal)
    {
        if (_connectionRefusalLines.ShouldLog(IPAddress.None, out _))
        {
            LogConnectionRefused(connection.RemoteEndPoint, maxConnections);
        }

        if (refusal is null)
        {
            connection.Abort(new ConnectionAbortedException(RefusalReason));
        }
        else
        {
            await connection.Transport.Output.WriteAsync(refusal); // never waits, because the buffer is empty
        }
    }

    // Returns null if the connection could not become established, because all others are busy.
    private TrackedConnection? TryAdd(ConnectionContext connection, ClientAccount account)
    {
        lock (_lock)
        {
            if (Count >= maxConnections)
            {
                onReached?.Invoke();
            }

            int room = maxConnections - _established.Count;
            if (room == 0 && _established.All(static other => other.ClosingOrder is null))
            {
                return null;
            }

            int maxNew = Math.Max(room, SpareConnections);
            NewConnection asNew = _new.Add(connection.RemoteEndPoint, maxNew, () => account.Close(EvictionReason));
            var tracked = new TrackedConnection(connection, account, asNew, time);
            _open.Add(tracked);
            return tracked;
        }
    }

    private bool TryMakeRoom()
    {
        while (_established.Count >= maxConnections)
        {
            TrackedConnection? candidate = _established.MinBy(static other => other.ClosingOrder);
            if (candidate?.ClosingOrder is null)
            {
                return false;
            }

            // If the candidate has received a request meanwhile, the claim fails and the loop chooses again.
            if (candidate.TryClaimForClosing())
            {
                _established.Remove(candidate);
                candidate.Account.Close("another client replaces it, because Limits:MaxConnections is reached");
            }
        }

        return true;
    }

    private void Disconnect(ConnectionContext connection, string reason)
    {
        if (_disconnectLines.ShouldLog(IPAddress.None, out _))
        {
            LogDisconnected(connection.RemoteEndPoint, reason);
        }

        _disconnects.RunOrEnqueue(() => connection.Abort(new ConnectionAbortedException(reason)));
    }

    private void AbortAll()
    {
        foreach (TrackedConnection tracked in OpenConnections)
        {
            tracked.Connection.Abort(new ConnectionAbortedException("the server is stopping"));
        }
    }

    [LoggerMessage(
        1040,
        LogLevel.Warning,
        "Refused the client {Client}: all {Max} connections are busy. Raise Limits:MaxConnections and the limit of "
            + "open files, or add a gateway. Other refusals are not logged for a minute."
    )]
    private partial void LogConnectionRefused(EndPoint? client, int max);

    [LoggerMessage(
        1041,
        LogLevel.Warning,
        "Refused a subscriber: {Max} clients already subscribe, track keys or watch, half of Limits:MaxConnections. "
            + "Raise that and the limit of open files, or add a gateway. Other refusals are not logged for a minute."
    )]
    private partial void LogSubscriberRefused(int max);

    [LoggerMessage(
        1042,
        LogLevel.Warning,
        "Disconnected the client {Client}: {Reason}. Other disconnects are not logged for a minute."
    )]
    private partial void LogDisconnected(EndPoint? client, string reason);
}
