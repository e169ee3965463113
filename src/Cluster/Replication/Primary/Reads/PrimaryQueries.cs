using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Cleanup;
using Diststore.Cluster.Replication.Primary.Costs;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Core.Storage;

namespace Diststore.Cluster.Replication.Primary.Reads;

/// <summary>
/// Evaluates the commands that cannot write: outside the write queue, under the read lease, on one state of the store.
/// Node scheduler only.
/// </summary>
/// <remarks>
/// A cheap query whose entries are in memory is answered at once. The others get 5 ms on the <em>quick</em> thread, and
/// then begin again on the <em>slow</em> thread. So a cheap query never waits for a costly one.
/// </remarks>
internal sealed class PrimaryQueries(
    NodeContext context,
    PrimaryState primary,
    PrimaryVerifier verifier,
    ExpirySweep expiry,
    PubSubBroker broker,
    WriteCosts costs,
    ScriptKiller scriptKiller
)
{
    // The limits for the queries that wait at one level, and for the bytes of all queries above Write.LargeWriteBytes.
    // Further queries are refused.
    private const int MaxWaiting = 2048;
    private const int MaxLargeRequestBytes = 64 << 20;

    // Limits the work of a request that is answered at once, for all its pipelines together.
    private const int MaxWorkInMemory = 8 * KeySpace.CheapWork;

    private static readonly Refusal Busy = Refusal.Busy("too many slow reads are waiting; try again");

    private static readonly TimeSpan QuickTime = TimeSpan.FromMilliseconds(5);

    // The quick thread gets several queries at once, so that it need not wait for the node's scheduler between them.
    private readonly Level _quick = new(context, QuickTime, maxConcurrent: 16);
    private readonly Level _slow = new(context, CommandLimits.Normal.Time, maxConcurrent: 1);

    // Large commands have a thread of their own, because they would hold up all slow reads.
    private readonly Level? _largeLevel = context.Settings.LargeLimits is { } limits
        ? new(context, limits.Time, maxConcurrent: 1)
        : null;

    private long _largeRequestBytes;

    private TimeSpan MaxTime => 2.75 * context.Settings.ReplyTimeout;

    /// <summary>
    /// Returns the results of a cheap request whose entries are in memory, or null. The caller checks the read lease.
    /// Thread-safe.
    /// </summary>
    public static PipelineResult[]? TryAnswerOnAnyThread(NodeContext context, MasterView view, CommandRequest request)
    {
        Evaluation? evaluation = EvaluateInMemory(
            context,
            view,
            request,
            now: null,
            seed: (int)context.Timestamp,
            subscriptions: null
        );
        return evaluation?.Keys.ExpiredKeys is [] ? evaluation.Results : null;
    }

    /// <summary>Returns the results of the first pipelines.</summary>
    public async Task<Reply<PipelineResult[]>> RunAsync(CommandRequest request)
    {
        if (request.IsLarge && _largeLevel is null)
        {
            return new Refusal(RefusalCode.TooLarge, RefusalText.LargeIsOff);
        }

        // An operator asks when writes are stuck, so this needs no confirmation by the other master.
        if (request.Pipelines is [[PrimaryQuery query]])
        {
            return query switch
            {
                FindScripts => ReplyOf(scriptKiller.Find()?.ToByteArray() ?? []),
                KillScripts kill => await KillInTimeAsync(kill),
                _ => ReplyOf(costs.Read(primary.View).Encode()),
            };
        }

        // A round that meets expired keys writes their tombstones, and the query runs again. All rounds use the time of
        // the first one. Otherwise each round could find further keys that have just expired.
        DateTimeOffset? now = null;
        for (int round = 0; round < PrimaryReads.MaxFetchRounds; round++)
        {
            if (!await verifier.VerifyForReadAsync())
            {
                return primary.NotPrimary;
            }

            Evaluation? evaluation = request.IsLarge
                ? await _largeLevel!.Queue.RunAsync(() => EvaluateAsync(_largeLevel, request, now), static () => null)
                : EvaluateInMemory(
                    context,
                    primary.View,
                    request,
                    now,
                    context.Random.Next(),
                    broker.ListSubscriptions()
                ) ?? await EvaluateInTimeAsync(request, now);

            // After the end of the role, a sync may have overwritten the store during the evaluation.
            if (primary.HasEnded)
            {
                return primary.NotPrimary;
            }

            if (evaluation is null)
            {
                return request.IsLarge ? Refusal.Busy(RefusalText.LargeMustWait) : Busy;
            }

            if (evaluation.Keys.ExpiredKeys is [])
            {
                return evaluation.Results;
            }

            now = evaluation.Keys.Now;
            await expiry.ExpireAsync(evaluation.Keys.ExpiredKeys.Take(Command.MaxKeys));
        }

        return new Refusal(RefusalCode.ExpiryPending, RefusalText.ExpiryPending);
    }

    private static bool IsSlow(CommandRequest request) => request.ExpectedCost > QuickTime;

    private static Reply<PipelineResult[]> ReplyOf(byte[] bytes)
    {
        var result = new CommandResult(CommandStatus.Ok, bytes);
        return new PipelineResult[] { new([result], Versions: []) };
    }

    private static Evaluation? EvaluateInMemory(
        NodeContext context,
        MasterView view,
        CommandRequest request,
        DateTimeOffset? now,
        int seed,
        Subscriptions[]? subscriptions
    )
    {
        if (IsSlow(request) || request.HasScript)
        {
            return null;
        }

        var keys = new KeySpace([], now ?? context.UtcNow, context.Time, seed)
        {
            Store = new MemoryReader(context.Store),
            Timeline = view.Timeline,
            HistoryKeys = context.ClusterSettings.HistoryKeys,
            Subscriptions = subscriptions,
            QueryTimeLimit = QuickTime,
            MaxWork = Math.Min(request.Pipelines.Length * (long)KeySpace.CheapWork, MaxWorkInMemory),
        };
        var evaluator = new PipelineEvaluator(keys, context, hasTimeLimit: false);
        PipelineResult[] results = evaluator.Evaluate(request);
        bool isComplete = results.Sum(static pipeline => pipeline.Results.Length) == request.Commands.Count();
        return isComplete ? new Evaluation(keys, evaluator.WithVersions(request, results)) : null;
    }

    // Refuses before the caller's timeout, so that the caller asks again, and does not report this primary as failed.
    private async Task<Reply<PipelineResult[]>> KillInTimeAsync(KillScripts kill)
    {
        Task<KillOutcome> killing = scriptKiller.KillAsync(kill.Id);
        return await killing.EndsWithinAsync(MaxTime, context.Time)
            ? ReplyOf([(byte)await killing])
            : Refusal.Busy("the kill is not committed yet");
    }

    // Gives up and returns null before the caller's timeout. Otherwise the caller would report this primary as failed.
    private async Task<Evaluation?> EvaluateInTimeAsync(CommandRequest request, DateTimeOffset? now)
    {
        try
        {
            return await EvaluateOnThreadsAsync(request, now).WaitAsync(MaxTime, context.Time);
        }
        catch (TimeoutException)
        {
            return null;
        }
    }

    // Returns null if the query is refused.
    private async Task<Evaluation?> EvaluateOnThreadsAsync(CommandRequest request, DateTimeOffset? now)
    {
        int largeBytes = request.SizeBytes > Write.LargeWriteBytes ? request.SizeBytes : 0;
        if (largeBytes > 0 && _largeRequestBytes >= MaxLargeRequestBytes)
        {
            return null;
        }

        _largeRequestBytes += largeBytes;
        try
        {
            if (IsSlow(request))
            {
                return await EvaluateOnAsync(_slow);
            }

            // Other clients wait for a coalesced request, so its sender repeats each costly pipeline alone.
            Evaluation? evaluation = await EvaluateOnAsync(_quick);
            bool isCoalesced = request.ExpectedCost == TimeSpan.Zero;
            bool isTooCostly = evaluation?.Results is [{ Results: [] }];
            return isTooCostly && !isCoalesced ? await EvaluateOnAsync(_slow) : evaluation;
        }
        finally
        {
            _largeRequestBytes -= largeBytes;
        }

        Task<Evaluation?> EvaluateOnAsync(Level level) =>
            level.Queue.RunAsync(() => EvaluateAsync(level, request, now), static () => null);
    }

    private async Task<Evaluation?> EvaluateAsync(Level level, CommandRequest request, DateTimeOffset? now)
    {
        var keys = new KeySpace([], now ?? context.UtcNow, context.Time, context.Random.Next())
        {
            Timeline = primary.View.Timeline,
            HistoryKeys = context.ClusterSettings.HistoryKeys,
            Subscriptions = broker.ListSubscriptions(),
            QueryTimeLimit = level.Time,
            Limits = request.IsLarge ? context.Settings.LargeLimits! : CommandLimits.Normal,
        };
        PipelineResult[] results = [];
        await costs.Commands.WatchAsync(
            keys.Clock,
            PipelineEvaluator.RunOnAsync(level.Thread, context, keys, evaluator =>
                results = evaluator.WithVersions(request, evaluator.Evaluate(request))
            )
        );
        costs.Commands.Add(request, results);
        return new Evaluation(keys, results);
    }

    private sealed record Evaluation(KeySpace Keys, PipelineResult[] Results);

    private sealed class Level(NodeContext context, TimeSpan time, int maxConcurrent)
    {
        public TimeSpan Time => time;

        public ICommandThread? Thread { get; } = context.Services.NewQueryThread?.Invoke();

        public ConcurrencyLimiter Queue { get; } =
            new(maxConcurrent, MaxWaiting, context.Settings.ReplyTimeout, context.Time);
    }
}
