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
/// The cluster as all sessions of a process use it. No call takes longer than <see cref="MaxWait"/>. Thread-safe.
/// </summary>
/// <param name="store">The node or the gateway. For messages it must also be an <see cref="IMessageBus"/>.</param>
/// <param name="time">The clock.</param>
/// <param name="random">Creates tokens. Thread-safe if sessions run on several threads.</param>
/// <param name="logger">The log.</param>
internal sealed class Backend(IDiststore store, TimeProvider time, Random random, ILogger logger)
{
    /// <summary>
    /// The longest wait for a reply. After some 5 s, clients repeat a command themselves, and it could be done twice.
    /// </summary>
    public static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(3);

    /// <summary>
    /// The longest wait of a command whose client has closed the connection. It is not zero, because some clients send
    /// commands and close at once, or close only their sending side.
    /// </summary>
    public static readonly TimeSpan MaxWaitWithoutClient = TimeSpan.FromMilliseconds(500);

    /// <summary>The pause before an attempt is repeated.</summary>
    public static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(50);

    private const string TooSlow = "no primary answered in time";

    // No attempt begins later. A run that was never sent then ends in time to say that nothing was done.
    private static readonly TimeSpan LastAttempt = MaxWait - TimeSpan.FromMilliseconds(250);

    private static readonly ReadResult LateRead = new(ReadOutcome.Unavailable, null, "", TooSlow);
    private static readonly byte[] NoFingerprint = new byte[32];

    private readonly RecentPosition _position = new(time);
    private int _sessions; // interlocked

    /// <summary>The maximum length of a value, in bytes.</summary>
    public required int MaxValueBytes { get; init; }

    /// <summary>Whether clients may delete all keys of database 0.</summary>
    public bool AllowsFlush { get; init; }

    /// <summary>Ends the work in the background.</summary>
    public CancellationToken Stopping { get; init; }

    /// <summary>Limits the flushes in progress. A further one is refused.</summary>
    public SemaphoreSlim Flushes { get; } = new(Databases.Count);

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

    /// <summary>Starts a loop that outlives the request that has caused it. It must handle its exceptions.</summary>
    public static void RunInBackground(Func<Task> loop) =>
        ThreadPool.UnsafeQueueUserWorkItem(static loop => _ = loop(), loop, preferLocal: false);

    /// <summary>Returns the id of a new session.</summary>
    public int NextId() => Interlocked.Increment(ref _sessions);

    /// <summary>Returns an id for <see cref="ListQuery.Snapshot"/>.</summary>
    public Guid NewSnapshotId() => RandomIds.Create(random);

    /// <summary>Sends a run to the primary. Repeats it under its token after a failover.</summary>
    /// <param name="commands">At least one command.</param>
    /// <param name="mayWrite">Whether one of them may write.</param>
    /// <param name="unsettled">The token of an earlier run of this client that may still be on its way.</param>
    /// <param name="began">The timestamp at which the client's command began, if that was earlier.</param>
    /// <param name="clientGone">Shortens the wait to <see cref="MaxWaitWithoutClient"/>.</param>
    public async Task<RunOutcome> RunAsync(
        Command[] commands,
        bool mayWrite,
        IdempotencyToken? unsettled = null,
        long? began = null,
        CancellationToken clientGone = default
    )
    {
        began ??= time.GetTimestamp();
        if (mayWrite && unsettled is not null && await SettleAsync(unsettled, began.Value) is { } failure)
        {
            return failure;
        }

        RunOutcome outcome = await SendAsync(
            Transaction.OfRun(commands, mayWrite ? NewToken() : null, MaxValueBytes),
            began.Value,
            clientGone
        );
        return mayWrite ? outcome : outcome with { Unsettled = unsettled };
    }

