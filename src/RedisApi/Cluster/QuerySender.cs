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
    private readonly RequestCoalescer<Command[], RequestOutcome> _coalescer;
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
            RequestOutcome outcome = await _coalescer.SendAsync(
                pipeline,
                Command.SizeOf(pipeline),
                wait,
                out int index
            );
            PipelineResult? result = outcome.Results.ElementAtOrDefault(index);
            if (result is { Results: [] })
            {
                var slow = new CommandRequest([pipeline], ExpectedCost: CommandLimits.Normal.Time);
                return await SendInTurnAsync(_slow, slow, wait);
            }

            if (result is not null || outcome.Failure is not null)
            {
                return new PipelineOutcome(result, outcome.Failure);
            }

            // Repeat this pipeline alone, because another one in the request may have caused the refusal: for example
            // by reading an expired key whose tombstone cannot be written now.
            if (outcome.Refusal is not null)
            {
                wait.OnFailed(outcome.Refusal);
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
            RequestOutcome outcome = await SendRequestAsync(request, new WaitingClients(wait));
            if (outcome.Refusal is null)
            {
                return new PipelineOutcome(outcome.Results.FirstOrDefault(), outcome.Failure);
            }

            wait.OnFailed(outcome.Refusal, request.IsLarge);
        }

        return PipelineOutcome.NotDone(wait);
    }

    private async Task<RequestOutcome> SendRequestAsync(CommandRequest request, WaitingClients clients)
    {
        request = request with { MaxBytes = _maxValueBytes, NeedsKeyReports = _cluster.NeedsKeyReports };
        RequestWait wait = _cluster.BeginRead(clients);
        wait.IsUnlimited = request.IsLarge;
        return await wait.ResultOfAsync(_cluster.Store.QueryAsync(request), Unanswered) switch
        {
            { Value: { } results } => new RequestOutcome(results),
            { Refusal: { Code: RefusalCode.TooLarge } refusal } => new RequestOutcome(
                Results: [],
                new Failure($"ERR {refusal.Text}")
            ),
            var refused => RequestOutcome.Refused(refused.Refusal!.Text),
        };
    }
}
