using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Handlers;
using Diststore.RedisApi.PubSub;
using Diststore.RedisApi.Sessions;

namespace Diststore.RedisApi;

/// <summary>
/// Finds, checks and reports each command of a session. A data command joins the <see cref="CommandQueue"/>. A handler
/// runs at once, and its reply waits in that queue. All checks and handlers fail by a <see cref="CommandException"/>,
/// and only this class writes their errors. It knows no sockets. Not thread-safe.
/// </summary>
internal sealed class Dispatcher(Session session)
{
    // A reply up to this size reuses the reservation of its command. Refusing it would save no memory, because the
    // error would be about as large.
    private const int SmallReplyBytes = 128;

    // The memory that must be free before a further command begins.
    private const int NextReplyBytes = 1024;

    // The failure that is reported for any error of a script. A script chooses its error text, and must not make its
    // writes look refused, or put a value into the audit log or the counters.
    private static readonly Failure ScriptFailure = new("ERR");
    private static readonly CommandResult Queued = new(CommandStatus.Ok, "+QUEUED\r\n"u8.ToArray());

    private readonly Queue<RespRequest> _requests = new(); // received, but not yet checked
    private readonly CommandQueue _queue = new(session);
    private readonly RespWriter _reply = new(); // of the running handler

    // If the queue ends with an EXEC, the session gets these settings when that EXEC has run.
    private SessionSettings? _settingsAfterExec;

    /// <summary>True if a command waits for <see cref="ExecuteAsync"/>.</summary>
    public bool HasCommands => !_queue.IsEmpty || HasRequests;

    /// <summary>
    /// The mailbox; null while commands are under way. Otherwise the invalidation of a key could overtake a reply that
    /// has the key's former value.
    /// </summary>
    public Mailbox? ReadyMailbox => _queue.IsEmpty ? session.Mailbox : null;

    private bool HasRequests => _requests.Count > 0 && !session.IsClosing;

    private bool IsSubscriptionNext =>
        _requests.TryPeek(out RespRequest next)
        && next.Error is null
        && SessionCommands.Table.Find(next.Arguments).Has(SessionFlags.Setup | SessionFlags.WhileSubscribed);

    public void Add(in RespRequest request)
    {
        _requests.Enqueue(request);
        session.WaitingBytes += request.HeldBytes;
    }

    /// <summary>Returns whether a further command may begin while so many bytes are being sent.</summary>
    public bool HasRoomForReplies(int sendingBytes = 0) =>
        session.Replies.Length + sendingBytes < CommandQueue.MaxBytes
        && session.Client.TryHold(session.Replies.Length + NextReplyBytes); // the buffer can double

    /// <summary>Moves pushes of about <paramref name="maxBytes"/> to the replies.</summary>
    public void TakePushes(int maxBytes) =>
        ReadyMailbox?.TryMoveTo(session.Replies, session.Replies.Length + maxBytes, bytes =>
            session.Client.TryHold(bytes)
        );

    /// <summary>
    /// Executes at least one command. Returns when other connections must get their turn, when the replies must be
    /// sent, or when the cluster has failed.
    /// </summary>
    public async ValueTask ExecuteAsync()
    {
        bool hadFailed = session.HasFailed;
        for (int i = 0; i < CommandQueue.MaxCommandsAtOnce && HasCommands; i++)
        {
            // Pushes are sent only when the queue is empty. So while pushes wait, the queue takes no command.
            bool mayAdd = _queue.IsEmpty || session.Mailbox?.IsEmpty != false;
            while (mayAdd && HasRequests && MayBegin(_requests.Peek(), out CommandSpec? spec))
            {
                RespRequest request = _requests.Dequeue();
                QueuedCommand next = Begin(request, spec);
                if (!next.IsFinished && (next.Data is null || IsBarrier(spec, next.Arguments)))
                {
                    await RunAtOnceAsync(next);
                }

                Enqueue(next, request.HeldBytes);
            }

            await _queue.ExecuteAsync();
            TimeSpan duration = session.Services.Cluster.Time.GetElapsedTime(session.ReceivedAt);
            while (_queue.TryTakeFinished(out QueuedCommand? command))
            {
                command.Duration = duration;
                Finish(command);
            }

            TakePushes(CommandQueue.MaxBytes);
            if (
                !HasCommands
                || session.HasFailed != hadFailed
                || session.Peer.Gone.IsCancellationRequested
                || !HasRoomForReplies()
            )
            {
                break;
            }
        }

        if (_requests.Count == 0 && _requests.Capacity > 2 * CommandQueue.MaxCommandsAtOnce)
        {
            _requests.TrimExcess();
        }
    }

    private bool MayBegin(in RespRequest request, out CommandSpec? spec)
    {
        spec = request.Error is null ? SessionCommands.Table.Find(request.Arguments) : request.Skipped;
        if (_queue.IsEmpty)
        {
            return true;
        }

        return _queue.WantsMore
            && _settingsAfterExec is null
            && !IsBarrier(spec, request.Arguments)
            && session.Client.TryHold(furtherBytes: 0);
    }

