using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Sessions;

/// <summary>A command of a client that waits in the <see cref="Pipeline"/>.</summary>
/// <param name="Info">The command's row in <see cref="CommandTable"/>; null for an unknown command.</param>
/// <param name="Command">The command to evaluate; null if the step has a known reply or <see cref="Work"/>.</param>
/// <param name="Reply">
/// The "known" reply: a reply that needs no call to the cluster, as for PING or a syntax error. Otherwise null.
/// </param>
/// <param name="SizeBytes">The approximate memory of the step.</param>
/// <param name="Kind">Decides where the command runs.</param>
/// <param name="IsStrong">True if a read needs the newest values.</param>
internal readonly record struct Step(
    CommandInfo? Info,
    Command? Command,
    byte[]? Reply,
    int SizeBytes,
    CommandKind Kind = CommandKind.Session,
    bool IsStrong = false
)
{
    /// <summary>
    /// Executes a command that is not part of a run, such as SCAN or SUBSCRIBE. The function writes the reply, or
    /// returns the error.
    /// </summary>
    public Func<Task<string?>>? Work { get; init; }

    /// <summary>The stored keys or prefixes that <see cref="Work"/> changes, for the audit log.</summary>
    public string[] AuditedKeys { get; init; } = [];

    /// <summary>
    /// True for commands such as SUBSCRIBE, which client libraries send when they connect and never retry. Such a
    /// command runs even if an earlier command has failed. A temporary error closes the connection, so that the client
    /// reconnects.
    /// </summary>
    public bool IsSetup { get; init; }
}

/// <summary>
/// Executes the commands of one client in their order. Reads are evaluated here, on entries from the backend. A write
/// goes to the primary in one run with all commands behind it, up to a script or a PUBLISH. Each run waits until the
/// previous run is answered; otherwise it could overtake that run. Not thread-safe.
/// </summary>
internal sealed class Pipeline(Backend backend, IClient client, RespWriter replies)
{
    /// <summary>The limit for the commands of one run, and for unsent replies, in bytes.</summary>
    public const int MaxBytes = 1 << 20;

    /// <summary>The number of commands after which a connection yields to other connections.</summary>
    public const int MaxCommandsAtOnce = 100;

    // A reply up to this size needs no reservation: it uses the memory that was reserved for its command. Refusing such
    // a reply would save nothing, because the error Errors.NoMemory is about as long.
    private const int ShortReplyBytes = 128;

    // The memory that is reserved for the next reply before a further command begins.
    private const int NextReplyBytes = 1024;

    private readonly Queue<Step> _steps = new();

    // The idempotency token of an earlier run whose outcome is unknown. Before the next write, RunSender
    // "settles" that run: it makes sure that the run cannot take effect later.
    private IdempotencyToken? _unsettled;

    /// <summary>
    /// True if a call to the cluster has failed. All waiting commands then fail at once. Otherwise their timeouts would
    /// add up, and a write could take effect long after the client has given up and sent the write again.
    /// </summary>
    public bool HasFailed { get; private set; }

    /// <summary>The number of waiting commands.</summary>
    public int Count => _steps.Count;

    /// <summary>The approximate memory of the waiting commands, in bytes.</summary>
    public int SizeBytes { get; private set; }

    /// <summary>True if the reply of the first command is known.</summary>
    public bool IsFirstReplyKnown => _steps.TryPeek(out Step first) && first.Reply is not null;

    /// <summary>Called with the versions of the keys of WATCH; with null if WATCH has failed.</summary>
    public required Action<IEnumerable<KeyVersion>?> OnWatched { get; init; }

    /// <summary>Called with each command of a run and its reply, before the reply is written.</summary>
    public required Action<Step, byte[]> OnRunCommandAnswered { get; init; }

    /// <summary>Called with the error of a command that has <see cref="Step.IsSetup"/>.</summary>
    public required Action<string> OnSetupFailed { get; init; }

    /// <summary>
    /// Returns true if another command may run before the replies are sent. Reserves memory for the unsent replies and
    /// the next reply. The reservation is twice their size, because the buffer of the replies can double.
    /// </summary>
    public bool TryReserveNextReply() =>
        replies.Length < MaxBytes && client.TryHoldReplies(2 * (replies.Length + NextReplyBytes));

