using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Access;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Sessions;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http.Features;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Redis;

/// <summary>
/// Serves one connection: reads commands, lets its <see cref="Session"/> execute them, and sends the replies. While the
/// client does not read, up to 1 MiB of replies is buffered. After that, the connection buffers the client's commands
/// within the memory limit, because some clients send all their commands (a pipeline) before they read. To "hold" bytes
/// means to reserve them at the <see cref="MemoryLimiter"/>. Not thread-safe.
/// </summary>
internal sealed class RedisConnection : IClient, IAsyncDisposable
{
    // Commands and replies may each use this many bytes beyond their reservation at the MemoryLimiter. The transport's
    // buffers have a similar size.
    private const int ReservationExemptBytes = 32 * 1024;

    // The limit for the backlog of one client, even if memory is left. The backlog is the commands that wait in the
    // session. This limit keeps Session.WaitingBytes within an int.
    private const int MaxBacklogBytes = 1 << 30;

    /// <summary>
    /// If the client reads no replies for this time, the connection begins to buffer the client's commands. Until then,
    /// TCP slows down a client that sends faster than it reads, so the unread commands need no memory in this process.
    /// </summary>
    public static readonly TimeSpan StallTime = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// If there is no memory for more commands, the client must read some replies within this time, or is disconnected.
    /// Without this grace period, a shortage of memory would also disconnect clients that read while they send.
    /// </summary>
    public static readonly TimeSpan ReadGrace = TimeSpan.FromSeconds(1.5);

    // A client whose pipeline is too long gets this time to finish sending, and to read the replies and the error.
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(2);

    private readonly ConnectionContext _connection;
    private readonly RedisServices _services;
    private readonly TrackedConnection _tracked;
    private readonly CancellationToken _stopping;
    private readonly RespReader _reader;
    private readonly Session _session;
    private readonly Acknowledgements _acknowledgements;
    private MemoryLease? _commandMemory;
    private MemoryLease? _replyMemory;
    private Task _sending = Task.CompletedTask; // writes earlier replies to the socket in the background
    private ITimer? _closeTimer; // aborts the connection after CloseTimeout
    private TokenPrincipal? _principal; // the owner of the client's access token; null if the client has none
    private CancellationTokenRegistration _onRevoked; // aborts the connection if the access token is revoked
    private bool _isMinimumRateSuspended; // true while the session executes commands
    private bool _isAborted; // true if this process has aborted the connection
    private bool _hasInputEnded; // true if the client sends no more, or the host is stopping

    // True if the request that _tracked.TryBeginRequest has begun stays open between commands, because the client
    // subscribes or tracks keys. Otherwise ConnectionLimit would count this connection as idle, and could replace it.
    private bool _keepsRequestOpen;
    private bool _isSubscriber; // true while ConnectionLimit counts this client as a subscriber
    private long _receivedAt; // the timestamp of the last input, from which the latency of commands is measured
    private long? _endingSince; // timestamp; set when the client has gone or the host is stopping
    private long _sentPieceCount; // rises with each piece of the replies that the socket accepts; interlocked
    private volatile bool _hasOutputEnded; // true if a write to the socket has found that the client has gone

    public RedisConnection(ConnectionContext connection, RedisServices services, bool readsCopies)
    {
        _connection = connection;
        _services = services;
        _tracked = connection.Features.GetRequiredFeature<TrackedConnection>();
        var lifetime = connection.Features.GetRequiredFeature<IConnectionLifetimeNotificationFeature>();
        _stopping = lifetime.ConnectionClosedRequested;
        Backend backend = services.Backend;
        _session = new Session(backend, this, readsCopies);
        _acknowledgements = new Acknowledgements(connection, _tracked.Stats, backend.Receipts, Time);
        _reader = new RespReader(backend.MaxValueBytes, TryHoldIncompleteCommand);
        SetPrincipal(principal: null);
        backend.Sessions[_session.Server.Id] = _session;
    }

    public string Address => $"{_connection.RemoteEndPoint}";

    public string LocalAddress => $"{_connection.LocalEndPoint}";

    public string UserName => _principal?.Name ?? "default";

    public long ReceivedAt => _receivedAt;

