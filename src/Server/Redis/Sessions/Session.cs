using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Pushes;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// The state of one client: its database, its transaction and its watched keys. A command first waits here as a
/// request. The session then checks the request, and passes it to the <see cref="Pipeline"/> as a step. A token here is
/// the client's access token. The session knows no sockets. Not thread-safe.
/// </summary>
internal sealed class Session
{
    // The memory for the array of a request's arguments, and for the request's slot in a queue that grows by doubling.
    private const int RequestOverheadBytes = 96;

    private static readonly byte[] QueuedReply = "+QUEUED\r\n"u8.ToArray();

    private readonly Backend _backend;
    private readonly IClient _client;
    private readonly bool _readsCopies;
    private readonly Pipeline _pipeline;
    private readonly ServerCommands _serverCommands;

    // Builds a "known" reply: one that needs no call to the cluster. That reply then waits in the pipeline behind
    // earlier commands. The protocol of this writer is the one that the client has chosen.
    private readonly RespWriter _knownReply = new();
    private readonly Queue<RespRequest> _requests = new(); // received, but not yet in the pipeline
    private readonly Dictionary<string, LogPosition> _watchedVersions = new(StringComparer.Ordinal);
    private int _requestBytes;
    private int _watchedBytes;

    // True if the pipeline gets no further commands until it is empty. The reason is a command such as WATCH or
    // SUBSCRIBE at the end of the pipeline, which changes the meaning of the following commands.
    private bool _waitsForPipeline;
    private PushCommands? _pushCommands; // created by the first command for subscriptions or tracking
    private bool _hasWatchFailed; // true if a WATCH has not learned the versions of its keys
    private int? _databaseAfterExec; // chosen by a SELECT in the transaction whose EXEC is in the pipeline
    private Multi? _multi; // the open transaction; null outside MULTI

    /// <param name="backend">The cluster.</param>
    /// <param name="client">The connection.</param>
    /// <param name="readsCopies">If true, reads may return copies. Otherwise reads return the newest value.</param>
    public Session(Backend backend, IClient client, bool readsCopies)
    {
        _backend = backend;
        _client = client;
        _readsCopies = readsCopies;
        _pipeline = new Pipeline(backend, client, Replies)
        {
            OnWatched = OnWatched,
            OnRunCommandAnswered = OnRunCommandAnswered,
            OnSetupFailed = OnSetupFailed,
        };
        _serverCommands = new ServerCommands(backend, client, _knownReply);
    }

    /// <summary>The replies that are not sent yet. The connection sends and clears them.</summary>
    public RespWriter Replies { get; } = new();

    /// <summary>True if a command waits for <see cref="ExecuteAsync"/>.</summary>
    public bool HasCommands => _requests.Count + _pipeline.Count > 0;

    /// <summary>True if the connection ends after the waiting commands.</summary>
    public bool IsClosing { get; private set; }

    /// <summary>The approximate memory of the waiting commands, in bytes.</summary>
    public int WaitingBytes => _requestBytes + _pipeline.SizeBytes;

    /// <summary>The memory of the waiting commands, the open transaction and the watched keys, in bytes.</summary>
    public int HeldBytes => WaitingBytes + _watchedBytes + (_multi?.SizeBytes ?? 0);

    /// <summary>
    /// The client's mailbox; null unless the client has subscriptions, tracks keys, or has pushes left.
    /// </summary>
    public Mailbox? Mailbox => IsListening || HasWaitingPushes ? _pushCommands!.Mailbox : null;

    /// <summary>True if the client has subscriptions or tracks keys.</summary>
    public bool IsListening => IsSubscribed || IsTracking;

    private bool IsSubscribed => _pushCommands is { IsSubscribed: true };

    private bool IsTracking => _pushCommands?.Tracking is not null;

    private bool HasWaitingPushes => _pushCommands is not null && !_pushCommands.Mailbox.IsEmpty;

