using System.Runtime.CompilerServices;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Microsoft.Extensions.Logging;

namespace Diststore.RedisApi.Cluster;

/// <summary>
/// The cluster, as all sessions of a process see it. Repeats their reads while a <see cref="CommandWait"/> lasts.
/// Thread-safe.
/// </summary>
internal sealed class ClusterCalls
{
    /// <summary>The reason in the error of a command whose time is up.</summary>
    public const string NoAnswer = "no primary answered in time";

    private static readonly ReadResult UnansweredRead = new(ReadOutcome.Unavailable, Entry: null, Node: "");
    private static readonly MultiGetResult UnansweredReads = MultiGetResult.Failed(UnansweredRead);
    private static readonly Refusal Unanswered = Refusal.Unavailable(NoAnswer);

    private volatile StrongBox<long>? _stoppingSince; // a timestamp
    private volatile bool _needsKeyReports;

    public ClusterCalls(
        IDiststore store,
        IMessageBus bus,
        WaitTimes times,
        TimeProvider time,
        ILogger logger,
        CancellationToken stopping
    )
    {
        Store = store;
        Bus = bus;
        Times = times;
        Time = time;
        Logger = logger;
        Stopping = stopping;
        Reads = new OutageMonitor(this, ProbeAsync);
        stopping.Register(() => _stoppingSince = new(time.GetTimestamp()));
    }

    public IDiststore Store { get; }

    public IMessageBus Bus { get; }

    public WaitTimes Times { get; }

    public TimeProvider Time { get; }

    public ILogger Logger { get; }

    /// <summary>Cancelled when the process begins to close its connections.</summary>
    public CancellationToken Stopping { get; }

    /// <summary>True from <see cref="WaitTimes.Drain"/> after <see cref="Stopping"/> on. All waits then end.</summary>
    public bool HasStopped => _stoppingSince is { } since && Time.GetElapsedTime(since.Value) >= WaitTimes.Drain;

    /// <summary>
    /// The monitor of the reads. Writes have their own, because a primary may refuse writes and still serve reads.
    /// </summary>
    public OutageMonitor Reads { get; }

    /// <summary>True if the health checks of clients must fail, so that they go to another process.</summary>
    public bool HasLostPrimary =>
        Store.IsIsolated || Store.TimeWithoutPrimary >= Times.FailoverTimeout || Reads.HasTimedOut;

    /// <summary>True while a client of this process tracks keys. See <see cref="KeyReport"/>.</summary>
    public bool NeedsKeyReports
    {
        get => _needsKeyReports;
        set => _needsKeyReports = value;
    }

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

    public CommandWait BeginRead(IWaitingClient? client) => new(Reads, client, Time.GetTimestamp());

    /// <summary>Reads a key, from the local cache if possible.</summary>
    public ValueTask<ReadResult> GetAsync(string key, IWaitingClient client)
    {
        ValueTask<ReadResult> first = Store.GetAsync(key);
        if (!first.IsCompletedSuccessfully)
        {
            return GetAsync(key, first, BeginRead(client));
        }

        ReadResult read = first.Result;
        return MultiGetResult.IsKnown(read) ? new(read) : GetAsync(key, new(read), BeginRead(client));
    }

    /// <summary>
    /// Reads as many of the keys as fit into one result, at least one. A strong read takes all entries from the same
    /// state of the store.
    /// </summary>
    public async ValueTask<MultiGetResult> ReadManyAsync(string[] keys, bool isStrong, IWaitingClient client)
    {
        // A strong read never uses the local cache. NoStore also keeps the read from filling it.
        var request = new MultiGetRequest(keys, new ReadOptions(IsStrong: isStrong, NoStore: isStrong));
        CommandWait wait = BeginRead(client);

        // Local caches can answer during an outage.
        bool mayAttempt = !isStrong || await wait.BeginAttemptAsync();
        while (mayAttempt)
        {
            MultiGetResult result = await wait.ResultOfAsync(Store.ReadManyAsync(request), UnansweredReads);
            if (MultiGetResult.IsKnown(result.Read))
            {
                return result;
            }

            wait.OnFailed(result.Read.Detail);
            mayAttempt = await wait.BeginAttemptAsync();
        }

        return MultiGetResult.Failed(UnansweredRead with { Detail = wait.Reason });
    }

    /// <summary>Lists a page of keys. Throws <c>CommandException</c> if the wait ends first.</summary>
    public async ValueTask<ListResult> ListAsync(ListQuery query, IWaitingClient client)
    {
        CommandWait wait = BeginRead(client);
        return await RepeatAsync(wait, () => Store.ListAsync(query))
            ?? throw Failure.NothingDone(wait.Reason).ToException();
    }

    /// <summary>
    /// Waits until the subscribers have the messages of a batch. Returns the receivers of each message, or null.
    /// </summary>
    public async Task<int[]?> DrainAsync(LogPosition publishedAt)
    {
        var drain = new MessageRequest(MessageRequestKind.Drain, Position: publishedAt);
        MessageReply? reply = await RepeatAsync(BeginRead(client: null), () => Bus.CallBrokerAsync(drain));
        return reply?.Receivers;
    }

    // Returns null if the wait ends first.
    private static async ValueTask<T?> RepeatAsync<T>(CommandWait wait, Func<ValueTask<Reply<T>>> call)
        where T : class
    {
        while (await wait.BeginAttemptAsync())
        {
            Reply<T> reply = await wait.ResultOfAsync(call(), Unanswered);
            if (!reply.IsRefused)
            {
                return reply.Value;
            }

            wait.OnFailed(reply.Refusal.Text);
        }

        return null;
    }

    private async ValueTask<ReadResult> GetAsync(string key, ValueTask<ReadResult> first, CommandWait wait)
    {
        ReadResult read = await wait.ResultOfAsync(first, UnansweredRead);
        while (!MultiGetResult.IsKnown(read))
        {
            wait.OnFailed(read.Detail);
            if (!await wait.BeginAttemptAsync())
            {
                return read with { Detail = wait.Reason };
            }

            read = await wait.ResultOfAsync(Store.GetAsync(key), UnansweredRead);
        }

        return read;
    }

    private async Task<ProbeFailure?> ProbeAsync()
    {
        Reply<PipelineResult[]> reply = await Store.QueryAsync(new CommandRequest(Pipelines: []));
        return reply.IsRefused ? new ProbeFailure(reply.Refusal.Text) : null;
    }
}
