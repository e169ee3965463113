using System.Collections.Concurrent;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Replication;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Blocking;

/// <summary>Settles the <see cref="Receipts"/> of all clients of a process, many in one run. Thread-safe.</summary>
internal sealed class ReceiptSender
{
    private const int MaxPerRun = 400; // so that the run fits into a shared request
    private const long NoFailure = long.MinValue;

    private static readonly TimeSpan CollectTime = TimeSpan.FromMilliseconds(25);

    private readonly ClusterCalls _cluster;
    private readonly RunSender _runs;
    private readonly Guid _processId;
    private readonly SingleFlight<bool> _sending;

    // The queue needs no limit, because each of these commands follows a pop, which takes longer.
    private readonly ConcurrentQueue<Command> _waiting = new();
    private long _lastAttempt; // interlocked
    private long _lastFailureAt = NoFailure; // a timestamp; volatile

    public ReceiptSender(ClusterCalls cluster, RunSender runs, Guid processId)
    {
        _cluster = cluster;
        _runs = runs;
        _processId = processId;
        _sending = new SingleFlight<bool>(SendWaitingAsync);
    }

    /// <summary>Returns the id of a new attempt.</summary>
    public string NewId(int database) =>
        $"{Receipts.IdPrefixOf(database)}{_processId:N}.{Interlocked.Increment(ref _lastAttempt):x}";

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
        _waiting.Enqueue(await hasArrived ? Receipts.Delete(id) : Receipts.PutBack(id));
        await _sending.NextAsync();
    }

    /// <summary>Logs the elements that a run has dropped, or could not put back.</summary>
    public void LogProblems(RunResult result)
    {
        foreach (byte[]? reply in result.Replies)
        {
            _cluster.Logger.DueRowReplied(reply);
        }
    }

    // A run that fails is not repeated, so its elements return. The client's next command has probably failed too, and
    // some frameworks then drop their job.
    private async Task<bool> SendWaitingAsync()
    {
        await Task.Delay(CollectTime, _cluster.Time);
        for (int left = _waiting.Count; left > 0; )
        {
            RunOutcome outcome = await _runs.SendAsync([.. _waiting.Take(Math.Min(left, MaxPerRun))], mayWrite: true);
            if (outcome.Result is not { } result)
            {
                _waiting.Clear();
                return false;
            }

            LogProblems(result);
            Array.ForEach(result.Replies, reply => _waiting.TryDequeue(out _));
            left -= result.Replies.Length;
        }

        return true;
    }
}
