using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Pushes;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// The state of one client: its database, its transaction and its watched keys. It checks each command and passes it to
/// the <see cref="Pipeline"/>. Knows no sockets. Not thread-safe.
/// </summary>
internal sealed class Session
{
    // The array of a request's arguments, and its place in a queue that grows by doubling.
    private const int RequestOverheadBytes = 96;

    private static readonly byte[] Queued = "+QUEUED\r\n"u8.ToArray();

    private readonly Backend _backend;
    private readonly IClient _client;
    private readonly bool _readsCopies;
    private readonly Pipeline _pipeline;
    private readonly ServerCommands _server;
    private readonly RespWriter _known = new(); // a reply that is known before those of earlier commands
    private readonly Queue<RespRequest> _requests = new();
    private readonly Dictionary<string, LogPosition> _watched = new(StringComparer.Ordinal);
    private int _requestBytes;
    private int _watchedBytes;

    // Its last command, such as WATCH or SUBSCRIBE, changes the meaning of the next ones.
    private bool _waitsForPipeline;
    private PushCommands? _pushes;
    private bool _hasWatchFailed;
    private int? _selectedByExec; // the database after the pipeline's last command, if that transaction runs
    private Multi? _multi;

    /// <param name="backend">The cluster.</param>
    /// <param name="client">The connection.</param>
    /// <param name="readsCopies">Whether reads return what this machine has, and not the newest value.</param>
    public Session(Backend backend, IClient client, bool readsCopies)
    {
        (_backend, _client, _readsCopies) = (backend, client, readsCopies);
        _pipeline = new Pipeline(backend, client, Replies)
        {
            OnWatched = OnWatched,
            OnRun = OnRun,
            OnSetupFailed = OnSetupFailed,
        };
        _server = new ServerCommands(backend, client, _known);
    }

    /// <summary>The replies that are not sent yet. The connection sends and clears them.</summary>
    public RespWriter Replies { get; } = new();

    /// <summary>Whether a command waits for <see cref="ExecuteAsync"/>.</summary>
    public bool HasCommands => _requests.Count + _pipeline.Count > 0;

    /// <summary>Whether the connection ends after the waiting commands.</summary>
    public bool IsClosing { get; private set; }

    /// <summary>The approximate memory of the waiting commands, in bytes.</summary>
    public int WaitingBytes => _requestBytes + _pipeline.SizeBytes;

    /// <summary>The same with the open transaction and the watched keys.</summary>
    public int HeldBytes => WaitingBytes + _watchedBytes + (_multi?.SizeBytes ?? 0);

    /// <summary>The client's mailbox while it has subscriptions or tracks keys, or has pushes left.</summary>
    public Mailbox? Mailbox =>
        _pushes is { } pushes && (IsListening || !pushes.Mailbox.IsEmpty) ? pushes.Mailbox : null;

    /// <summary>Whether the client has subscriptions or tracks keys.</summary>
    public bool IsListening => _pushes is { IsSubscribed: true } or { Tracking: not null };

    // In RESP2, a subscriber could not tell most replies from messages.
    private bool IsOnlySubscriber => _pushes is { IsSubscribed: true } && _known.Protocol == 2;

    /// <summary>
    /// Moves about so many bytes of pushes to the replies, unless a command is under way. Otherwise the invalidation of
    /// a key could overtake the reply with its former value.
    /// </summary>
    public void TakePushes(int bytes)
    {
        if (_pipeline.Count == 0)
        {
            _pushes?.Mailbox.MoveTo(Replies, Replies.Length + bytes);
        }
    }

    /// <summary>Ends the subscriptions and the tracking, and drops the pushes.</summary>
    public void StopListening()
    {
        if (_pushes is not null)
        {
            _pushes.Reset();
            _backend.Pushes.Remove(_pushes.Mailbox);
            _pushes = null;
        }
    }

    public void Add(in RespRequest request)
    {
        _requests.Enqueue(request);
        _requestBytes += request.SizeBytes + RequestOverheadBytes;
    }