    private bool IsBarrier(CommandSpec? spec, byte[][] arguments)
    {
        if (session.JoinsMulti(spec))
        {
            return false;
        }

        return spec.Has(SessionFlags.Barrier)
            || (
                spec is DataCommandSpec { BlocksWith: { } blocks }
                && spec.MatchesArity(arguments.Length)
                && blocks(arguments) is not null
            );
    }

    // Returns the command for the queue. It is finished if it is refused, or has joined a transaction.
    private QueuedCommand Begin(in RespRequest request, CommandSpec? spec)
    {
        // The confirmations of subscriptions are pushes, which CLIENT REPLY does not suppress.
        bool isSilent =
            session.ReplyMode != ReplyMode.On && !spec.Has(SessionFlags.Setup | SessionFlags.WhileSubscribed);
        var command = new QueuedCommand(request, spec) { IsSilent = isSilent };
        session.ReplyMode = session.ReplyMode == ReplyMode.Skip ? ReplyMode.On : session.ReplyMode;
        session.LastCommand = spec;
        bool isChecked = false;
        try
        {
            CommandContext.RequireNoError(request.Error);
            CommandChecks.Check(session, command);
            isChecked = true;
            session.Services.Monitors.Show(session, command);
            if (session.JoinsMulti(spec))
            {
                TransactionCommands.Queue(session, command);
                command = new QueuedCommand(request, spec: null) { Result = Queued, IsSilent = isSilent };
            }
        }
        catch (CommandException error)
        {
            command.Failure = new Failure(error.Message);
            if (!isChecked)
            {
                OnRefused(command, request);
            }
        }

        return command;
    }

    // Runs a barrier or a handler. Afterwards, only an EXEC can still need the engine.
    private async ValueTask RunAtOnceAsync(QueuedCommand command)
    {
        try
        {
            if (IsBarrier(command.Spec, command.Arguments))
            {
                await RunBarrierAsync(command);
            }
            else if (ReferenceEquals(command.Spec, SessionCommands.Exec))
            {
                await ExecAsync(command);
            }
            else
            {
                command.Result = await RunHandlerAsync(command);
            }
        }
        catch (CommandException error)
        {
            command.Failure = new Failure(error.Message);
        }

        if (command.Spec?.Name is "client|reply" or "reset")
        {
            command.IsSilent = session.ReplyMode != ReplyMode.On;
        }
    }

    private void Enqueue(QueuedCommand command, int countedBytes)
    {
        // A handler's reply waits in the queue only behind other commands.
        int waitingReplyBytes = _queue.IsEmpty ? 0 : command.Result?.Reply!.Length ?? 0;
        command.SizeBytes = Math.Max(command.SizeBytes, command.Data?.SizeBytes ?? 0) + waitingReplyBytes;
        session.WaitingBytes += command.SizeBytes - countedBytes;
        _queue.Add(command);
    }

    private void OnRefused(QueuedCommand command, in RespRequest request)
    {
        command.IsRefused = true;
        if (session.Multi is not null && ReferenceEquals(command.Spec, SessionCommands.Exec))
        {
            command.Failure = new Failure($"EXECABORT Transaction discarded because of: {command.Failure!.Text}");
            session.EndMulti();
        }

        session.Multi?.Abort();

        // A web page can make a browser send an HTTP request whose body has commands. Those commands must not run.
        bool looksLikeHttp = request.Arguments is [byte[] name, ..] && CommandContext.Option(name) is "POST" or "HOST:";
        session.IsClosing |= request.ClosesIfRefused || looksLikeHttp;
    }

    private async ValueTask RunBarrierAsync(QueuedCommand command)
    {
        command.IsForwarded = true;
        try
        {
            bool runsAlways = command.Spec.Has(SessionFlags.Setup) || command.Spec.Has(SessionFlags.NoAuth);
            CommandContext.Require(
                runsAlways || !(session.HasFailed || session.Pipelines.IsAbandoned),
                Failure.EarlierFailed.Text
            );
            command.Result = command.Spec switch
            {
                SessionCommandSpec => await RunHandlerAsync(command),
                DataCommandSpec { BlocksWith: { } blocks } => await new BlockingCommand(
                    session,
                    blocks(command.Arguments)!.Value
                ).ExecuteAsync(command.Data!, command.IsSilent),
                { Name: "watch" } => await TransactionCommands.WatchAsync(session, command.Data!),
                _ => (await session.Pipelines.SendAloneAsync(command.Data!)).Results[0],
            };
        }
        catch (CommandException error)
        {
            command.Failure = new Failure(error.Message);
            session.HasFailed |= command.Failure.IsClusterFailure;
            session.HasWatchFailed |= command.Spec!.Name == "watch" && session.Multi is null;
        }

        // Otherwise a script could miss a subscription that is confirmed. In a series of them, only the last one waits.
        if (session.Mailbox?.Counted is { IsCompleted: false } counted && !IsSubscriptionNext)
        {
            await session.Services.Cluster.BeginRead(session.Pipelines).UntilAsync(counted);
        }

        await session.Services.YieldAsync();
    }

