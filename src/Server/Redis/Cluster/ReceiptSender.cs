using System.Collections.Concurrent;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;

namespace Diststore.Server.Redis.Cluster;

/// <summary>
/// Settles the <see cref="UnackedPops"/> of all clients of a process, many in one pipeline. Thread-safe.
/// </summary>
internal sealed class ReceiptSender
{
    private const int MaxPerPipeline = 400; // so that the pipeline fits into a coalesced request
    private const long NoFailure = long.MinValue;

    private static readonly TimeSpan CollectTime = TimeSpan.FromMilliseconds(25);

    private readonly ClusterCalls _cluster;
    private readonly PipelineSender _sender;
    private readonly Guid _processId;
    private readonly SingleFlight<bool> _sending;

    // The queue needs no limit, because each of these commands follows a pop, which takes longer.
    private readonly ConcurrentQueue<Command> _waiting = new();
    private long _lastAttempt; // interlocked
    private long _lastFailureAt = NoFailure; // a timestamp; volatile

    public ReceiptSender(ClusterCalls cluster, PipelineSender sender, Guid processId)
    {
        _cluster = cluster;
        _sender = sender;
        _processId = processId;
        _sending = new SingleFlight<bool>(SendWaitingAsync);
    }

    /// <summary>Returns the id of a new attempt.</summary>
    public string NewId(int database) =>
        $"{UnackedPops.IdPrefixOf(database)}{_processId:N}.{Interlocked.Increment(ref _lastAttempt):x}";

    /// <summary>Called when the cluster has failed a command of any client, or the link of subscribers.</summary>
    public void OnFailure() => Volatile.Write(ref _lastFailureAt, _cluster.Time.GetTimestamp());

    /// <summary>Returns true if the last such failure is more recent than a time.</summary>
    public bool HasFailureWithin(TimeSpan time)
    {
        long failedAt = Volatile.Read(ref _lastFailureAt);
        return failedAt != NoFailure && _cluster.Time.GetElapsedTime(failedAt) < time;
    }

    /// <summary>Deletes a receipt if the client has taken over its elements. Otherwise puts them back.</summary>
    public async Task SettleAsync(string id, Task<bool> hasArrived)
    {
        _waiting.Enqueue(await hasArrived ? new AckPop(id) : UnackedPops.RequeueNow(id));
        await _sending.NextAsync();
    }

    // A pipeline that fails is not repeated, so its elements return. The client's next command has probably failed too,
    // and some frameworks then drop their job.
    private async Task<bool> SendWaitingAsync()
    {
        await Task.Delay(CollectTime, _cluster.Time);
        for (int left = _waiting.Count; left > 0; )
        {
            PipelineOutcome outcome = await _sender.WriteAsync([.. _waiting.Take(Math.Min(left, MaxPerPipeline))]);
            if (outcome.Result is not { } result)
            {
                _waiting.Clear();
                return false;
            }

            Array.ForEach(result.Results, reply => _waiting.TryDequeue(out _));
            left -= result.Results.Length;
        }

        return true;
    }
}
