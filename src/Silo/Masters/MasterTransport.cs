using System.Buffers;
using System.IO.Pipelines;
using System.Net.Sockets;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes;
using Diststore.Grains;
using Diststore.Server.Connections.Cluster;
using Microsoft.AspNetCore.Connections;
using Orleans.Serialization;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Silo.Masters;

/// <summary>
/// Sends short batches and epoch confirmations to the other master on a <see cref="MasterConnection"/> to its silo
/// port. While there is no connection, they are grain calls, like all other calls. Node scheduler only, except for
/// <see cref="Accept"/>.
/// </summary>
internal sealed partial class MasterTransport : ITransport, IDisposable
{
    /// <summary>
    /// Longer batches are sent as grain calls. Otherwise they would block the socket thread of the other master.
    /// </summary>
    private const int MaxBatchBytes = 64 << 10;

    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(5);

    private readonly GrainTransport _grains;
    private readonly ClusterMembers _members;
    private readonly Serializer _serializer;
    private readonly TimeProvider _time;

    // The time to wait for a reply on the connection. A grain call then gets the rest of the caller's time.
    private readonly TimeSpan _directTimeout;
    private readonly InlineSockets _sockets;
    private readonly ConnectionDelegate _pipeline; // the handshake, if there is a key, and then UseConnectionAsync
    private readonly ILogger<MasterTransport> _logger;
    private Target? _target;

    /// <param name="services">Services with a <see cref="ConnectionGuard"/>, if there is a key.</param>
    /// <param name="identity">The key of this node, or <see langword="null"/> for none.</param>
    /// <param name="replyTimeout">The time after which the caller gives up on the other master.</param>
    public MasterTransport(IServiceProvider services, PeerIdentity? identity, TimeSpan replyTimeout)
    {
        _grains = ActivatorUtilities.CreateInstance<GrainTransport>(services);
        _members = services.GetRequiredService<ClusterMembers>();
        _serializer = services.GetRequiredService<Serializer>();
        _time = services.GetRequiredService<TimeProvider>();
        _directTimeout = replyTimeout / 2;
        _sockets = services.GetRequiredService<InlineSockets>();
        _logger = services.GetRequiredService<ILogger<MasterTransport>>();
        var builder = new ConnectionBuilder(services);
        if (identity is not null)
        {
            services.GetRequiredService<ConnectionGuard>().Connect(builder, ClusterPort.Silo, identity);
        }

        builder.Run(UseConnectionAsync);
        _pipeline = builder.Build();
    }

    /// <inheritdoc/>
    public IReadOnlyList<string> Members => _grains.Members;

    /// <inheritdoc/>
    public IRegistry Registry => _grains.Registry;

    /// <summary>Serves connections of masters on the silo port, and passes those of Orleans on.</summary>
    public static void Accept(IConnectionBuilder builder, IServiceProvider services) =>
        builder.Use(next => connection => DispatchAsync(connection, next, services));

    /// <inheritdoc/>
    public IPeer Peer(string node) => _grains.Peer(node);

    /// <inheritdoc/>
    public IPeer PeerThrough(string relay, string node) => _grains.PeerThrough(relay, node);

    /// <inheritdoc/>
    public Task<ReplicateReply> ReplicateAsync(string master, ReplicateRequest request)
    {
        long batchBytes = request.Batch?.Entries.Sum(static entry => (long)entry.SizeBytes) ?? 0;
        if (batchBytes > MaxBatchBytes || FindConnection(master) is not { } connection)
        {
            return Peer(master).ReplicateAsync(request);
        }

        return CallWithFallbackAsync(
            () => connection.CallAsync<ReplicateRequest, ReplicateReply>(MasterCall.Replicate, request),
            () => Peer(master).ReplicateAsync(request)
        );
    }

    /// <inheritdoc/>
    public Task<MasterReply> ConfirmEpochAsync(string master, ConfirmRequest request)
    {
        if (FindConnection(master) is not { } connection)
        {
            return Peer(master).ConfirmEpochAsync(request);
        }

        return CallWithFallbackAsync(
            () => connection.CallAsync<ConfirmRequest, MasterReply>(MasterCall.Confirm, request),
            () => Peer(master).ConfirmEpochAsync(request)
        );
    }

    /// <inheritdoc/>
    public void Multicast(ReadOnlySpan<byte> datagram) => _grains.Multicast(datagram);

    /// <inheritdoc/>
    public void Send(string node, ReadOnlySpan<byte> datagram) => _grains.Send(node, datagram);

    /// <inheritdoc/>
    public void Dispose() => _target?.Close("the node stops");

    // The first bytes show whether the connection is from a master or from Orleans.
    private static async Task DispatchAsync(
        ConnectionContext connection,
        ConnectionDelegate serveOrleans,
        IServiceProvider services
    )
    {
        PipeReader input = connection.Transport.Input;
        ReadResult read = await input.ReadAtLeastAsync(MasterConnection.Magic.Length);
        if (read.Buffer.Length < MasterConnection.Magic.Length)
        {
            return; // the other end has closed it, or this node stops
        }

        if (!StartsWithMagic(read))
        {
            input.AdvanceTo(read.Buffer.Start); // leaves the bytes for Orleans
            await serveOrleans(connection);
            return;
        }

        input.AdvanceTo(read.Buffer.GetPosition(MasterConnection.Magic.Length));
        await connection.Transport.Output.WriteAsync(MasterConnection.Magic.ToArray());
        var master = new MasterConnection(
            connection,
            services.GetRequiredService<Serializer>(),
            services.GetRequiredService<TimeProvider>()
        );
        await master.ServeAsync(services.GetRequiredService<Node>);
    }

