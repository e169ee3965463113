using System.Diagnostics.Metrics;
using System.Net;
using Diststore.Core.Model.Monitoring;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Connections.Cluster;

/// <summary>
/// Requires <see cref="ClusterTls"/> and then the <see cref="Handshake"/> on connections inside the cluster, before any
/// other byte is read. Logs each problem of an address once a minute, and five of them at most. Thread-safe.
/// </summary>
public sealed partial class ConnectionGuard
{
    /// <summary>The name of the meter.</summary>
    public const string MeterName = "Diststore.Connections";

    /// <summary>
    /// The maximum number of unfinished handshakes of clients. Beyond it, the oldest one of the busiest address is
    /// aborted.
    /// </summary>
    public const int MaxPending = 1000;

    /// <summary>The maximum duration of a handshake. Orleans allows 5 s to open a connection.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    private const int MaxLogged = 1000; // lines in a period; further problems are only counted
    private const int MaxLoggedOfAddress = 5; // a problem can contain the peer's own text, which it can vary
    private static readonly TimeSpan LogPeriod = TimeSpan.FromMinutes(1);

    private readonly string _clusterId;
    private readonly TimeProvider _time;
    private readonly ILogger<ConnectionGuard> _logger;
    private readonly Counter<long>? _refused;
    private readonly EventRecorder? _events;
    private readonly Lock _lock = new();
    private readonly List<OpeningConnection> _pending = []; // of clients, oldest first; guarded by _lock

    // When it was last logged; guarded by _lock.
    private readonly Dictionary<(IPAddress, string Problem), long> _logged = [];

    /// <summary>Creates a guard for one process or node.</summary>
    /// <param name="clusterId">The name of the cluster.</param>
    /// <param name="time">The clock.</param>
    /// <param name="logger">The log for failures.</param>
    /// <param name="meter">Counts refused connections; optional.</param>
    /// <param name="events">Records refused connections; optional.</param>
    public ConnectionGuard(
        string clusterId,
        TimeProvider time,
        ILogger<ConnectionGuard> logger,
        Meter? meter = null,
        EventRecorder? events = null
    )
    {
        (_clusterId, _time, _logger) = (clusterId, time, logger);
        _events = events;
        _refused = meter?.CreateCounter<long>(
            "diststore.connections.refused",
            description: "Connections without a valid handshake."
        );
    }

    /// <summary>Requires TLS and the handshake from clients that connect to a port.</summary>
    public void Accept(IConnectionBuilder builder, ClusterPort port, IReadOnlyList<string> clusterKeys)
    {
        ArgumentNullException.ThrowIfNull(builder);
        builder.Use(next =>
            async connection =>
            {
                if (await OpenAsync(connection, next, LimitPending) is { } problem)
                {
                    _refused?.Add(1, new KeyValuePair<string, object?>("port", port.ToString()));
                    if (FirstOfPeriod(connection, problem) is { } address)
                    {
                        LogRefused(address, port, problem);
                        _events?.ConnectionRefused(address, problem);
                    }

                    connection.Abort(new ConnectionAbortedException(problem));
                }
            }
        );
        ClusterTls.Accept(builder);
        builder.Use(next =>
            async connection =>
            {
                OpeningConnection opening = OpeningConnection.Of(connection);
                await Handshake.AcceptAsync(
                    connection.Transport,
                    port,
                    clusterKeys,
                    Handshake.Context(_clusterId, ClusterTls.OwnHash),
                    opening.Timeout
                );
                Complete(opening);
                await next(connection);
            }
        );
    }

