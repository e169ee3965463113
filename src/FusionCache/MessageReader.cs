using System.Globalization;
using Diststore.Client;
using Microsoft.Extensions.Logging;
using ZiggyCreatures.Caching.Fusion;
using ZiggyCreatures.Caching.Fusion.Backplane;

namespace Diststore.FusionCache;

/// <summary>Passes the messages of other caches to a cache. If some are lost, its entries in memory expire.</summary>
internal sealed partial class MessageReader : IAsyncDisposable
{
    // A message can cause a read of the distributed cache.
    private const int MaxConcurrentMessages = 16;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(1);

    private readonly DiststoreClient _client;
    private readonly IFusionCache _cache;
    private readonly BackplaneSubscriptionOptions _options;
    private readonly string _prefix;
    private readonly string _ownPrefix;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly CancellationTokenSource _stop = new();
    private readonly TaskCompletionSource _connected = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Task _reading;

    public MessageReader(
        DiststoreClient client, IFusionCache cache, BackplaneSubscriptionOptions options, string prefix, string ownPrefix, TimeProvider time, ILogger logger)
    {
        (_client, _cache, _options, _prefix, _ownPrefix, _time, _logger) = (client, cache, options, prefix, ownPrefix, time, logger);
        _reading = ReadAsync();
    }

    /// <summary>Completes when the cache receives messages for the first time.</summary>
    public Task Connected => _connected.Task;

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync().ConfigureAwait(false);
        await _reading.ConfigureAwait(false);
        _stop.Dispose();
    }

    private async Task ReadAsync()
    {
        for (bool isFirst = true; !_stop.IsCancellationRequested; isFirst = false)
        {
            try
            {
                string position = await _client.GetPositionAsync(_stop.Token).ConfigureAwait(false);
                if (!isFirst)
                {
                    // The entries in memory can be older than changes before this position.
                    await ExpireAllAsync().ConfigureAwait(false);
                }

                await _options.ConnectHandlerAsync!(new BackplaneConnectionInfo(!isFirst)).ConfigureAwait(false);
                _connected.TrySetResult();
                await ReadFromAsync(position).ConfigureAwait(false);
            }
            catch (Exception) when (_stop.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e)
            {
                LogFailure(_cache.CacheName, RetryDelay, e);
                await Task.Delay(RetryDelay, _time, _stop.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    private async Task ReadFromAsync(string position)
    {
        var gaps = new MessageGaps(_time);
        // Positions show that the watch is alive.
        var watch = new WatchOptions { Prefix = _prefix, Since = position, ReportPositions = true };
        await foreach (Change change in _client.WatchAsync(watch, _stop.Token).ConfigureAwait(false))
        {
            bool isLost = gaps.IsAfterSilence();
            MessageBatch? batch = null;
            if (change.Kind != ChangeKind.Position && !change.Key.StartsWith(_ownPrefix, StringComparison.Ordinal))
            {
                int slash = change.Key.LastIndexOf('/');
                string writer = change.Key[..slash];
                if (change.Entry is { } entry)
                {
                    batch = MessageBatch.Of(entry.Value);
                    isLost |= gaps.IsAfterGap(writer, batch.Number);
                }
                else
                {
                    gaps.Expired(writer, long.Parse(change.Key.AsSpan(slash + 1), CultureInfo.InvariantCulture));
                }
            }

            if (isLost)
            {
                await ExpireAllAsync().ConfigureAwait(false);
            }

            await Parallel.ForEachAsync(
                batch?.Parse() ?? [],
                new ParallelOptions { MaxDegreeOfParallelism = MaxConcurrentMessages, CancellationToken = _stop.Token },
                (message, _) => _options.IncomingMessageHandlerAsync!(message)).ConfigureAwait(false);
        }
    }

    /// <summary>Expires the entries in this process only.</summary>
    private async Task ExpireAllAsync()
    {
        LogLost(_cache.CacheName);
        FusionCacheEntryOptions options = _cache.CreateEntryOptions(duration: TimeSpan.FromDays(10))
            .SetSkipBackplaneNotifications(true).SetSkipDistributedCacheWrite(true, true);
        try
        {
            await _cache.ClearAsync(allowFailSafe: true, options).ConfigureAwait(false);
        }
        catch (InvalidOperationException e)
        {
            // The application has disabled tagging, which this needs. The entries stay until they expire.
            LogNotExpired(_cache.CacheName, e);
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "Messages of other caches may be lost. All entries of the cache '{CacheName}' in this process expire now.")]
    private partial void LogLost(string cacheName);

    [LoggerMessage(2, LogLevel.Warning, "The cache '{CacheName}' cannot follow the messages of other caches. Trying again in {Delay}.")]
    private partial void LogFailure(string cacheName, TimeSpan delay, Exception cause);

    [LoggerMessage(3, LogLevel.Error, "The entries of the cache '{CacheName}' in this process cannot be expired. Some may be old.")]
    private partial void LogNotExpired(string cacheName, Exception cause);
}