    private async ValueTask<CommandResult> RunHandlerAsync(QueuedCommand command)
    {
        _reply.Clear();
        _reply.Protocol = session.Replies.Protocol;
        await ((SessionCommandSpec)command.Spec!).Handle(session, command.Arguments, _reply);
        return new CommandResult(CommandStatus.Ok, _reply.Take());
    }

    // Runs the handlers of the transaction, and makes it one command for the engine. Their changes of the session wait
    // until that command has run.
    private async ValueTask ExecAsync(QueuedCommand exec)
    {
        Multi multi = session.Multi ?? throw new CommandException("ERR EXEC without MULTI");
        SessionSettings before = session.Settings;
        try
        {
            CommandContext.Require(
                multi.QueuedCommands is not null,
                "EXECABORT Transaction discarded because of previous errors."
            );
            if (session.HasWatchFailed)
            {
                exec.Result = await RunHandlerAsync(exec);
                return;
            }

            var commands = new List<Command>(multi.QueuedCommands.Count);
            long replyBytes = 0;
            foreach (QueuedCommand queued in multi.QueuedCommands)
            {
                commands.Add(queued.Data ?? await RunQueuedHandlerAsync(queued));
                replyBytes += queued.Data is null ? commands[^1].SizeBytes : 0;
                CommandContext.Require(
                    replyBytes <= Command.MaxBytes,
                    "EXECABORT the replies of this transaction exceed 4 MiB"
                );
                CommandContext.Require(session.Client.TryHold((int)replyBytes), Failure.NoMemory.Text);
            }

            exec.Data = TransactionCommands.ToCommand(session, [.. commands]);
            exec.Keys = [.. multi.QueuedCommands.SelectMany(static queued => queued.Keys)];
            _settingsAfterExec = session.Settings == before ? null : session.Settings;
        }
        finally
        {
            session.Settings = before;
            session.EndMulti();
        }
    }

    private async ValueTask<Command> RunQueuedHandlerAsync(QueuedCommand queued)
    {
        await session.Services.YieldAsync(); // a transaction can have thousands of handlers
        try
        {
            return new ImmediateReply((await RunHandlerAsync(queued)).Reply!);
        }
        catch (CommandException error)
        {
            return new ImmediateReply(RespWriter.ErrorOf(error.Message));
        }
    }

    // Writes the reply of a command that has left the queue, and reports the command.
    private void Finish(QueuedCommand command)
    {
        session.WaitingBytes -= command.SizeBytes;
        if (_queue.IsEmpty && _settingsAfterExec is { } settings)
        {
            session.Settings = command.Result?.Status == CommandStatus.Ok ? settings : session.Settings;
            _settingsAfterExec = null;
        }

        if (command.Result?.OtherKeys is { } otherKeys)
        {
            command.Keys = [.. command.Keys, .. otherKeys];
        }

        // After an unknown outcome, the keys may have changed too.
        if (command.Data is { IsQuery: false })
        {
            session.Services.Tracker.WakeWaiters(command.Keys);
        }

        if (command.Result is { } result && !command.IsSilent)
        {
            command.Failure = TryWriteReply(command, result);
        }

        if (command.Failure is { } failure)
        {
            session.OnError(failure.Text);
            WriteFailure(command, failure);
        }
        else if (command.Result!.Value.ReadError() is { } error)
        {
            session.OnError(error);
            command.Failure = command.Data!.Cost == CostClass.Script ? ScriptFailure : new Failure(error);
        }

        session.Services.Counters.OnFinished(command);
        session.Services.SlowLog.OnFinished(session, command);
        if (command.Spec is not null)
        {
            session.Client.Report(command);
        }
    }

    // Returns the failure that takes the place of the reply, or null.
    private Failure? TryWriteReply(QueuedCommand command, in CommandResult result)
    {
        if (
            result.Reply?.Length > SmallReplyBytes
            && !session.Client.TryHold(result.Reply.Length, isWriteDone: command.MayWrite)
        )
        {
            return Failure.NoMemory;
        }

        if (command.HasBareValue)
        {
            session.Replies.BulkOrNull(result.Reply);
            return null;
        }

        session.Replies.Raw(result.Reply);
        return null;
    }

    private void WriteFailure(QueuedCommand command, Failure failure)
    {
        if (failure.IsClusterFailure)
        {
            session.OnFailure();
        }

        // A client library repeats its setup commands only when it connects again.
        bool isSetup = command.Spec.Has(SessionFlags.Setup);
        command.ClosesConnection = isSetup && (failure.IsClusterFailure || failure.Code == "OOM");
        session.IsClosing |= command.ClosesConnection;
        if (!command.IsSilent && !command.ClosesConnection)
        {
            session.Replies.Error(failure.Text);
        }
    }
}
