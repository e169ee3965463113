using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Pushes;
using Diststore.Server.Redis.Scripts;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// Calls the cluster for all sessions of a process. No call takes longer than <see cref="MaxWait"/>. A token here is
/// always an idempotency token. A run is "unsettled" if its outcome is unknown and it may still take effect. To settle
/// a run means to make sure that the run cannot take effect later. Thread-safe.
/// </summary>
/// <param name="store">
/// The node or the gateway. For published messages, the store must also be an <see cref="IMessageBus"/>.
/// </param>
/// <param name="time">The clock.</param>
/// <param name="random">Creates idempotency tokens. Must be thread-safe if sessions run on several threads.</param>
/// <param name="logger">The log.</param>
internal sealed class Backend(IDiststore store, TimeProvider time, Random random, ILogger logger)
{
    /// <summary>
    /// The longest wait for a reply. It must stay well below 5 s. Client libraries repeat a command after about 5 s
    /// without a reply, so the command could be executed twice.
    /// </summary>
    public static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(3);

    /// <summary>
    /// The longest wait of a command whose client has closed the connection. The wait is not zero, because some clients
    /// send commands and close at once, or close only their sending side.
    /// </summary>
    public static readonly TimeSpan MaxWaitWithoutClient = TimeSpan.FromMilliseconds(500);

    /// <summary>The pause before an attempt is repeated.</summary>
    public static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(50);

    private const int HashBytes = 32; // the size of a SHA-256: of an idempotency key's hash, and of a fingerprint
    private const string NoAnswer = "no primary answered in time";

    // No attempt begins later than this after the start of a command. The margin before MaxWait lets a run that was
    // never sent fail with "nothing was done", and not with an unknown outcome.
    private static readonly TimeSpan AttemptDeadline = MaxWait - TimeSpan.FromMilliseconds(250);

    private static readonly ReadResult TimedOutRead = new(ReadOutcome.Unavailable, Entry: null, Node: "", NoAnswer);

    // A fingerprint detects an idempotency key that is reused for another request. The idempotency keys of runs are
    // random, so runs need no fingerprint.
    private static readonly byte[] NoFingerprint = new byte[HashBytes];

    // A committed position from the replies to recent writes. Each new idempotency token carries this position.
    private readonly RecentPosition _recentPosition = new(time);
    private int _lastSessionId; // interlocked

    /// <summary>The maximum length of a value, in bytes.</summary>
    public required int MaxValueBytes { get; init; }

    /// <summary>True if clients may delete all keys of database 0.</summary>
    public bool AllowsFlush { get; init; }

    /// <summary>Cancelled when the host stops. Ends the work in the background.</summary>
    public CancellationToken Stopping { get; init; }

    /// <summary>
    /// Limits the FLUSHDB, FLUSHALL and SCRIPT FLUSH commands in progress to the number of databases. A further flush
    /// is refused.
    /// </summary>
    public SemaphoreSlim FlushSlots { get; } = new(Databases.Count);

    public ScriptStore Scripts => field ??= new ScriptStore(this);

    public ScriptRunner ScriptRunner => LazyInitializer.EnsureInitialized(ref field, () => new ScriptRunner(this));

    public MessageRouter Messages =>
        LazyInitializer.EnsureInitialized(ref field, () =>
            new MessageRouter(this, (IMessageBus)store, RandomIds.Create(random))
        );

    public KeyTracker Tracker => field ?? LazyInitializer.EnsureInitialized(ref field, () => new KeyTracker(this));

    public PushMessages Pushes { get; } = new();

    public IDiststore Store => store;

    public TimeProvider Time => time;

    public ILogger Logger => logger;

    /// <summary>Starts a loop that outlives the current request. The loop must handle its exceptions.</summary>
    public static void RunInBackground(Func<Task> loop) =>
        ThreadPool.UnsafeQueueUserWorkItem(static loop => _ = loop(), loop, preferLocal: false);

    /// <summary>Returns the id of a new session.</summary>
    public int NextSessionId() => Interlocked.Increment(ref _lastSessionId);

    /// <summary>Returns an id for <see cref="ListQuery.Snapshot"/>.</summary>
    public Guid NewSnapshotId() => RandomIds.Create(random);

    /// <summary>
    /// Sends a run to the primary. After a failover, repeats the run with the same idempotency token.
    /// </summary>
    /// <param name="commands">At least one command.</param>
    /// <param name="mayWrite">True if one of the commands may write.</param>
    /// <param name="unsettled">
    /// The idempotency token of an earlier run of this client whose outcome is unknown. That run may still take effect.
    /// </param>
    /// <param name="began">The timestamp from which <see cref="MaxWait"/> counts; null for now.</param>
    /// <param name="clientGone">
    /// Cancelled when the client has gone. That shortens the wait to <see cref="MaxWaitWithoutClient"/>.
    /// </param>
    public async Task<RunOutcome> RunAsync(
        Command[] commands,
        bool mayWrite,
        IdempotencyToken? unsettled = null,
        long? began = null,
        CancellationToken clientGone = default
    )
    {
        began ??= time.GetTimestamp();
        if (mayWrite && unsettled is not null)
        {
            RunOutcome? failure = await SettleAsync(unsettled, began.Value);
            if (failure is not null)
            {
                return failure.Value;
            }
        }

        IdempotencyToken? token = mayWrite ? NewIdempotencyToken() : null;
        Transaction run = Transaction.OfRun(commands, token, MaxValueBytes);
        RunOutcome outcome = await SendAsync(run, began.Value, clientGone);

        // A run that only reads has not settled the earlier run, so that run's token is returned again.
        return mayWrite ? outcome : outcome with { Unsettled = unsettled };
    }

