using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis.Cluster;

/// <summary>
/// Calls the cluster for all sessions of a process. Only a large command takes longer than <see cref="MaxWait"/>.
/// Thread-safe.
/// </summary>
/// <param name="store">The node or the gateway.</param>
/// <param name="time">The clock.</param>
/// <param name="logger">The log.</param>
/// <param name="stopping">Cancelled when the host stops. Ends the work in the background.</param>
internal sealed class ClusterCalls(IDiststore store, TimeProvider time, ILogger logger, CancellationToken stopping)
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

    public CancellationToken Stopping => stopping;

    public IDiststore Store => store;

    public TimeProvider Time => time;

    public ILogger Logger => logger;

    /// <summary>
    /// The last time at which this process lost the primary, or the broker session of its subscribers.
    /// </summary>
    public LastOccurrence LastFailure { get; } = new();

    /// <summary>Starts a loop that outlives the current request. The loop must handle its exceptions.</summary>
    public static void RunInBackground(Func<Task> loop)
    {
        // The loop must not keep the request's trace. In the simulation, it must stay on the node's scheduler.
        using AsyncFlowControl flow = ExecutionContext.SuppressFlow();
        _ = Task.Factory.StartNew(
            loop,
            CancellationToken.None,
            TaskCreationOptions.DenyChildAttach,
            TaskScheduler.Current
        );
    }

    /// <summary>Reads a key, from the local cache if possible.</summary>
    public ValueTask<ReadResult> GetAsync(string key)
    {
        ValueTask<ReadResult> read = store.GetAsync(key, OptionsOf(isStrong: false));
        return read.IsCompletedSuccessfully ? read : WithinMaxWaitAsync(read, TimedOutRead);
    }

    /// <summary>
    /// Reads as many of the keys as fit into one result, at least one. A strong read takes all entries from the same
    /// state of the store.
    /// </summary>
    public ValueTask<MultiGetResult> GetManyAsync(string[] keys, bool isStrong) =>
        WithinMaxWaitAsync(
            store.ReadManyAsync(new MultiGetRequest(keys, OptionsOf(isStrong))),
            new MultiGetResult(TimedOutRead, Entries: [], Next: null)
        );

    /// <summary>Lists a page of keys. It waits like <see cref="WithinMaxWaitAsync"/>.</summary>
    public ValueTask<ListResult> ListAsync(ListQuery query, TimeSpan? maxWait = null)
    {
        ListResult timedOut = ListResult.Unavailable(node: "", NoAnswer);
        return WithinMaxWaitAsync(store.ListAsync(query), timedOut, maxWait: maxWait);
    }

    /// <summary>Publishes or fetches messages. It waits like <see cref="WithinMaxWaitAsync"/>.</summary>
    public ValueTask<MessageReply> CallBrokerAsync(MessageRequest request, long? began = null) =>
        WithinMaxWaitAsync(
            ((IMessageBus)store).CallBrokerAsync(request),
            new MessageReply(MessageOutcome.Unknown),
            began
        );

    /// <summary>
    /// Returns the result of a call, or <paramref name="onTimeout"/> if <see cref="MaxWait"/> has passed since the
    /// timestamp <paramref name="began"/>, or else since now. A caller can choose another <paramref name="maxWait"/>.
    /// </summary>
    public async ValueTask<T> WithinMaxWaitAsync<T>(
        ValueTask<T> call,
        T onTimeout,
        long? began = null,
        TimeSpan? maxWait = null
    )
    {
        if (call.IsCompleted)
        {
            return await call;
        }

        Task<T> result = call.AsTask();
        await result.WaitAsync(TimeLeft(began ?? time.GetTimestamp(), maxWait ?? MaxWait), time).IgnoreFailure();
        if (!result.IsCompleted)
        {
            return onTimeout;
        }

        return await result;
    }

    /// <summary>Returns the part of <paramref name="limit"/> that is left since a timestamp; at least zero.</summary>
    public TimeSpan TimeLeft(long began, TimeSpan limit)
    {
        TimeSpan timeLeft = limit - time.GetElapsedTime(began);
        return timeLeft > TimeSpan.Zero ? timeLeft : TimeSpan.Zero;
    }

    // A strong read never uses the local cache. NoStore also keeps the read from filling it.
    private static ReadOptions OptionsOf(bool isStrong) => new(IsStrong: isStrong, NoStore: isStrong);
}
