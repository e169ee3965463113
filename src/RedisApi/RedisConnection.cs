using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Storage;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Access;
using Diststore.Server.Calls;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http.Features;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.RedisApi;

/// <summary>
/// Serves one connection: a read loop passes commands to the <see cref="Dispatcher"/>, and a write loop sends the
/// replies. Commands pause at 1 MiB of unsent replies. Reading goes on while the <see cref="ClientAccount"/> grants
/// memory, because some clients send all their commands before they read. Not thread-safe.
/// </summary>
internal sealed class RedisConnection : IClient, IAsyncDisposable
{
    // Limits the waiting commands even if memory is left, so that their size fits into an int.
    private const int MaxBacklogBytes = 1 << 30;

    private readonly ConnectionContext _connection;
    private readonly ConnectionServices _connectionServices;
    private readonly TrackedConnection _tracked;
    private readonly CancellationToken _stopping;
    private readonly RespReader _reader;
    private readonly Session _session;
    private readonly Dispatcher _dispatcher;
    private readonly PopDeliveryTracker _popDeliveryTracker;

    private long _reservedBytes; // without those of the write loop
    private Task _sending = Task.CompletedTask; // the write loop
    private int _sendingBytes;
    private TokenPrincipal? _principal; // null if the client has no access token
    private CancellationTokenRegistration _onRevoked; // aborts the connection if that token is revoked
    private bool _isAborted; // true if this process has aborted the connection
    private bool _isReset; // true if the client has reset it
    private bool _hasInputEnded; // true if the client sends no more, or the host is stopping
    private volatile bool _hasOutputEnded; // true if the write loop has found that the client has gone
    private bool _isSubscriber; // true while ConnectionLimit counts this client as a subscriber

    public RedisConnection(ConnectionContext connection, ConnectionServices connectionServices, bool usesLocalCache)
    {
        _connection = connection;
        _connectionServices = connectionServices;
        _tracked = connection.Features.GetRequiredFeature<TrackedConnection>();
        _tracked.Stats.Port = usesLocalCache ? ClientPortKind.RedisLocalCache : ClientPortKind.Redis;
        _stopping = Services.Cluster.Stopping;
        Socket? socket = connection.Features.Get<IConnectionSocketFeature>()?.Socket;
        _reader = new RespReader(Services.MaxValueBytes, TryHoldCommand);
        var peer = new Peer(
            (IPEndPoint)connection.RemoteEndPoint!,
            connection.LocalEndPoint!,
            Disconnect: () => ThreadPool.UnsafeQueueUserWorkItem(_ => connection.Abort(), state: null),
            connection.ConnectionClosed,
            Wake: () => Input.CancelPendingRead(),
            IsSocketClosing: () => TcpInfo.Of(socket) is { IsEstablished: false }
        );
        _session = new Session(Services, this, peer, usesLocalCache);
        _dispatcher = new Dispatcher(_session);
        _popDeliveryTracker = new PopDeliveryTracker(
            connection,
            socket,
            _tracked.Stats,
            _session,
            connectionServices.Stalls
        );
        Services.Sessions[_session.Id] = _session;
    }

    private RedisServices Services => _connectionServices.Services;

    private TimeProvider Time => Services.Cluster.Time;

    private PipeReader Input => _connection.Transport.Input;

    private ClientAccount Account => _tracked.Account;

    private long HeldBytes => (long)_session.HeldBytes + _reader.HeldBytes;

