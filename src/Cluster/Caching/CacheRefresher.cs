using Diststore.Core.Concurrency;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Caching;

/// <summary>
/// Keeps hot keys in a local cache, by <em>refresh-ahead</em>: fetches the keys of the <see cref="RefreshQueue"/>
/// before a client asks for them again. <paramref name="fetchAndCache"/> must have a timeout. It may return results for
/// only the first few keys, or for none.
/// </summary>
internal sealed class CacheRefresher(
    LocalCache cache,
    TimeProvider time,
    Func<int> countNodes,
    Func<string[], Task<ReadResult[]>> fetchAndCache
)
{
    /// <summary>The least time between two batches.</summary>
    public static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(20);

    // With this pause, all nodes together send the primary at most 1,000 batches a second.
    private static readonly TimeSpan PausePerNode = TimeSpan.FromMilliseconds(1);

    // An idle loop looks this often for copies that will soon expire.
    private static readonly TimeSpan MaxIdleTime = TimeSpan.FromSeconds(5);

    /// <summary>Refreshes until it is cancelled.</summary>
    /// <exception cref="OperationCanceledException">It was cancelled.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            bool hasMoreExpiring = cache.QueueExpiringCopies();
            RefreshQueue.Batch? batch = cache.RefreshQueue.BeginBatch();
            if (batch is not null)
            {
                await RefreshAsync(batch);
            }

            if (batch is not null || hasMoreExpiring)
            {
                await Task.Delay(MinPause.AtLeast(countNodes() * PausePerNode), time, stopping);
                continue;
            }

            await cache.RefreshQueue.WaitForKeyAsync().WaitAsync(MaxIdleTime, time, stopping).IgnoreFailure();
            stopping.ThrowIfCancellationRequested();

            // The wait can end under the cache's lock, amid a page of changes.
            await Task.Yield();
        }
    }

    private async Task RefreshAsync(RefreshQueue.Batch batch)
    {
        int fetchedCount = 0;
        try
        {
            ReadResult[] results = await fetchAndCache([.. batch.Keys]);
            fetchedCount = results.TakeWhile(static result => MultiGetResult.IsKnown(result)).Count();
        }
        finally
        {
            cache.RefreshQueue.EndBatch(batch, fetchedCount);
        }
    }
}