    /// <summary>Drops the waiting commands, replies to the first one with an error, and ends the session.</summary>
    public void CloseWith(string error)
    {
        Close();
        _pipeline.Clear();
        EndTransaction();
        Replies.Error(error);
    }

    /// <summary>
    /// Executes at least one waiting command. Returns after a hundred, or when there are many replies.
    /// </summary>
    public async ValueTask ExecuteAsync()
    {
        for (int i = 0; i < Pipeline.MaxCommandsAtOnce && HasCommands && (i == 0 || _pipeline.HasRoomForReplies); i++)
        {
            bool hadFailed = _pipeline.HasFailed;

            // While pushes wait, the pipeline has to become empty.
            if (_pipeline.Count == 0 || _pushes?.Mailbox.IsEmpty != false)
            {
                Translate();
            }

            if (_pipeline.Count > 0)
            {
                await _pipeline.ExecuteAsync();
            }

            TakePushes(Pipeline.MaxBytes);
            if (_pipeline.HasFailed && !hadFailed)
            {
                _client.TakeArrivedCommands(); // they have waited too
            }

            if (_client.Gone.IsCancellationRequested)
            {
                break; // the connection decides whether the other commands run
            }
        }

        if (!HasCommands)
        {
            _pipeline.Rest();
            if (_requests.Capacity > Pipeline.MaxCommandsAtOnce * 2)
            {
                _requests.TrimExcess();
            }
        }
    }

    // Moves requests to the pipeline, up to one that depends on the results of earlier ones.
    private void Translate()
    {
        _waitsForPipeline &= _pipeline.Count > 0;
        while (
            !_waitsForPipeline && _pipeline.SizeBytes < Pipeline.MaxBytes && _requests.TryPeek(out RespRequest request)
        )
        {
            CommandInfo? info = request.Error is null ? CommandTable.Find(request.Arguments[0]) : null;
            if (_pipeline.Count > 0 && info is { Name: "auth" or "hello" or "reset" })
            {
                break;
            }

            // A reply can be hundreds of times as long as its command, as that of COMMAND is. So replies are built
            // ahead only behind a command for the cluster, whose run they must not end, and only within the limit.
            if (_pipeline.IsFirstReplyKnown || (_pipeline.Count > 0 && !_client.TryHoldCommands(HeldBytes)))
            {
                break;
            }

            _requests.Dequeue();
            _requestBytes -= request.SizeBytes + RequestOverheadBytes;
            string[] keys = [];
            string? error = FindError(request, info)
                ?? HoldTransaction(info!, request)
                ?? ReadKeys(info!, request.Arguments, out keys);
            if (error is not null)
            {
                Refuse(request, info, keys, error);
            }
            else if (PushCommands.Has(info!, request.Arguments) && _multi is null)
            {
                AddListening(info!, request);
            }
            else if (info!.Name == "script" && Call.Option(request.Arguments[1]) == "LOAD")
            {
                AddScriptLoad(info, request);
            }
            else if (info.Kind == CommandKind.Alone)
            {
                AddAlone(info, request);
            }
            else if (info.Kind == CommandKind.Session)
            {
                ExecuteHere(info, request.Arguments);
            }
            else
            {
                AddCommand(info, request, keys);
            }
        }
    }

    private string? FindError(in RespRequest request, CommandInfo? info) =>
        info is null ? request.Error ?? Errors.UnknownCommand(request.Arguments)
        : !info.Takes(request.Arguments.Length) ? Errors.Arity(info.Name)
        : _client.Rights == Rights.None && info.Name is not ("auth" or "hello" or "quit" or "reset")
            ? "NOAUTH Authentication required."
        : _client.Rights < Rights.Write && info.Writes
            ? $"NOPERM this token has no permissions to run the '{info.Name}' command"
        : IsOnlySubscriber
        && info.Name
            is not ("subscribe" or "psubscribe" or "unsubscribe" or "punsubscribe" or "ping" or "quit" or "reset")
            ? $"ERR Can't execute '{info.Name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
        : info.Kind == CommandKind.Publish
        && (
            PushCommands.Check(_client, request.Arguments[1], isPattern: false)
            ?? (request.Arguments[2].Length > Command.MaxBytes ? "ERR a message may have at most 4 MiB" : null)
        )
            is { } error
            ? error
        : _multi is not null
        && info
            is (
                { Kind: CommandKind.Alone or CommandKind.Publish or CommandKind.Listen }
                or { Name: "auth" or "hello" or "save" or "shutdown" }
            )
            ? "ERR Command not allowed inside a transaction"
        : info.CountKeys(request.Arguments)
            + (info.Name == "watch" || _multi is not null ? _watched.Count + (_multi?.KeyCount ?? 0) : 0)
        > Command.MaxKeys
            ? $"ERR a command or a transaction may have at most {Command.MaxKeys} keys"
        : _multi?.SizeBytes + request.SizeBytes > Command.MaxBytes
        && info.Name is not ("exec" or "discard" or "reset" or "quit")
            ? "ERR a transaction may have at most 4 MiB"
        : null;