    /// <summary>Like <see cref="RunAsync"/>, but for scripts and for transactions with scripts.</summary>
    public async Task<RunOutcome> RunScriptsAsync(
        Command[] commands,
        IdempotencyToken? unsettled,
        CancellationToken clientGone = default
    )
    {
        long began = time.GetTimestamp();
        if (unsettled is not null)
        {
            RunOutcome? failure = await SettleAsync(unsettled, began);
            if (failure is not null)
            {
                return failure.Value;
            }
        }

        var resolved = new List<Command>(commands.Length);
        foreach (Command command in commands)
        {
            resolved.Add(await Scripts.ResolveAsync(command, began));
        }

        return await ScriptRunner.RunAsync([.. resolved], began, clientGone);
    }

    /// <summary>Publishes the messages of PUBLISH commands.</summary>
    public async Task<RunOutcome> PublishAsync(Command[] commands, IdempotencyToken? unsettled)
    {
        Message[] messages =
        [
            .. commands.Select(static command => new Message(
                Channel: command.Arguments[1],
                Payload: command.Arguments[2]
            )),
        ];
        PublishOutcome outcome = await Messages.PublishAsync(messages, time.GetTimestamp());
        if (outcome.Receivers is null)
        {
            return new RunOutcome(Result: null, outcome.Error, unsettled);
        }

        var result = new RunResult([.. outcome.Receivers.Select(ReplyOf)], Versions: []);
        return new RunOutcome(result, Unsettled: unsettled);

        static byte[] ReplyOf(int count) => RespWriter.Encode(reply => reply.Integer(count));
    }

    /// <summary>Reads a key.</summary>
    public ValueTask<ReadResult> GetAsync(string key, bool isStrong, long? began = null)
    {
        // After the command's deadline, no read is started. Otherwise a transaction with thousands of scripts would
        // start all its remaining reads at once, because WithinMaxWaitAsync no longer waits for any read.
        if (began is { } timestamp && time.GetElapsedTime(timestamp) >= MaxWait)
        {
            return ValueTask.FromResult(TimedOutRead);
        }

        ValueTask<ReadResult> read = store.GetAsync(key, OptionsOf(isStrong));
        if (read.IsCompletedSuccessfully)
        {
            return read;
        }

        return WithinMaxWaitAsync(read, began ?? time.GetTimestamp(), TimedOutRead);
    }

    /// <summary>
    /// Reads as many of the keys as fit into one result, at least one. A strong read takes all entries from the same
    /// state of the store.
    /// </summary>
    public ValueTask<MultiGetResult> GetManyAsync(string[] keys, bool isStrong) =>
        WithinMaxWaitAsync(
            store.ReadManyAsync(new MultiGetRequest(keys, OptionsOf(isStrong))),
            time.GetTimestamp(),
            new MultiGetResult(TimedOutRead, Entries: [], Next: null)
        );

    /// <summary>
    /// Lists a page of keys. <see cref="MaxWait"/> counts from the timestamp <paramref name="began"/>.
    /// </summary>
    public ValueTask<ListResult> ListAsync(ListQuery query, long began)
    {
        var timedOut = new ListResult(IsAvailable: false, Keys: [], Next: null, Position: default, Node: "", NoAnswer);
        return WithinMaxWaitAsync(store.ListAsync(query), began, timedOut);
    }

    /// <summary>
    /// Returns the result of a call, or <paramref name="late"/> if <see cref="MaxWait"/> has passed since the timestamp
    /// <paramref name="began"/>.
    /// </summary>
    public async ValueTask<T> WithinMaxWaitAsync<T>(ValueTask<T> call, long began, T late)
    {
        if (call.IsCompleted)
        {
            return await call;
        }

        Task<T> result = call.AsTask();
        // The cast is needed because only a task without a result allows SuppressThrowing.
        await ((Task)result)
            .WaitAsync(TimeLeft(began, MaxWait), time)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        if (!result.IsCompleted)
        {
            return late;
        }

        return await result;
    }

    // A strong read never uses a copy. NoStore keeps the read from creating a copy too.
    private static ReadOptions OptionsOf(bool isStrong) => new(IsStrong: isStrong, NoStore: isStrong);