    // In RESP2, a subscriber may send only a few commands, because it could not tell other replies from messages.
    private bool IsResp2Subscriber => IsSubscribed && _knownReply.Protocol == 2;

    /// <summary>
    /// Moves pushes of about <paramref name="maxBytes"/> in total from the mailbox to the replies, unless the pipeline
    /// has a command. Otherwise the invalidation of a key could overtake a reply that has the key's former value.
    /// </summary>
    public void TakePushes(int maxBytes)
    {
        if (_pipeline.Count == 0)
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
            _backend.Pushes.Remove(_pushCommands.Mailbox);
            _pushCommands = null;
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
        _pipeline.Clear();
        EndTransactionAndWatch();
        Replies.Error(error);
    }

    /// <summary>
    /// Executes at least one waiting command. Returns after <see cref="Pipeline.MaxCommandsAtOnce"/> steps, or when the
    /// replies must be sent.
    /// </summary>
    public async ValueTask ExecuteAsync()
    {
        for (int i = 0; i < Pipeline.MaxCommandsAtOnce && HasCommands; i++)
        {
            if (i > 0 && !_pipeline.TryReserveNextReply())
            {
                break;
            }

            bool hadFailed = _pipeline.HasFailed;

            // Pushes are sent only while the pipeline is empty. So while pushes wait, the pipeline must run empty
            // before it is filled again.
            if (_pipeline.Count == 0 || !HasWaitingPushes)
            {
                FillPipeline();
            }

            if (_pipeline.Count > 0)
            {
                await _pipeline.ExecuteAsync();
            }

            TakePushes(Pipeline.MaxBytes);
            if (_pipeline.HasFailed && !hadFailed)
            {
                // The commands in the socket have waited as long as the failed command, so they must fail too. They are
                // taken now, because otherwise OnDrained below would clear HasFailed before they run.
                _client.TakeArrivedCommands();
            }

            if (_client.Disconnected.IsCancellationRequested)
            {
                break; // the connection decides whether the other commands run
            }
        }

        if (!HasCommands)
        {
            _pipeline.OnDrained();
            if (_requests.Capacity > Pipeline.MaxCommandsAtOnce * 2)
            {
                _requests.TrimExcess();
            }
        }
    }

    // Moves requests to the pipeline, and stops at a request that depends on the results of earlier requests.
    private void FillPipeline()
    {
        if (_pipeline.Count == 0)
        {
            _waitsForPipeline = false;
        }

        while (!_waitsForPipeline && _pipeline.SizeBytes < Pipeline.MaxBytes && _requests.Count > 0)
        {
            RespRequest request = _requests.Peek();
            CommandInfo? info = request.Error is null ? CommandTable.Find(request.Arguments[0]) : null;

            // AUTH, HELLO and RESET change the access token or the protocol. Earlier commands must run with the
            // previous token and protocol, so these three commands wait until the pipeline is empty.
            if (_pipeline.Count > 0 && info?.Name is "auth" or "hello" or "reset")
            {
                break;
            }

            // A known reply can be hundreds of times as long as its request, as for COMMAND. Building many known
            // replies ahead would waste memory. So if the pipeline begins with a known reply, that reply is written
            // first. Adding requests is useful only if the first command needs the cluster, because they can then join
            // its run.
            if (_pipeline.IsFirstReplyKnown)
            {
                break;
            }

            if (_pipeline.Count > 0 && !_client.TryHoldCommands(HeldBytes))
            {
                break;
            }

            _requests.Dequeue();
            _requestBytes -= request.SizeBytes + RequestOverheadBytes;
            AddToPipeline(request, info);
        }
    }

