using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Handlers;
using Diststore.Server.Redis.PubSub;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// The state of one client: its database, its transaction and its watched keys. A command first waits here as a
/// request. The session then checks the request, and passes it to the <see cref="CommandQueue"/> as a step. A token
/// here is the client's access token. The session knows no sockets. Not thread-safe.
/// </summary>
internal sealed class Session
{
    // The memory for the array of a request's arguments, and for the request's slot in a queue that grows by doubling.
    private const int RequestOverheadBytes = 96;

    private static readonly byte[] QueuedReply = "+QUEUED\r\n"u8.ToArray();

    private readonly bool _readsCopies;
    private readonly CommandQueue _queue;
    private readonly ClientPipelines _pipelines;

    // Builds a "known" reply: one that needs no call to the cluster. That reply then waits in the queue behind
    // earlier commands. The protocol of this writer is the one that the client has chosen.
    private readonly RespWriter _knownReply = new();
    private readonly Queue<RespRequest> _requests = new(); // received, but not yet in the queue
    private readonly Dictionary<string, LogPosition> _watchedVersions = [];
    private int _requestBytes;
    private int _watchedBytes;

    // True if the queue gets no further commands until it is empty. The reason is a command such as WATCH or
    // SUBSCRIBE at the end of the queue, which changes the meaning of the following commands.
    private bool _waitsForQueue;
    private PushCommands? _pushCommands; // created by the first command for subscriptions or tracking
    private bool _hasWatchFailed; // true if a WATCH has not learned the versions of its keys
    private ReplyMode _replyMode; // chosen by CLIENT REPLY
    private bool _isSilent; // true if the command that is added to the queue gets no reply
    private Multi? _multi; // the open transaction; null outside MULTI
    private CommandInfo? _firstCommand; // apart from AUTH and HELLO

    /// <param name="backend">The cluster.</param>
    /// <param name="client">The connection.</param>
    /// <param name="readsCopies">If true, reads may return copies. Otherwise reads return the newest value.</param>
    public Session(Backend backend, IClient client, bool readsCopies)
    {
        Backend = backend;
        Connection = client;
        _readsCopies = readsCopies;
        _pipelines = new ClientPipelines(
            backend.Sender,
            () => client.Disconnected,
            onSlow: (command, time) => backend.SlowLog.OnEvaluated(this, command, time)
        );
        _queue = new CommandQueue(backend, client, _pipelines, Replies)
        {
            // Tracks the keys again, because an earlier write of the same pipeline may have just invalidated them.
            OnCommandAnswered = TrackReadKeys,
            OnSetupFailed = OnSetupFailed,
            Close = Close,
        };
        Server = new ServerCommands(backend, client, _knownReply);
    }

    private enum ReplyMode
    {
        On = 0,
        Off = 1,
        SkipNext = 2,
    }

    public Backend Backend { get; }

    public IClient Connection { get; }

    /// <summary>Like <see cref="Pushes"/>, but null before its first use. Other sessions read this too.</summary>
    public PushCommands? ExistingPushes => _pushCommands;

    /// <summary>The number of commands since MULTI; -1 outside of a transaction.</summary>
    public int QueuedCommands => _multi?.Parts.Count ?? -1;

    /// <summary>The row of the latest command; null if that was unknown.</summary>
    public CommandInfo? LastCommand { get; private set; }

    /// <summary>The commands that describe the server or set the state of the connection.</summary>
    public ServerCommands Server { get; }

    /// <summary>The commands for subscriptions and tracking. The first use creates the client's mailbox.</summary>
    public PushCommands Pushes
    {
        get
        {
            if (_pushCommands is null)
            {
                _pushCommands = new PushCommands(Backend, Connection, new Mailbox(Server.Id, Connection), Replies);
                Backend.Pushes.Add(_pushCommands.Mailbox);
            }

            return _pushCommands;
        }
    }

    /// <summary>The replies that are not sent yet. The connection sends and clears them.</summary>
    public RespWriter Replies { get; } = new();

    /// <summary>True if a command waits for <see cref="ExecuteAsync"/>.</summary>
    public bool HasCommands => _requests.Count + _queue.Count > 0;

    /// <inheritdoc cref="CommandQueue.ReceiptSettled"/>
    public Task ReceiptSettled => _queue.ReceiptSettled;

