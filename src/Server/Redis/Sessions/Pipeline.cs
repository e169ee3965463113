using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Sessions;

/// <summary>A command of a client that waits for its turn.</summary>
/// <param name="Info">Its row in the table; null for an unknown command.</param>
/// <param name="Command">The command, if it has to be evaluated.</param>
/// <param name="Reply">Otherwise its reply, which is known already.</param>
/// <param name="SizeBytes">Its approximate memory.</param>
/// <param name="Kind">Where it runs.</param>
/// <param name="IsStrong">Whether a read needs the newest values.</param>
internal readonly record struct Step(
    CommandInfo? Info,
    Command? Command,
    byte[]? Reply,
    int SizeBytes,
    CommandKind Kind = CommandKind.Session,
    bool IsStrong = false
)
{
    /// <summary>Executes a command that runs alone. It writes the reply, or returns the error.</summary>
    public Func<Task<string?>>? Work { get; init; }

    /// <summary>The stored keys or prefixes that such a command changes, for the audit log.</summary>
    public string[] Keys { get; init; } = [];

    /// <summary>
    /// Whether clients send such a command by themselves when they connect, and do not repeat it after an error.
    /// It runs even behind a failed command, and a temporary error closes the connection instead of being sent.
    /// </summary>
    public bool IsSetup { get; init; }
}

/// <summary>
/// Executes the commands of one client in their order. Reads use the entries that the port returns. A write goes to the
/// primary in one run with all commands behind it, up to a script or a message. The next run waits for the answer;
/// otherwise it could overtake the first. Not thread-safe.
/// </summary>
internal sealed class Pipeline(Backend backend, IClient client, RespWriter replies)
{
    /// <summary>The bytes of commands in one run, and of replies after which the caller has to send them.</summary>
    public const int MaxBytes = 1 << 20;

    /// <summary>The number of commands after which a connection gives way to others.</summary>
    public const int MaxCommandsAtOnce = 100;

    // A shorter reply is never replaced by an error, which would be as long. The memory of its command covers it.
    private const int ShortReplyBytes = 128;

    // The memory that is reserved for the next reply before a further command begins.
    private const int NextReplyBytes = 1024;

    private readonly Queue<Step> _steps = new();
    private IdempotencyToken? _unsettled;

    /// <summary>
    /// Whether the cluster has failed a command. All waiting ones then fail at once. Otherwise their waits would add
    /// up, and a write could take effect long after its client has repeated it.
    /// </summary>
    public bool HasFailed { get; private set; }

    /// <summary>The number of waiting commands.</summary>
    public int Count => _steps.Count;

    /// <summary>Their approximate memory, in bytes.</summary>
    public int SizeBytes { get; private set; }

    /// <summary>Whether the reply of the first command is known.</summary>
    public bool IsFirstReplyKnown => _steps.TryPeek(out Step first) && first.Reply is not null;

    /// <summary>Whether a further command may run before the replies are sent. Their buffer can double.</summary>
    public bool HasRoomForReplies =>
        replies.Length < MaxBytes && client.TryHoldReplies(2 * (replies.Length + NextReplyBytes));

    /// <summary>Called with the versions of the keys of WATCH; with null if they are unknown.</summary>
    public required Action<IEnumerable<KeyVersion>?> OnWatched { get; init; }

    /// <summary>Called with each command of a run and its reply, before that is written.</summary>
    public required Action<Step, byte[]> OnRun { get; init; }

    /// <summary>Called with the error of a command that is <see cref="Step.IsSetup"/>.</summary>
    public required Action<string> OnSetupFailed { get; init; }

    public void Add(in Step step)
    {
        _steps.Enqueue(step);
        SizeBytes += step.SizeBytes;
    }

    /// <summary>Executes a flush, as the work of a step. Like each write, it settles the run before it.</summary>
    public async Task<string?> FlushAsync(int database, string name, byte[][] arguments)
    {
        var flush = new Flush(backend, client, database, _unsettled);
        string? error = await flush.ExecuteAsync(name, arguments, replies);
        _unsettled = flush.Unsettled;
        return error;
    }