    public Rights Rights { get; private set; }

    public string AllowedKeyPrefix => _principal?.Prefix ?? "";

    public bool RequiresToken => !_services.Tokens.AllowsEveryRequest;

    public CancellationToken Disconnected => _connection.ConnectionClosed;

    private TimeProvider Time => _services.Backend.Cluster.Time;

    private PipeReader Input => _connection.Transport.Input;

    private bool MayHaveOutput => _session.Replies.Length > 0 || _session.Mailbox is not null;

    /// <summary>
    /// Serves the client until the client has gone or the host stops. Commands that have already arrived still run, for
    /// about <see cref="ClusterCalls.MaxWait"/>.
    /// </summary>
    public async Task RunAsync()
    {
        await using CancellationTokenRegistration onStopping = _stopping.UnsafeRegister(
            static input => ((PipeReader)input!).CancelPendingRead(),
            Input
        );
        try
        {
            while (!_hasInputEnded && !_session.IsClosing)
            {
                ValueTask<ReadResult> read = Input.ReadAsync();
                bool sendsMeanwhile = !read.IsCompleted && MayHaveOutput;
                ValueTask<ReadResult> received = sendsMeanwhile ? SendOutputUntilInputAsync(read.AsTask()) : read;
                Receive(await received);
                if (_session.HasCommands)
                {
                    await ExecuteAsync();
                }
            }

            // Waits for the replies that are already being sent, begins to send the last ones, and waits again.
            await WaitUntilSentAsync();
            await BeginSendingAsync();
            await WaitUntilSentAsync();
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            // The client has gone, or the connection was aborted. The reasons for an abort are a slow client, a revoked
            // access token, and a new connection that replaces this one.
            _isAborted = exception is OperationCanceledException;
        }
    }

    public async ValueTask DisposeAsync()
    {
        _services.Backend.Sessions.TryRemove(_session.Server.Id, out _);
        _session.StopListening();
        StopCountingAsSubscriber();
        if (!_sending.IsCompleted)
        {
            _connection.Abort();
        }

        await _sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _onRevoked.DisposeAsync();
        if (_closeTimer is not null)
        {
            await _closeTimer.DisposeAsync();
        }

        _commandMemory?.Dispose();
        _replyMemory?.Dispose();
        await _acknowledgements.EndAsync(isCutOff: _isAborted || _stopping.IsCancellationRequested);
        if (_stopping.IsCancellationRequested)
        {
            // Otherwise each restart would hand out jobs twice that their workers have finished.
            await _session.ReceiptSettled;
        }
    }

    public bool TryAuthenticate(string name, string token)
    {
        TokenPrincipal? principal = _services.Tokens.Find($"Bearer {token}");
        if (principal is null && RequiresToken)
        {
            return false;
        }

        // "default" is the user of Redis clients that send no name. Any other name must be the access token's name.
        if (name != "default" && name != principal?.Name)
        {
            return false;
        }

        SetPrincipal(principal);
        return true;
    }

    public void LogOut() => SetPrincipal(principal: null);

    public bool TryHoldReplies(int totalBytes) => TryHold(ref _replyMemory, totalBytes, MemoryUse.Response);

    // One MemoryLease covers the session's commands and the incomplete command in the reader. For the memory limit,
    // commands count like the small bodies of HTTP requests.
    public bool TryHoldCommands(int totalBytes) =>
        TryHold(ref _commandMemory, (long)totalBytes + _reader.HeldBytes, MemoryUse.SmallBody);

    public bool TryBecomeSubscriber()
    {
        if (!_isSubscriber)
        {
            _isSubscriber = _services.Connections.TryAddSubscriber();
        }

        return _isSubscriber;
    }