    private void AddToPipeline(in RespRequest request, CommandInfo? info)
    {
        if (info is null)
        {
            string unreadableError = request.Error ?? Errors.UnknownCommand(request.Arguments);
            Refuse(request, info, keys: [], unreadableError);
            return;
        }

        string? error = CheckRequest(request, info);
        if (error is not null)
        {
            Refuse(request, info, keys: [], error);
            return;
        }

        if (!TryReserveForTransaction(info, request))
        {
            Refuse(request, info, keys: [], Errors.NoMemory);
            return;
        }

        error = ConvertKeys(info, request.Arguments, out string[] keys);
        if (error is not null)
        {
            Refuse(request, info, keys, error);
            return;
        }

        if (PushCommands.Handles(info, request.Arguments) && _multi is null)
        {
            AddPushCommand(info, request);
        }
        else if (info.Name == "script" && Call.Option(request.Arguments[1]) == "LOAD")
        {
            AddScriptLoad(info, request);
        }
        else if (info.Kind == CommandKind.Alone)
        {
            AddStandaloneCommand(info, request);
        }
        else if (info.Kind == CommandKind.Session)
        {
            ExecuteSessionCommand(info, request.Arguments);
        }
        else
        {
            AddDataCommand(info, request, keys);
        }
    }

    // Returns the error if the client may not send this command now, or null.
    private string? CheckRequest(in RespRequest request, CommandInfo info)
    {
        if (!info.Takes(request.Arguments.Length))
        {
            return Errors.Arity(info.Name);
        }

        if (_client.Rights == Rights.None && !IsAllowedBeforeAuthentication(info))
        {
            return "NOAUTH Authentication required.";
        }

        if (_client.Rights < Rights.Write && info.Writes)
        {
            return $"NOPERM this token has no permissions to run the '{info.Name}' command";
        }

        if (IsResp2Subscriber && !IsAllowedWhileSubscribed(info))
        {
            return $"ERR Can't execute '{info.Name}': "
                + "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";
        }

        if (info.Kind == CommandKind.Publish && CheckPublish(request.Arguments) is { } error)
        {
            return error;
        }

        if (_multi is not null && !IsAllowedInTransaction(info))
        {
            return "ERR Command not allowed inside a transaction";
        }

        return CheckSize(request, info);
    }

    private string? CheckPublish(byte[][] arguments)
    {
        byte[] channel = arguments[1];
        byte[] message = arguments[2];
        if (PushCommands.CheckChannel(_client, channel, isPattern: false) is { } error)
        {
            return error;
        }

        return message.Length > Command.MaxBytes ? "ERR a message may have at most 4 MiB" : null;
    }

    private string? CheckSize(in RespRequest request, CommandInfo info)
    {
        // A transaction counts the keys of all its commands, and the watched keys.
        int keyCount = info.CountKeys(request.Arguments);
        if (_multi is not null)
        {
            keyCount += _watchedVersions.Count + _multi.KeyCount;
        }
        else if (info.Name == "watch")
        {
            keyCount += _watchedVersions.Count;
        }

        if (keyCount > Command.MaxKeys)
        {
            return $"ERR a command or a transaction may have at most {Command.MaxKeys} keys";
        }

        if (_multi is not null && !EndsTransaction(info) && _multi.SizeBytes + request.SizeBytes > Command.MaxBytes)
        {
            return "ERR a transaction may have at most 4 MiB";
        }

        return null;
    }

    private static bool IsAllowedBeforeAuthentication(CommandInfo info) =>
        info.Name is "auth" or "hello" or "quit" or "reset";

    private static bool IsAllowedWhileSubscribed(CommandInfo info) =>
        info.Name is "subscribe" or "psubscribe" or "unsubscribe" or "punsubscribe" or "ping" or "quit" or "reset";

    private static bool IsAllowedInTransaction(CommandInfo info) =>
        info.Kind is not (CommandKind.Alone or CommandKind.Publish or CommandKind.Listen)
        && info.Name is not ("auth" or "hello" or "save" or "shutdown");

    private static bool EndsTransaction(CommandInfo info) => info.Name is "exec" or "discard" or "reset" or "quit";

    // The approximate memory of a key. A character of a string takes two bytes.
    private static int SizeOfKey(string key) => Entry.OverheadBytes + (2 * key.Length);

