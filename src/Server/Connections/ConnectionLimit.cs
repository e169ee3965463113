using System.Net;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Connections;

/// <summary>
/// Limits the number of open connections (<c>Limits:MaxConnections</c>). At the limit a new connection replaces the one
/// that has been idle longest. If none is idle, the new connection is closed. A connection is idle if it has no running
/// request, or if its client stalls: it does not read the response or does not send the body of any request. If tokens
/// are required, connections without a valid one are replaced first, even busy ones. Subscribers are never idle,
/// so they get only half of the connections. Thread-safe.
/// </summary>
internal sealed partial class ConnectionLimit(int max, TimeProvider time, ILogger logger) : IDisposable
{
    /// <summary>
    /// How long clients can read their last responses when the host stops. The node needs the remaining time to hand
    /// over its role.
    /// </summary>
    public static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan LogPeriod = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly List<TrackedConnection> _open = []; // guarded by _lock
    private readonly RefusalLimit _refusedConnections = new(time, LogPeriod);
    private readonly RefusalLimit _refusedSubscribers = new(time, LogPeriod);
    private int _subscribers; // guarded by _lock
    private ITimer? _stop;

    /// <summary>The limit for Redis clients that subscribe or track keys, together with watchers of changes.</summary>
    public int MaxSubscribers { get; } = Math.Max(1, max / 2);

    /// <summary>The number of open connections.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _open.Count;
            }
        }
    }

    /// <summary>The open connections.</summary>
    public TrackedConnection[] Open
    {
        get
        {
            lock (_lock)
            {
                return [.. _open];
            }
        }
    }

    /// <summary>The number of connections with a running request.</summary>
    public int BusyCount
    {
        get
        {
            lock (_lock)
            {
                return _open.Count(static connection => connection.IdleSince is null);
            }
        }
    }

    /// <summary>Closes all connections after <see cref="StopTimeout"/>. Called once when the host stops.</summary>
    public void OnStopping() =>
        _stop = time.CreateTimer(
            static limit => ((ConnectionLimit)limit!).AbortAll(),
            this,
            StopTimeout,
            Timeout.InfiniteTimeSpan
        );

    /// <inheritdoc/>
    public void Dispose() => _stop?.Dispose();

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

        if (_refusedSubscribers.TryAdmit(IPAddress.None, out _))
        {
            LogSubscriberRefused(MaxSubscribers);
        }

        return false;
    }

    /// <summary>Ends <see cref="TryAddSubscriber"/>.</summary>
    public void RemoveSubscriber()
    {
        lock (_lock)
        {
            _subscribers--;
        }
    }

    /// <summary>Serves a new connection. At the limit, sends <paramref name="refusal"/> and closes it.</summary>
    public async Task ServeAsync(ConnectionContext connection, ConnectionDelegate serve, byte[]? refusal = null)
    {
        var tracked = new TrackedConnection(connection, time);
        if (!TryEnter(tracked, out TrackedConnection? closed))
        {
            await RefuseAsync(connection, refusal);
            return;
        }

        closed?.Connection.Abort(
            new ConnectionAbortedException("replaced by a new connection, because Limits:MaxConnections is reached")
        );
        connection.Features.Set(tracked);
        connection.Features.Set(tracked.Progress);
        try
        {
            await serve(connection);
        }
        finally
        {
            await tracked.CloseAsync();
            lock (_lock)
            {
                Remove(tracked);
            }
        }
    }

    private async Task RefuseAsync(ConnectionContext connection, byte[]? refusal)
    {
        if (_refusedConnections.TryAdmit(IPAddress.None, out _))
        {
            LogConnectionRefused(connection.RemoteEndPoint, max);
        }

        if (refusal is null)
        {
            connection.Abort(new ConnectionAbortedException("Limits:MaxConnections is reached, and none is idle"));
        }
        else
        {
            await connection.Transport.Output.WriteAsync(refusal); // it fits into the empty buffer, so it never waits
        }
    }

    private bool TryEnter(TrackedConnection connection, out TrackedConnection? closed)
    {
        closed = null;
        lock (_lock)
        {
            // The scan takes some microseconds, and only at the limit.
            while (_open.Count >= max && closed is null)
            {
                TrackedConnection? idle = null;
                foreach (TrackedConnection candidate in _open)
                {
                    idle = candidate.GoesBefore(idle) ? candidate : idle;
                }

                if (idle is null)
                {
                    return false;
                }

                // Choose again if the connection has received a request meanwhile.
                closed = idle.TryClose() ? idle : null;
            }

            if (closed is not null)
            {
                Remove(closed);
            }

            connection.Index = _open.Count;
            _open.Add(connection);
            return true;
        }
    }

    private void AbortAll() =>
        Array.ForEach(Open, static connection =>
            connection.Connection.Abort(new ConnectionAbortedException("the server is stopping"))
        );

    private void Remove(TrackedConnection connection)
    {
        if (connection.Index >= 0)
        {
            _open[connection.Index] = _open[^1];
            _open[connection.Index].Index = connection.Index;
            _open.RemoveAt(_open.Count - 1);
            connection.Index = -1;
        }
    }

    [LoggerMessage(
        1040,
        LogLevel.Warning,
        "Refused the client {Client}: all {Max} connections are busy. Raise Limits:MaxConnections, or add a gateway. "
            + "Other refusals are not logged for a minute."
    )]
    private partial void LogConnectionRefused(EndPoint? client, int max);

    [LoggerMessage(
        1041,
        LogLevel.Warning,
        "Refused a subscriber: {Max} clients already subscribe, track keys or watch, half of Limits:MaxConnections. "
            + "Raise that, or add a gateway. Other refusals are not logged for a minute."
    )]
    private partial void LogSubscriberRefused(int max);
}