    private static bool StartsWithMagic(in ReadResult read)
    {
        Span<byte> start = stackalloc byte[MasterConnection.Magic.Length];
        if (read.Buffer.Length < start.Length)
        {
            return false;
        }

        read.Buffer.Slice(0, start.Length).CopyTo(start);
        return start.SequenceEqual(MasterConnection.Magic);
    }

    // Repeats a failed call as a grain call, which is safe for both kinds of calls. Otherwise a problem of the
    // connection alone would remove the other master from the in-sync set.
    private async Task<T> CallWithFallbackAsync<T>(Func<Task<T>> callDirectly, Func<Task<T>> callGrain)
    {
        Task<T>? directCall = null;
        try
        {
            directCall = callDirectly();
            return await directCall.WaitAsync(_directTimeout, _time);
        }
        catch (Exception)
        {
            // A late reply on the connection still counts. An error comes from the grain call, which names the cause.
            Task<T> grainCall = callGrain();
            Task<T> firstCompleted = await Task.WhenAny(directCall ?? grainCall, grainCall);
            if (firstCompleted.IsCompletedSuccessfully)
            {
                return await firstCompleted;
            }

            return await grainCall;
        }
    }

    // Returns the open connection. If there is none, returns null and begins to connect in the background.
    private MasterConnection? FindConnection(string master)
    {
        if (_members.Current.FindSilo(master) is not { } silo)
        {
            return null;
        }

        if (_target is null || !_target.Silo.Equals(silo))
        {
            _target?.Close("another node is the other master");
            _target = new Target(master, silo);
        }

        MasterConnection? connection = _target.Connection;
        if (connection?.WaitingSince is { } since && _time.GetElapsedTime(since) >= _directTimeout)
        {
            connection.Abort("the other master does not answer");
        }

        if (connection is { IsOpen: true })
        {
            return connection;
        }

        if (ShouldConnect(_target))
        {
            _target.IsConnecting = true;
            _target.TriedAt = _time.GetTimestamp();
            Target target = _target;
            _ = Task.Run(() => ConnectAsync(target)); // replies must not wait for the node's scheduler
        }

        return null;
    }

    private bool ShouldConnect(Target target)
    {
        if (target.IsConnecting)
        {
            return false;
        }

        return target.TriedAt is not { } triedAt || _time.GetElapsedTime(triedAt) > RetryPause;
    }

    private async Task ConnectAsync(Target target)
    {
        try
        {
            using var timeout = new CancellationTokenSource(ConnectionGuard.Timeout, _time);
            await using ConnectionContext connection = await _sockets.ConnectAsync(target.Silo.Endpoint, timeout.Token);
            connection.Features.Set(target);
            await _pipeline(connection);
        }
        catch (Exception exception)
            when (exception is IOException or SocketException or OperationCanceledException or ObjectDisposedException)
        {
            // Grain calls are used until the next attempt. ConnectionGuard has logged a failed handshake already.
        }
        catch (Exception exception)
        {
            LogFailed(target.Master, exception.Message);
        }
        finally
        {
            target.IsConnecting = false;
        }
    }

    private async Task UseConnectionAsync(ConnectionContext connection)
    {
        Target target = connection.Features.Get<Target>()!;
        await ExchangeMagicAsync(connection.Transport);
        var master = new MasterConnection(connection, _serializer, _time);
        if (target.TryOpen(master))
        {
            LogConnected(target.Master);
            await master.ReadRepliesAsync();
        }
    }

    private async Task ExchangeMagicAsync(IDuplexPipe transport)
    {
        using var timeout = new CancellationTokenSource(ConnectionGuard.Timeout, _time);
        await transport.Output.WriteAsync(MasterConnection.Magic.ToArray(), timeout.Token);
        ReadResult read = await transport.Input.ReadAtLeastAsync(MasterConnection.Magic.Length, timeout.Token);
        if (!StartsWithMagic(read))
        {
            throw new IOException("the other end does not serve masters");
        }

        transport.Input.AdvanceTo(read.Buffer.GetPosition(MasterConnection.Magic.Length));
    }

    [LoggerMessage(1110, LogLevel.Information, "Batches to {Master} have a connection of their own")]
    private partial void LogConnected(string master);

    [LoggerMessage(
        1111,
        LogLevel.Warning,
        "The connection for batches to {Master} failed, and grain calls replace it: {Reason}"
    )]
    private partial void LogFailed(string master, string reason);

    /// <summary>The other master. Thread-safe, except for <see cref="TriedAt"/>.</summary>
    private sealed class Target(string master, SiloAddress silo)
    {
        private readonly Lock _lock = new();
        private volatile MasterConnection? _connection; // written under _lock
        private bool _isClosed; // guarded by _lock
        private volatile bool _isConnecting;

        public string Master => master;

        public SiloAddress Silo => silo;

        public MasterConnection? Connection => _connection;

        /// <summary>True if a connection is open or being opened.</summary>
        public bool IsConnecting
        {
            get => _isConnecting;
            set => _isConnecting = value;
        }

        /// <summary>The timestamp of the last attempt to connect. Node scheduler only.</summary>
        public long? TriedAt { get; set; }

        /// <summary>Uses the connection for further calls. Returns false if the target was closed meanwhile.</summary>
        public bool TryOpen(MasterConnection connection)
        {
            lock (_lock)
            {
                _connection = _isClosed ? null : connection;
                return !_isClosed;
            }
        }

        /// <summary>Ends the connection, also one that is being opened.</summary>
        public void Close(string reason)
        {
            lock (_lock)
            {
                _isClosed = true;
            }

            _connection?.Abort(reason);
        }
    }
}