    public void Add(in Step step)
    {
        _steps.Enqueue(step);
        SizeBytes += step.SizeBytes;
    }

    /// <summary>
    /// Executes FLUSHDB, FLUSHALL or SCRIPT FLUSH. Like each write, the flush first settles an earlier run whose
    /// outcome is unknown. Writes the reply, or returns the error.
    /// </summary>
    public async Task<string?> FlushAsync(int database, string name, byte[][] arguments)
    {
        var flush = new Flush(backend, client, database, _unsettled);
        string? error = await flush.ExecuteAsync(name, arguments, replies);
        _unsettled = flush.Unsettled;
        return error;
    }

    /// <summary>Drops the waiting commands. No command may be running.</summary>
    public void Clear()
    {
        _steps.Clear();
        SizeBytes = 0;
    }

    /// <summary>Prepares for the next commands, after all waiting commands have their replies.</summary>
    public void OnDrained()
    {
        HasFailed = false;
        if (_steps.Capacity > MaxCommandsAtOnce * 2)
        {
            _steps.TrimExcess();
        }
    }

    /// <summary>
    /// Executes the first command, and the following commands that can share its call to the cluster.
    /// </summary>
    public ValueTask ExecuteAsync()
    {
        Step first = _steps.Peek();
        if (first.Work is not null)
        {
            return new ValueTask(ExecuteWorkAsync(first));
        }

        if (first.Command is not { } command)
        {
            Finish(first.Reply);
            return default;
        }

        bool isPlainRead = first.Kind == CommandKind.Read && command.Keys.Length <= MultiGetRequest.MaxKeys;
        // After a failure, reads go to SendRunAsync too, which then fails the commands without calling the cluster.
        if (HasFailed || !isPlainRead)
        {
            return new ValueTask(SendRunAsync(maxCommands: int.MaxValue));
        }

        // A lone GET of a copy can use the who-has query. Strong reads share their calls to the primary instead.
        if (first.Info!.Name == "get" && !first.IsStrong)
        {
            return ExecuteGetAsync(command.Keys[0]);
        }

        return ExecuteReadsAsync(first.IsStrong);
    }

    private async Task ExecuteWorkAsync(Step step)
    {
        string? error;
        if (HasFailed && !step.IsSetup)
        {
            error = Errors.EarlierFailed;
        }
        else
        {
            error = await step.Work!();
        }

        if (Errors.IsClusterFailure(error))
        {
            HasFailed = true;
        }

        // Without an error, the work has already written its reply. A setup command with a temporary error gets no
        // reply, because OnSetupFailed closes the connection.
        byte[] reply = error is null ? [] : RespWriter.ErrorOf(error);
        bool closesWithoutReply = step.IsSetup && Errors.IsTemporary(error);
        Finish(closesWithoutReply ? [] : reply);
        if (step.IsSetup && error is not null)
        {
            OnSetupFailed(error);
        }

        client.OnCommand(step.Info!, step.AuditedKeys, reply, isForwarded: true);
        await client.YieldAsync();
    }

    private async ValueTask ExecuteGetAsync(string key)
    {
        ReadResult read = await backend.GetAsync(key, isStrong: false);
        if (MultiGetResult.IsKnown(read))
        {
            FinishGet(read.Entry, isForwarded: read.Forwarding != Forwarding.None);
        }
        else
        {
            HasFailed = true;
            Finish(RespWriter.ErrorOf(Errors.NothingDone(read.Detail)));
        }
    }