    /// <summary>True if the connection ends after the waiting commands.</summary>
    public bool IsClosing { get; private set; }

    /// <summary>The approximate memory of the waiting commands, in bytes.</summary>
    public int WaitingBytes => _requestBytes + _queue.SizeBytes;

    /// <summary>The memory of the waiting commands, the open transaction and the watched keys, in bytes.</summary>
    public int HeldBytes => WaitingBytes + _watchedBytes + (_multi?.SizeBytes ?? 0);

    /// <summary>
    /// The client's mailbox; null unless the client has subscriptions, tracks keys, or has pushes left.
    /// </summary>
    public Mailbox? Mailbox => IsListening || HasWaitingPushes ? _pushCommands!.Mailbox : null;

    /// <summary>True if the client has subscriptions or tracks keys.</summary>
    public bool IsListening => IsSubscribed || IsTracking;

    /// <summary>
    /// True if INFO must say that this is a Sentinel. StackExchange.Redis requires that, and begins only those
    /// connections with SENTINEL.
    /// </summary>
    public bool IsSentinel => ReferenceEquals(_firstCommand, SessionCommands.Sentinel);

    private bool IsSubscribed => _pushCommands is { IsSubscribed: true };

    private bool IsTracking => _pushCommands?.Tracking is not null;

    private bool HasWaitingPushes => _pushCommands is { Mailbox.IsEmpty: false };

    // In RESP2, a subscriber may send only a few commands, because it could not tell other replies from messages.
    private bool IsResp2Subscriber => IsSubscribed && _knownReply.Protocol == 2;

    /// <summary>
    /// Moves pushes of about <paramref name="maxBytes"/> in total from the mailbox to the replies, unless the queue
    /// has a command that does not block. Otherwise the invalidation of a key could overtake a reply that has the key's
    /// former value.
    /// </summary>
    public void TakePushes(int maxBytes)
    {
        if (_queue.Count == 0 || _queue.IsBlocking)
        {
            _pushCommands?.Mailbox.MoveTo(Replies, Replies.Length + maxBytes);
        }
    }

    /// <summary>Ends the subscriptions and the tracking, and drops the pushes.</summary>
    public void StopListening()
    {
        if (_pushCommands is not null)
        {
            _pushCommands.Reset();
            Backend.Pushes.Remove(_pushCommands.Mailbox);
            _pushCommands = null;
        }
    }

    /// <summary>
    /// Disconnects the client, so that it looks for another node. A subscriber stays for the events of Sentinel, unless
    /// its link ends. Thread-safe.
    /// </summary>
    public void OnPrimaryLost()
    {
        if (!_readsCopies && !IsSubscribed)
        {
            Connection.Disconnect();
        }
    }

    public void Add(in RespRequest request)
    {
        _requests.Enqueue(request);
        _requestBytes += request.SizeBytes + RequestOverheadBytes;
    }

    /// <summary>Drops the waiting commands, writes one error in place of their replies, and ends the session.</summary>
    public void CloseWith(string error)
    {
        Close();
        _queue.Clear();
        EndTransactionAndWatch();
        Replies.Error(error);
    }

    /// <summary>
    /// Executes at least one waiting command. Returns after <see cref="CommandQueue.MaxCommandsAtOnce"/> steps, or when
    /// the replies must be sent.
    /// </summary>
    public async ValueTask ExecuteAsync()
    {
        for (int i = 0; i < CommandQueue.MaxCommandsAtOnce && HasCommands; i++)
        {
            if (i > 0 && !_queue.TryReserveNextReply())
            {
                break;
            }

            bool hadFailed = _queue.HasFailed;

            // Pushes are sent only while the queue is empty. So while pushes wait, the queue must run empty
            // before it is filled again.
            if (_queue.Count == 0 || !HasWaitingPushes)
            {
                FillQueue();
            }

            if (_queue.Count > 0)
            {
                await _queue.ExecuteAsync();
            }

            TakePushes(CommandQueue.MaxBytes);
            if (_queue.HasFailed && !hadFailed)
            {
                // The commands in the socket have waited as long as the failed command, so they must fail too. They are
                // taken now, because otherwise OnDrained below would clear HasFailed before they run.
                Connection.TakeArrivedCommands();
            }

            if (Connection.Disconnected.IsCancellationRequested)
            {
                break; // the connection decides whether the other commands run
            }
        }

        if (!HasCommands)
        {
            _queue.OnDrained();
            if (_requests.Capacity > CommandQueue.MaxCommandsAtOnce * 2)
            {
                _requests.TrimExcess();
            }
        }
    }