    // Returns the error if there is no memory for a further part of the open transaction.
    private string? HoldTransaction(CommandInfo info, in RespRequest request)
    {
        bool isPart = _multi is { IsAborted: false } && info.Name is not ("exec" or "discard" or "reset" or "quit");
        return isPart && !_client.TryHoldCommands(HeldBytes + request.SizeBytes) ? Errors.NoMemory : null;
    }

    private string? ReadKeys(CommandInfo info, byte[][] arguments, out string[] keys)
    {
        keys = info.CountKeys(arguments) is > 0 and int count ? new string[count] : [];
        int database = _multi?.Database ?? _server.Database;
        int? other = null;
        if (info.Name == "copy")
        {
            _ = KeyCommands.ReadCopyOptions(arguments, out other, out _); // the primary reports an error
        }

        for (int i = 0; i < keys.Length; i++)
        {
            string? key = Databases.ToStored(i == 1 ? other ?? database : database, arguments[info.PositionOfKey(i)]);
            if (key is null || !key.StartsWith(_client.Prefix, StringComparison.Ordinal))
            {
                keys = key is null ? [] : [key];
                return key is null
                    ? $"ERR the key is longer than {KeyRules.MaxBytes} bytes as it is stored, with the prefix of its database and with escaped bytes"
                    : $"NOPERM this token is only for keys that begin with '{_client.Prefix}', and this key is stored as '{key}'";
            }

            keys[i] = key;
        }

        return null;
    }

    private void Refuse(in RespRequest request, CommandInfo? info, string[] keys, string error)
    {
        // Only these setup commands can be so long that they need memory.
        if (request.SkippedName is "SUBSCRIBE" or "PSUBSCRIBE" or "CLIENT" or "SCRIPT" && Errors.IsTemporary(error))
        {
            OnSetupFailed(error);
            return;
        }

        if (_multi is not null && info?.Name == "exec")
        {
            error = $"EXECABORT Transaction discarded because of: {error}";
            EndTransaction();
        }

        byte[] reply = RespWriter.ErrorOf(error);
        _multi?.Abort();
        AddReply(info, reply);
        if (info is not null)
        {
            _client.OnCommand(info, keys, reply);
        }

        // A web page can make a browser send a request whose body has commands.
        if (request.ErrorCloses || (request.Arguments is [byte[] name, ..] && Call.Option(name) is "POST" or "HOST:"))
        {
            Close();
        }
    }

    private void AddListening(CommandInfo info, RespRequest request)
    {
        if (_pushes is null)
        {
            _pushes = new PushCommands(_backend, new Mailbox(_server.Id, _client), Replies);
            _backend.Pushes.Add(_pushes.Mailbox);
        }

        PushCommands pushes = _pushes;
        _pipeline.Add(
            new Step(info, null, null, request.SizeBytes, info.Kind)
            {
                Work = () => pushes.ExecuteAsync(info.Name, request.Arguments),
                IsSetup = info.Name != "pubsub",
            }
        );
        _waitsForPipeline = true;
    }

    private void AddScriptLoad(CommandInfo info, RespRequest request)
    {
        _pipeline.Add(
            new Step(info, null, null, request.SizeBytes, info.Kind)
            {
                Work = () => _backend.Scripts.ExecuteAsync(request.Arguments, Replies),
                IsSetup = true,
            }
        );
        _waitsForPipeline = true;
    }

