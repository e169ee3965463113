using System.Collections.Concurrent;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;

namespace Diststore.Server.Calls;

/// <summary>
/// Confirms the receipt of large replies to the primary, which then removes them from their idempotency records.
/// Otherwise long replies would fill the records, and the primary would refuse all writes. Thread-safe.
/// </summary>
internal sealed class ReplyConfirmer
{
    // A request is confirmed if its replies have more than this, without the short ones such as OK and numbers.
    private const int MaxUnconfirmedBytes = 1 << 10;
    private const int ShortReplyBytes = 24;

    // The queue needs no limit, because each key follows a write, and one confirmation takes thousands of keys.
    private readonly ConcurrentQueue<string> _recordKeys = new();
    private readonly SingleFlight<WriteResult> _sending;

    public ReplyConfirmer(ClusterCalls cluster) => _sending = new(() => SendWaitingAsync(cluster));

    /// <summary>Called with the results of a request. No client may need a further attempt of it.</summary>
    public void OnAnswered(IdempotencyToken token, PipelineResult[] pipelines)
    {
        long bytes = pipelines.Sum(static pipeline =>
            pipeline.Results.Sum(static result => result.Reply!.Length > ShortReplyBytes ? result.Reply.Length : 0L)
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
        await Task.Delay(WaitTimes.CheckPeriod, cluster.Time);
        List<string> keys = [];
        while (keys.Count < Command.MaxKeys && _recordKeys.TryDequeue(out string? key))
        {
            keys.Add(key);
        }

        return await cluster.Store.WriteAsync(new CommandRequest(Pipelines: [], Confirmed: [.. keys]));
    }
}