    // The rows of SessionCommands call the following methods.

    // Inside MULTI, the reply is a known one.
    public ServerInfo NewInfo() => new(Backend, Connection, Server.Database, _multi is null ? Replies : _knownReply);

    public SentinelCommands NewSentinel() => new(Backend, Connection, Replies);

    public Task<Failure?> FlushAsync(byte[][] arguments, int? database) =>
        new Flush(Backend, Connection, database, _pipelines, Replies).ExecuteAsync(arguments);

    public Failure? BeginTransaction()
    {
        if (_multi is not null)
        {
            return "ERR MULTI calls can not be nested";
        }

        _multi = new Multi { Database = Server.Database };
        return ReplyOk();
    }

    public Failure? Exec()
    {
        if (_multi is not { } multi)
        {
            return "ERR EXEC without MULTI";
        }

        Failure? failure = null;
        if (multi.IsAborted)
        {
            failure = "EXECABORT Transaction discarded because of previous errors.";
        }
        else if (_hasWatchFailed)
        {
            _knownReply.NullArray(); // the versions of the watched keys are unknown, so the keys count as changed
        }
        else
        {
            AddTransaction(multi);
        }

        EndTransactionAndWatch();
        return failure;
    }

    public Failure? Discard()
    {
        if (_multi is null)
        {
            return "ERR DISCARD without MULTI";
        }

        EndTransactionAndWatch();
        return ReplyOk();
    }

    public Failure? Unwatch()
    {
        // Inside MULTI, the keys stay watched until EXEC.
        if (_multi is null)
        {
            EndTransactionAndWatch();
        }

        return ReplyOk();
    }

    public Failure? Quit()
    {
        Close();
        return ReplyOk();
    }

    public Failure? Reset()
    {
        EndTransactionAndWatch();
        StopListening();
        _replyMode = ReplyMode.On;
        _isSilent = false;
        Server.Reset();
        return null;
    }

    public Failure? Ping(byte[][] arguments)
    {
        if (arguments.Length > 2)
        {
            return Errors.Arity("ping");
        }

        if (Backend.Cluster.Store.HasLostPrimary && !IsSubscribed && _multi is null)
        {
            return new Failure(FailureKind.NothingDone, Errors.LostPrimary);
        }

        if (IsResp2Subscriber)
        {
            _knownReply.Array(2);
            _knownReply.Bulk("pong");
            return Server.Echo(arguments.Length == 2 ? arguments[1] : []);
        }

        if (arguments.Length == 2)
        {
            return Server.Echo(arguments[1]);
        }

        _knownReply.Raw("+PONG\r\n"u8);
        return null;
    }

    public Failure? Hello(byte[][] arguments)
    {
        // Without a redirect, the client gets its invalidations itself. That needs RESP3.
        bool asksForResp2 = arguments.Length > 1 && arguments[1].AsSpan().SequenceEqual("2"u8);
        if (asksForResp2 && _pushCommands?.Tracking is { RedirectSessionId: 0 })
        {
            return "ERR RESP2 has no invalidations; send CLIENT TRACKING OFF first";
        }

        return Server.Hello(arguments);
    }

    public Failure? Client(byte[][] arguments)
    {
        if (arguments.Length != 3 || Call.Option(arguments[1]) != "REPLY" || _multi is not null)
        {
            return Server.Client(arguments);
        }

        switch (Call.Option(arguments[2]))
        {
            case "ON":
                _replyMode = ReplyMode.On;
                break;
            case "OFF":
                _replyMode = ReplyMode.Off;
                break;
            case "SKIP":
                _replyMode = _replyMode == ReplyMode.Off ? ReplyMode.Off : ReplyMode.SkipNext;
                break;
            default:
                return Errors.Syntax;
        }

        _isSilent = _replyMode != ReplyMode.On;
        return ReplyOk();
    }

