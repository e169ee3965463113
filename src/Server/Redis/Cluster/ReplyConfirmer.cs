using System.Collections.Concurrent;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;

namespace Diststore.Server.Redis.Cluster;

/// <summary>
/// Confirms the receipt of large replies to the primary, which then removes them from their idempotency records.
/// Otherwise pops of large elements would fill the records, and the primary would refuse all writes. Thread-safe.
/// </summary>
internal sealed class ReplyConfirmer
{
    private const int MaxUnconfirmedBytes = 1 << 10; // for the replies of one request that its record must keep

    private static readonly TimeSpan CollectTime = TimeSpan.FromMilliseconds(100);

    // The queue needs no limit, because each key follows a write, and one confirmation takes thousands of keys.
    private readonly ConcurrentQueue<string> _recordKeys = new();
    private readonly SingleFlight<WriteResult> _sending;

    public ReplyConfirmer(ClusterCalls cluster) => _sending = new(() => SendWaitingAsync(cluster));

    /// <summary>Called with the results of a request. No client may need a further attempt of it.</summary>
    public void OnAnswered(IdempotencyToken token, PipelineResult[] pipelines)
    {
        int bytes = pipelines.Sum(static pipeline =>
            pipeline.Results.Sum(static result => result.MustKeep ? result.Reply!.Length : 0)
        );
        if (bytes > MaxUnconfirmedBytes)
        {
            _recordKeys.Enqueue(token.Key);
            _ = _sending.NextAsync();
        }
    }

    // A confirmation has no idempotency token, so it is accepted while the records are full. If it fails, the records
    // expire as usual.
    private async Task<WriteResult> SendWaitingAsync(ClusterCalls cluster)
    {
        await Task.Delay(CollectTime, cluster.Time);
        List<string> keys = [];
        while (keys.Count < Command.MaxKeys && _recordKeys.TryDequeue(out string? key))
        {
            keys.Add(key);
        }

        return await cluster.Store.WriteAsync(new CommandRequest(Pipelines: [], Confirmed: [.. keys]));
    }
}