    /// <summary>Uses TLS and sends the handshake when this process connects to a port.</summary>
    public void Connect(IConnectionBuilder builder, ClusterPort port, PeerIdentity identity)
    {
        ArgumentNullException.ThrowIfNull(builder);
        builder.Use(next =>
            async connection =>
            {
                if (await OpenAsync(connection, next, static _ => { }) is { } problem)
                {
                    if (FirstOfPeriod(connection, problem) is { } address)
                    {
                        LogNotConnected(address, problem);
                    }

                    throw new ConnectionAbortedException($"{connection.RemoteEndPoint}: it {problem}");
                }
            }
        );
        ClusterTls.Connect(builder);
        builder.Use(next =>
            async connection =>
            {
                OpeningConnection opening = OpeningConnection.Of(connection);
                byte[] context = Handshake.Context(_clusterId, ClusterTls.ServerHash(connection));
                await Handshake.ConnectAsync(connection.Transport, port, identity, context, opening.Timeout);
                Complete(opening);
                await next(connection);
            }
        );
    }

    // Serves a connection. Returns the reason if it could not be opened.
    private async Task<string?> OpenAsync(
        ConnectionContext connection,
        ConnectionDelegate next,
        Action<OpeningConnection> onOpening
    )
    {
        using var opening = new OpeningConnection(connection, Timeout, _time);
        onOpening(opening);
        try
        {
            await next(connection);
        }
        catch (Exception exception)
            when (!opening.IsOpen
                && exception is IOException or OperationCanceledException or ConnectionAbortedException
            )
        {
            opening.Fail(
                opening.Problem
                    ?? (
                        opening.Timeout.IsCancellationRequested
                            ? $"did not complete the handshake within {Timeout.TotalSeconds} s"
                        : exception is HandshakeException ? exception.Message
                        : $"broke off the handshake: {exception.Message}"
                    )
            );
        }
        finally
        {
            Forget(opening);
        }

        // The TLS middleware returns without an exception if its handshake fails.
        return opening.IsOpen
            ? null
            : opening.Problem ?? "did not complete the TLS handshake: it did not wait, or has no cluster key";
    }

    private void Complete(OpeningConnection opening)
    {
        opening.Complete();
        Forget(opening);
    }

    private void LimitPending(OpeningConnection opening)
    {
        OpeningConnection? dropped = null;
        lock (_lock)
        {
            _pending.Add(opening);
            if (_pending.Count > MaxPending)
            {
                // The address with the most unfinished handshakes pays, so that a flood does not shut out others.
                dropped = _pending
                    .GroupBy(static one => AddressOf(one.Connection))
                    .MaxBy(static group => group.Count())!
                    .First();
                dropped.Fail("had too many unfinished handshakes");
                _pending.Remove(dropped);
            }
        }

        dropped?.Connection.Abort(new ConnectionAbortedException("too many unfinished handshakes"));
    }

    private void Forget(OpeningConnection opening)
    {
        lock (_lock)
        {
            _pending.Remove(opening);
        }
    }

    // Returns the peer's address if this problem must be logged.
    private IPAddress? FirstOfPeriod(ConnectionContext connection, string problem)
    {
        IPAddress address = AddressOf(connection);
        lock (_lock)
        {
            (IPAddress, string)[] old =
            [
                .. _logged
                    .Where(entry => _time.GetElapsedTime(entry.Value) >= LogPeriod)
                    .Select(static entry => entry.Key),
            ];
            Array.ForEach(old, entry => _logged.Remove(entry));
            bool isFull =
                _logged.Count == MaxLogged
                || _logged.Keys.Count(entry => entry.Item1.Equals(address)) == MaxLoggedOfAddress;
            return !isFull && _logged.TryAdd((address, problem), _time.GetTimestamp()) ? address : null;
        }
    }

    private static IPAddress AddressOf(ConnectionContext connection) =>
        (connection.RemoteEndPoint as IPEndPoint)?.Address ?? IPAddress.None;

    [LoggerMessage(1100, LogLevel.Warning, "Refused a connection from {Address} to the {Port} port: it {Reason}")]
    private partial void LogRefused(IPAddress address, ClusterPort port, string reason);

    [LoggerMessage(1101, LogLevel.Warning, "Cannot connect to {Address}: it {Reason}")]
    private partial void LogNotConnected(IPAddress address, string reason);
}