    private Failure? ReplyOk()
    {
        _knownReply.Ok();
        return null;
    }

    // Moves requests to the queue, and stops at a request that depends on the results of earlier requests.
    private void FillQueue()
    {
        if (_queue.Count == 0)
        {
            _waitsForQueue = false;
        }

        while (!_waitsForQueue && _queue.SizeBytes < CommandQueue.MaxBytes && _requests.Count > 0)
        {
            RespRequest request = _requests.Peek();
            CommandInfo? info = request.Error is null ? SessionCommands.Table.Find(request.Arguments[0]) : null;

            if (_queue.Count > 0 && info is not null && info.Has(CommandTraits.ChangesConnection))
            {
                break;
            }

            // A known reply can be hundreds of times as long as its request, as for COMMAND. Building many known
            // replies ahead would waste memory. So if the queue begins with a known reply, that reply is written
            // first. Adding requests is useful only if the first command needs the cluster, because they can then join
            // its pipeline.
            if (_queue.IsFirstReplyKnown)
            {
                break;
            }

            if (_queue.Count > 0 && !Connection.TryHoldCommands(HeldBytes))
            {
                break;
            }

            _requests.Dequeue();
            _requestBytes -= request.SizeBytes + RequestOverheadBytes;
            AddToQueue(request, info);
        }
    }

    private void AddToQueue(in RespRequest request, CommandInfo? info)
    {
        _isSilent = _replyMode != ReplyMode.On;
        if (_replyMode == ReplyMode.SkipNext)
        {
            _replyMode = ReplyMode.On;
        }

        LastCommand = info;
        byte[][] arguments = request.Arguments;
        if (request.IsSkippedSetup)
        {
            OnSetupFailed(Failure.NoMemory); // the client library must send the command again
            return;
        }

        if (info is null)
        {
            Refuse(request, info: null, keys: [], request.Error ?? Errors.UnknownCommand(arguments));
            return;
        }

        if (CheckRequest(request, info) is { } failure)
        {
            Refuse(request, info, keys: [], failure);
            return;
        }

        if (_firstCommand is null && !info.Has(CommandTraits.BeforeAuthentication))
        {
            _firstCommand = info;
        }

        int database = _multi?.Database ?? Server.Database;
        if (info.FindKeys(arguments, database, Connection.AllowedKeyPrefix, out string[] keys) is { } error)
        {
            Refuse(request, info, keys, Failure.OfCheck(error));
            return;
        }

        bool isSetup = _multi is null && info.IsSetupWith?.Invoke(arguments) == true;
        if (isSetup || info.Kind is CommandKind.Alone or CommandKind.Listen)
        {
            AddWork(info, request, isSetup);
        }
        else if (info.Kind == CommandKind.Session)
        {
            ExecuteSessionCommand(info, arguments);
        }
        else
        {
            AddDataCommand(info, request, keys, database);
        }
    }

    // Returns the failure if the client may not send this command now, or null.
    private Failure? CheckRequest(in RespRequest request, CommandInfo info)
    {
        if (!info.Takes(request.Arguments.Length))
        {
            return Errors.Arity(info.Name);
        }

        if (Connection.Rights == Rights.None && !info.Has(CommandTraits.BeforeAuthentication))
        {
            return Failure.Denied("NOAUTH Authentication required.");
        }

        if (Connection.Rights < Rights.Write && info.MayWrite)
        {
            return Failure.Denied($"NOPERM this token has no permissions to run the '{info.Name}' command");
        }

        if (IsResp2Subscriber && !info.Has(CommandTraits.WhileSubscribed))
        {
            return $"ERR Can't execute '{info.Name}': "
                + "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";
        }

        if (
            info.Kind == CommandKind.Publish
            && Channels.CheckMessage(Connection.AllowedKeyPrefix, request.Arguments) is { } error
        )
        {
            return Failure.OfCheck(error);
        }

        // A transaction counts the keys of all its commands, and the watched keys.
        int keyCount = info.Keys.CountIn(request.Arguments);
        if (_multi is not null || info.Has(CommandTraits.Watches))
        {
            keyCount += _watchedVersions.Count + (_multi?.KeyCount ?? 0);
        }

        if (keyCount > Command.MaxKeys)
        {
            return $"ERR a command or a transaction may have at most {Command.MaxKeys} keys";
        }

        if (_multi is null || info.Has(CommandTraits.ControlsTransaction))
        {
            return null;
        }

        return CheckPart(request, info, _multi);
    }