    // Reads the keys of consecutive read commands in one call, so strong reads see one state. With concurrent calls, a
    // later command could see an older state than an earlier one.
    private async ValueTask ExecuteReadsAsync(bool isStrong)
    {
        var keys = new List<string>();
        foreach (Step step in _steps)
        {
            if (step.Kind != CommandKind.Read || step.IsStrong != isStrong)
            {
                break;
            }

            string[] stepKeys = step.Command!.Keys;
            if (keys.Count > 0 && keys.Count + stepKeys.Length > MaxCommandsAtOnce)
            {
                break;
            }

            keys.AddRange(stepKeys);
        }

        MultiGetResult result = await backend.GetManyAsync([.. keys], isStrong);
        // For many keys, Found means that the read has succeeded. A key that does not exist is a null among the
        // entries.
        if (result.Read.Outcome != ReadOutcome.Found)
        {
            HasFailed = true;
            Finish(RespWriter.ErrorOf(Errors.NothingDone(result.Read.Detail)));
        }
        else if (result.Entries.Count < _steps.Peek().Command!.Keys.Length)
        {
            // The first command's values do not fit into one result. So the primary evaluates that command, and loads
            // only the values that the command needs.
            await SendRunAsync(maxCommands: 1);
        }
        else
        {
            FinishReads(result.Entries, isForwarded: result.Read.Forwarding != Forwarding.None);
        }
    }

    // Evaluates the first waiting commands. The entries belong to the keys of these commands, in the same order. The
    // list can end early, because a result has a size limit. Commands that are not evaluated here stay in the queue,
    // and read their keys again later.
    private void FinishReads(IReadOnlyList<Entry?> entries, bool isForwarded)
    {
        int nextEntry = 0;
        long evaluatedBytes = 0;
        while (nextEntry < entries.Count)
        {
            Step step = _steps.Peek();
            if (step.Command is not { } command || nextEntry + command.Keys.Length > entries.Count)
            {
                return;
            }

            // The first command always runs. A further command runs only within MaxBytes and the memory limit.
            if (nextEntry > 0 && (replies.Length + evaluatedBytes >= MaxBytes || !TryReserveNextReply()))
            {
                return;
            }

            if (step.Info!.Name == "get")
            {
                FinishGet(entries[nextEntry], isForwarded);
                nextEntry++;
                continue;
            }

            var states = new Dictionary<string, KeyState>(command.Keys.Length, StringComparer.Ordinal);
            foreach (string key in command.Keys)
            {
                Entry? entry = entries[nextEntry];
                states[key] = entry is null ? default : KeyState.Of(entry);
                nextEntry++;
            }

            // A command of the kind Read never looks at the time, so "now" is a placeholder. Reads that need the time
            // have the kind ReadAtPrimary.
            var space = new KeySpace(states, now: default, backend.MaxValueBytes);
            Finish(CommandEvaluator.Instance.Evaluate(command, space), isForwarded);
            evaluatedBytes += space.UsedBytes;
        }
    }

    // GET is the most frequent command. GET bypasses CommandEvaluator, so that the value is copied only once.
    private void FinishGet(Entry? entry, bool isForwarded)
    {
        if (CollectionValues.KindOf(entry?.ContentType) != ValueKind.String)
        {
            Finish(RespWriter.ErrorOf(Errors.WrongType), isForwarded);
            return;
        }

        if (!TryReserveReply(entry?.Value?.Length ?? 0))
        {
            Finish(RespWriter.ErrorOf(Errors.NoMemory), isForwarded);
            return;
        }

        replies.BulkOrNull(entry?.Value);
        Finish(reply: [], isForwarded); // the reply is already written
    }

    // Sends the first commands as one run, and writes their replies.
    private async Task SendRunAsync(int maxCommands)
    {
        CommandKind runKind = RunKindOf(_steps.Peek());
        Command[] commands = CollectRun(runKind, maxCommands, out bool mayWrite);
        RunOutcome outcome;
        if (HasFailed)
        {
            outcome = RunOutcome.Failed(Errors.EarlierFailed, _unsettled);
        }
        else if (runKind == CommandKind.Script)
        {
            outcome = await backend.RunScriptsAsync(commands, _unsettled, client.Disconnected);
        }
        else if (runKind == CommandKind.Publish)
        {
            outcome = await backend.PublishAsync(commands, _unsettled);
        }
        else
        {
            outcome = await backend.Runs.SendAsync(commands, mayWrite, _unsettled, clientGone: client.Disconnected);
        }

        _unsettled = outcome.Unsettled;
        HasFailed = outcome.Result is null;
        FinishRun(outcome, commands.Length);
    }

    // Scripts and PUBLISH commands have runs of their own. All other commands go to the primary together, like writes.
    private static CommandKind RunKindOf(Step step) =>
        step.Kind is CommandKind.Script or CommandKind.Publish ? step.Kind : CommandKind.Write;