    public void OnCommand(CommandInfo info, string[] keys, Failure? failure, bool isForwarded)
    {
        _services.Instruments.OnCommand(info, isError: failure is not null);
        if (failure is { IsOfCluster: true })
        {
            _services.Backend.Receipts.OnFailure();
        }

        bool isRefused = failure?.Kind == FailureKind.Denied;
        bool isWrite = info.MayWrite;
        bool isAuditedWrite = isWrite && (info.Has(CommandTraits.Flushes) || _services.Audit.IncludesWrites);
        if (isRefused || isAuditedWrite)
        {
            IPAddress address = (_connection.RemoteEndPoint as IPEndPoint)?.Address ?? IPAddress.None;
            _services.Audit.Record(
                address,
                _principal,
                "REDIS",
                info.Name.ToUpperInvariant(),
                [.. keys.Select(AuditLog.Encode)],
                failure?.Code ?? "OK",
                isRefused
            );
        }

        bool accessesData = info.Kind is not (CommandKind.Session or CommandKind.Listen);
        if (accessesData && !isRefused)
        {
            _services.Stats.OnCommand(
                _tracked.Stats,
                isWrite,
                keys,
                _receivedAt,
                isForwarded,
                hasFailed: failure is { IsOfCluster: true }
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

    public async Task<bool> WaitWhileBlockedAsync(Task wakeUp)
    {
        if (TryHoldReplies(_session.Replies.Length))
        {
            ReleaseSurplusCommandMemory();
        }

        // Otherwise blocked clients could keep scarce memory forever.
        ResumeMinimumRate();
        bool hasRoom = true;
        bool isWoken = false; // the first round always runs, or a busy key would hold the earlier replies back
        while (hasRoom && !_hasInputEnded && !isWoken)
        {
            Task<ReadResult> read = SendOutputUntilInputAsync(Input.ReadAsync().AsTask()).AsTask();
            if (await Task.WhenAny(read, wakeUp) != read)
            {
                Input.CancelPendingRead();
            }

            hasRoom = TryAddToBacklog(await read);
            await YieldAsync();
            isWoken = wakeUp.IsCompleted;
        }

        if (!hasRoom)
        {
            _services.Disconnects.OnPipelineTooLong(Address);
        }

        SuspendMinimumRate();
        _receivedAt = Time.GetTimestamp(); // the wait is no latency
        return hasRoom
            && !_hasInputEnded
            && !Disconnected.IsCancellationRequested
            && !_stopping.IsCancellationRequested;
    }

    public Task<bool> ConfirmRepliesAsync() => _acknowledgements.ConfirmAsync();

    public void Disconnect() =>
        ThreadPool.UnsafeQueueUserWorkItem(static connection => connection.Abort(), _connection, preferLocal: false);

    public async ValueTask YieldAsync() => await _services.Scheduler.Yield();

    private void SetPrincipal(TokenPrincipal? principal)
    {
        // A subscriber that changes its access token is disconnected. Otherwise the subscriber would keep channels that
        // only the old token allows.
        if (principal != _principal && _session.IsListening)
        {
            _connection.Abort();
        }

        _principal = principal;
        // If the server requires no access token, each client has all rights.
        Rights = _services.Tokens.AllowsEveryRequest ? Rights.Admin : RightsOf(principal);
        bool isAuthenticated = Rights != Rights.None;
        _tracked.IsAuthenticated = isAuthenticated;
        _reader.IsAuthenticated = isAuthenticated;
        _services.Stats.SetTokenName(_tracked.Stats, principal?.Name);
        _onRevoked.Unregister();
        _onRevoked = principal is null ? default : AbortWhenCancelled(principal.Revoked);
    }

    private static Rights RightsOf(TokenPrincipal? principal) =>
        principal?.Role switch
        {
            null => Rights.None,
            TokenRole.Read => Rights.Read,
            TokenRole.Write => Rights.Write,
            _ => Rights.Admin,
        };

    private CancellationTokenRegistration AbortWhenCancelled(CancellationToken cancellationToken) =>
        cancellationToken.UnsafeRegister(static connection => ((ConnectionContext)connection!).Abort(), _connection);

    private bool TryHoldIncompleteCommand(int incompleteBytes) =>
        TryHold(ref _commandMemory, _session.HeldBytes + incompleteBytes, MemoryUse.SmallBody);

    // Parses the input and passes the commands to the session, until Session.WaitingBytes reaches maxWaitingBytes.
    // Returns true if all input was consumed. If the session is closing, the input is dropped.
    private bool Receive(ReadResult read, int maxWaitingBytes = CommandQueue.MaxBytes)
    {
        _receivedAt = Time.GetTimestamp();
        while (true)
        {
            long taken = _session.IsClosing ? read.Buffer.Length : TakeCommands(read.Buffer, maxWaitingBytes);
            bool isAllTaken = taken == read.Buffer.Length;
            Input.AdvanceTo(read.Buffer.GetPosition(taken));
            _commandMemory?.ReportProgress(taken);
            _tracked.Stats.AddBytes(taken);
            if (taken > 0)
            {
                _acknowledgements.OnInput();
            }

            bool isStopping = read.IsCanceled && _stopping.IsCancellationRequested;
            bool isEndOfInput = read.IsCompleted && isAllTaken;
            _hasInputEnded = isStopping || isEndOfInput;
            bool wantsMore = isAllTaken && _session.HasCommands && !_session.IsClosing;
            if (_hasInputEnded || !wantsMore || !Input.TryRead(out read))
            {
                return isAllTaken;
            }
        }
    }

    // Parses commands from the buffer while there is room for them. Returns the number of consumed bytes.
    private long TakeCommands(in ReadOnlySequence<byte> buffer, int maxWaitingBytes)
    {
        long taken = 0;
        foreach (ReadOnlyMemory<byte> segment in buffer)
        {
            ReadOnlySpan<byte> rest = segment.Span;
            while (!rest.IsEmpty && TryReserveNextCommand(maxWaitingBytes))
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

    // Returns true if another command may be read, and reserves memory for it.
    private bool TryReserveNextCommand(int maxWaitingBytes)
    {
        if (!_session.HasCommands)
        {
            return true;
        }

        // Until the client has authenticated, each command runs before the next one is read, because the earlier
        // command may be AUTH.
        if (!_reader.IsAuthenticated || _session.WaitingBytes >= maxWaitingBytes)
        {
            return false;
        }

        // The size of the next command is not known yet. MaxLineBytes covers an inline command, for which the reader
        // reserves nothing. For any other command, the reader reserves memory as the arguments arrive.
        return TryHoldCommands(_session.HeldBytes + RespReader.MaxLineBytes);
    }

    // Executes all waiting commands. For ConnectionLimit, all these commands together count as one request.
    private async ValueTask ExecuteAsync()
    {
        if (!_keepsRequestOpen && !_tracked.TryBeginRequest())
        {
            throw new ConnectionAbortedException("this idle connection is replaced by a new one");
        }

        try
        {
            while (true)
            {
                _principal?.Revoked.ThrowIfCancellationRequested();

                SuspendMinimumRate();
                await _session.ExecuteAsync();
                ResumeMinimumRate();
                DropCommandsIfClosingTakesTooLong();
                await SendOrPostponeRepliesAsync();
                ReleaseSurplusCommandMemory();
                if (!_session.HasCommands)
                {
                    break;
                }

                await YieldAsync();
            }
        }
        finally
        {
            _keepsRequestOpen = _session.IsListening;
            if (!_keepsRequestOpen)
            {
                StopCountingAsSubscriber();
                _tracked.EndRequest();
            }
        }

        _services.Stats.CollectAllIfDue(_tracked);
    }

    // If the client has gone or the host is stopping, the waiting commands may still run for ClusterCalls.MaxWait, and
    // the rest is then dropped. Otherwise these commands could keep their memory, and delay a stop, for hours.
    private void DropCommandsIfClosingTakesTooLong()
    {
        bool isEnding = _hasOutputEnded || _stopping.IsCancellationRequested;
        if (!isEnding || !_session.HasCommands)
        {
            return;
        }

        _endingSince ??= Time.GetTimestamp();
        if (Time.GetElapsedTime(_endingSince.Value) >= ClusterCalls.MaxWait)
        {
            _session.CloseWith(Failure.NothingDone("this connection ends").Text);
        }
    }

    private void StopCountingAsSubscriber()
    {
        if (_isSubscriber)
        {
            _isSubscriber = false;
            _services.Connections.RemoveSubscriber();
        }
    }

    private void ReleaseSurplusCommandMemory()
    {
        // The bytes of the remaining commands that need a reservation.
        long needed = (long)_session.HeldBytes + _reader.HeldBytes - ReservationExemptBytes;
        if (needed <= 0)
        {
            _commandMemory?.Dispose();
            _commandMemory = null;
        }
        else if (_commandMemory?.HeldBytes > needed)
        {
            _commandMemory.Release(_commandMemory.HeldBytes - needed);
        }
    }

    // Begins to send the replies, unless TryPostponeReplies keeps them for a later send.
    private async ValueTask SendOrPostponeRepliesAsync()
    {
        RespWriter replies = _session.Replies;
        if (replies.Length == 0 || TryPostponeReplies())
        {
            return;
        }

        await WaitUntilSentAsync();
        bool isReserved = TryHoldReplies(replies.Length);
        await BeginSendingAsync();
        if (!isReserved)
        {
            // The replies have no memory of their own. This wait keeps the caller from releasing the memory of the
            // commands before the replies are sent.
            await WaitUntilSentAsync();
        }
    }

    // Returns true if the replies may wait, because earlier replies are still being sent and memory is reserved for the
    // waiting ones. A client that has not authenticated may not postpone replies, because it could use up the memory of
    // all clients.
    private bool TryPostponeReplies()
    {
        int replyBytes = _session.Replies.Length;
        if (_sending.IsCompleted || !_reader.IsAuthenticated || replyBytes >= CommandQueue.MaxBytes)
        {
            return false;
        }

        // TryHold grants ReservationExemptBytes without a reservation. Adding that amount here makes even short replies
        // need a reservation.
        return TryHoldReplies(replyBytes + ReservationExemptBytes);
    }

    // Waits until the earlier replies are sent, and then starts to send the current replies in the background.
    private async ValueTask BeginSendingAsync()
    {
        await _sending;
        RespWriter replies = _session.Replies;

        // If memory is scarce, _commandMemory requires a minimum transfer rate. Replies count for that rate too,
        // because a client that has sent all its commands only reads.
        _commandMemory?.ReportProgress(replies.Length);
        _sending = WriteToSocketAsync(replies.Written, _replyMemory);
        _acknowledgements.OnSending(_sending);
        _replyMemory = null;
        replies.Clear();
    }

    // Waits until _sending completes. While the client reads no replies, this method receives the client's commands:
    // they are buffered, or dropped if the session is closing. Otherwise a client that sends its whole pipeline before
    // it reads would deadlock with the server.
    private async ValueTask WaitUntilSentAsync()
    {
        while (!_sending.IsCompleted && _reader.IsAuthenticated && !_hasInputEnded)
        {
            if (_session.IsClosing || await IsStalledAsync(StallTime))
            {
                await BufferCommandsWhileStalledAsync();
            }
        }

        await _sending;
    }

    // Waits until the replies are sent, at most for the given time. Returns true if the client has read nothing
    // meanwhile.
    private async Task<bool> IsStalledAsync(TimeSpan wait)
    {
        long countBefore = Interlocked.Read(ref _sentPieceCount);
        await _sending.WaitAsync(wait, Time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return HasSentNothingSince(countBefore);
    }

    // Returns true if replies are being sent, and no piece has left since _sentPieceCount had the value of the
    // argument.
    private bool HasSentNothingSince(long sentPieceCount) =>
        !_sending.IsCompleted && Interlocked.Read(ref _sentPieceCount) == sentPieceCount;

    // Receives commands until the client reads some replies again. If the commands fill the memory, and the client
    // still reads nothing within ReadGrace, closes the session.
    private async Task BufferCommandsWhileStalledAsync()
    {
        long countBefore = Interlocked.Read(ref _sentPieceCount);
        while (!_hasInputEnded && HasSentNothingSince(countBefore))
        {
            Task<ReadResult> read = Input.ReadAsync().AsTask();
            Task first = await Task.WhenAny(read, _sending);
            if (first != read)
            {
                Input.CancelPendingRead();
            }

            if (!TryAddToBacklog(await read) && await IsStalledAsync(ReadGrace))
            {
                CloseBecausePipelineIsTooLong();
            }

            await YieldAsync();
        }
    }

    // Adds at most CommandQueue.MaxBytes, so that other connections get their turn. Returns false if the memory is
    // full.
    private bool TryAddToBacklog(ReadResult read)
    {
        int maxWaitingBytes = Math.Min(_session.WaitingBytes + CommandQueue.MaxBytes, MaxBacklogBytes);
        return Receive(read, maxWaitingBytes) || TryReserveNextCommand(MaxBacklogBytes);
    }

    private void CloseBecausePipelineIsTooLong()
    {
        _session.CloseWith(Errors.PipelineTooLong);
        ReleaseSurplusCommandMemory();
        _closeTimer = Time.CreateTimer(_ => _connection.Abort(), state: null, CloseTimeout, Timeout.InfiniteTimeSpan);
        _services.Disconnects.OnPipelineTooLong(Address);
    }

    // Writes the replies in pieces, and then releases their memory. The caller may clear its RespWriter as soon as this
    // method returns its task. Short replies are one piece, which is copied before the first await. For long replies,
    // RespWriter.Clear takes a new buffer, so this method can go on reading the old buffer.
    private async Task WriteToSocketAsync(ReadOnlyMemory<byte> replies, MemoryLease? memory)
    {
        using (memory)
        {
            while (!replies.IsEmpty)
            {
                ReadOnlyMemory<byte> piece = replies[..Math.Min(replies.Length, ClientPorts.ResponseBufferBytes)];
                replies = replies[piece.Length..];
                FlushResult flushed = await _connection.Transport.Output.WriteAsync(piece);
                if (flushed.IsCompleted)
                {
                    _hasOutputEnded = true; // the client has gone
                    return;
                }

                Interlocked.Increment(ref _sentPieceCount);
                memory?.ReportProgress(piece.Length);
            }
        }
    }

    // Sends replies and pushes until the pending read of the client's input completes. Returns the result of that read.
    private async ValueTask<ReadResult> SendOutputUntilInputAsync(Task<ReadResult> read)
    {
        while (!read.IsCompleted)
        {
            // Postponed replies can go when _sending completes. Without postponed replies, the next output is a push.
            // If the client has no mailbox either, there is nothing more to send.
            Task? canSend = _session.Replies.Length > 0 ? _sending : _session.Mailbox?.WaitAsync();
            if (canSend is null)
            {
                break;
            }

            if (canSend.IsCompleted)
            {
                await YieldAsync();
            }
            else
            {
                await Task.WhenAny(read, canSend);
            }

            // RespWriter reuses its buffer only up to MaxKeptBytes, and a full buffer doubles. Pushes of half that size
            // usually keep the buffer reusable. So a stream of pushes does not allocate a buffer for each send.
            _session.TakePushes(RespWriter.MaxKeptBytes / 2);
            if (_sending.IsCompleted)
            {
                await BeginSendingAsync();
            }
        }

        return await read;
    }

    // Suspends the minimum transfer rate, because the client now waits for the cluster. Otherwise a client with a long
    // pipeline or flush would count as too slow.
    private void SuspendMinimumRate()
    {
        _isMinimumRateSuspended = true;
        _commandMemory?.StopEnforcingRate();
        _replyMemory?.StopEnforcingRate();
    }

    private void ResumeMinimumRate()
    {
        _isMinimumRateSuspended = false;
        _commandMemory?.ResumeEnforcingRate();
        _replyMemory?.ResumeEnforcingRate();
    }

    // Increases the lease to totalBytes, which includes the bytes that the lease already holds. Opens the lease if it
    // is null. Returns false at the memory limit. If memory is scarce, a client that has a lease and transfers too
    // slowly is disconnected.
    private bool TryHold(ref MemoryLease? lease, long totalBytes, MemoryUse use)
    {
        long heldBytes = lease?.HeldBytes ?? 0;
        if (totalBytes <= heldBytes + ReservationExemptBytes)
        {
            return true;
        }

        if (lease is null)
        {
            lease = _services.Memory.Open(use);
            AbortWhenCancelled(lease.EnforceMinimumRate());
            if (_isMinimumRateSuspended)
            {
                lease.StopEnforcingRate();
            }
        }

        // Reserves all of totalBytes, without subtracting ReservationExemptBytes. So the next calls return early until
        // the total has grown by ReservationExemptBytes, and do not take the lock of the MemoryLimiter.
        return lease.TryGrowTo(totalBytes);
    }
}
