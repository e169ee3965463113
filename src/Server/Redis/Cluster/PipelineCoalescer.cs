using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;

namespace Diststore.Server.Redis.Cluster;

/// <summary>
/// Puts the small pipelines that arrive while a request is under way into the next one. They then share a call, an
/// idempotency record and their timers. Thread-safe.
/// </summary>
/// <param name="time">The clock.</param>
/// <param name="send">Sends a request.</param>
internal sealed class PipelineCoalescer(TimeProvider time, Func<CoalescedRequest, Task<RequestOutcome>> send)
{
    /// <summary>
    /// The limit for the pipelines of a request, in bytes. It must count as a small write at the primary.
    /// </summary>
    public const int MaxBytes = Write.LargeWriteBytes - 1024;

    /// <summary>
    /// The longest time for which a request collects pipelines. Otherwise one request to a node that hangs would hold
    /// up all connections.
    /// </summary>
    public static readonly TimeSpan MaxCollectTime = TimeSpan.FromMilliseconds(20);

    // The pipelines of a request have the deadline of the oldest one. So one that has waited this long must not join.
    private static readonly TimeSpan MaxAgeToJoin = TimeSpan.FromMilliseconds(100);

    private readonly Lock _lock = new();
    private CoalescedRequest? _collecting; // guarded by _lock
    private Task _lastSent = Task.CompletedTask; // guarded by _lock

    /// <summary>
    /// Sends a pipeline. Returns null if it needs a request of its own, because it is too large, old or costly.
    /// </summary>
    public async ValueTask<PipelineOutcome?> TrySendAsync(Command[] pipeline, long began, CancellationToken clientGone)
    {
        int bytes = Command.SizeOf(pipeline);
        while (bytes <= MaxBytes && time.GetElapsedTime(began) < MaxAgeToJoin)
        {
            RequestOutcome outcome = await JoinAsync(pipeline, bytes, began, out int index, clientGone);

            PipelineResult? result = outcome.Results?.ElementAtOrDefault(index);
            if (result is { Results: [] })
            {
                return null;
            }

            // A pipeline that the primary has not evaluated joins the next request. But a fenced script is not sent
            // again, because it may have crashed a primary.
            bool isFencedScript =
                outcome.Results is [] && Array.Exists(pipeline, static command => command.Cost == CostClass.Script);
            if (outcome.Results is null || result is not null || isFencedScript)
            {
                return outcome.Of(index);
            }
        }

        return null;
    }

    private Task<RequestOutcome> JoinAsync(
        Command[] pipeline,
        int bytes,
        long began,
        out int index,
        CancellationToken clientGone
    )
    {
        CoalescedRequest request;
        Task previous;
        lock (_lock)
        {
            if (_collecting is null || _collecting.SizeBytes + bytes > MaxBytes)
            {
                _collecting = new CoalescedRequest();
            }

            request = _collecting;
            previous = _lastSent;
            index = request.Pipelines.Count;
            request.Pipelines.Add(pipeline);
            request.ClientsGone.Add(clientGone);
            request.Began = Math.Min(request.Began, began);
            request.SizeBytes += bytes;
        }

        if (index == 0)
        {
            _ = CollectAndSendAsync(request, previous);
        }

        return request.Outcome.Task;
    }

    private async Task CollectAndSendAsync(CoalescedRequest request, Task previous)
    {
        await previous.WaitAsync(MaxCollectTime, time).IgnoreFailure();
        lock (_lock)
        {
            if (_collecting == request)
            {
                _collecting = null;
            }

            _lastSent = request.Outcome.Task;
        }

        // An exception is not thrown here. SetFromTask passes it to the pipelines.
        Task<RequestOutcome> sending = send(request);
        await sending.IgnoreFailure();
        request.Outcome.SetFromTask(sending);
    }
}

/// <summary>The pipelines of several connections. Guarded by the coalescer's lock while it collects them.</summary>
internal sealed class CoalescedRequest
{
    public List<Command[]> Pipelines { get; } = [];

    public List<CancellationToken> ClientsGone { get; } = [];

    /// <summary>The timestamp at which the oldest pipeline began.</summary>
    public long Began { get; set; } = long.MaxValue;

    public int SizeBytes { get; set; }

    public TaskCompletionSource<RequestOutcome> Outcome { get; } = new();
}