    /// <summary>The read loop. Runs until the client has gone or the host stops.</summary>
    public async Task RunAsync()
    {
        await using CancellationTokenRegistration onStopping = _stopping.Register(Input.CancelPendingRead);
        try
        {
            while (!_hasInputEnded && !_session.IsClosing)
            {
                Receive(await ReadAsync(), CommandQueue.MaxBytes);
                if (_dispatcher.HasCommands)
                {
                    await ExecuteAsync();
                }
            }

            _session.Pipelines.OnEnded(); // the group must not wait until the client reads
            while (!Send())
            {
                await WaitUntilSentAsync();
            }
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            // The client has gone, or the connection was aborted: at a limit, or because its access token was revoked.
            _isReset = exception is ConnectionResetException;
            _isAborted = exception is OperationCanceledException;
            if (_isAborted)
            {
                _session.OnAborted();
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        _session.Pipelines.OnEnded();
        Services.Sessions.TryRemove(_session.Id, out _);
        _session.StopListening();
        StopCountingAsSubscriber();
        if (!_sending.IsCompleted)
        {
            _connection.Abort();
        }

        await _sending.IgnoreFailure();
        await _onRevoked.DisposeAsync();

        // During a stop, a close can also come from a proxy, or from a worker that has lost another connection.
        bool isStopping = Services.Pops.Stopping.IsCancellationRequested;
        await _popDeliveryTracker.EndAsync(isClosedByServer: _isAborted || isStopping, _isReset);
        if (_stopping.IsCancellationRequested)
        {
            // The process must not exit before the last ack is sent. Otherwise the primary would requeue a finished
            // job.
            await _session.LastPopAck;
        }
    }

    public User? Authenticate(string name, string? token)
    {
        bool isOpen = _connectionServices.Tokens.AllowsEveryRequest;
        TokenPrincipal? principal = token is null ? null : _connectionServices.Tokens.Find($"Bearer {token}");
        Rights rights = principal?.Role switch
        {
            null when isOpen => Rights.Admin,
            TokenRole.Read => Rights.Read,
            TokenRole.Write => Rights.Write,
            TokenRole.Admin => Rights.Admin,
            _ => Rights.None,
        };
        bool isRefused = token is not null && rights == Rights.None;
        if (isRefused || (name != "default" && name != principal?.Name))
        {
            return null;
        }

        _principal = principal;
        _reader.IsAuthenticated = rights > Rights.None;
        _connectionServices.Stats.SetTokenName(_tracked.Stats, principal?.Name);
        _onRevoked.Unregister();
        _onRevoked = principal?.Revoked.Register(_connection.Abort) ?? default;
        return new User(principal?.Name, principal?.Keys ?? KeyRights.All, rights);
    }

    public bool TryHold(int furtherBytes, bool isWriteDone = false) =>
        TryHold(furtherBytes, isWriteDone ? ReservationMode.Forced : ReservationMode.CanBeRefused) || isWriteDone;

    public bool TryBecomeSubscriber()
    {
        _isSubscriber = _isSubscriber || _connectionServices.Connections.TryAddSubscriber();
        return _isSubscriber;
    }

    public void Report(QueuedCommand command)
    {
        _popDeliveryTracker.OnFinished(command);
        _connectionServices.Reporter.Report(_session, _principal, _tracked.Stats, command);
    }

    public async Task<bool> WaitAsync(Task task)
    {
        bool hasRoom = true;
        bool isDone = false; // the first round always runs, or a busy key would hold the earlier replies back
        while (hasRoom && !_hasInputEnded && !isDone)
        {
            Task<ReadResult> read = ReadAsync().AsTask();
            if (await Task.WhenAny(read, task) != read)
            {
                Input.CancelPendingRead();
            }

            // Takes at most 1 MiB at once, so that other connections get their turn.
            int maxWaitingBytes = Math.Min(_session.WaitingBytes + CommandQueue.MaxBytes, MaxBacklogBytes);
            hasRoom = Receive(await read, maxWaitingBytes) || HasRoomForCommand(MaxBacklogBytes);
            await Services.YieldAsync();
            isDone = task.IsCompleted;
        }

        return hasRoom && !_hasInputEnded && !_stopping.IsCancellationRequested;
    }

    public Task<bool> ConfirmPopAsync(byte[] reply) => _popDeliveryTracker.ConfirmAsync(reply);

    public void OnBlockingCommand() => _popDeliveryTracker.OnBlockingCommand();

    // Reserves memory for the command that is arriving. A long command counts as accepted before its end, as the body
    // of an HTTP request does. Otherwise a connection whose first command has a large value would still count as new,
    // and the limit for new connections could close it.
    private bool TryHoldCommand(int totalBytes)
    {
        bool isAccepted = _reader.IsAuthenticated && totalBytes > ClientAccount.FreeBytes;
        if (isAccepted && !_connectionServices.Connections.TryEstablish(_tracked))
        {
            return false;
        }

        int furtherBytes = totalBytes - _reader.HeldBytes;
        _tracked.ChargeIfNew(furtherBytes);
        return TryHold(furtherBytes);
    }

    private void EstablishIfAuthenticated()
    {
        if (_reader.IsAuthenticated && !_connectionServices.Connections.TryEstablish(_tracked))
        {
            throw new ConnectionAbortedException("there is no room for this new connection");
        }
    }

    private bool TryHold(int furtherBytes, ReservationMode mode)
    {
        long missing = Math.Max(0, HeldBytes + furtherBytes - _reservedBytes);
        if (!Account.TryReserve(missing, mode))
        {
            return false;
        }

        _reservedBytes += missing;
        return true;
    }

    // Waits for input, and sends replies and pushes meanwhile.
    private ValueTask<ReadResult> ReadAsync()
    {
        Send();
        ValueTask<ReadResult> read = Input.ReadAsync();
        if (read.IsCompleted)
        {
            return read;
        }

        // A client whose transaction or blocked command holds memory can also be disconnected at the limit.
        if (_reader.IsInCommand || HeldBytes - _session.Replies.Length > ClientAccount.FreeBytes)
        {
            Account.Receiving.BeginWait(hasDeadline: _reader.IsInCommand);
        }

        return _session.Replies.Length == 0 && _session.Mailbox is null ? read : SendUntilAsync(read.AsTask());
    }

    private async ValueTask<ReadResult> SendUntilAsync(Task<ReadResult> read)
    {
        while (
            !read.IsCompleted
            && (_session.Replies.Length > 0 ? _sending : _dispatcher.ReadyMailbox?.WaitAsync()) is { } canSend
        )
        {
            if (canSend.IsCompleted)
            {
                await Services.YieldAsync();
            }
            else
            {
                await Task.WhenAny(read, canSend);
            }

            // With this limit, the buffer usually stays small enough for reuse. So pushes allocate no new buffers.
            bool? hasMemory = _dispatcher.ReadyMailbox?.TryMoveTo(
                _session.Replies,
                RespWriter.MaxKeptBytes / 2,
                bytes => TryHold(bytes, ReservationMode.CanPause)
            );
            Send();
            if (hasMemory == false)
            {
                await read.WaitAsync(WaitTimes.RetryPause, Time).IgnoreFailure();
            }
        }

        return await read;
    }

    // Passes commands to the dispatcher while memory allows. Returns true if all input was consumed. A session that is
    // closing drops its input.
    private bool Receive(ReadResult read, int maxWaitingBytes)
    {
        Account.Receiving.EndWait();
        _session.ReceivedAt = Time.GetTimestamp();
        while (true)
        {
            long taken = _session.IsClosing ? read.Buffer.Length : TakeCommands(read.Buffer, maxWaitingBytes);
            bool isAllTaken = taken == read.Buffer.Length;
            Input.AdvanceTo(read.Buffer.GetPosition(taken));
            _tracked.Stats.AddBytes(taken);
            Services.Counters.AddInput(taken);
            if (taken > 0)
            {
                _popDeliveryTracker.OnInput();
            }

            bool isStopping = read.IsCanceled && _stopping.IsCancellationRequested;
            _hasInputEnded = isStopping || (read.IsCompleted && isAllTaken);
            bool wantsMore = isAllTaken && _dispatcher.HasCommands && !_session.IsClosing;
            if (_hasInputEnded || !wantsMore || !Input.TryRead(out read))
            {
                return isAllTaken;
            }
        }
    }

    // Returns the number of consumed bytes.
    private long TakeCommands(in ReadOnlySequence<byte> buffer, int maxWaitingBytes)
    {
        long taken = 0;
        foreach (ReadOnlyMemory<byte> segment in buffer)
        {
            ReadOnlySpan<byte> rest = segment.Span;
            while (!rest.IsEmpty && HasRoomForCommand(maxWaitingBytes))
            {
                if (_reader.Read(ref rest) is { } request)
                {
                    _dispatcher.Add(request);
                }
            }

            taken += segment.Length - rest.Length;
            if (!rest.IsEmpty)
            {
                break;
            }
        }

        return taken;
    }

    private bool HasRoomForCommand(int maxWaitingBytes)
    {
        if (!_dispatcher.HasCommands)
        {
            return true;
        }

        // Without an access token, each command runs before the next one is read, because it may be AUTH. The
        // reservation covers an inline command, or the reader's next growth. So reading pauses before a command would
        // be refused.
        return _reader.IsAuthenticated
            && _session.WaitingBytes < maxWaitingBytes
            && TryHold(RespReader.MaxLineBytes + (3 * _reader.HeldBytes), ReservationMode.CanPause);
    }

    // Executes all waiting commands. ConnectionLimit counts them as one request. A subscriber's request never ends,
    // so its connection is never idle.
    private async ValueTask ExecuteAsync()
    {
        if (!_session.IsListening && !_tracked.TryBeginRequest())
        {
            throw new ConnectionAbortedException("this idle connection is replaced by a new one");
        }

        EstablishIfAuthenticated();
        long? endingSince = null;
        while (_dispatcher.HasCommands)
        {
            // A client without an access token must not use the memory of all clients.
            while (!Send() && !(_reader.IsAuthenticated && _dispatcher.HasRoomForReplies(_sendingBytes)))
            {
                await WaitUntilSentAsync();
            }

            if (Account.HasEnded)
            {
                throw new ConnectionAbortedException("the memory of the waiting commands is no longer counted");
            }

            _principal?.Revoked.ThrowIfCancellationRequested();
            bool hadFailed = _session.HasFailed;
            await _dispatcher.ExecuteAsync();
            EstablishIfAuthenticated(); // the command may have been AUTH

            // The commands in the socket have waited as long as the failed one, so they must fail too.
            if (_session.HasFailed && !hadFailed && !_hasInputEnded && Input.TryRead(out ReadResult read))
            {
                Receive(read, CommandQueue.MaxBytes);
            }

            // If the client has gone or the host stops, the remaining commands get a limited time. A long pipeline
            // could otherwise keep its memory, and delay the stop, for hours.
            if (_hasOutputEnded || _stopping.IsCancellationRequested)
            {
                endingSince ??= Time.GetTimestamp();
                if (Time.GetElapsedTime(endingSince.Value) >= WaitTimes.Drain)
                {
                    _session.IsClosing = true;
                    break;
                }
            }

            if (_dispatcher.HasCommands)
            {
                await Services.YieldAsync();
            }
        }

        Send();
        OnDrained();
    }

    private void OnDrained()
    {
        _session.HasFailed = false;
        if (_session.HeldBytes <= ClientAccount.FreeBytes)
        {
            Account.Receiving.End();
        }

        if (!_session.IsListening)
        {
            StopCountingAsSubscriber();
            _tracked.EndRequest();
        }

        _connectionServices.Stats.CollectAllIfDue(_tracked);
    }

    private void StopCountingAsSubscriber()
    {
        if (_isSubscriber)
        {
            _isSubscriber = false;
            _connectionServices.Connections.RemoveSubscriber();
        }
    }

    // Passes the replies and their memory to the write loop, unless that is still busy, and releases unused memory.
    // Returns true if all is sent.
    private bool Send()
    {
        RespWriter replies = _session.Replies;
        bool mayBegin = _sending.IsCompleted;
        if (mayBegin && replies.Length > 0)
        {
            _sending.GetAwaiter().GetResult(); // throws if the connection was aborted
            TryHold(furtherBytes: 0);
            long reserved = Math.Min(_reservedBytes, replies.Length);
            _reservedBytes -= reserved;
            _sendingBytes = replies.Length;
            Services.Counters.AddOutput(replies.Length);
            _sending = WriteAsync(replies, reserved, isLast: !_dispatcher.HasCommands);
            _popDeliveryTracker.OnSending(_sending);
        }

        if (_reservedBytes > HeldBytes)
        {
            Account.Release(_reservedBytes - HeldBytes);
            _reservedBytes = HeldBytes;
        }

        return mayBegin && _sending.IsCompleted;
    }

    // Keeps reading meanwhile. Otherwise a client that sends all its commands first would deadlock with the server.
    private async ValueTask WaitUntilSentAsync()
    {
        Task sending = _sending;
        while (_reader.IsAuthenticated && !await WaitAsync(sending) && !sending.IsCompleted && !_hasInputEnded)
        {
            await sending.WaitAsync(WaitTimes.RetryPause, Time).IgnoreFailure();
        }

        await _session.Pipelines.WaitForReaderAsync(sending);
    }

    // The write loop. It empties the writer, which the caller may use again at once: small replies are one piece, which
    // is copied before the first await, and the buffer of large ones belongs to this loop.
    private async Task WriteAsync(RespWriter writer, long reserved, bool isLast)
    {
        ReadOnlyMemory<byte> replies = writer.Written;
        byte[] buffer = writer.Detach();
        while (!replies.IsEmpty && !_hasOutputEnded)
        {
            ReadOnlyMemory<byte> piece = replies[..Math.Min(replies.Length, ClientPorts.ResponseBufferBytes)];
            replies = replies[piece.Length..];
            FlushResult flushed = await _connection.Transport.Output.WriteAsync(piece);
            _hasOutputEnded = flushed.IsCompleted;
        }

        PooledBuffers.Release(buffer);
        Account.Release(reserved);
        if (isLast)
        {
            Account.Sending.End();
        }
    }
}