    /// <summary>Drops the waiting commands. None may be under way.</summary>
    public void Clear()
    {
        _steps.Clear();
        SizeBytes = 0;
    }

    /// <summary>Prepares for the next commands, after all waiting ones have their replies.</summary>
    public void Rest()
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
            return new ValueTask(RunAloneAsync(first));
        }

        if (first.Command is not { } command)
        {
            Finish(first.Reply);
            return default;
        }

        return HasFailed || first.Kind != CommandKind.Read || command.Keys.Length > MultiGetRequest.MaxKeys
                ? new ValueTask(RunAsync(int.MaxValue))
            : first.Info!.Name == "get" && (!first.IsStrong || _steps.Count == 1)
                ? GetAsync(command.Keys[0], first.IsStrong)
            : new ValueTask(ReadAsync(first.IsStrong));
    }

    private async Task RunAloneAsync(Step step)
    {
        string? error = HasFailed && !step.IsSetup ? Errors.EarlierFailed : await step.Work!();
        byte[] reply = error is null ? [] : RespWriter.ErrorOf(error);
        HasFailed |= Errors.IsFailure(error);
        Finish(step.IsSetup && Errors.IsTemporary(error) ? [] : reply);
        if (step.IsSetup && error is not null)
        {
            OnSetupFailed(error);
        }

        client.OnCommand(step.Info!, step.Keys, reply, isForwarded: true);
        await client.YieldAsync();
    }

    private async ValueTask GetAsync(string key, bool isStrong)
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

    // Strong reads that follow each other come from one state. Separate calls could be answered in another order.
    private async Task ReadAsync(bool isStrong)
    {
        var keys = new List<string>();
        foreach (Step step in _steps)
        {
            if (
                step.Kind != CommandKind.Read
                || step.IsStrong != isStrong
                || (keys.Count > 0 && keys.Count + step.Command!.Keys.Length > MaxCommandsAtOnce)
            )
            {
                break;
            }

            keys.AddRange(step.Command!.Keys);
        }

        MultiGetResult read = await backend.GetManyAsync([.. keys], isStrong);
        if (read.Read.Outcome != ReadOutcome.Found)
        {
            HasFailed = true;
            Finish(RespWriter.ErrorOf(Errors.NothingDone(read.Read.Detail)));
        }
        else if (read.Entries.Count < _steps.Peek().Command!.Keys.Length)
        {
            await RunAsync(1); // the primary loads only the values that are needed
        }
        else
        {
            FinishReads(read.Entries, isForwarded: read.Read.Forwarding != Forwarding.None);
        }
    }

    // The entries are those of the keys of the first commands, in their order.
    private void FinishReads(IReadOnlyList<Entry?> entries, bool isForwarded)
    {
        (int next, long work) = (0, 0);
        while (
            next < entries.Count
            && _steps.Peek() is { Command: { } command } step
            && next + command.Keys.Length <= entries.Count
            && (next == 0 || (replies.Length + work < MaxBytes && HasRoomForReplies))
        )
        {
            if (step.Info!.Name == "get")
            {
                FinishGet(entries[next++], isForwarded);
                continue;
            }

            var states = new Dictionary<string, KeyState>(command.Keys.Length, StringComparer.Ordinal);
            foreach (string key in command.Keys)
            {
                states[key] = entries[next++] is { } entry ? KeyState.Of(entry) : default;
            }

            var space = new KeySpace(states, now: default, backend.MaxValueBytes);
            Finish(CommandEvaluator.Instance.Evaluate(command, space), isForwarded);
            work += space.UsedBytes;
        }
    }

    // Most commands end here. It copies the value once.
    private void FinishGet(Entry? entry, bool isForwarded)
    {
        string? error =
            CollectionValues.KindOf(entry?.ContentType) != ValueKind.String ? Errors.WrongType
            : CanHold(entry?.Value?.Length ?? 0) ? null
            : Errors.NoMemory;
        if (error is null)
        {
            replies.BulkOrNull(entry?.Value);
        }

        Finish(error is null ? [] : RespWriter.ErrorOf(error), isForwarded);
    }

    private async Task RunAsync(int maxCommands)
    {
        var commands = new List<Command>();
        (int bytes, int keys, bool mayWrite) = (0, 0, false);
        CommandKind way = WayOf(_steps.Peek());
        foreach (
            Step step in _steps
                .Where(static step => step.Reply is null)
                .Take(way == CommandKind.Script ? MaxCommandsAtOnce : maxCommands)
        )
        {
            (bytes, keys) = (bytes + step.SizeBytes, keys + (step.Command?.KeyCount ?? 0));
            if (
                step.Command is null
                || WayOf(step) != way
                || (commands.Count > 0 && (bytes > MaxBytes || keys > MultiGetRequest.MaxKeys))
            )
            {
                break;
            }

            commands.Add(step.Command);
            mayWrite |= step.Kind == CommandKind.Write;
        }

        (RunResult? result, string? error, _unsettled) =
            HasFailed ? new RunOutcome(null, Errors.EarlierFailed, _unsettled)
            : way == CommandKind.Script ? await backend.RunScriptsAsync([.. commands], _unsettled, client.Gone)
            : way == CommandKind.Publish ? await backend.PublishAsync([.. commands], _unsettled)
            : await backend.RunAsync([.. commands], mayWrite, _unsettled, clientGone: client.Gone);
        HasFailed = result is null;
        byte[]? failure = error is null ? null : RespWriter.ErrorOf(error);
        for (int i = 0; i < (result?.Replies.Length ?? commands.Count); )
        {
            Step step = _steps.Peek();
            byte[] reply = step.Reply ?? failure ?? result!.Replies[i] ?? RespWriter.ErrorOf(Errors.ReplyLost);
            i += step.Command is null ? 0 : 1;
            if (step is { Info.Name: "watch", Command.Keys: { } watched })
            {
                // Its keys come last, because the session adds nothing behind it.
                OnWatched(reply is [(byte)'+', ..] ? result!.Versions.TakeLast(watched.Length) : null);
            }

            if (step.Command is not null)
            {
                OnRun(step, reply);
            }

            Finish(reply, isForwarded: true);
        }

        // Scripts and messages take other ways than the commands that the primary evaluates.
        static CommandKind WayOf(Step step) =>
            step.Kind is CommandKind.Script or CommandKind.Publish ? step.Kind : CommandKind.Write;
    }

    // Writes the reply of the first command, and removes it.
    private void Finish(ReadOnlySpan<byte> reply, bool isForwarded = false)
    {
        Step step = _steps.Dequeue();
        SizeBytes -= step.SizeBytes;

        // A known reply has counted as a command. The connection keeps that memory until the reply has other memory.
        if (step.Command is not null && !CanHold(reply.Length))
        {
            bool mayHaveWritten = step.Kind is CommandKind.Write or CommandKind.Script;
            reply = RespWriter.ErrorOf(mayHaveWritten ? Errors.ReplyLost : Errors.NoMemory);
        }

        replies.Raw(reply);
        if (step.Command is { } command)
        {
            // A script chooses its own error. Otherwise it could have its writes logged as refused, or log a value.
            reply = step.Kind == CommandKind.Script && !HasFailed && reply is [(byte)'-', ..] ? "-ERR\r\n"u8 : reply;
            client.OnCommand(
                step.Info!,
                command.Parts is null ? command.Keys : [.. command.Parts.SelectMany(static part => part.Keys)],
                reply,
                isForwarded
            );
        }
    }

    private bool CanHold(int replyBytes) =>
        replyBytes <= ShortReplyBytes || client.TryHoldReplies(replies.Length + replyBytes);
}