    // After an error, the client would stay without its subscriptions. After a new connection, it sends them again.
    // The pipeline has no later command, because the session has waited for this one.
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

    private void Track(Command command)
    {
        if (_pushes?.Tracking is { } tracking)
        {
            _backend.Tracker.Track(
                tracking,
                (command.Parts ?? [command])
                    .Where(static part => CommandTable.Find(part.Arguments[0]) is { Kind: not CommandKind.Write })
                    .SelectMany(static part => part.Keys)
            );
        }
    }

    // A read behind a write of its key must stay tracked.
    private void OnRun(Step step, byte[] reply)
    {
        if (_selectedByExec is { } database && _pipeline.Count == 1)
        {
            bool hasRun = reply is [(byte)'*', not (byte)'-', ..] || Errors.In(reply) == Errors.ReplyLost;
            _server.Database = hasRun ? database : _server.Database;
            _selectedByExec = null;
        }

        if (step.Kind is CommandKind.Write or CommandKind.Script)
        {
            _backend.Tracker.OnWritten(step.Command!);
        }

        Track(step.Command!);
    }

    private void AddAlone(CommandInfo info, RespRequest request)
    {
        (int database, byte[][] arguments) = (_server.Database, request.Arguments);
        _pipeline.Add(
            new Step(info, null, null, request.SizeBytes, info.Kind)
            {
                Keys = info.Name == "flushdb" && database > 0 ? [Databases.PrefixOf(database)] : [],
                Work = () =>
                    info.Name switch
                    {
                        _ when Flush.Is(info.Name, arguments) => _pipeline.FlushAsync(database, info.Name, arguments),
                        "script" => _backend.Scripts.ExecuteAsync(arguments, Replies),
                        _ => new KeyScans(_backend, _client, database, Replies).ExecuteAsync(info.Name, arguments),
                    },
            }
        );
    }

    private void AddCommand(CommandInfo info, in RespRequest request, string[] keys)
    {
        byte[][] arguments = request.Arguments;
        bool readsValues =
            info.ReadsValues
            || (
                info.Name == "set"
                && arguments.Length > 3
                && arguments.Skip(3).Any(static option => Ascii.EqualsIgnoreCase(option, "GET"u8))
            );
        var command = new Command(arguments, keys, readsValues, _known.Protocol);
        int bytes = request.SizeBytes;
        foreach (string key in keys)
        {
            bytes += Entry.OverheadBytes + (2 * key.Length);
        }

        if (_multi is null)
        {
            _waitsForPipeline = info.Name == "watch";
            Track(command);
            _pipeline.Add(
                new Step(
                    info,
                    command,
                    null,
                    bytes,
                    info.Kind,
                    IsStrong: !_readsCopies || _watched.Count > 0 || _pushes?.Tracking is not null
                )
            );
        }
        else if (info.Name == "watch")
        {
            AddReply(info, RespWriter.ErrorOf("ERR WATCH inside MULTI is not allowed"));
        }
        else
        {
            _multi.Add(command, bytes, info.Kind);
            AddReply(info, Queued);
        }
    }

