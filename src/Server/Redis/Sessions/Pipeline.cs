using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Sessions;

/// <summary>A command of a client that waits in the <see cref="Pipeline"/>.</summary>
/// <param name="Info">Its row in the command table; null for an unknown command.</param>
/// <param name="Command">The command, if it has to be evaluated.</param>
/// <param name="Reply">Its reply, if that is known without the cluster, as for PING or a syntax error.</param>
/// <param name="SizeBytes">Its approximate memory.</param>
/// <param name="Kind">The kind of the command, which decides where it runs.</param>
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
    /// Executes a command that is not part of a run, such as SCAN or SUBSCRIBE. It writes the reply, or returns the
    /// error.
    /// </summary>
    public Func<Task<string?>>? Work { get; init; }

    /// <summary>The stored keys or prefixes that <see cref="Work"/> changes, for the audit log.</summary>
    public string[] Keys { get; init; } = [];

    /// <summary>
    /// True for commands such as SUBSCRIBE, which client libraries send when they connect and never retry. Such a
    /// command runs even after a failed one. A temporary error closes the connection, so that the client reconnects.
    /// </summary>
    public bool IsSetup { get; init; }
}

/// <summary>
/// Executes the commands of one client in their order. Reads are evaluated here, on entries from the backend. A write
/// goes to the primary in one run with all commands behind it, up to a script or a PUBLISH. The next run waits for the
/// answer; otherwise it could overtake the first. Not thread-safe.
/// </summary>
internal sealed class Pipeline(Backend backend, IClient client, RespWriter replies)
{
    /// <summary>The limit for the commands of one run, and for unsent replies, in bytes.</summary>
    public const int MaxBytes = 1 << 20;

    /// <summary>The number of commands after which a connection yields to other connections.</summary>
    public const int MaxCommandsAtOnce = 100;

    // A reply up to this size needs no reservation: it uses the memory that was reserved for its command. Refusing it
    // would save nothing, because the out-of-memory error would be as long.
    private const int ShortReplyBytes = 128;

    // The memory that is reserved for the next reply before a further command begins.
    private const int NextReplyBytes = 1024;

    private readonly Queue<Step> _steps = new();

    // The token of an earlier run whose outcome is unknown. The next write first "settles" that run: it makes sure that
    // the run cannot take effect later.
    private IdempotencyToken? _unsettled;

    /// <summary>
    /// True if a call to the cluster has failed. All waiting commands then fail at once. Otherwise their waits would
    /// add up, and a write could take effect long after its client has repeated it.
    /// </summary>
    public bool HasFailed { get; private set; }

    /// <summary>The number of waiting commands.</summary>
    public int Count => _steps.Count;

    /// <summary>The approximate memory of the waiting commands, in bytes.</summary>
    public int SizeBytes { get; private set; }

    /// <summary>True if the reply of the first command is known.</summary>
    public bool IsFirstReplyKnown => _steps.TryPeek(out Step first) && first.Reply is not null;

    /// <summary>Called with the versions of the keys of WATCH; with null if they are unknown.</summary>
    public required Action<IEnumerable<KeyVersion>?> OnWatched { get; init; }

    /// <summary>Called with each command of a run and its reply, before the reply is written.</summary>
    public required Action<Step, byte[]> OnRunCommandAnswered { get; init; }

    /// <summary>Called with the error of a setup command: one that has <see cref="Step.IsSetup"/>.</summary>
    public required Action<string> OnSetupFailed { get; init; }

    /// <summary>
    /// Returns true if another command may run before the replies are sent. Reserves twice their size, because their
    /// buffer can double.
    /// </summary>
    public bool TryReserveNextReply() =>
        replies.Length < MaxBytes && client.TryHoldReplies(2 * (replies.Length + NextReplyBytes));

    public void Add(in Step step)
    {
        _steps.Enqueue(step);
        SizeBytes += step.SizeBytes;
    }

    /// <summary>
    /// Executes FLUSHDB, FLUSHALL or SCRIPT FLUSH. Like each write, it first settles an earlier run whose outcome is
    /// unknown. Writes the reply, or returns the error.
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

    /// <summary>Prepares for the next commands, after all waiting ones have their replies.</summary>
    public void OnDrained()
    {
        HasFailed = false;
        if (_steps.Capacity > MaxCommandsAtOnce * 2)
        {
            _steps.TrimExcess();
        }
    }

    /// <summary>Executes the first command, and perhaps some behind it.</summary>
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
        // After a failure, reads take this way too. SendRunAsync then fails all commands without a call.
        if (HasFailed || !isPlainRead)
        {
            return new ValueTask(SendRunAsync(maxCommands: int.MaxValue));
        }