    // Returns false if the request would join the open transaction, and there is no memory for it.
    private bool TryReserveForTransaction(CommandInfo info, in RespRequest request)
    {
        bool joinsTransaction = _multi is { IsAborted: false } && !EndsTransaction(info);
        return !joinsTransaction || _client.TryHoldCommands(HeldBytes + request.SizeBytes);
    }

    // Converts the keys of a command to their stored form, which has the prefix of the database. Returns the error, or
    // null. If the access token does not allow a key, "keys" has only the refused key, for the audit log.
    private string? ConvertKeys(CommandInfo info, byte[][] arguments, out string[] keys)
    {
        int count = info.CountKeys(arguments);
        keys = count > 0 ? new string[count] : [];
        int database = _multi?.Database ?? _serverCommands.Database;

        // COPY can name another database for its second key.
        int? destinationDatabase = null;
        if (info.Name == "copy")
        {
            _ = KeyCommands.ReadCopyOptions(arguments, out destinationDatabase, out _); // the primary reports errors
        }

        int secondKeyDatabase = destinationDatabase ?? database;
        for (int i = 0; i < keys.Length; i++)
        {
            int keyDatabase = i == 1 ? secondKeyDatabase : database;
            string? key = Databases.ToStored(keyDatabase, arguments[info.PositionOfKey(i)]);
            if (key is null)
            {
                keys = [];
                return $"ERR the key is longer than {KeyRules.MaxBytes} bytes as it is stored, "
                    + "with the prefix of its database and with escaped bytes";
            }

            if (!key.StartsWith(_client.AllowedKeyPrefix, StringComparison.Ordinal))
            {
                keys = [key];
                return $"NOPERM this token is only for keys that begin with '{_client.AllowedKeyPrefix}', "
                    + $"and this key is stored as '{key}'";
            }

            keys[i] = key;
        }

        return null;
    }

    private void Refuse(in RespRequest request, CommandInfo? info, string[] keys, string error)
    {
        // RespReader skips a command if there is no memory for it. If the skipped command is a setup command (see
        // Step.IsSetup), the connection must close, so that the client library sends the command again. Other setup
        // commands than these four are too short to be skipped.
        bool isSkippedSetup = request.SkippedName is "SUBSCRIBE" or "PSUBSCRIBE" or "CLIENT" or "SCRIPT";
        if (isSkippedSetup && Errors.IsTemporary(error))
        {
            OnSetupFailed(error);
            return;
        }

        if (_multi is not null && info?.Name == "exec")
        {
            error = $"EXECABORT Transaction discarded because of: {error}";
            EndTransactionAndWatch();
        }

        byte[] reply = RespWriter.ErrorOf(error);
        _multi?.Abort();
        AddReply(info, reply);
        if (info is not null)
        {
            _client.OnCommand(info, keys, reply);
        }

        if (request.ClosesIfRefused || LooksLikeHttp(request))
        {
            Close();
        }
    }

    // A web page can make a browser send an HTTP request whose body has commands. Those commands must not run.
    private static bool LooksLikeHttp(in RespRequest request) =>
        request.Arguments.Length > 0 && Call.Option(request.Arguments[0]) is "POST" or "HOST:";

    private void AddPushCommand(CommandInfo info, RespRequest request)
    {
        if (_pushCommands is null)
        {
            _pushCommands = new PushCommands(_backend, new Mailbox(_serverCommands.Id, _client), Replies);
            _backend.Pushes.Add(_pushCommands.Mailbox);
        }

        PushCommands pushes = _pushCommands;
        var step = new Step(info, Command: null, Reply: null, request.SizeBytes, info.Kind)
        {
            Work = () => pushes.ExecuteAsync(info.Name, request.Arguments),
            IsSetup = info.Name != "pubsub",
        };
        _pipeline.Add(step);
        _waitsForPipeline = true;
    }

