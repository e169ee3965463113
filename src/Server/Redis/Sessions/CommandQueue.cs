using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Redis;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Handlers;
using Diststore.Server.Redis.PubSub;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// Executes the commands of one client in their order. Cheap reads of strings and small collections are evaluated here,
/// on entries from the backend. Other reads go to the primary as a query. A write goes there in one pipeline with all
/// commands behind it, up to a PUBLISH. Each request waits until the previous one is answered; otherwise it could
/// overtake that one. Not thread-safe.
/// </summary>
internal sealed class CommandQueue(Backend backend, IClient client, ClientPipelines pipelines, RespWriter replies)
{
    /// <summary>The limit for the commands of one pipeline, and for unsent replies, in bytes.</summary>
    public const int MaxBytes = 1 << 20;

    /// <summary>The number of commands after which a connection yields to other connections.</summary>
    public const int MaxCommandsAtOnce = 100;

    // A reply up to this size needs no reservation: it uses the memory that was reserved for its command. Refusing such
    // a reply would save nothing, because the error is about as long.
    private const int ShortReplyBytes = 128;

    // The memory that is reserved for the next reply before a further command begins.
    private const int NextReplyBytes = 1024;

    // The work of the reads that are evaluated here at once, besides that for passing over their values. It is enough
    // for all elements of an inline collection.
    private const int MaxLocalWork = 4 * KeySpace.CheapWork;

    // A script can return any error text, so the audit log and the statistics get a plain ERR. Otherwise a script could
    // return NOPERM and so make its writes look refused, or put a stored value into the audit log.
    private static readonly Failure ScriptFailure = "ERR";

    private readonly Queue<Step> _steps = new();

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
    public bool IsFirstReplyKnown => _steps.TryPeek(out Step first) && first.Route is KnownRoute;

    /// <summary>True if the first command is a blocking one. No command follows it.</summary>
    public bool IsBlocking => _steps.TryPeek(out Step first) && first.Route is BlockingRoute;

    /// <summary>Ends when the receipt of the last blocking pop is settled.</summary>
    public Task ReceiptSettled { get; private set; } = Task.CompletedTask;

    /// <summary>Called if a blocking command ends the connection.</summary>
    public required Action Close { get; init; }

    /// <summary>Called with each command of a pipeline, before its reply is written.</summary>
    public required Action<ClientCommand> OnCommandAnswered { get; init; }