    // Returns the failure if the request may not join the open transaction, or null.
    private Failure? CheckPart(in RespRequest request, CommandInfo info, Multi multi)
    {
        if (info.Kind is CommandKind.Alone or CommandKind.Listen || info.Has(CommandTraits.NotInTransaction))
        {
            return "ERR Command not allowed inside a transaction";
        }

        if (multi.SizeBytes + request.SizeBytes > Command.MaxBytes)
        {
            return "ERR a transaction may have at most 4 MiB";
        }

        bool hasMemory = multi.IsAborted || Connection.TryHoldCommands(HeldBytes + request.SizeBytes);
        return hasMemory ? null : Failure.NoMemory;
    }

    private void Refuse(in RespRequest request, CommandInfo? info, string[] keys, Failure failure)
    {
        if (_multi is not null && ReferenceEquals(info, SessionCommands.Exec))
        {
            failure = $"EXECABORT Transaction discarded because of: {failure.Text}";
            EndTransactionAndWatch();
        }

        _multi?.Abort();
        AddReply(RespWriter.ErrorOf(failure.Text));
        if (info is not null)
        {
            Connection.OnCommand(info, keys, failure);
        }

        if (request.ClosesIfRefused || LooksLikeHttp(request))
        {
            Close();
        }
    }

    // A web page can make a browser send an HTTP request whose body has commands. Those commands must not run.
    private static bool LooksLikeHttp(in RespRequest request) =>
        request.Arguments.Length > 0 && Call.Option(request.Arguments[0]) is "POST" or "HOST:";

    // Adds a command that is not part of a pipeline. No later command is checked before it has ended, so the state of
    // the session stands still until then.
    private void AddWork(CommandInfo info, in RespRequest request, bool isSetup)
    {
        int database = Server.Database;
        bool flushesPrefix = info.Has(CommandTraits.Flushes) && !info.Has(CommandTraits.AllDatabases) && database > 0;
        string[] auditedKeys = flushesPrefix ? [Databases.PrefixOf(database)] : [];
        ClientCommand command = ToCommand(info, request.Arguments, auditedKeys, database);

        // The confirmations of subscriptions are pushes, which CLIENT REPLY does not suppress.
        bool isSilent = _isSilent && !info.Has(CommandTraits.WhileSubscribed);
        _queue.Add(new Step(new WorkRoute(WorkAsync, isSetup), info, command, request.SizeBytes, isSilent));
        _waitsForQueue = true;

        // A row of the engine is a setup command that the primary evaluates, such as SCRIPT LOAD.
        Task<Failure?> WorkAsync() =>
            (info as SessionCommand)?.ExecuteAsync!.Invoke(this, command.Arguments)
            ?? _pipelines.SendAloneAsync(command, onReply: reply => Replies.Raw(reply));
    }

    // Closes the connection after a temporary failure, because a client library repeats its setup commands only when it
    // reconnects. The queue has no later command, because _waitsForQueue is set for each setup command.
    private void OnSetupFailed(Failure failure)
    {
        if (failure.IsTemporary)
        {
            Connection.OnSetupFailed(failure.Text);
        }

        if (failure.IsTemporary || failure.Kind == FailureKind.TooManyClients)
        {
            Close();
        }
    }

    // With CLIENT TRACKING, registers the keys that a command or a transaction reads.
    private void TrackReadKeys(ClientCommand command)
    {
        if (_pushCommands?.Tracking is not { } tracking)
        {
            return;
        }

        Command[] parts = command.Parts ?? [command];
        IEnumerable<string> readKeys = parts.Where(MayRead).SelectMany(static part => part.AllKeys);
        Backend.Tracker.Track(tracking, readKeys);
    }

    private static bool MayRead(Command command) => command is ClientCommand { Kind: not CommandKind.Write };

    private ClientCommand ToCommand(CommandInfo info, byte[][] arguments, string[] keys, int database)
    {
        KeyScope? scope = info.NeedsScope ? new(database, Connection.AllowedKeyPrefix) : null;
        return info.ToCommand(arguments, keys, _knownReply.Protocol, scope);
    }