    private void AddScriptLoad(CommandInfo info, RespRequest request)
    {
        var step = new Step(info, Command: null, Reply: null, request.SizeBytes, info.Kind)
        {
            Work = () => _backend.Scripts.ExecuteAsync(request.Arguments, Replies),
            IsSetup = true,
        };
        _pipeline.Add(step);
        _waitsForPipeline = true;
    }

    // Closes the connection after a temporary error, because a client library repeats its setup commands only when it
    // reconnects. Also closes the connection at the limit of subscribers (Errors.MaxClients). The pipeline has no later
    // command, because _waitsForPipeline is set for each setup command.
    private void OnSetupFailed(string error)
    {
        if (Errors.IsTemporary(error))
        {
            _client.OnSetupFailed(error);
            Close();
        }
        else if (error == Errors.MaxClients)
        {
            Close();
        }
    }

    // With CLIENT TRACKING, registers the keys that a command or a transaction reads.
    private void TrackReadKeys(Command command)
    {
        if (_pushCommands?.Tracking is not { } tracking)
        {
            return;
        }

        Command[] parts = command.Parts ?? [command];
        IEnumerable<string> readKeys = parts.Where(MayRead).SelectMany(static part => part.Keys);
        _backend.Tracker.Track(tracking, readKeys);
    }

    private static bool MayRead(Command command)
    {
        CommandInfo? info = CommandTable.Find(command.Arguments[0]);
        return info is not null && info.Kind != CommandKind.Write;
    }

    // Called for each command of a run. The command's step is still the first one in the pipeline.
    private void OnRunCommandAnswered(Step step, byte[] reply)
    {
        // AddTransaction lets no command follow an EXEC that selects a database. So if only one step is left, this step
        // is that EXEC.
        if (_databaseAfterExec is { } database && _pipeline.Count == 1)
        {
            if (HasTransactionRun(reply))
            {
                _serverCommands.Database = database;
            }

            _databaseAfterExec = null;
        }

        if (step.Kind is CommandKind.Write or CommandKind.Script)
        {
            _backend.Tracker.OnWritten(step.Command!);
        }

        // Tracks the keys again, because an earlier write of the same run may have just invalidated them.
        TrackReadKeys(step.Command!);
    }

    // EXEC replies with an array if the transaction has run, and with a null array ("*-1") if a watched key has
    // changed. The error ReplyLost also means that the transaction has run.
    private static bool HasTransactionRun(ReadOnlySpan<byte> execReply)
    {
        bool isArray = execReply.StartsWith("*"u8) && !execReply.StartsWith("*-"u8);
        return isArray || Errors.TextOf(execReply) == Errors.ReplyLost;
    }

    // Adds a command of the kind Alone, such as SCAN or FLUSHDB. Such a command makes its own calls to the cluster, and
    // is not part of a run.
    private void AddStandaloneCommand(CommandInfo info, RespRequest request)
    {
        int database = _serverCommands.Database;
        byte[][] arguments = request.Arguments;
        bool flushesPrefix = info.Name == "flushdb" && database > 0; // database 0 has no prefix for the audit log
        var step = new Step(info, Command: null, Reply: null, request.SizeBytes, info.Kind)
        {
            AuditedKeys = flushesPrefix ? [Databases.PrefixOf(database)] : [],
            Work = () => ExecuteStandaloneAsync(info.Name, arguments, database),
        };
        _pipeline.Add(step);
    }

    private Task<string?> ExecuteStandaloneAsync(string name, byte[][] arguments, int database)
    {
        if (Flush.IsFlushCommand(name, arguments))
        {
            return _pipeline.FlushAsync(database, name, arguments);
        }

        if (name == "script")
        {
            return _backend.Scripts.ExecuteAsync(arguments, Replies);
        }

        return new KeyScans(_backend, _client, database, Replies).ExecuteAsync(name, arguments);
    }

