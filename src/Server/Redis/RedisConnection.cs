using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using Diststore.Server.Access;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Sessions;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http.Features;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Redis;

/// <summary>
/// Serves one connection: reads commands, lets its <see cref="Session"/> execute them, and sends the replies. While the
/// client does not read, replies gather up to 1 MiB. Then its commands gather within the memory limit, because some
/// clients send a whole pipeline before they read. Not thread-safe.
/// </summary>
internal sealed class RedisConnection : IClient, IAsyncDisposable
{
    // The bytes of commands, and of replies, for which no memory is reserved. They are about those of the transport's
    // buffers.
    private const int FreeBytes = 32 * 1024;

    // The commands of one client, whatever the memory limit allows. Their size must fit into an int.
    private const int MaxCommandBytes = 1 << 30;

    /// <summary>
    /// The time without a sent byte after which the connection takes more commands. Until then TCP slows down a client
    /// that sends faster than it reads, and its commands need no memory.
    /// </summary>
    public static readonly TimeSpan StallTime = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// The time in which a client without room for its commands must read some replies. Otherwise a shortage of memory
    /// would also disconnect clients that read while they send.
    /// </summary>
    public static readonly TimeSpan ReadGrace = TimeSpan.FromSeconds(1.5);

    // The time in which such a client can still end its pipeline, and read up to the error.
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(2);

    private readonly ConnectionContext _connection;
    private readonly RedisServices _services;
    private readonly TrackedConnection _tracked;
    private readonly CancellationToken _stopping;
    private readonly RespReader _reader;
    private readonly Session _session;
    private MemoryLease? _commandMemory;
    private MemoryLease? _replyMemory;
    private Task _sending = Task.CompletedTask;
    private ITimer? _closeTimer;
    private TokenPrincipal? _principal;
    private CancellationTokenRegistration _revoked;
    private bool _isExecuting;
    private bool _hasInputEnded;
    private bool _isBusy; // between commands too, so that a subscriber does not give way to a new connection
    private bool _isSubscriber; // counted by the limit of connections
    private long _receivedAt; // timestamp
    private long? _endingSince; // the timestamp at which the client was found gone, or the host stopping
    private long _sentPieces; // interlocked
    private volatile bool _hasOutputEnded;

    public RedisConnection(ConnectionContext connection, RedisServices services, bool readsCopies)
    {
        (_connection, _services, _tracked) = (
            connection,
            services,
            connection.Features.GetRequiredFeature<TrackedConnection>()
        );
        _stopping = connection
            .Features.GetRequiredFeature<IConnectionLifetimeNotificationFeature>()
            .ConnectionClosedRequested;
        _session = new Session(services.Backend, this, readsCopies);
        _reader = new RespReader(services.Backend.MaxValueBytes, bytes =>
            TryHold(ref _commandMemory, _session.HeldBytes + bytes, MemoryUse.SmallBody)
        );
        Use(null);
    }

    public string Address => $"{_connection.RemoteEndPoint}";

    public Rights Rights { get; private set; }

    public string Prefix => _principal?.Prefix ?? "";

    public bool RequiresToken => !_services.Tokens.IsOpen;

    public CancellationToken Gone => _connection.ConnectionClosed;

    private PipeReader Input => _connection.Transport.Input;

    /// <summary>
    /// Serves the client until it has gone, or the host stops. Commands that have arrived get some more time.
    /// </summary>
    public async Task RunAsync()
    {
        await using CancellationTokenRegistration stops = _stopping.UnsafeRegister(
            static input => ((PipeReader)input!).CancelPendingRead(),
            Input
        );
        try
        {
            while (!_hasInputEnded && !_session.IsClosing)
            {
                ValueTask<ReadResult> read = Input.ReadAsync();
                Receive(
                    await (
                        read.IsCompleted || (_session.Replies.Length == 0 && _session.Mailbox is null)
                            ? read
                            : SendWhileReadingAsync(read.AsTask())
                    )
                );
                if (_session.HasCommands)
                {
                    await ExecuteAsync();
                }
            }

            await ReadWhileSendingAsync();
            await BeginSendingAsync();
            await ReadWhileSendingAsync();
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            // The client has gone, or the connection was aborted: it was too slow, its token was revoked, or another
            // one needs its place.
        }
    }