    // Adds a command that reads, writes or publishes: to the open transaction if there is one, or else to the queue.
    private void AddDataCommand(CommandInfo info, in RespRequest request, string[] keys, int database)
    {
        ClientCommand command = ToCommand(info, request.Arguments, keys, database);
        int bytes = request.SizeBytes;
        foreach (string key in keys)
        {
            bytes += Entry.SizeOfKey(key);
        }

        if (_multi is null && info.BlocksWith?.Invoke(request.Arguments) is { } spec)
        {
            AddBlocking(info, command, spec, bytes + (keys.Length * Waiters.KeyBytes));
        }
        else if (_multi is null)
        {
            TrackReadKeys(command);
            Route route = info.Has(CommandTraits.Watches) ? BeginWatch(keys.Length) : RouteOf(info, keys.Length);
            _queue.Add(new Step(route, info, command, bytes, _isSilent));
        }
        else if (info.Has(CommandTraits.Watches))
        {
            AddReply(RespWriter.ErrorOf("ERR WATCH inside MULTI is not allowed"));
        }
        else
        {
            _multi.Add(info, command, bytes);
            AddReply(QueuedReply);
        }
    }

    private void AddBlocking(CommandInfo info, ClientCommand command, BlockSpec spec, int bytes)
    {
        // Unlike other commands, this one can keep its memory for any time.
        if (!Connection.TryHoldCommands(HeldBytes + bytes))
        {
            Connection.OnCommand(info, command.Keys, Failure.NoMemory);
            AddReply(RespWriter.ErrorOf(Failure.NoMemory.Text));
            return;
        }

        _queue.Add(
            new Step(new BlockingRoute(Backend, Connection, _pipelines, spec, Server), info, command, bytes, _isSilent)
        );
        _waitsForQueue = true;
    }

    private Route RouteOf(CommandInfo info, int keyCount)
    {
        if (info.Kind == CommandKind.Publish)
        {
            return PublishRoute.Instance;
        }

        // A read has no keys if their number is invalid. The primary reports that error.
        if (info.Kind != CommandKind.Read || keyCount is 0 or > MultiGetRequest.MaxKeys)
        {
            return PrimaryRoute.Plain;
        }

        // A client that watches or tracks keys gets strong reads, even on the port for copies. WATCH and CLIENT
        // TRACKING report only later changes, so the client would not notice a copy that is already stale.
        bool isWatching = _watchedVersions.Count > 0;
        if (_readsCopies && !isWatching && !IsTracking)
        {
            return ReadRoute.Copies;
        }

        // If the headers answer, no value must travel.
        return info.Has(CommandTraits.ReadsValues) ? ReadRoute.Strong : PrimaryRoute.Plain;
    }

    // Returns the route of a WATCH. The watch counts as failed until the primary has sent the versions.
    private PrimaryRoute BeginWatch(int keyCount)
    {
        bool hasEarlierFailed = _hasWatchFailed;
        _hasWatchFailed = true;
        _waitsForQueue = true;
        return new PrimaryRoute { OnEvaluated = OnWatched };

        void OnWatched(PipelineResult result, byte[]? reply)
        {
            _hasWatchFailed = hasEarlierFailed || reply is not [(byte)'+', ..];

            // No command follows WATCH in the queue, so its keys are the last ones of the pipeline.
            foreach ((string key, LogPosition version) in result.Versions.TakeLast(keyCount))
            {
                if (_watchedVersions.TryAdd(key, version))
                {
                    _watchedBytes += Entry.SizeOfKey(key);
                }
            }
        }
    }

    // Executes a command of the kind Session. The reply waits in the queue behind the earlier commands.
    private void ExecuteSessionCommand(CommandInfo info, byte[][] arguments)
    {
        if (_multi is not null && !info.Has(CommandTraits.ControlsTransaction))
        {
            QueueSessionCommand(info, arguments, _multi);
            return;
        }

        Failure? failure = Execute(info, arguments);
        Replies.Protocol = _knownReply.Protocol; // HELLO or RESET may have changed it

        // An EXEC that has added its transaction to the queue has no reply yet.
        if (_knownReply.Length > 0)
        {
            Connection.OnCommand(info, keys: [], failure);
            AddReply(_knownReply.Take());
        }
    }

