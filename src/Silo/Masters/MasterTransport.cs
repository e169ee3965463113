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
/// Sends short batches and epoch confirmations over a <see cref="MasterConnection"/> to the silo port of the other
/// master. While there is no such connection, they are sent as grain calls. All other calls are always grain calls.
/// Node scheduler only, except for <see cref="Accept"/>.
/// </summary>
internal sealed partial class MasterTransport : ITransport, IDisposable
{
    /// <summary>
    /// The largest batch that is sent over the connection; larger ones are grain calls. The other master handles each
    /// message on the thread that polls its sockets, and a large batch would block that thread.
    /// </summary>
    private const int MaxBatchBytes = 64 << 10;

    private static readonly TimeSpan ReconnectPause = TimeSpan.FromSeconds(5);

    private readonly GrainTransport _grainTransport;
    private readonly ClusterMembers _members;
    private readonly Serializer _serializer;
    private readonly TimeProvider _time;

    // The time to wait for a reply on the connection: half of the caller's timeout. The remaining time is left for
    // repeating the call as a grain call.
    private readonly TimeSpan _connectionReplyTimeout;
    private readonly InlineSockets _sockets;
    private readonly ConnectionDelegate _pipeline; // the handshake, if there is a cluster key, then UseConnectionAsync
    private readonly ILogger<MasterTransport> _logger;
    private Target? _otherMaster;