    private void ExecuteHere(CommandInfo info, byte[][] arguments)
    {
        switch (info.Name, _multi)
        {
            case ("exec", { IsAborted: false } multi):
                AddTransaction(info, multi);
                return;
            case ("exec", not null):
                _known.Error("EXECABORT Transaction discarded because of previous errors.");
                EndTransaction();
                break;
            case ("multi", not null):
                _known.Error("ERR MULTI calls can not be nested");
                break;
            case ("exec" or "discard", null):
                _known.Error($"ERR {info.Name.ToUpperInvariant()} without MULTI");
                break;
            case ("multi", null):
                _multi = new Multi { Database = _server.Database };
                _known.Ok();
                break;
            case ("discard", not null) or ("unwatch", null):
                EndTransaction();
                _known.Ok();
                break;
            case ("quit", _):
                _known.Ok();
                Close();
                break;
            case ("reset", _):
                EndTransaction();
                StopListening();
                _server.Execute(info.Name, arguments);
                break;
            case ("ping", null) when IsOnlySubscriber && arguments.Length <= 2:
                _known.Array(2);
                _known.Bulk("pong");
                _known.Bulk(arguments.Length == 2 ? arguments[1] : []);
                break;
            case ("ping", null) when _backend.Store.HasLostPrimary && _pushes is not { IsSubscribed: true }:
                _known.Error(Errors.LostPrimary);
                break;
            case ("hello", null) when _pushes?.Tracking is { Redirect: 0 } && arguments is [_, [(byte)'2'], ..]:
                _known.Error("ERR RESP2 has no invalidations; send CLIENT TRACKING OFF first");
                break;
            case (_, { } multi):
                Queue(info, arguments, multi);
                break;
            default:
                _server.Execute(info.Name, arguments);
                break;
        }

        Replies.Protocol = _known.Protocol;
        _client.OnCommand(info, [], _known.Written.Span);
        AddReply(info, _known.Take());
    }

    // The reply is known now, and becomes a part of the transaction. SELECT applies only to the transaction until that
    // has run.
    private void Queue(CommandInfo info, byte[][] arguments, Multi multi)
    {
        int selected = _server.Database;
        _server.Database = multi.Database;
        _server.Execute(info.Name, arguments);
        multi.Database = _server.Database;
        _server.Database = selected;

        int bytes = _known.Length + Entry.OverheadBytes;
        multi.Add(InternalCommands.Literal(_known.Take()), bytes, CommandKind.Session);
        _known.Raw(Queued);
    }

    private void AddTransaction(CommandInfo exec, Multi multi)
    {
        // Without the versions of the watched keys, they must count as changed.
        if (_hasWatchFailed)
        {
            _known.NullArray();
            AddReply(exec, _known.Take());
        }
        else
        {
            var command = new Command(
                ["EXEC"u8.ToArray()],
                [.. _watched.Keys],
                false,
                _known.Protocol,
                [.. multi.Parts],
                [.. _watched.Values]
            );
            Track(command);
            int bytes = multi.SizeBytes + _watchedBytes + Entry.OverheadBytes;
            _pipeline.Add(new Step(exec, command, null, bytes, multi.Kind));
            if (multi.Database != _server.Database)
            {
                _selectedByExec = multi.Database;
                _waitsForPipeline = true;
            }
        }

        EndTransaction();
    }

    private void AddReply(CommandInfo? info, byte[] reply) =>
        _pipeline.Add(new Step(info, null, reply, reply.Length + Command.ArgumentOverheadBytes));

    private void OnWatched(IEnumerable<KeyVersion>? versions)
    {
        _hasWatchFailed |= versions is null;
        foreach ((string key, LogPosition version) in versions ?? [])
        {
            _watchedBytes += _watched.TryAdd(key, version) ? Entry.OverheadBytes + (2 * key.Length) : 0;
        }
    }

    private void EndTransaction()
    {
        _watched.Clear();
        _watched.TrimExcess();
        (_multi, _watchedBytes, _hasWatchFailed) = (null, 0, false);
    }

    private void Close()
    {
        _requests.Clear();
        _requests.TrimExcess();
        (_requestBytes, IsClosing) = (0, true);
    }

    // The commands since MULTI. After an error it keeps none.
    private sealed class Multi
    {
        public List<Command> Parts { get; private set; } = [];

        public int SizeBytes { get; private set; }

        public int KeyCount { get; private set; }

        public required int Database { get; set; }

        public CommandKind Kind { get; private set; } = CommandKind.ReadAtPrimary;

        public bool IsAborted { get; private set; }

        public void Add(Command part, int bytes, CommandKind kind)
        {
            if (!IsAborted)
            {
                Parts.Add(part);
                (SizeBytes, KeyCount) = (SizeBytes + bytes, KeyCount + part.Keys.Length);
                Kind = kind is CommandKind.Write or CommandKind.Script && Kind != CommandKind.Script ? kind : Kind;
            }
        }

        public void Abort() => (Parts, SizeBytes, KeyCount, IsAborted) = ([], 0, 0, true);
    }
}
