using System.Buffers;
using System.IO.Pipelines;
using System.Net.Sockets;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes;
using Diststore.Grains;
using Diststore.Server.Connections.Cluster;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Serialization;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Silo.Masters;

/// <summary>
/// Sends short batches to the other master on a connection of its own (<see cref="MasterConnection"/>), through its
/// silo port. Everything else is a grain call, and so are these while there is no connection. Node scheduler only,
/// except for <see cref="Accept"/>.
/// </summary>
internal sealed partial class MasterTransport : ITransport, IDisposable
{
    /// <summary>
    /// The other master handles a batch on the thread that serves its sockets, so a long one takes the other way.
    /// </summary>
    private const int MaxBatchBytes = 64 << 10;

    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(5);

    private readonly GrainTransport _grains;
    private readonly ClusterMembers _members;
    private readonly Serializer _serializer;
    private readonly TimeProvider _time;
    private readonly TimeSpan _patience; // for the connection; a grain call gets the rest of the caller's time
    private readonly InlineSockets _sockets;
    private readonly ConnectionDelegate _connect;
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
        _patience = replyTimeout / 2;
        _sockets = services.GetRequiredService<InlineSockets>();
        _logger = services.GetRequiredService<ILogger<MasterTransport>>();
        var builder = new ConnectionBuilder(services);
        if (identity is not null)
        {
            services.GetRequiredService<ConnectionGuard>().Connect(builder, ClusterPort.Silo, identity);
        }

        builder.Run(UseAsync);
        _connect = builder.Build();
    }

    /// <inheritdoc/>
    public IReadOnlyList<string> Members => _grains.Members;

    /// <inheritdoc/>
    public IRegistry Registry => _grains.Registry;

    /// <summary>Serves connections of masters on the silo port, and passes those of Orleans on.</summary>
    public static void Accept(IConnectionBuilder builder, IServiceProvider services) =>
        builder.Use(next =>
            async connection =>
            {
                PipeReader input = connection.Transport.Input;
                ReadResult read = await input.ReadAtLeastAsync(MasterConnection.Magic.Length);
                if (read.Buffer.Length < MasterConnection.Magic.Length)
                {
                    return; // the other end has closed it, or this node stops
                }

                bool isMaster = IsMagic(read);
                input.AdvanceTo(isMaster ? read.Buffer.GetPosition(MasterConnection.Magic.Length) : read.Buffer.Start);
                if (!isMaster)
                {
                    await next(connection);
                    return;
                }

                await connection.Transport.Output.WriteAsync(MasterConnection.Magic.ToArray());
                await new MasterConnection(
                    connection,
                    services.GetRequiredService<Serializer>(),
                    services.GetRequiredService<TimeProvider>()
                ).ServeAsync(services.GetRequiredService<Node>);
            }
        );

    /// <inheritdoc/>
    public IPeer Peer(string node) => _grains.Peer(node);

    /// <inheritdoc/>
    public IPeer PeerThrough(string relay, string node) => _grains.PeerThrough(relay, node);

    /// <inheritdoc/>
    public Task<ReplicateReply> ReplicateAsync(string master, ReplicateRequest request) =>
        (request.Batch?.Entries.Sum(static entry => (long)entry.SizeBytes) ?? 0) <= MaxBatchBytes
        && FindConnection(master) is { } connection
            ? CallAsync(
                () => connection.CallAsync<ReplicateRequest, ReplicateReply>(MasterCall.Replicate, request),
                () => Peer(master).ReplicateAsync(request)
            )
            : Peer(master).ReplicateAsync(request);

    /// <inheritdoc/>
    public Task<MasterReply> ConfirmEpochAsync(string master, ConfirmRequest request) =>
        FindConnection(master) is { } connection
            ? CallAsync(
                () => connection.CallAsync<ConfirmRequest, MasterReply>(MasterCall.Confirm, request),
                () => Peer(master).ConfirmEpochAsync(request)
            )
            : Peer(master).ConfirmEpochAsync(request);

    /// <inheritdoc/>
    public void Multicast(ReadOnlySpan<byte> datagram) => _grains.Multicast(datagram);

    /// <inheritdoc/>
    public void Send(string node, ReadOnlySpan<byte> datagram) => _grains.Send(node, datagram);

    /// <inheritdoc/>
    public void Dispose() => _target?.Close("the node stops");

    private static bool IsMagic(in ReadResult read)
    {
        Span<byte> start = stackalloc byte[MasterConnection.Magic.Length];
        if (read.Buffer.Length < start.Length)
        {
            return false;
        }

        read.Buffer.Slice(0, start.Length).CopyTo(start);
        return start.SequenceEqual(MasterConnection.Magic);
    }

    // Both calls can be repeated. Whatever is wrong with the connection, the other master must not leave the in-sync
    // set for it.
    private async Task<T> CallAsync<T>(Func<Task<T>> call, Func<Task<T>> callGrain)
    {
        Task<T>? direct = null;
        try
        {
            direct = call();
            return await direct.WaitAsync(_patience, _time);
        }
        catch (Exception)
        {
            // Reports what is wrong with the request or the node. A late reply on the connection still counts.
            Task<T> grain = callGrain();
            Task<T> first = await Task.WhenAny(direct ?? grain, grain);
            return await (first.IsCompletedSuccessfully ? first : grain);
        }
    }

    // Returns null while there is no connection, and opens one.
    private MasterConnection? FindConnection(string master)
    {
        if (_members.Current.FindSilo(master) is not { } silo)
        {
            return null;
        }

        if (_target?.Silo.Equals(silo) != true)
        {
            _target?.Close("another node is the other master");
            _target = new Target(master, silo);
        }

        MasterConnection? connection = _target.Connection;
        if (connection?.WaitingSince is { } since && _time.GetElapsedTime(since) >= _patience)
        {
            connection.Abort("the other master does not answer");
        }

        if (connection is { IsOpen: true })
        {
            return connection;
        }

        if (!_target.IsConnecting && (_target.TriedAt is not { } tried || _time.GetElapsedTime(tried) > RetryPause))
        {
            (_target.IsConnecting, _target.TriedAt) = (true, _time.GetTimestamp());
            Target target = _target;
            _ = Task.Run(() => ConnectAsync(target)); // replies must not wait for the node's scheduler
        }

        return null;
    }

    private async Task ConnectAsync(Target target)
    {
        try
        {
            using var timeout = new CancellationTokenSource(ConnectionGuard.Timeout, _time);
            await using ConnectionContext connection = await _sockets.ConnectAsync(target.Silo.Endpoint, timeout.Token);
            connection.Features.Set(target);
            await _connect(connection);
        }
        catch (Exception exception)
            when (exception is IOException or SocketException or OperationCanceledException or ObjectDisposedException)
        {
            // Grain calls take its place until the next try. The guard has logged what the operator must know.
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

    private async Task UseAsync(ConnectionContext connection)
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
        if (!IsMagic(read))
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

        /// <summary>Whether a connection is open or being opened.</summary>
        public bool IsConnecting
        {
            get => _isConnecting;
            set => _isConnecting = value;
        }

        /// <summary>When the last try began. Node scheduler only.</summary>
        public long? TriedAt { get; set; }

        /// <summary>Makes a connection the one for calls, unless none is wanted any more.</summary>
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