    // Returns the first commands that fit into one run. A step with a known reply is skipped, and does not end the run.
    private Command[] CollectRun(CommandKind runKind, int maxCommands, out bool mayWrite)
    {
        var commands = new List<Command>();
        int bytes = 0;
        int keyCount = 0;
        mayWrite = false;
        int maxCount = runKind == CommandKind.Script ? MaxCommandsAtOnce : maxCommands;
        foreach (Step step in _steps.Where(static step => step.Reply is null).Take(maxCount))
        {
            if (step.Command is null || RunKindOf(step) != runKind)
            {
                break;
            }

            bytes += step.SizeBytes;
            keyCount += step.Command.KeyCount;
            bool isTooLarge = bytes > MaxBytes || keyCount > MultiGetRequest.MaxKeys;
            if (isTooLarge && commands.Count > 0)
            {
                break;
            }

            commands.Add(step.Command);
            mayWrite |= step.Kind == CommandKind.Write;
        }

        return [.. commands];
    }

    // The primary may have evaluated only the first commands of the run. The other commands stay for the next run.
    private void FinishRun(RunOutcome outcome, int sentCommands)
    {
        RunResult? result = outcome.Result;
        byte[]? errorReply = outcome.Error is null ? null : RespWriter.ErrorOf(outcome.Error);
        int answeredCommands = result?.Replies.Length ?? sentCommands;
        for (int i = 0; i < answeredCommands; i++)
        {
            FinishKnownReplies();
            Step step = _steps.Peek();

            // The primary answers a repeated run from its idempotency record. A reply that was too long for that record
            // is null here.
            byte[]? reply = errorReply ?? result!.Replies[i];
            reply ??= RespWriter.ErrorOf(Errors.ReplyLost);
            if (step.Info?.Name == "watch")
            {
                // RunResult.Versions has the versions of the run's keys. The keys of WATCH come last, because
                // Session.AddDataCommand lets no command follow WATCH in the pipeline. A reply that begins with "+" is
                // a status, here OK.
                bool isOk = reply.AsSpan().StartsWith("+"u8);
                OnWatched(isOk ? result!.Versions.TakeLast(step.Command!.Keys.Length) : null);
            }

            OnRunCommandAnswered(step, reply);
            Finish(reply, isForwarded: true);
        }
    }

    // Writes the known replies that stand in front of the next command of a run.
    private void FinishKnownReplies()
    {
        while (_steps.Peek().Reply is { } reply)
        {
            Finish(reply);
        }
    }

    // Writes the reply of the first step, and removes that step.
    private void Finish(ReadOnlySpan<byte> reply, bool isForwarded = false)
    {
        Step step = _steps.Dequeue();
        SizeBytes -= step.SizeBytes;
        if (step.Command is not { } command)
        {
            // This reply needs no reservation, because the memory for the commands includes step.SizeBytes.
            // RedisConnection.ExecuteAsync releases that memory only after the replies have their own, or are sent.
            replies.Raw(reply);
            return;
        }

        if (!TryReserveReply(reply.Length))
        {
            bool mayHaveWritten = step.Kind is CommandKind.Write or CommandKind.Script;
            reply = RespWriter.ErrorOf(mayHaveWritten ? Errors.ReplyLost : Errors.NoMemory);
        }

        replies.Raw(reply);

        // A script can return any error text, so the audit log and the statistics get a plain ERR. Otherwise a script
        // could return NOPERM and so make its writes look refused, or put a stored value into the audit log. A reply
        // that begins with "-" is an error. After a failure of the cluster, the error is not the script's own.
        bool isScriptError = step.Kind == CommandKind.Script && !HasFailed && reply.StartsWith("-"u8);
        ReadOnlySpan<byte> reportedReply = isScriptError ? "-ERR\r\n"u8 : reply;
        string[] keys = command.Parts is null ? command.Keys : [.. command.Parts.SelectMany(static part => part.Keys)];
        client.OnCommand(step.Info!, keys, reportedReply, isForwarded);
    }

    private bool TryReserveReply(int replyBytes) =>
        replyBytes <= ShortReplyBytes || client.TryHoldReplies(replies.Length + replyBytes);
}