    /// <summary>Called with the failure of a setup command.</summary>
    public required Action<Failure> OnSetupFailed { get; init; }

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
        switch (first.Route)
        {
            case KnownRoute known:
                Finish(known.Reply);
                return default;
            case WorkRoute work:
                return new ValueTask(ExecuteWorkAsync(first, work));
            case BlockingRoute when HasFailed:
                FailCommand(Failure.EarlierFailed);
                return default;
            case BlockingRoute blocking:
                return new ValueTask(ExecuteBlockingAsync(first, blocking));
            case not null when HasFailed:
                FailCommands(CollectSteps().Count, Failure.EarlierFailed);
                return default;
            // A lone GET of a copy can use the who-has query. Strong reads share their calls to the primary instead.
            case ReadRoute when first.Route == ReadRoute.Copies && ReferenceEquals(first.Info, CommandTable.Get):
                return ExecuteGetAsync(first.Command.Keys[0]);
            case ReadRoute:
                return ExecuteReadsAsync(first.Route);
            case PublishRoute:
                return new ValueTask(PublishAsync());
            default:
                return new ValueTask(SendPipelineAsync());
        }
    }

    private async Task ExecuteWorkAsync(Step step, WorkRoute route)
    {
        int replyStart = replies.Length;
        Failure? failure = HasFailed && !route.IsSetup ? Failure.EarlierFailed : await route.Work();
        HasFailed |= failure is { IsOfCluster: true };
        if (step.IsSilent)
        {
            replies.Truncate(replyStart);
        }

        // Without a failure, the work has already written its reply. A setup command with a temporary failure gets no
        // reply, because OnSetupFailed closes the connection.
        bool needsReply = failure is not null && !(route.IsSetup && failure.IsTemporary);
        FinishCommand(needsReply ? RespWriter.ErrorOf(failure!.Text) : [], failure, isForwarded: true);
        if (route.IsSetup && failure is not null)
        {
            OnSetupFailed(failure);
        }

        await client.YieldAsync();
    }

    private async Task ExecuteBlockingAsync(Step step, BlockingRoute route)
    {
        await route.ExecuteAsync(step.Command);
        if (route.Reply is { } reply)
        {
            InvalidateAndTrack(step);
            FinishEvaluated(reply, isForwarded: true);
        }
        else if (route.EndsConnection)
        {
            // Client libraries connect again and repeat a command without a reply. An error would reach the program.
            FinishCommand(reply: [], failure: null, isForwarded: true);
            Close();
        }
        else if (route.Failure is { IsOfCluster: true } failure)
        {
            FailCommands(count: 1, failure);
        }
        else if (route.Failure is not null)
        {
            FailCommand(route.Failure, isForwarded: true);
        }
        else
        {
            FinishEvaluated(
                step.Command.Protocol == 2 ? "*-1\r\n"u8.ToArray() : "_\r\n"u8.ToArray(),
                isForwarded: true
            );
        }

        if (route.ReceiptId is { } id)
        {
            // After CLIENT REPLY OFF, the client has asked to discard the element.
            bool hasReply = route.Reply is not null;
            Task<bool> hasArrived =
                hasReply && !step.IsSilent ? client.ConfirmRepliesAsync() : Task.FromResult(hasReply);
            ReceiptSettled = backend.Receipts.SettleAsync(id, hasArrived);
        }
    }

    private async ValueTask ExecuteGetAsync(string key)
    {
        ReadResult read = await backend.Cluster.GetAsync(key);
        if (MultiGetResult.IsKnown(read))
        {
            FinishGet(read.Entry, isForwarded: read.Forwarding != Forwarding.None);
        }
        else
        {
            HasFailed = true;
            FailCommand(Failure.NothingDone(read.Detail));
        }
    }

    // Reads the keys of consecutive read commands in one call, so strong reads see one state. With concurrent calls, a
    // later command could see an older state than an earlier one.
    private async ValueTask ExecuteReadsAsync(Route route)
    {
        var keys = new List<string>();

        foreach (Step step in _steps)
        {
            bool isTooLarge = keys.Count > 0 && keys.Count + step.Command.Keys.Length > MaxCommandsAtOnce;
            if (step.Route != route || isTooLarge)
            {
                break;
            }

            keys.AddRange(step.Command.Keys);
        }

        MultiGetResult result = await backend.Cluster.GetManyAsync([.. keys], isStrong: route == ReadRoute.Strong);
        // For many keys, Found means that the read has succeeded. A key that does not exist is a null among the
        // entries.
        if (result.Read.Outcome != ReadOutcome.Found)
        {
            HasFailed = true;
            FailCommand(Failure.NothingDone(result.Read.Detail));
            return;
        }

        int countBefore = _steps.Count;
        long work = FinishReads(result.Entries, isForwarded: result.Read.Forwarding != Forwarding.None);
        if (_steps.Count == countBefore)
        {
            await SendPipelineAsync();
        }

        if (work > KeySpace.CheapWork)
        {
            await client.YieldAsync();
        }
    }

    // Returns false if a read must go to the primary: it needs pages, or its values did not fit into the result.
    private static bool CanEvaluate(in Step step, IReadOnlyList<Entry?> entries, int firstEntry)
    {
        int end = firstEntry + step.Command.Keys.Length;
        if (end > entries.Count)
        {
            return false;
        }

        for (int i = firstEntry; i < end && step.Info.Has(CommandTraits.Pages); i++)
        {
            if (entries[i]?.Format.Tree is not null)
            {
                return false;
            }
        }

        return true;
    }

    // Evaluates the first waiting commands. The entries belong to the keys of these commands, in the same order. The
    // list can end early, because a result has a size limit. Commands that are not evaluated here stay in the queue,
    // and read their keys again later. Returns the work that was done.
    private long FinishReads(IReadOnlyList<Entry?> entries, bool isForwarded)
    {
        int nextEntry = 0;
        long work = 0;
        while (nextEntry < entries.Count && CanEvaluate(_steps.Peek(), entries, nextEntry))
        {
            // The first command always runs. A further command runs only within the limits for work and memory.
            if (nextEntry > 0 && (work > MaxLocalWork || !TryReserveNextReply()))
            {
                break;
            }

            Step step = _steps.Peek();
            if (ReferenceEquals(step.Info, CommandTable.Get))
            {
                FinishGet(entries[nextEntry], isForwarded);
                nextEntry++;
                continue;
            }

            var states = new Dictionary<string, KeyState>(step.Command.Keys.Length);
            foreach (string key in step.Command.Keys)
            {
                states[key] = KeyState.Of(entries[nextEntry]);
                nextEntry++;
            }

            // A command of the kind Read never looks at the time, so "now" is a placeholder. Reads that need the time
            // have the kind ReadAtPrimary.
            var space = new KeySpace(states, now: default, backend.Cluster.Time, backend.Random)
            {
                MaxValueBytes = backend.MaxValueBytes,
                MaxWork = MaxLocalWork + states.Values.Sum(static state => (long)(state.Value?.Length ?? 0)),
            };
            CommandResult result = backend.Engine.Execute(step.Command, space);
            work += space.Work;
            if (result.Status == CommandStatus.TooCostly)
            {
                break;
            }

            FinishEvaluated(result.Reply!, isForwarded);
        }

        return work;
    }

    // GET is the most frequent command. GET bypasses CommandEngine, so that the value is copied only once.
    private void FinishGet(Entry? entry, bool isForwarded)
    {
        if (CollectionValues.KindOf(entry?.Format) != ValueKind.String)
        {
            FailCommand(Errors.WrongType, isForwarded);
            return;
        }

        if (!_steps.Peek().IsSilent)
        {
            if (!TryReserveReply(entry?.Value?.Length ?? 0))
            {
                FailCommand(Failure.NoMemory, isForwarded);
                return;
            }

            replies.BulkOrNull(entry?.Value);
        }

        FinishCommand(reply: [], failure: null, isForwarded); // the reply is already written
    }

    // Publishes the messages of the first commands in one request.
    private async Task PublishAsync()
    {
        List<Step> steps = CollectSteps();
        Message[] messages = [.. steps.Select(static step => Channels.MessageOf(step.Info, step.Command))];
        PublishOutcome outcome = await backend.Messages.PublishAsync(messages, backend.Cluster.Time.GetTimestamp());
        if (outcome.Receivers is null)
        {
            FailCommands(steps.Count, outcome.Failure!);
            return;
        }

        foreach (int count in outcome.Receivers)
        {
            FinishKnownReplies();
            FinishEvaluated(RespWriter.Encode(reply => reply.Integer(count)), isForwarded: true);
        }
    }

    // Sends the first commands as one pipeline, and writes their replies.
    private async Task SendPipelineAsync()
    {
        Command[] commands = [.. CollectSteps().Select(static step => step.Command)];
        PipelineOutcome outcome = await pipelines.SendAsync(commands);
        if (outcome.Result is not { } result)
        {
            FailCommands(commands.Length, outcome.Failure!);
            return;
        }

        if (result.OtherChanges is { } changes)
        {
            backend.Tracker.OnWritten(changes);
        }

        // The primary may have evaluated only the first commands. The other commands stay for the next pipeline.
        foreach (CommandResult evaluated in result.Results)
        {
            byte[]? reply = evaluated.Reply;
            FinishKnownReplies();
            Step step = _steps.Peek();
            (step.Route as PrimaryRoute)?.OnEvaluated?.Invoke(result, reply);
            InvalidateAndTrack(step);

            // The primary answers a repeated pipeline from its idempotency record. A reply that was too long for that
            // record is null here.
            FinishEvaluated(reply ?? RespWriter.ErrorOf(Errors.ReplyLost), isForwarded: true);
        }
    }

    private void InvalidateAndTrack(in Step step)
    {
        if (step.Info.MayWrite)
        {
            backend.Tracker.OnWritten(step.Command);
        }

        OnCommandAnswered(step.Command);
    }

    // Returns the first steps that fit into one request: messages, queries, or a write with the commands behind it. A
    // step with a known reply is skipped, and does not end the request.
    private List<Step> CollectSteps()
    {
        bool isQuery = _steps.Peek().Command.IsQuery;
        bool publishes = _steps.Peek().Route is PublishRoute;
        var steps = new List<Step>(Math.Min(_steps.Count, MaxCommandsAtOnce));
        int bytes = 0;
        int keyCount = 0;
        foreach (Step step in _steps)
        {
            if (step.Route is KnownRoute)
            {
                continue;
            }

            bytes += step.SizeBytes;
            keyCount += step.Command.AllKeys.Length;
            bool isTooLarge = bytes > MaxBytes || keyCount > MultiGetRequest.MaxKeys;
            bool hasOtherRoute = step.Route is WorkRoute or BlockingRoute || (step.Route is PublishRoute) != publishes;
            if (hasOtherRoute || (isQuery && !step.Command.IsQuery) || (isTooLarge && steps.Count > 0))
            {
                break;
            }

            steps.Add(step);
        }

        return steps;
    }

    // Fails the commands of a request. After an unknown outcome, their keys may have changed.
    private void FailCommands(int count, Failure failure)
    {
        HasFailed = true;
        byte[] reply = RespWriter.ErrorOf(failure.Text);
        for (int i = 0; i < count; i++)
        {
            FinishKnownReplies();
            InvalidateAndTrack(_steps.Peek());
            FinishCommand(reply, failure, isForwarded: true);
        }
    }

    private void FailCommand(Failure failure, bool isForwarded = false) =>
        FinishCommand(RespWriter.ErrorOf(failure.Text), failure, isForwarded);

    // Writes the known replies that stand in front of the next command of a request.
    private void FinishKnownReplies()
    {
        while (_steps.Peek().Route is KnownRoute known)
        {
            Finish(known.Reply);
        }
    }

    // Finishes the first command with the reply of its evaluation, if there is memory for that reply.
    private void FinishEvaluated(byte[] reply, bool isForwarded)
    {
        Step step = _steps.Peek();
        bool isScript = step.Info.Kind == CommandKind.Script;

        // The reply of a pop is the only copy of its elements, so it is kept even beyond the memory limit.
        bool mustKeep = isScript || step.Info.Has(CommandTraits.Removes);
        if (step.IsSilent || TryReserveReply(reply.Length) || mustKeep)
        {
            Failure? failure = Errors.TextOf(reply);
            FinishCommand(reply, isScript && failure is not null ? ScriptFailure : failure, isForwarded);
        }
        else
        {
            FailCommand(step.Info.MayWrite ? Errors.ReplyLost : Failure.NoMemory, isForwarded);
        }
    }

    // Finishes the first step, and reports its command.
    private void FinishCommand(ReadOnlySpan<byte> reply, Failure? failure, bool isForwarded)
    {
        Step step = Finish(reply);
        ClientCommand command = step.Command;
        string[] keys = command.Parts is null
            ? command.Keys
            : [.. command.Parts.SelectMany(static part => part.AllKeys)];
        client.OnCommand(step.Info, keys, failure, isForwarded);
    }

    // Writes the reply of the first step, and removes that step. A known reply needs no reservation, because the memory
    // for the commands includes it. RedisConnection.ExecuteAsync releases that memory only after the replies have their
    // own, or are sent.
    private Step Finish(ReadOnlySpan<byte> reply)
    {
        Step step = _steps.Dequeue();
        SizeBytes -= step.SizeBytes;
        if (!step.IsSilent)
        {
            replies.Raw(reply);
        }

        return step;
    }

    private bool TryReserveReply(int replyBytes) =>
        replyBytes <= ShortReplyBytes || client.TryHoldReplies(replies.Length + replyBytes);
}