    private Failure? Execute(CommandInfo info, byte[][] arguments)
    {
        Failure? failure = ((SessionCommand)info).Execute!(this, arguments);
        if (failure is not null)
        {
            _knownReply.Error(failure.Text);
        }

        return failure;
    }

    // Executes the command now, and stores its reply as a part of the transaction. A SELECT changes only
    // multi.Database. The session takes over that database after EXEC has run.
    private void QueueSessionCommand(CommandInfo info, byte[][] arguments, Multi multi)
    {
        int sessionDatabase = Server.Database;
        Server.Database = multi.Database;
        Failure? failure = Execute(info, arguments);
        multi.Database = Server.Database;
        Server.Database = sessionDatabase;

        int bytes = _knownReply.Length + Entry.OverheadBytes;
        multi.Add(info, new ImmediateReply(_knownReply.Take()), bytes);
        Connection.OnCommand(info, keys: [], failure);
        AddReply(QueuedReply);
    }

    private void AddTransaction(Multi multi)
    {
        // The row of this EXEC has the kind and the traits of its parts.
        CommandInfo exec = SessionCommands.Exec with { Kind = multi.Kind, Traits = multi.Traits };
        ClientCommand command = exec.ToCommand(
            ["EXEC"u8.ToArray()],
            [.. _watchedVersions.Keys],
            _knownReply.Protocol
        ) with
        {
            Parts = [.. multi.Parts],
            Versions = [.. _watchedVersions.Values],
        };
        PrimaryRoute route = PrimaryRoute.Plain;
        if (multi.Database != Server.Database)
        {
            route = new PrimaryRoute { OnEvaluated = SelectIfDone };
            _waitsForQueue = true;
        }

        TrackReadKeys(command);
        int bytes = multi.SizeBytes + _watchedBytes + Entry.OverheadBytes;
        _queue.Add(new Step(route, exec, command, bytes, _isSilent));

        // EXEC replies with an array if the transaction has run, and with a null array ("*-1") if a watched key has
        // changed. A lost reply also means that the transaction has run.
        void SelectIfDone(PipelineResult result, byte[]? reply)
        {
            if (reply is null or [(byte)'*', not (byte)'-', ..])
            {
                Server.Database = multi.Database;
            }
        }
    }

    private void AddReply(byte[] reply) => _queue.Add(Step.Known(reply, _isSilent));

    private void EndTransactionAndWatch()
    {
        _watchedVersions.Clear();
        _watchedVersions.TrimExcess();
        _watchedBytes = 0;
        _hasWatchFailed = false;
        _multi = null;
    }

    /// <summary>Drops the waiting requests, and ends the session after the replies.</summary>
    public void Close()
    {
        _requests.Clear();
        _requests.TrimExcess();
        _requestBytes = 0;
        IsClosing = true;
    }

    // An open transaction: the commands since MULTI. After an error, the transaction is aborted, and keeps no commands.
    private sealed class Multi
    {
        public List<Command> Parts { get; private set; } = [];

        public int SizeBytes { get; private set; }

        public int KeyCount { get; private set; }

        public required int Database { get; set; }

        // Decides where the transaction runs. A transaction that only reads is a query.
        public CommandKind Kind { get; private set; } = CommandKind.ReadAtPrimary;

        // Each transaction is slow, because it can have thousands of parts.
        public CommandTraits Traits { get; private set; } = CommandTraits.Slow;

        public bool IsAborted { get; private set; }

        public void Add(CommandInfo info, Command part, int bytes)
        {
            if (IsAborted)
            {
                return;
            }

            Parts.Add(part);
            SizeBytes += bytes;
            KeyCount += part.AllKeys.Length;
            Traits |= info.Traits & CommandTraits.Removes;

            // A transaction with a script runs like a script. A transaction with a write and without a script runs like
            // a write.
            if (info.Kind == CommandKind.Script)
            {
                Kind = CommandKind.Script;
            }
            else if (info.MayWrite && Kind != CommandKind.Script)
            {
                Kind = CommandKind.Write;
            }
        }

        public void Abort()
        {
            Parts = [];
            SizeBytes = 0;
            KeyCount = 0;
            IsAborted = true;
        }
    }
}