    public async ValueTask DisposeAsync()
    {
        _session.StopListening();
        EndSubscriber();
        if (!_sending.IsCompleted)
        {
            _connection.Abort();
        }

        await _sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _revoked.DisposeAsync();
        await (_closeTimer?.DisposeAsync() ?? default);
        _commandMemory?.Dispose();
        _replyMemory?.Dispose();
    }

    public bool TryAuthenticate(string name, string token)
    {
        TokenPrincipal? principal = _services.Tokens.Find($"Bearer {token}");
        bool isValid = (principal is not null || !RequiresToken) && (name == "default" || name == principal?.Name);
        if (isValid)
        {
            Use(principal);
        }

        return isValid;
    }

    public void LogOut() => Use(null);

    public bool TryHoldReplies(int bytes) => TryHold(ref _replyMemory, bytes, MemoryUse.Response);

    public bool TryHoldCommands(int bytes) =>
        TryHold(ref _commandMemory, (long)bytes + _reader.HeldBytes, MemoryUse.SmallBody);

    public bool TryBecomeSubscriber()
    {
        _isSubscriber = _isSubscriber || _services.Connections.TryAddSubscriber();
        return _isSubscriber;
    }

    public void OnCommand(CommandInfo info, string[] keys, ReadOnlySpan<byte> reply, bool isForwarded)
    {
        string? code = Errors.In(reply)?.Split(' ', 2)[0];
        bool isRefused = code is "NOAUTH" or "NOPERM" or "WRONGPASS",
            isWrite = info.Writes || (info.Name == "exec" && keys.Length > 0);
        _services.Instruments.OnCommand(info, code is not null);
        if (isRefused || (isWrite && (info.Name is "flushdb" or "flushall" || _services.Audit.IncludesWrites)))
        {
            IPAddress address = (_connection.RemoteEndPoint as IPEndPoint)?.Address ?? IPAddress.None;
            _services.Audit.Record(
                address,
                _principal,
                "REDIS",
                info.Name.ToUpperInvariant(),
                [.. keys.Select(AuditLog.Encode)],
                code ?? "OK",
                isRefused
            );
        }

        if (!isRefused && (isWrite || info.Kind is not (CommandKind.Session or CommandKind.Listen)))
        {
            _services.Activity.OnCommand(
                _tracked.Activity,
                isWrite,
                keys,
                _receivedAt,
                isForwarded,
                hasFailed: Errors.IsFailure(code)
            );
        }
    }

    public void OnSetupFailed(string error) => _services.Disconnects.OnSetupFailed(Address, error);

    public void TakeArrivedCommands()
    {
        if (!_hasInputEnded && !_session.IsClosing && Input.TryRead(out ReadResult read))
        {
            Receive(read);
        }
    }

    public void Disconnect() =>
        ThreadPool.UnsafeQueueUserWorkItem(static connection => connection.Abort(), _connection, preferLocal: false);

    public async ValueTask YieldAsync() => await _services.Scheduler.GiveWay();

    private void Use(TokenPrincipal? principal)
    {
        // Otherwise it would keep the channels of a token that it no longer has.
        if (principal != _principal && _session.IsListening)
        {
            _connection.Abort();
        }

        _principal = principal;
        Rights = _services.Tokens.IsOpen
            ? Rights.Admin
            : principal?.Role switch
            {
                null => Rights.None,
                TokenRole.Read => Rights.Read,
                TokenRole.Write => Rights.Write,
                _ => Rights.Admin,
            };
        _reader.IsTrusted = _tracked.IsKnown = Rights != Rights.None;
        _services.Activity.SetToken(_tracked.Activity, principal?.Name);
        _revoked.Unregister();
        _revoked = principal?.Revoked.UnsafeRegister(
            static connection => ((ConnectionContext)connection!).Abort(),
            _connection
        )
            ?? default;
    }

    // Takes the commands that have arrived, until so many bytes wait. Returns whether it has taken all.
    private bool Receive(ReadResult read, int maxWaitingBytes = Pipeline.MaxBytes)
    {
        _receivedAt = _services.Backend.Time.GetTimestamp();
        while (true)
        {
            long taken = _session.IsClosing ? read.Buffer.Length : Take(read.Buffer, maxWaitingBytes);
            bool isAllTaken = taken == read.Buffer.Length;
            Input.AdvanceTo(read.Buffer.GetPosition(taken));
            _commandMemory?.Progress(taken);
            _tracked.Activity.AddBytes(taken);
            _hasInputEnded = (read.IsCanceled && _stopping.IsCancellationRequested) || (read.IsCompleted && isAllTaken);
            bool wantsMore = isAllTaken && _session.HasCommands && !_session.IsClosing;
            if (_hasInputEnded || !wantsMore || !Input.TryRead(out read))
            {
                return isAllTaken;
            }
        }
    }