    // Adds a command that reads, writes or publishes: to the open transaction if there is one, or else to the pipeline.
    private void AddDataCommand(CommandInfo info, in RespRequest request, string[] keys)
    {
        byte[][] arguments = request.Arguments;
        bool readsValues = info.ReadsValues || IsSetWithGet(info, arguments);
        var command = new Command(arguments, keys, readsValues, _knownReply.Protocol);
        int bytes = request.SizeBytes;
        foreach (string key in keys)
        {
            bytes += SizeOfKey(key);
        }

        if (_multi is null)
        {
            _waitsForPipeline = info.Name == "watch";
            TrackReadKeys(command);

            // A client that watches or tracks keys gets strong reads, even on the port for copies. WATCH and CLIENT
            // TRACKING report only later changes, so the client would not notice a copy that is already stale.
            bool isWatching = _watchedVersions.Count > 0;
            bool isStrong = !_readsCopies || isWatching || IsTracking;
            _pipeline.Add(new Step(info, command, Reply: null, bytes, info.Kind, isStrong));
        }
        else if (info.Name == "watch")
        {
            AddReply(info, RespWriter.ErrorOf("ERR WATCH inside MULTI is not allowed"));
        }
        else
        {
            _multi.Add(command, bytes, info.Kind);
            AddReply(info, QueuedReply);
        }
    }

    private static bool IsSetWithGet(CommandInfo info, byte[][] arguments)
    {
        const int FirstOption = 3; // after SET, the key and the value
        if (info.Name != "set" || arguments.Length <= FirstOption)
        {
            return false;
        }

        return arguments.Skip(FirstOption).Any(static option => Ascii.EqualsIgnoreCase(option, "GET"u8));
    }

    // Executes a command of the kind Session. The reply waits in the pipeline behind the earlier commands.
    private void ExecuteSessionCommand(CommandInfo info, byte[][] arguments)
    {
        if (info.Name == "exec" && _multi is { IsAborted: false })
        {
            AddTransaction(info, _multi);
            return;
        }

        if (info.Name == "quit")
        {
            _knownReply.Ok();
            Close();
        }
        else if (info.Name == "reset")
        {
            EndTransactionAndWatch();
            StopListening();
            _serverCommands.Execute(info.Name, arguments);
        }
        else if (_multi is null)
        {
            ExecuteOutsideTransaction(info, arguments);
        }
        else
        {
            ExecuteInsideTransaction(info, arguments, _multi);
        }

        Replies.Protocol = _knownReply.Protocol; // HELLO or RESET may have changed it
        _client.OnCommand(info, keys: [], _knownReply.Written.Span);
        AddReply(info, _knownReply.Take());
    }

    private void ExecuteOutsideTransaction(CommandInfo info, byte[][] arguments)
    {
        switch (info.Name)
        {
            case "exec" or "discard":
                _knownReply.Error($"ERR {info.Name.ToUpperInvariant()} without MULTI");
                break;
            case "multi":
                _multi = new Multi { Database = _serverCommands.Database };
                _knownReply.Ok();
                break;
            case "unwatch":
                EndTransactionAndWatch();
                _knownReply.Ok();
                break;
            case "ping" when IsResp2Subscriber && arguments.Length <= 2:
                _knownReply.Array(2);
                _knownReply.Bulk("pong");
                _knownReply.Bulk(arguments.Length == 2 ? arguments[1] : []);
                break;
            case "ping" when _backend.Store.HasLostPrimary && !IsSubscribed:
                _knownReply.Error(Errors.LostPrimary);
                break;
            // The client gets its invalidations itself, without a redirect. That needs RESP3.
            case "hello" when _pushCommands?.Tracking is { RedirectSessionId: 0 } && AsksForResp2(arguments):
                _knownReply.Error("ERR RESP2 has no invalidations; send CLIENT TRACKING OFF first");
                break;
            default:
                _serverCommands.Execute(info.Name, arguments);
                break;
        }
    }

