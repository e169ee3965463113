using System.Collections.Concurrent;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;

namespace Diststore.Server.Redis.Cluster;

/// <summary>
/// Acknowledges or requeues the <see cref="UnackedPops"/> of all clients of a process, many in one pipeline.
/// Thread-safe.
/// </summary>
internal sealed class PopAcknowledger
{
    private const int MaxPerPipeline = 400; // so that the pipeline fits into a coalesced request

    private static readonly TimeSpan CollectTime = TimeSpan.FromMilliseconds(25);

    private readonly ClusterCalls _cluster;
    private readonly PipelineSender _sender;
    private readonly Guid _processId;
    private readonly SingleFlight<bool> _sendingAcks;
    private readonly SingleFlight<bool> _sendingExtensions;

    // The queue needs no limit, because each of these commands follows a pop, which takes longer.
    private readonly ConcurrentQueue<Command> _acks = new();

    // An extension rewrites the elements, so it must not delay the acks of other clients. A pop has at most one here.
    private readonly ConcurrentQueue<Command> _extensions = new();
    private long _lastAttempt; // interlocked

    public PopAcknowledger(ClusterCalls cluster, PipelineSender sender, Guid processId)
    {
        _cluster = cluster;
        _sender = sender;
        _processId = processId;
        _sendingAcks = new SingleFlight<bool>(() => SendAsync(_acks));
        _sendingExtensions = new SingleFlight<bool>(() => SendAsync(_extensions));
    }

    /// <summary>Returns the id of a new attempt of a blocking command.</summary>
    public string NewId(int database) =>
        $"{UnackedPops.IdPrefixOf(database)}{_processId:N}.{Interlocked.Increment(ref _lastAttempt):x}";

    /// <summary>
    /// Acknowledges a pop if its client takes over the elements, and otherwise requeues it. Until that is known, keeps
    /// the primary from requeueing it.
    /// </summary>
    public async Task AckOrRequeueAsync(string id, Task<bool> isDelivered)
    {
        await isDelivered.WaitAsync(UnackedPops.Lifetime / 2, _cluster.Time).IgnoreFailure();
        while (!isDelivered.IsCompleted)
        {
            _extensions.Enqueue(new ExtendAckDeadline(id));
            Task extending = _sendingExtensions.NextAsync();
            await isDelivered.WaitAsync(UnackedPops.Lifetime / 2, _cluster.Time).IgnoreFailure();
            await extending;
        }

        _acks.Enqueue(await isDelivered ? new AckPop(id) : UnackedPops.RequeueNow(id));
        await _sendingAcks.NextAsync();
    }

    // A pipeline that fails is not repeated, so the primary requeues its elements. The client's next command has
    // probably failed too, and some frameworks then drop their job.
    private async Task<bool> SendAsync(ConcurrentQueue<Command> waiting)
    {
        await Task.Delay(CollectTime, _cluster.Time);
        for (int left = waiting.Count; left > 0; )
        {
            PipelineOutcome outcome = await _sender.WriteAsync([.. waiting.Take(Math.Min(left, MaxPerPipeline))]);
            if (outcome.Failure == Failure.LargeWriteRuns)
            {
                continue; // the primary requeues nothing meanwhile
            }

            if (outcome.Result is not { } result)
            {
                waiting.Clear();
                return false;
            }

            Array.ForEach(result.Results, reply => waiting.TryDequeue(out _));
            left -= result.Results.Length;
        }

        return true;
    }
}
