using System.Collections.Concurrent;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Server.Calls;

namespace Diststore.RedisApi.Cluster;

/// <summary>
/// Acknowledges or requeues the <see cref="UnackedPops"/> of all clients of a process, many in one pipeline.
/// Thread-safe.
/// </summary>
internal sealed class PopAcknowledger
{
    private const int MaxPerPipeline = 400; // so that the pipeline fits into a coalesced request

    private static readonly TimeSpan MaxStopTime = WaitTimes.AckDelayAtStop + TimeSpan.FromSeconds(1);

    private readonly RedisCalls _cluster;
    private readonly WriteSender _sender;
    private readonly Guid _processId;
    private readonly SingleFlight<bool> _sendingAcks;
    private readonly SingleFlight<bool> _sendingExtensions;

    // The queue needs no limit, because each of these commands follows a pop, which takes longer.
    private readonly ConcurrentQueue<Command> _acks = new();

    // An extension rewrites the elements, so it must not delay the acks of other clients. A pop has at most one here.
    private readonly ConcurrentQueue<Command> _extensions = new();
    private long _lastAttempt; // interlocked
    private int _undecided; // pops; interlocked

    public PopAcknowledger(RedisCalls cluster, WriteSender sender, Guid processId, CancellationToken stopping)
    {
        Stopping = stopping;
        _cluster = cluster;
        _sender = sender;
        _processId = processId;
        _sendingAcks = new SingleFlight<bool>(() => SendAsync(_acks));
        _sendingExtensions = new SingleFlight<bool>(() => SendAsync(_extensions));
    }

    /// <summary>Cancelled when the process begins to stop. No further pop may begin then.</summary>
    public CancellationToken Stopping { get; }

    /// <summary>
    /// Waits until the pops so far are decided, but not for much longer than their ack delay. Call it before the
    /// process closes its connections. Closing them requeues the undecided pops, so their jobs would run twice.
    /// </summary>
    public async Task StopAsync()
    {
        long began = _cluster.Time.GetTimestamp();
        while (Volatile.Read(ref _undecided) > 0 && _cluster.Time.GetElapsedTime(began) < MaxStopTime)
        {
            await Task.Delay(WaitTimes.PopCheckPeriod, _cluster.Time);
        }
    }

    /// <summary>Returns the id of a new attempt of a blocking command.</summary>
    public string NewId(int database) =>
        $"{UnackedPops.IdPrefixOf(database)}{_processId:N}.{Interlocked.Increment(ref _lastAttempt):x}";

    /// <summary>
    /// Acknowledges a pop if its client takes over the elements, and otherwise requeues it. Until that is known, keeps
    /// the primary from requeueing it. <paramref name="age"/> is the time since the pop's attempt began, because the
    /// deadline runs while the reply is under way.
    /// </summary>
    public async Task AckOrRequeueAsync(string id, Task<bool> isDelivered, TimeSpan age)
    {
        WaitTimes times = _cluster.Times;
        Interlocked.Increment(ref _undecided);
        await isDelivered.WaitAsync(times.PopExtension - age.AtMost(times.PopExtension), _cluster.Time).IgnoreFailure();
        while (!isDelivered.IsCompleted)
        {
            _extensions.Enqueue(new ExtendAckDeadline(id, times.VisibilityTimeout));
            Task extending = _sendingExtensions.NextAsync();
            await isDelivered.WaitAsync(times.PopExtension, _cluster.Time).IgnoreFailure();
            await extending;
        }

        Interlocked.Decrement(ref _undecided);
        _acks.Enqueue(await isDelivered ? new AckPop(id) : UnackedPops.RequeueNow(id));
        await _sendingAcks.NextAsync();
    }

    // Goes on through an outage of any length. If the process stops first, the primary requeues the pops.
    private async Task<bool> SendAsync(ConcurrentQueue<Command> waiting)
    {
        await Task.Delay(WaitTimes.PopCheckPeriod, _cluster.Time);
        for (int left = waiting.Count; left > 0; )
        {
            Command[] pipeline = [.. waiting.Take(Math.Min(left, MaxPerPipeline))];
            var outcome = PipelineOutcome.Of(await _sender.SendAsync(pipeline, _sender.Calls.BeginWrite(client: null)));
            if (outcome.Result is { } result)
            {
                Array.ForEach(result.Results, reply => waiting.TryDequeue(out _));
                left -= result.Results.Length;
            }
            else if (_cluster.StoppingTime >= WaitTimes.Drain)
            {
                waiting.Clear();
                return false;
            }
            else
            {
                await Task.Delay(WaitTimes.RetryPause, _cluster.Time);
            }
        }

        return true;
    }
}