        // A strong read costs a call to the primary, so it is batched with the reads behind it.
        bool mayBeBatched = first.IsStrong && _steps.Count > 1;
        if (first.Info!.Name == "get" && !mayBeBatched)
        {
            return ExecuteGetAsync(command.Keys[0], first.IsStrong);
        }

        return new ValueTask(ExecuteReadsAsync(first.IsStrong));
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

        client.OnCommand(step.Info!, step.Keys, reply, isForwarded: true);
        await client.YieldAsync();
    }

    private async ValueTask ExecuteGetAsync(string key, bool isStrong)
    {
        ReadResult read = await backend.GetAsync(key, isStrong);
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
    private async Task ExecuteReadsAsync(bool isStrong)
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
        // For many keys, Found means that the read has succeeded. A missing key is a null among the entries.
        if (result.Read.Outcome != ReadOutcome.Found)
        {
            HasFailed = true;
            Finish(RespWriter.ErrorOf(Errors.NothingDone(result.Read.Detail)));
        }
        else if (result.Entries.Count < _steps.Peek().Command!.Keys.Length)
        {
            // The first command's values do not fit into one result. The primary evaluates it, and loads only what it
            // needs.
            await SendRunAsync(maxCommands: 1);
        }
        else
        {
            FinishReads(result.Entries, isForwarded: result.Read.Forwarding != Forwarding.None);
        }
    }

    // Evaluates the first waiting commands. There is one entry for each of their keys, in the same order, but the last
    // entries may be missing. Commands that are not evaluated here stay in the queue, and read their keys again later.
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

            // The first command always runs. Each further one must stay within the limits.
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

            // These commands need no clock. Those that do have the kind ReadAtPrimary.
            var space = new KeySpace(states, now: default, backend.MaxValueBytes);
            Finish(CommandEvaluator.Instance.Evaluate(command, space), isForwarded);
            evaluatedBytes += space.UsedBytes;
        }
    }

    // GET is the most frequent command. It bypasses the evaluator, so that its value is copied only once.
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
            outcome = await backend.RunAsync(commands, mayWrite, _unsettled, clientGone: client.Disconnected);
        }

        _unsettled = outcome.Unsettled;
        HasFailed = outcome.Result is null;
        FinishRun(outcome, commands.Length);
    }

    // Scripts and messages have runs of their own. All other commands go to the primary together, like writes.
    private static CommandKind RunKindOf(Step step) =>
        step.Kind is CommandKind.Script or CommandKind.Publish ? step.Kind : CommandKind.Write;

    // Returns the first commands that fit into one run. It skips steps whose reply is already known, so they do not end
    // the run.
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

    // The primary may have evaluated only the first commands of the run. The others stay for the next run.
    private void FinishRun(RunOutcome outcome, int sentCommands)
    {
        RunResult? result = outcome.Result;
        byte[]? errorReply = outcome.Error is null ? null : RespWriter.ErrorOf(outcome.Error);
        int answeredCommands = result?.Replies.Length ?? sentCommands;
        for (int i = 0; i < answeredCommands; i++)
        {
            FinishKnownReplies();
            Step step = _steps.Peek();

            // The primary answers a repeated run from its idempotency record. If a reply was too long for that record,
            // it is null here.
            byte[]? reply = errorReply ?? result!.Replies[i];
            reply ??= RespWriter.ErrorOf(Errors.ReplyLost);
            if (step.Info?.Name == "watch")
            {
                // Versions lists the versions of the run's keys. Those of WATCH are the last ones, because the session
                // adds no command behind WATCH. A reply that begins with "+" is a status, here OK.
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
            // This reply needs no reservation. Its step was counted in the memory of the commands, which the connection
            // keeps until it has reserved memory for the replies.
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
        // could have its writes audited as refused, or put a stored value into the audit log. A reply that begins with
        // "-" is an error. After a failure of the cluster, the error is not the script's own.
        bool isScriptError = step.Kind == CommandKind.Script && !HasFailed && reply.StartsWith("-"u8);
        ReadOnlySpan<byte> reportedReply = isScriptError ? "-ERR\r\n"u8 : reply;
        string[] keys = command.Parts is null ? command.Keys : [.. command.Parts.SelectMany(static part => part.Keys)];
        client.OnCommand(step.Info!, keys, reportedReply, isForwarded);
    }

    private bool TryReserveReply(int replyBytes) =>
        replyBytes <= ShortReplyBytes || client.TryHoldReplies(replies.Length + replyBytes);
}
