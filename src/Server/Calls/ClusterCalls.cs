using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Reads;

namespace Diststore.Server.Calls;

/// <summary>
/// The cluster, as the HTTP and Redis clients of a process see it. Repeats their reads while a
/// <see cref="RequestWait"/> lasts. Thread-safe.
/// </summary>
[SuppressMessage("Design", "MA0053", Justification = "The Redis ports add their own calls.")]
public class ClusterCalls
{
    /// <summary>The reason in the error of a request whose time is up.</summary>
    public const string NoAnswer = "no primary answered in time";

    private static readonly ReadResult UnansweredRead = new(ReadOutcome.Unavailable, Entry: null, Node: "");
    private static readonly MultiGetResult UnansweredReads = MultiGetResult.Failed(UnansweredRead);
    private static readonly Refusal Unanswered = Refusal.Unavailable(NoAnswer);

    private volatile StrongBox<long>? _stoppingSince; // a timestamp

    /// <param name="store">This node or gateway.</param>
    /// <param name="times">The limits of the waits.</param>
    /// <param name="time">The clock.</param>
    /// <param name="stopping">See <see cref="Stopping"/>.</param>
    public ClusterCalls(IDiststore store, WaitTimes times, TimeProvider time, CancellationToken stopping)
    {
        Store = store;
        Times = times;
        Time = time;
        Stopping = stopping;
        Reads = new OutageMonitor(this, ProbeAsync);
        stopping.Register(() => _stoppingSince = new(time.GetTimestamp()));
    }

    /// <summary>This node or gateway. A call of it makes one attempt.</summary>
    public IDiststore Store { get; }

    /// <summary>The limits of the waits.</summary>
    public WaitTimes Times { get; }

    /// <summary>The clock.</summary>
    public TimeProvider Time { get; }

    /// <summary>Cancelled when the process begins to close its connections.</summary>
    public CancellationToken Stopping { get; }

    /// <summary>
    /// True once the process has been stopping for <see cref="WaitTimes.MaxStopTime"/>. All waits end.
    /// </summary>
    public bool HasStopped => StoppingTime >= Times.MaxStopTime;

    /// <summary>The time since <see cref="Stopping"/> was cancelled, or zero.</summary>
    public TimeSpan StoppingTime => _stoppingSince is { } since ? Time.GetElapsedTime(since.Value) : TimeSpan.Zero;

    /// <summary>
    /// The monitor of the reads. Writes have their own, because a primary may refuse writes and still serve reads.
    /// </summary>
    public OutageMonitor Reads { get; }

    /// <summary>True while a client of this process tracks keys. See <see cref="KeyReport"/>.</summary>
    public bool NeedsKeyReports
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>True if the health checks of clients must fail, so that they go to another process.</summary>
    public bool HasLostPrimary =>
        Store.IsIsolated || Store.TimeWithoutPrimary >= Times.FailoverTimeout || Reads.HasTimedOut;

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

    /// <summary>Begins the wait of a read. <paramref name="client"/> is null for the process's own work.</summary>
    public RequestWait BeginRead(IWaitingClient? client) => new(Reads, client, Time.GetTimestamp());

    /// <summary>Reads a key, from the local cache if possible.</summary>
    public ValueTask<ReadResult> GetAsync(string key, ReadOptions options, IWaitingClient client)
    {
        ValueTask<ReadResult> first = Store.GetAsync(key, options);
        if (!first.IsCompletedSuccessfully)
        {
            return GetAsync(key, options, first, BeginRead(client));
        }

        ReadResult read = first.Result;
        return IsFinal(read, options) ? new(read) : GetAsync(key, options, new(read), BeginRead(client));
    }

    /// <summary>
    /// Reads as many of the keys as fit into one result, at least one. A strong read takes all entries from the same
    /// state of the store.
    /// </summary>
    public async ValueTask<MultiGetResult> ReadManyAsync(MultiGetRequest request, IWaitingClient client)
    {
        RequestWait wait = BeginRead(client);

        // Local caches can answer during an outage.
        bool mayAttempt = !request.Options.IsStrong || await wait.BeginAttemptAsync();
        MultiGetResult result = UnansweredReads;
        while (mayAttempt)
        {
            result = await wait.ResultOfAsync(Store.ReadManyAsync(request), UnansweredReads);
            if (IsFinal(result.Read, request.Options))
            {
                return result;
            }

            wait.OnFailed(result.Read.Detail);
            mayAttempt = await wait.BeginAttemptAsync();
        }

        return MultiGetResult.Failed(result.Read with { Detail = wait.Reason });
    }

    /// <summary>Lists a page of keys. Local caches can answer during an outage.</summary>
    public ValueTask<Reply<ListResult>> ListAsync(ListQuery query, IWaitingClient client) =>
        RepeatAsync(() => Store.ListAsync(query), client, triesAtOnce: !query.IsStrong);

    /// <summary>Repeats a call that changes nothing, while it may still succeed and its wait lasts.</summary>
    public async ValueTask<Reply<T>> RepeatAsync<T>(
        Func<ValueTask<Reply<T>>> call,
        IWaitingClient? client,
        bool triesAtOnce = false
    )
    {
        RequestWait wait = BeginRead(client);
        while (triesAtOnce || await wait.BeginAttemptAsync())
        {
            triesAtOnce = false;
            Reply<T> reply = await wait.ResultOfAsync(call(), Unanswered);
            if (!reply.IsRefused || reply.Refusal.Code is RefusalCode.TooLarge or RefusalCode.NotCached)
            {
                return reply;
            }

            wait.OnFailed(reply.Refusal.Text);
        }

        return Refusal.Unavailable(wait.Reason);
    }

    private static bool IsFinal(in ReadResult read, in ReadOptions options) =>
        read.Outcome is not (ReadOutcome.Unavailable or ReadOutcome.Busy) || options.OnlyIfCached;

    private async ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options,
        ValueTask<ReadResult> first,
        RequestWait wait
    )
    {
        ReadResult read = await wait.ResultOfAsync(first, UnansweredRead);
        while (!IsFinal(read, options))
        {
            wait.OnFailed(read.Detail);
            if (!await wait.BeginAttemptAsync())
            {
                return read with { Detail = wait.Reason };
            }

            read = await wait.ResultOfAsync(Store.GetAsync(key, options), UnansweredRead);
        }

        return read;
    }

    private async Task<ProbeFailure?> ProbeAsync()
    {
        Reply<PipelineResult[]> reply = await Store.QueryAsync(new CommandRequest(Pipelines: []));
        return reply.IsRefused ? new ProbeFailure(reply.Refusal.Text) : null;
    }
}