    /// <summary>The same for scripts, and for transactions with scripts.</summary>
    public async Task<RunOutcome> RunScriptsAsync(
        Command[] commands,
        IdempotencyToken? unsettled,
        CancellationToken clientGone = default
    )
    {
        long began = time.GetTimestamp();
        if (unsettled is not null && await SettleAsync(unsettled, began) is { } failure)
        {
            return failure;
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
        (int[]? counts, string? error) = await Messages.PublishAsync(
            [.. commands.Select(static command => new Message(command.Arguments[1], command.Arguments[2]))],
            time.GetTimestamp()
        );
        return new RunOutcome(counts is null ? null : new RunResult([.. counts.Select(ReplyOf)], []), error, unsettled);

        static byte[] ReplyOf(int count) => RespWriter.Encode(reply => reply.Integer(count));
    }

    /// <summary>Reads a key.</summary>
    public ValueTask<ReadResult> GetAsync(string key, bool isStrong, long? began = null)
    {
        // Otherwise a transaction with thousands of scripts would start all its remaining reads at once.
        if (began is { } timestamp && time.GetElapsedTime(timestamp) >= MaxWait)
        {
            return new(LateRead);
        }

        ValueTask<ReadResult> read = store.GetAsync(key, OptionsOf(isStrong));
        return read.IsCompletedSuccessfully ? read : WithinAsync(read, began ?? time.GetTimestamp(), LateRead);
    }

    /// <summary>Reads the first of many keys, at least one. A strong read returns them from one state.</summary>
    public ValueTask<MultiGetResult> GetManyAsync(string[] keys, bool isStrong) =>
        WithinAsync(
            store.ReadManyAsync(new MultiGetRequest(keys, OptionsOf(isStrong))),
            time.GetTimestamp(),
            new MultiGetResult(LateRead, [], null)
        );

    /// <summary>Lists a page of keys for a command that <paramref name="began"/> at that timestamp.</summary>
    public ValueTask<ListResult> ListAsync(ListQuery query, long began) =>
        WithinAsync(store.ListAsync(query), began, new ListResult(false, [], null, default, "", TooSlow));

    /// <summary>
    /// Returns the result of a call, or <paramref name="late"/> if the wait of a command that began at that timestamp
    /// ends first.
    /// </summary>
    public async ValueTask<T> WithinAsync<T>(ValueTask<T> call, long began, T late)
    {
        if (call.IsCompleted)
        {
            return await call;
        }

        Task<T> result = call.AsTask();
        await ((Task)result)
            .WaitAsync(TimeLeft(began, MaxWait), time)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        return result.IsCompleted ? await result : late;
    }

    // The port for the newest values never reads a copy, so it keeps none.
    private static ReadOptions OptionsOf(bool isStrong) => new(IsStrong: isStrong, NoStore: isStrong);

    // An empty run uses up the token of an earlier one. Otherwise that could arrive later, and overwrite the next one.
    // Returns the failure, or null.
    private async Task<RunOutcome?> SettleAsync(IdempotencyToken unsettled, long began)
    {
        Transaction empty = Transaction.OfRun([InternalCommands.Literal([])], unsettled, MaxValueBytes) with
        {
            IsRepeat = true,
        };
        RunOutcome outcome = await SendAsync(empty, began, CancellationToken.None);
        return outcome.Unsettled is null ? null : new RunOutcome(null, Errors.NothingDone(TooSlow), unsettled);
    }

    // From the first unknown outcome on, the run is a repeat, and keeps its position.
    private async ValueTask<RunOutcome> SendAsync(Transaction run, long began, CancellationToken clientGone)
    {
        TimeSpan left = TimeLeft(began, LastAttempt);
        if (left == TimeSpan.Zero)
        {
            return Failure(run, TooSlow);
        }

        using var attempts = new CancellationTokenSource(left, time);
        using CancellationTokenRegistration shortens = clientGone.UnsafeRegister(
            _ => attempts.CancelAfter(TimeLeft(began, MaxWaitWithoutClient)),
            null
        );
        while (true)
        {
            WriteResult result = await WithinAsync(
                store.WriteAsync(run, attempts.Token),
                began,
                new WriteResult(WriteOutcome.Unknown, default, "", TooSlow)
            );
            _position.Update(result);
            if (result.Run is not null)
            {
                return new RunOutcome(result.Run);
            }

            if (result.Outcome == WriteOutcome.Outdated && run.IsRepeat)
            {
                // No attempt can take effect from now on, so the token is settled.
                return new RunOutcome(null, Errors.Unknown("the primary no longer remembers its outcome"));
            }

            if (result.Outcome == WriteOutcome.ConditionFailed)
            {
                return Failure(run, "the primary does not know commands; upgrade it");
            }

            if (result.Outcome == WriteOutcome.Unknown && run.IdempotencyToken?.Position is not null)
            {
                run = run with { IsRepeat = true };
            }

            if (attempts.IsCancellationRequested || time.GetElapsedTime(began) + RetryPause >= LastAttempt)
            {
                return Failure(run, result.Detail ?? TooSlow);
            }

            if (result.Outcome == WriteOutcome.Outdated)
            {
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
        TimeSpan left = limit - time.GetElapsedTime(began);
        return left > TimeSpan.Zero ? left : TimeSpan.Zero;
    }

    private static RunOutcome Failure(Transaction run, string reason) =>
        run.IsRepeat
            ? new RunOutcome(null, Errors.Unknown(reason), run.IdempotencyToken)
            : new RunOutcome(null, Errors.NothingDone(reason));

    private IdempotencyToken NewToken()
    {
        Span<byte> hash = stackalloc byte[32];
        random.NextBytes(hash);
        return new IdempotencyToken(InternalKeys.IdempotencyRecord(hash), NoFingerprint, MaxWait, _position.Value);
    }
}

/// <summary>How a run has ended.</summary>
/// <param name="Result">Its result, if the primary has answered.</param>
/// <param name="Error">
/// Otherwise the error. It begins with UNKNOWN if the run may take effect, and else with LOADING.
/// </param>
/// <param name="Unsettled">The token of a run that may still take effect. Pass it with the client's next run.</param>
internal readonly record struct RunOutcome(RunResult? Result, string? Error = null, IdempotencyToken? Unsettled = null);
