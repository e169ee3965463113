using System.Diagnostics.Metrics;
using System.Net;
using Diststore.Core.Model.Monitoring;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Connections.Cluster;

/// <summary>
/// Requires <see cref="ClusterTls"/> and then the <see cref="Handshake"/> on connections inside the cluster, before any
/// other byte is read. Logs the same problem of the same address at most once a minute, and at most five different
/// problems of an address per minute. Thread-safe.
/// </summary>
/// <param name="clusterId">The name of the cluster.</param>
/// <param name="release">The software of this process.</param>
/// <param name="time">The clock.</param>
/// <param name="logger">The log for failures.</param>
/// <param name="meter">Counts refused connections; optional.</param>
/// <param name="events">Records refused connections; optional.</param>
public sealed partial class ConnectionGuard(
    string clusterId,
    Release release,
    TimeProvider time,
    ILogger<ConnectionGuard> logger,
    Meter? meter = null,
    EventRecorder? events = null
)
{
    /// <summary>The name of the meter.</summary>
    public const string MeterName = "Diststore.Connections";

    /// <summary>
    /// The maximum number of unfinished handshakes of clients. Beyond it, <see cref="NewConnections"/> evicts one.
    /// </summary>
    public const int MaxPending = 1000;

    /// <summary>
    /// The maximum duration of a handshake. It must be below the 5 s that Orleans allows to open a connection.
    /// </summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    private const int MaxPendingBytes = 16 * 1024 * 1024;
    private const int HandshakesPerSecond = 100; // the largest cluster then connects to a restarted node in time
    private const int MaxLinesPerPeriod = 1000; // for all addresses together; further problems are not logged
    private const int MaxLinesPerAddress = 5; // otherwise a peer could fill the log by varying a problem's text
    private static readonly TimeSpan LogPeriod = TimeSpan.FromMinutes(1);

    private readonly Counter<long>? _refusedCounter = CreateCounter(meter);
    private readonly Lock _lock = new();
    private readonly NewConnections _pending = new(MaxPendingBytes, time);
    private readonly HandshakeQueue _handshakes = new(HandshakesPerSecond, time);

    // Otherwise a burst of handshakes would take all threads of the pool, and replication would wait.
    private readonly ClientScheduler _handshakeWorker = new(maxWorkers: 1);

    // The timestamp at which each problem was logged. Guarded by _lock.
    private readonly Dictionary<PeerProblem, long> _logged = [];

    /// <summary>
    /// Lets each accept wait behind the work that the thread pool has queued. Otherwise a stranger who connects again
    /// and again would fill that queue, and the node would look dead.
    /// </summary>
    public static IConnectionListenerFactory PaceAccepts(IConnectionListenerFactory listeners) =>
        new PacedListenerFactory(listeners, static async _ => await Task.Yield());

    /// <summary>Requires TLS and the handshake from clients that connect to a port.</summary>
    /// <remarks>
    /// Adds four layers. The first limits the time and reports failures, the second limits the cost of strangers, the
    /// third is TLS, and the last runs the <see cref="Handshake"/>. <see cref="Connect"/> is the other end.
    /// </remarks>
    public void Accept(IConnectionBuilder builder, ClusterPort port, IReadOnlyList<string> clusterKeys)
    {
        builder.Use(next =>
            async connection =>
            {
                string? problem = await ServeAsync(connection, next);
                if (problem is not null)
                {
                    _refusedCounter?.Add(1, new KeyValuePair<string, object?>("port", port.ToString()));
                    IPAddress address = AddressOf(connection);
                    if (TryMarkLogged(address, problem))
                    {
                        LogRefused(address, port, problem);
                        events?.ConnectionRefused(address, problem);
                    }

                    connection.Abort(new ConnectionAbortedException(problem));
                }
            }
        );
        builder.Use(next => connection => AdmitAsync(connection, next));
        ClusterTls.Accept(builder);
        builder.Use(next =>
            async connection =>
            {
                OpeningConnection opening = OpeningConnection.Of(connection);
                await Handshake.AcceptAsync(
                    connection.Transport,
                    port,
                    clusterKeys,
                    release,
                    Handshake.TranscriptEnd(clusterId, ClusterTls.OwnHash),
                    opening.Timeout
                );
                _pending.Remove(connection.Features.GetRequiredFeature<NewConnection>());
                opening.Complete();
                await next(connection);
            }
        );
    }

    /// <summary>Uses TLS and sends the handshake when this process connects to a port.</summary>
    public void Connect(IConnectionBuilder builder, ClusterPort port, PeerIdentity identity)
    {
        builder.Use(next =>
            async connection =>
            {
                string? problem = await ServeAsync(connection, next);
                if (problem is not null)
                {
                    IPAddress address = AddressOf(connection);
                    if (TryMarkLogged(address, problem))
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
                byte[] transcriptEnd = Handshake.TranscriptEnd(clusterId, ClusterTls.ServerHash(connection));
                await Handshake.ConnectAsync(
                    connection.Transport,
                    port,
                    identity,
                    release,
                    transcriptEnd,
                    opening.Timeout
                );
                opening.Complete();
                await next(connection);
            }
        );
    }

    // Serves a connection. Returns null after a successful handshake, or else the reason for the failure.
    private async Task<string?> ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        using var opening = new OpeningConnection(connection, Timeout, time);
        try
        {
            await next(connection);
        }
        catch (Exception exception) when (!opening.IsOpen && IsConnectionError(exception))
        {
            opening.Problem ??= DescribeFailure(opening, exception);
            opening.HasOtherProtocol = exception is HandshakeException { IsOtherProtocol: true };
        }

        if (opening.IsOpen)
        {
            return null;
        }

        // If the TLS handshake fails, its middleware returns without an exception. Then no problem is known yet.
        return opening.Problem ?? DescribeFailure(opening, exception: null);
    }

    private static bool IsConnectionError(Exception exception) =>
        exception is IOException or OperationCanceledException or ConnectionAbortedException;

    private static string DescribeFailure(OpeningConnection opening, Exception? exception)
    {
        if (opening.HasTimedOut)
        {
            return $"did not complete the handshake within {Timeout.TotalSeconds} s";
        }

        return exception switch
        {
            null => Handshake.GaveUp,
            HandshakeException => exception.Message,
            _ => $"broke off the handshake: {exception.Message}",
        };
    }

    // Counts a connection as new until its handshakes are complete, and lets it wait for the first one.
    private async Task AdmitAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        OpeningConnection opening = OpeningConnection.Of(connection);
        NewConnection asNew = _pending.Add(connection.RemoteEndPoint, MaxPending, Evict);
        connection.Features.Set(asNew);
        try
        {
            await NewConnectionPipe.ServeAsync(connection, asNew, WaitAndServeAsync);
        }
        finally
        {
            _pending.Remove(asNew);
        }

        async Task WaitAndServeAsync(ConnectionContext context)
        {
            var pipe = (NewConnectionPipe)context.Transport;
            if (!await pipe.TryReadHelloAsync(opening.Timeout))
            {
                throw new HandshakeException(pipe.HasGivenUp ? Handshake.GaveUp : Handshake.NoHello);
            }

            opening.RestartTimeout(System.Threading.Timeout.InfiniteTimeSpan);
            if (await _handshakes.TryWaitAsync(pipe))
            {
                await _handshakeWorker.Yield();
                opening.RestartTimeout(Timeout);
                await next(context);
            }
        }

        void Evict()
        {
            opening.Problem = "had too many unfinished handshakes";
            connection.Abort(new ConnectionAbortedException("too many unfinished handshakes"));
        }
    }

    // Returns true if the caller must log the problem: this address has not had the problem within LogPeriod, and
    // neither limit of lines is reached.
    private bool TryMarkLogged(IPAddress address, string problem)
    {
        lock (_lock)
        {
            foreach ((PeerProblem logged, long loggedAt) in _logged)
            {
                if (time.GetElapsedTime(loggedAt) >= LogPeriod)
                {
                    _logged.Remove(logged);
                }
            }

            int linesOfAddress = _logged.Keys.Count(logged => logged.Address.Equals(address));
            if (_logged.Count == MaxLinesPerPeriod || linesOfAddress == MaxLinesPerAddress)
            {
                return false;
            }

            return _logged.TryAdd(new PeerProblem(address, problem), time.GetTimestamp());
        }
    }

    private static IPAddress AddressOf(ConnectionContext connection) =>
        (connection.RemoteEndPoint as IPEndPoint)?.Address ?? IPAddress.None;

    // The counter begins at zero. Otherwise a rate would miss the first refusal.
    private static Counter<long>? CreateCounter(Meter? meter)
    {
        Counter<long>? counter = meter?.CreateCounter<long>(
            "diststore.connections.refused",
            description: "Connections without a valid handshake."
        );
        foreach (ClusterPort port in Enum.GetValues<ClusterPort>())
        {
            counter?.Add(0, new KeyValuePair<string, object?>("port", port.ToString()));
        }

        return counter;
    }

    [LoggerMessage(1100, LogLevel.Warning, "Refused a connection from {Address} to the {Port} port: it {Reason}")]
    private partial void LogRefused(IPAddress address, ClusterPort port, string reason);

    [LoggerMessage(1101, LogLevel.Warning, "Cannot connect to {Address}: it {Reason}")]
    private partial void LogNotConnected(IPAddress address, string reason);

    private readonly record struct PeerProblem(IPAddress Address, string Problem);
}