    // Settles a run whose outcome is unknown, by sending an empty run with the same idempotency token. The primary then
    // ignores the original run if that run arrives later. Otherwise the original run could overwrite the client's next
    // write. Returns null if the run is settled, or else the outcome for the client's new command.
    private async Task<RunOutcome?> SettleAsync(IdempotencyToken unsettled, long began)
    {
        Command noOp = InternalCommands.Literal([]);
        Transaction empty = Transaction.OfRun([noOp], unsettled, MaxValueBytes) with { IsRepeat = true };
        RunOutcome outcome = await SendAsync(empty, began, CancellationToken.None);
        // If the earlier run is still unsettled, the client's new command is not sent. So the new command fails with
        // "nothing was done".
        return outcome.Unsettled is null ? null : RunOutcome.Failed(Errors.NothingDone(NoAnswer), unsettled);
    }

    // Sends a run until the primary answers or the time is up. After the first unknown outcome, the run is marked with
    // IsRepeat. From then on, the idempotency token keeps its committed position, which is from before that attempt.
    // The primary uses the position to tell whether the run's idempotency record may have expired.
    private async ValueTask<RunOutcome> SendAsync(Transaction run, long began, CancellationToken clientGone)
    {
        TimeSpan timeLeft = TimeLeft(began, AttemptDeadline);
        if (timeLeft == TimeSpan.Zero)
        {
            return FailureOf(run, NoAnswer);
        }

        using var stopAttempts = new CancellationTokenSource(timeLeft, time);
        using CancellationTokenRegistration onClientGone = clientGone.UnsafeRegister(
            _ => stopAttempts.CancelAfter(TimeLeft(began, MaxWaitWithoutClient)),
            state: null
        );
        while (true)
        {
            WriteResult result = await WithinMaxWaitAsync(
                store.WriteAsync(run, stopAttempts.Token),
                began,
                late: new WriteResult(WriteOutcome.Unknown, Version: default, Node: "", NoAnswer)
            );
            _recentPosition.Update(result);
            if (result.Run is not null)
            {
                return new RunOutcome(result.Run);
            }

            if (result.Outcome == WriteOutcome.Outdated && run.IsRepeat)
            {
                // An earlier attempt may have taken effect, but its idempotency record may have expired. The primary
                // refuses all further attempts as outdated, so the run is settled, and RunOutcome.Unsettled stays null.
                return RunOutcome.Failed(Errors.UnknownOutcome("the primary no longer remembers its outcome"));
            }

            // A primary that knows Redis commands never answers a run with this outcome. Only a primary with an older
            // release of Diststore does.
            if (result.Outcome == WriteOutcome.ConditionFailed)
            {
                return FailureOf(run, "the primary does not know commands; upgrade it");
            }

            // After an unknown outcome, the run may have taken effect, so further attempts are repeats. Two kinds of
            // run cannot have had an effect: a run without an idempotency token only reads, and the primary refuses a
            // run as outdated if its token has no position.
            if (result.Outcome == WriteOutcome.Unknown && run.IdempotencyToken?.Position is not null)
            {
                run = run with { IsRepeat = true };
            }

            if (stopAttempts.IsCancellationRequested || time.GetElapsedTime(began) + RetryPause >= AttemptDeadline)
            {
                return FailureOf(run, result.Detail ?? NoAnswer);
            }

            if (result.Outcome == WriteOutcome.Outdated)
            {
                // No attempt has taken effect, so the run is sent again at once, with a newer committed position.
                run = run.WithPosition(result.Committed);
            }
            else
            {
                await Task.Delay(RetryPause, time, CancellationToken.None);
            }
        }
    }

    private TimeSpan TimeLeft(long began, TimeSpan limit)
    {
        TimeSpan timeLeft = limit - time.GetElapsedTime(began);
        return timeLeft > TimeSpan.Zero ? timeLeft : TimeSpan.Zero;
    }

    private static RunOutcome FailureOf(Transaction run, string reason) =>
        run.IsRepeat
            ? RunOutcome.Failed(Errors.UnknownOutcome(reason), run.IdempotencyToken)
            : RunOutcome.Failed(Errors.NothingDone(reason));

    private IdempotencyToken NewIdempotencyToken()
    {
        // Redis clients send no idempotency key. Random bytes stand in for the hash of an idempotency key.
        Span<byte> hash = stackalloc byte[HashBytes];
        random.NextBytes(hash);
        return new IdempotencyToken(
            InternalKeys.IdempotencyRecord(hash),
            NoFingerprint,
            MaxWait,
            _recentPosition.Value
        );
    }
}

/// <summary>The outcome of a run.</summary>
/// <param name="Result">The result; null if the run has failed.</param>
/// <param name="Error">
/// The error if the run has failed. The error begins with UNKNOWN if the run may take effect, and else with LOADING.
/// </param>
/// <param name="Unsettled">
/// The idempotency token of a run that may still take effect. Pass this token with the client's next run.
/// </param>
internal readonly record struct RunOutcome(RunResult? Result, string? Error = null, IdempotencyToken? Unsettled = null)
{
    /// <summary>Returns the outcome of a run without a result.</summary>
    public static RunOutcome Failed(string error, IdempotencyToken? unsettled = null) =>
        new(Result: null, error, unsettled);
}