    private static bool AsksForResp2(byte[][] hello) => hello.Length > 1 && hello[1].AsSpan().SequenceEqual("2"u8);

    private void ExecuteInsideTransaction(CommandInfo info, byte[][] arguments, Multi multi)
    {
        switch (info.Name)
        {
            case "exec": // arrives here only if the transaction is aborted
                _knownReply.Error("EXECABORT Transaction discarded because of previous errors.");
                EndTransactionAndWatch();
                break;
            case "multi":
                _knownReply.Error("ERR MULTI calls can not be nested");
                break;
            case "discard":
                EndTransactionAndWatch();
                _knownReply.Ok();
                break;
            default:
                QueueServerCommand(info, arguments, multi);
                break;
        }
    }

    // Executes the command now, and stores its reply as a part of the transaction. A SELECT changes only
    // multi.Database. The session takes over that database after EXEC has run.
    private void QueueServerCommand(CommandInfo info, byte[][] arguments, Multi multi)
    {
        int sessionDatabase = _serverCommands.Database;
        _serverCommands.Database = multi.Database;
        _serverCommands.Execute(info.Name, arguments);
        multi.Database = _serverCommands.Database;
        _serverCommands.Database = sessionDatabase;

        int bytes = _knownReply.Length + Entry.OverheadBytes;
        multi.Add(InternalCommands.Literal(_knownReply.Take()), bytes, CommandKind.Session);
        _knownReply.Raw(QueuedReply);
    }

    private void AddTransaction(CommandInfo exec, Multi multi)
    {
        // If WATCH has failed, the versions of the watched keys are unknown, so the keys must count as changed. EXEC
        // then replies with a null array.
        if (_hasWatchFailed)
        {
            _knownReply.NullArray();
            AddReply(exec, _knownReply.Take());
        }
        else
        {
            var command = new Command(
                ["EXEC"u8.ToArray()],
                Keys: [.. _watchedVersions.Keys],
                ReadsValues: false,
                _knownReply.Protocol,
                Parts: [.. multi.Parts],
                Versions: [.. _watchedVersions.Values]
            );
            TrackReadKeys(command);
            int bytes = multi.SizeBytes + _watchedBytes + Entry.OverheadBytes;
            _pipeline.Add(new Step(exec, command, Reply: null, bytes, multi.Kind));
            if (multi.Database != _serverCommands.Database)
            {
                _databaseAfterExec = multi.Database;
                _waitsForPipeline = true;
            }
        }

        EndTransactionAndWatch();
    }

    private void AddReply(CommandInfo? info, byte[] reply) =>
        _pipeline.Add(new Step(info, Command: null, reply, reply.Length + Command.ArgumentOverheadBytes));

    private void OnWatched(IEnumerable<KeyVersion>? versions)
    {
        if (versions is null)
        {
            _hasWatchFailed = true;
            return;
        }

        foreach ((string key, LogPosition version) in versions)
        {
            if (_watchedVersions.TryAdd(key, version))
            {
                _watchedBytes += SizeOfKey(key);
            }
        }
    }

    private void EndTransactionAndWatch()
    {
        _watchedVersions.Clear();
        _watchedVersions.TrimExcess();
        _watchedBytes = 0;
        _hasWatchFailed = false;
        _multi = null;
    }

    private void Close()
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

        // Decides where the transaction runs. Even a transaction that only reads runs at the primary.
        public CommandKind Kind { get; private set; } = CommandKind.ReadAtPrimary;

        public bool IsAborted { get; private set; }

        public void Add(Command part, int bytes, CommandKind kind)
        {
            if (IsAborted)
            {
                return;
            }

            Parts.Add(part);
            SizeBytes += bytes;
            KeyCount += part.Keys.Length;

            // A transaction with a script runs like a script. A transaction with a write and without a script runs like
            // a write.
            if (kind == CommandKind.Script)
            {
                Kind = CommandKind.Script;
            }
            else if (kind == CommandKind.Write && Kind != CommandKind.Script)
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
