using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Server.Calls;

namespace Diststore.RedisApi.Cluster;

/// <summary>Sends the pipelines that cannot write, for all connections of a process. Thread-safe.</summary>
internal sealed class QuerySender
{
    // One slow query runs at the primary, and the next one waits there. The others wait here in their order, because
    // the primary refuses a query that would wait for long.
    private const int MaxSlowQueries = 2;

    private static readonly Refusal Unanswered = Refusal.Unavailable(ClusterCalls.NoAnswer);

    private readonly RedisCalls _cluster;
    private readonly int _maxValueBytes;
    private readonly RequestCoalescer<Reply<PipelineResult[]>> _coalescer;
    private readonly ConcurrencyLimiter _slow;
    private readonly ConcurrencyLimiter _large;

    public QuerySender(RedisCalls cluster, int maxValueBytes)
    {
        _cluster = cluster;
        _maxValueBytes = maxValueBytes;
        _coalescer = new(cluster.Time, (pipelines, clients) => SendRequestAsync(new(pipelines), clients));

        // Each connection has one query at a time, so the limit for connections also bounds the waiting ones.
        _slow = new ConcurrencyLimiter(MaxSlowQueries, maxWaiting: int.MaxValue, cluster.Times.MaxWait, cluster.Time);
        _large = new ConcurrencyLimiter(limit: 1, maxWaiting: int.MaxValue, cluster.Times.MaxWait, cluster.Time);
    }

    /// <summary>Sends a pipeline together with others. If it is too costly for that, sends it again alone.</summary>
    public async Task<PipelineOutcome> SendAsync(Command[] pipeline, RequestWait wait)
    {
        while (await wait.BeginAttemptAsync())
        {
            Reply<PipelineResult[]> reply = await _coalescer.SendAsync(
                pipeline,
                Command.SizeOf(pipeline),
                wait,
                out int index
            );
            PipelineResult? result = reply.Value is { } all && index < all.Length ? all[index] : null;
            if (result is { Results: [] })
            {
                var slow = new CommandRequest([pipeline], ExpectedCost: CommandLimits.Normal.Time);
                return await SendInTurnAsync(_slow, slow, wait);
            }

            if (result is not null || reply.Refusal?.Code == RefusalCode.TooLarge)
            {
                return OutcomeOf(result, reply.Refusal);
            }

            // Repeat this pipeline alone, because another one in the request may have caused the refusal: for example
            // by reading an expired key whose tombstone cannot be written now.
            if (reply.IsRefused)
            {
                wait.OnFailed(reply.Refusal.Text);
                return await RepeatAsync(new([pipeline], ExpectedCost: CommandRequest.MinCostAlone), wait);
            }
        }

        return PipelineOutcome.NotDone(wait);
    }

    public Task<PipelineOutcome> SendLargeAsync(Command command, RequestWait wait) =>
        SendInTurnAsync(
            _large,
            new(
                [
                    [command],
                ],
                IsLarge: true
            ),
            wait
        );

    private Task<PipelineOutcome> SendInTurnAsync(
        ConcurrencyLimiter limiter,
        CommandRequest request,
        RequestWait wait
    ) =>
        limiter.RunAsync(
            () => RepeatAsync(request, wait),
            static () => new PipelineOutcome(Result: null, Failure.NothingDone("too many slow reads are waiting"))
        );

    private async Task<PipelineOutcome> RepeatAsync(CommandRequest request, RequestWait wait)
    {
        while (await wait.BeginAttemptAsync())
        {
            Reply<PipelineResult[]> reply = await SendRequestAsync(request, new WaitingClients(wait));
            if (!reply.IsRefused || reply.Refusal.Code == RefusalCode.TooLarge)
            {
                return OutcomeOf(reply.Value?[0], reply.Refusal);
            }

            wait.OnFailed(reply.Refusal.Text, request.IsLarge);
        }

        return PipelineOutcome.NotDone(wait);
    }

    private static PipelineOutcome OutcomeOf(PipelineResult? result, Refusal? refusal) =>
        new(result, refusal is null ? null : new Failure($"ERR {refusal.Text}"));

    private Task<Reply<PipelineResult[]>> SendRequestAsync(CommandRequest request, WaitingClients clients)
    {
        request = request with { MaxBytes = _maxValueBytes, NeedsKeyReports = _cluster.NeedsKeyReports };
        RequestWait wait = _cluster.BeginRead(clients);
        wait.IsUnlimited = request.IsLarge;
        return wait.ResultOfAsync(_cluster.Store.QueryAsync(request), Unanswered).AsTask();
    }
}