    /// <param name="services">Services with a <see cref="ConnectionGuard"/>, if there is a cluster key.</param>
    /// <param name="identity">
    /// The identity of this node in the handshake; <see langword="null"/> without a cluster key.
    /// </param>
    /// <param name="replyTimeout">The time after which the caller gives up on the other master.</param>
    public MasterTransport(IServiceProvider services, PeerIdentity? identity, TimeSpan replyTimeout)
    {
        _grainTransport = ActivatorUtilities.CreateInstance<GrainTransport>(services);
        _members = services.GetRequiredService<ClusterMembers>();
        _serializer = services.GetRequiredService<Serializer>();
        _time = services.GetRequiredService<TimeProvider>();
        _connectionReplyTimeout = replyTimeout / 2;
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
    public IReadOnlyList<string> Members => _grainTransport.Members;

    /// <inheritdoc/>
    public IRegistry Registry => _grainTransport.Registry;

    /// <summary>
    /// Adds middleware to the silo port. The middleware serves connections from the <see cref="MasterTransport"/> of
    /// another node, and passes all other connections on to Orleans.
    /// </summary>
    public static void Accept(IConnectionBuilder builder, IServiceProvider services) =>
        builder.Use(next => connection => DispatchAsync(connection, next, services));

    /// <inheritdoc/>
    public IPeer Peer(string node) => _grainTransport.Peer(node);

    /// <inheritdoc/>
    public IPeer PeerThrough(string relay, string node) => _grainTransport.PeerThrough(relay, node);

    /// <inheritdoc/>
    public Task<ReplicateReply> ReplicateAsync(string master, ReplicateRequest request)
    {
        long batchBytes = request.Batch?.Entries.Sum(static entry => (long)entry.SizeBytes) ?? 0;
        if (batchBytes > MaxBatchBytes || GetConnectionOrStartConnecting(master) is not { } connection)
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
        if (GetConnectionOrStartConnecting(master) is not { } connection)
        {
            return Peer(master).ConfirmEpochAsync(request);
        }

        return CallWithFallbackAsync(
            () => connection.CallAsync<ConfirmRequest, MasterReply>(MasterCall.Confirm, request),
            () => Peer(master).ConfirmEpochAsync(request)
        );
    }

    /// <inheritdoc/>
    public void Multicast(ReadOnlySpan<byte> datagram) => _grainTransport.Multicast(datagram);

    /// <inheritdoc/>
    public void Send(string node, ReadOnlySpan<byte> datagram) => _grainTransport.Send(node, datagram);

    /// <inheritdoc/>
    public void Dispose() => _otherMaster?.Close("the node stops");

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
        var masterConnection = new MasterConnection(
            connection,
            services.GetRequiredService<Serializer>(),
            services.GetRequiredService<TimeProvider>()
        );
        await masterConnection.ServeAsync(services.GetRequiredService<Node>);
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

    // Makes a direct call, which means a call over the connection. If the direct call fails or times out, repeats the
    // call as a grain call. The other master may safely get a batch or an epoch confirmation twice. Without the
    // repetition, a problem of the connection alone would remove the other master from the in-sync set.
    private async Task<T> CallWithFallbackAsync<T>(Func<Task<T>> callDirectly, Func<Task<T>> callGrain)
    {
        Task<T>? directCall = null;
        try
        {
            directCall = callDirectly();
            return await directCall.WaitAsync(_connectionReplyTimeout, _time);
        }
        catch (Exception)
        {
            // If the direct call has only timed out, its late reply is still accepted. If the direct call has failed,
            // the result or the exception of the grain call is returned. directCall is null if callDirectly threw at
            // once.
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
    private MasterConnection? GetConnectionOrStartConnecting(string master)
    {
        if (_members.Current.FindSilo(master) is not { } silo)
        {
            return null;
        }

        if (_otherMaster is null || !_otherMaster.Silo.Equals(silo))
        {
            _otherMaster?.Close("another node is the other master");
            _otherMaster = new Target(master, silo);
        }

        MasterConnection? connection = _otherMaster.Connection;
        if (connection?.WaitingSince is { } since && _time.GetElapsedTime(since) >= _connectionReplyTimeout)
        {
            connection.Abort("the other master does not answer");
        }

        if (connection is { IsOpen: true })
        {
            return connection;
        }

        if (ShouldConnect(_otherMaster))
        {
            _otherMaster.IsConnectingOrConnected = true;
            _otherMaster.LastConnectAttemptAt = _time.GetTimestamp();
            Target target = _otherMaster;

            // Task.Run leaves the node's scheduler. Otherwise each reply could be read only when that scheduler is
            // free.
            _ = Task.Run(() => RunConnectionAsync(target));
        }

        return null;
    }

    private bool ShouldConnect(Target target)
    {
        if (target.IsConnectingOrConnected)
        {
            return false;
        }

        return target.LastConnectAttemptAt is not { } attemptedAt || _time.GetElapsedTime(attemptedAt) > ReconnectPause;
    }

    // Connects to the other master, and reads its replies until the connection ends.
    private async Task RunConnectionAsync(Target target)
    {
        try
        {
            using var timeout = new CancellationTokenSource(ConnectionGuard.Timeout, _time);
            await using ConnectionContext connection = await _sockets.ConnectAsync(target.Silo.Endpoint, timeout.Token);
            connection.Features.Set(target); // for UseConnectionAsync, the last step of the pipeline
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
            target.IsConnectingOrConnected = false;
        }
    }

    private async Task UseConnectionAsync(ConnectionContext connection)
    {
        Target target = connection.Features.Get<Target>()!;
        await ExchangeMagicAsync(connection.Transport);
        var masterConnection = new MasterConnection(connection, _serializer, _time);
        if (target.TrySetConnection(masterConnection))
        {
            LogConnected(target.Master);
            await masterConnection.ReadRepliesAsync();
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

    /// <summary>
    /// The other master, and the connection to it. Thread-safe, except for <see cref="LastConnectAttemptAt"/>.
    /// </summary>
    private sealed class Target(string master, SiloAddress silo)
    {
        private readonly Lock _lock = new();
        private volatile MasterConnection? _connection; // written under _lock
        private bool _isClosed; // guarded by _lock
        private volatile bool _isConnectingOrConnected;

        public string Master => master;

        public SiloAddress Silo => silo;

        public MasterConnection? Connection => _connection;

        /// <summary>True if a connection is open or being opened.</summary>
        public bool IsConnectingOrConnected
        {
            get => _isConnectingOrConnected;
            set => _isConnectingOrConnected = value;
        }

        /// <summary>The timestamp of the last attempt to connect. Node scheduler only.</summary>
        public long? LastConnectAttemptAt { get; set; }

        /// <summary>Uses the connection for further calls. Returns false if the target was closed meanwhile.</summary>
        public bool TrySetConnection(MasterConnection connection)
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