    private long Take(in ReadOnlySequence<byte> buffer, int maxWaitingBytes)
    {
        long taken = 0;
        foreach (ReadOnlyMemory<byte> segment in buffer)
        {
            ReadOnlySpan<byte> rest = segment.Span;
            while (!rest.IsEmpty && HasRoom(maxWaitingBytes))
            {
                if (_reader.Read(ref rest) is { } request)
                {
                    _session.Add(request);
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

    // Before the client has authenticated, each command runs before the next one is read: it may be AUTH.
    private bool HasRoom(int maxWaitingBytes) =>
        !_session.HasCommands
        || (
            _reader.IsTrusted
            && _session.WaitingBytes < maxWaitingBytes
            && TryHoldCommands(_session.HeldBytes + RespReader.MaxLineBytes)
        );

    private async ValueTask ExecuteAsync()
    {
        if (!_isBusy && !_tracked.TryBegin())
        {
            throw new ConnectionAbortedException("this idle connection is replaced by a new one");
        }

        try
        {
            while (true)
            {
                _principal?.Revoked.ThrowIfCancellationRequested();

                SetExecuting(true);
                await _session.ExecuteAsync();
                SetExecuting(false);
                DropLateCommands();
                await SendAsync();
                ReleaseCommandMemory();
                if (!_session.HasCommands)
                {
                    break;
                }

                await YieldAsync();
            }
        }
        finally
        {
            _isBusy = _session.IsListening;
            if (!_isBusy)
            {
                EndSubscriber();
                _tracked.End();
            }
        }

        _services.Activity.OnEnded(_tracked);
    }

    // Otherwise the commands of a client that has gone could keep their memory, and delay a stop, for hours.
    private void DropLateCommands()
    {
        if (!_session.HasCommands || !(_hasOutputEnded || _stopping.IsCancellationRequested))
        {
            return;
        }

        TimeProvider time = _services.Backend.Time;
        _endingSince ??= time.GetTimestamp();
        if (time.GetElapsedTime(_endingSince.Value) >= Backend.MaxWait)
        {
            _session.CloseWith(Errors.NothingDone("this connection ends"));
        }
    }

    private void EndSubscriber()
    {
        if (_isSubscriber)
        {
            _isSubscriber = false;
            _services.Connections.RemoveSubscriber();
        }
    }

    private void ReleaseCommandMemory()
    {
        long needed = (long)_session.HeldBytes + _reader.HeldBytes - FreeBytes;
        if (needed <= 0)
        {
            _commandMemory?.Dispose();
            _commandMemory = null;
        }
        else if (_commandMemory?.Held > needed)
        {
            _commandMemory.Release(_commandMemory.Held - needed);
        }
    }

    // Begins to send the replies. Leaves them for later if earlier ones are still being sent, and there is room for
    // more. A client without a token gets no room: it could take all memory from the others.
    private async ValueTask SendAsync()
    {
        RespWriter replies = _session.Replies;
        if (
            replies.Length == 0
            || (
                !_sending.IsCompleted
                && _reader.IsTrusted
                && replies.Length < Pipeline.MaxBytes
                && TryHoldReplies(replies.Length + FreeBytes)
            )
        )
        {
            return;
        }

        await ReadWhileSendingAsync();
        bool isReserved = TryHoldReplies(replies.Length);
        await BeginSendingAsync();
        if (!isReserved)
        {
            await ReadWhileSendingAsync(); // meanwhile the memory of their commands stays reserved
        }
    }

    // Waits for the earlier replies, but not for these.
    private async ValueTask BeginSendingAsync()
    {
        await _sending;
        RespWriter replies = _session.Replies;
        _commandMemory?.Progress(replies.Length); // a client that has sent all its commands only reads
        _sending = WriteAsync(replies.Written, _replyMemory);
        _replyMemory = null;
        replies.Clear();
    }

    // Waits until the earlier replies are sent. While the client reads none, it takes commands, or drops them if the
    // session has ended. Otherwise a client that sends all before it reads would wait for this process, and this for
    // it.
    private async ValueTask ReadWhileSendingAsync()
    {
        while (!_sending.IsCompleted && _reader.IsTrusted && !_hasInputEnded)
        {
            if (_session.IsClosing || await IsStalledAsync(StallTime))
            {
                await ReadUntilClientReadsAsync();
            }
        }

        await _sending;
    }

    // Returns whether nothing was sent for so long.
    private async Task<bool> IsStalledAsync(TimeSpan time)
    {
        long before = Interlocked.Read(ref _sentPieces);
        await _sending.WaitAsync(time, _services.Backend.Time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return !_sending.IsCompleted && Interlocked.Read(ref _sentPieces) == before;
    }

    private async Task ReadUntilClientReadsAsync()
    {
        long before = Interlocked.Read(ref _sentPieces);
        while (!_sending.IsCompleted && !_hasInputEnded && Interlocked.Read(ref _sentPieces) == before)
        {
            Task<ReadResult> read = Input.ReadAsync().AsTask();
            if (await Task.WhenAny(read, _sending) != read)
            {
                Input.CancelPendingRead();
            }

            int maxWaitingBytes = Math.Min(_session.WaitingBytes + Pipeline.MaxBytes, MaxCommandBytes);
            bool isAllTaken = Receive(await read, maxWaitingBytes);
            if (!isAllTaken && !HasRoom(MaxCommandBytes) && await IsStalledAsync(ReadGrace))
            {
                CloseLongPipeline();
            }

            await YieldAsync();
        }
    }

    private void CloseLongPipeline()
    {
        TimeProvider time = _services.Backend.Time;
        _session.CloseWith(Errors.PipelineTooLong);
        ReleaseCommandMemory();
        _closeTimer = time.CreateTimer(_ => _connection.Abort(), null, CloseTimeout, Timeout.InfiniteTimeSpan);
        _services.Disconnects.OnPipelineTooLong(Address);
    }

    // The first piece is copied before this returns, and longer replies leave their buffer to this method.
    private async Task WriteAsync(ReadOnlyMemory<byte> replies, MemoryLease? memory)
    {
        using (memory)
        {
            while (!replies.IsEmpty)
            {
                ReadOnlyMemory<byte> piece = replies[..Math.Min(replies.Length, ClientPorts.ResponseBufferBytes)];
                replies = replies[piece.Length..];
                if ((await _connection.Transport.Output.WriteAsync(piece)).IsCompleted)
                {
                    _hasOutputEnded = true; // the client has gone
                    return;
                }

                Interlocked.Increment(ref _sentPieces);
                memory?.Progress(piece.Length);
            }
        }
    }

    private async ValueTask<ReadResult> SendWhileReadingAsync(Task<ReadResult> read)
    {
        while (
            !read.IsCompleted && (_session.Replies.Length > 0 ? _sending : _session.Mailbox?.WaitAsync()) is { } next
        )
        {
            await (next.IsCompleted ? YieldAsync() : new ValueTask(Task.WhenAny(read, next)));
            _session.TakePushes(RespWriter.MaxKeptBytes / 2);
            if (_sending.IsCompleted)
            {
                await BeginSendingAsync();
            }
        }

        return await read;
    }

    // The wait for the cluster is not the client's delay. Otherwise a long pipeline or flush would count as too slow.
    private void SetExecuting(bool isExecuting)
    {
        _isExecuting = isExecuting;
        if (isExecuting)
        {
            _commandMemory?.StopEnforcingRate();
            _replyMemory?.StopEnforcingRate();
        }
        else
        {
            _commandMemory?.ResumeEnforcingRate();
            _replyMemory?.ResumeEnforcingRate();
        }
    }

    // If memory is scarce, a client that holds some and transfers too little is disconnected.
    private bool TryHold(ref MemoryLease? lease, long bytes, MemoryUse use)
    {
        if (bytes - FreeBytes <= (lease?.Held ?? 0))
        {
            return true;
        }

        if (lease is null)
        {
            lease = _services.Memory.Open(use);
            lease
                .EnforceMinimumRate()
                .UnsafeRegister(static connection => ((ConnectionContext)connection!).Abort(), _connection);
            if (_isExecuting)
            {
                lease.StopEnforcingRate();
            }
        }

        return lease.TryHold(bytes); // more than is needed, so that the next commands take no lock
    }
}
