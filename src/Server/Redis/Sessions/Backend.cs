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
/// Calls the cluster for all sessions of a process. No call takes longer than <see cref="MaxWait"/>. Thread-safe.
/// </summary>
/// <param name="store">
/// The node or the gateway. For published messages, the store must also be an <see cref="IMessageBus"/>.
/// </param>
/// <param name="time">The clock.</param>
/// <param name="random">Creates ids. Must be thread-safe if sessions run on several threads.</param>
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

    /// <summary>The reason in the error of a command whose time is up.</summary>
    public const string NoAnswer = "no primary answered in time";

    private static readonly ReadResult TimedOutRead = new(ReadOutcome.Unavailable, Entry: null, Node: "", NoAnswer);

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

    public RunSender Runs => field ?? LazyInitializer.EnsureInitialized(ref field, () => new RunSender(this, random));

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

    /// <summary>Like <see cref="RunSender.SendAsync"/>, but for scripts and for transactions with scripts.</summary>
    public async Task<RunOutcome> RunScriptsAsync(
        Command[] commands,
        IdempotencyToken? unsettled,
        CancellationToken clientGone = default
    )
    {
        long began = time.GetTimestamp();
        if (unsettled is not null)
        {
            RunOutcome? failure = await Runs.SettleAsync(unsettled, began);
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

    /// <summary>Returns the part of <paramref name="limit"/> that is left since a timestamp; at least zero.</summary>
    public TimeSpan TimeLeft(long began, TimeSpan limit)
    {
        TimeSpan timeLeft = limit - time.GetElapsedTime(began);
        return timeLeft > TimeSpan.Zero ? timeLeft : TimeSpan.Zero;
    }

    // A strong read never uses a copy. NoStore keeps the read from creating a copy too.
    private static ReadOptions OptionsOf(bool isStrong) => new(IsStrong: isStrong, NoStore: isStrong);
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
