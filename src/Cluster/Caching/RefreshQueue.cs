using System.Diagnostics.Metrics;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;

namespace Diststore.Cluster.Caching;

/// <summary>
/// The keys that <see cref="CacheRefresher"/> will fetch again, or is fetching now. Each has a <em>credit</em>: the
/// number of further refreshes that its last read has paid for. Thread-safe.
/// </summary>
internal sealed class RefreshQueue
{
    /// <summary>The credit that a read gives to its key. So a key that is no longer read stops being fetched.</summary>
    public const int RefreshesPerRead = 4;

    /// <summary>The maximum number of keys. Further ones are not refreshed.</summary>
    public const int MaxKeys = 1024;

    /// <summary>Limits a batch, by the sizes of the former copies. A larger copy is not refreshed.</summary>
    public const int MaxBatchBytes = 128 << 10;

    private readonly Lock _lock = new(); // guards the fields below
    private readonly Dictionary<string, Item> _items = [];
    private readonly LinkedList<Item> _waiting = []; // the items that are in no batch, oldest first
    private TaskCompletionSource? _nextKey;
    private long _refreshes;

    /// <summary>The number of keys, including those that are being fetched.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _items.Count;
            }
        }
    }

    /// <summary>The number of keys that batches have fetched so far.</summary>
    public long Refreshes => Volatile.Read(ref _refreshes);

    /// <summary>Reports <see cref="Refreshes"/> as a metric of the process that the tag names.</summary>
    public void Observe(Meter meter, KeyValuePair<string, object?> tag) =>
        meter.CreateObservableCounter(
            "diststore.cache.refreshes",
            () => new Measurement<long>(Refreshes, tag),
            "{key}",
            "Hot keys that were fetched again before a client asked for them."
        );

    /// <summary>Queues the key of a copy, if the limits allow it.</summary>
    /// <param name="copy">The copy that has changed, or that will soon expire.</param>
    /// <param name="credit">The credit that remains after this refresh.</param>
    public void Add(Entry copy, int credit)
    {
        TaskCompletionSource? nextKey;
        lock (_lock)
        {
            if (_items.TryGetValue(copy.Key, out Item? queued))
            {
                queued.Credit = Math.Max(queued.Credit, credit);
                return;
            }

            if (_items.Count == MaxKeys || copy.SizeBytes > MaxBatchBytes)
            {
                return;
            }

            var item = new Item(copy.Key, copy.SizeBytes) { Credit = credit };
            _items.Add(item.Key, item);
            _waiting.AddLast(item.Node);
            nextKey = _nextKey;
            _nextKey = null;
        }

        nextKey?.SetResult();
    }

    /// <summary>Removes a key that has a new copy. Returns the key's credit, or 0 if the key was not queued.</summary>
    public int Remove(string key)
    {
        lock (_lock)
        {
            if (!_items.Remove(key, out Item? item))
            {
                return 0;
            }

            if (item.Batch is null)
            {
                _waiting.Remove(item.Node);
            }

            return item.Credit;
        }
    }

    public void Clear()
    {
        lock (_lock)
        {
            _items.Clear();
            _waiting.Clear();
        }
    }

    public bool Contains(string key)
    {
        lock (_lock)
        {
            return _items.ContainsKey(key);
        }
    }

    /// <summary>
    /// Records a read that has missed, and waits for the batch that is fetching its key, if any. The reader then
    /// searches the cache again, because the cache refuses a result that is outdated.
    /// </summary>
    public Task JoinAsync(string key)
    {
        lock (_lock)
        {
            if (!_items.TryGetValue(key, out Item? item))
            {
                return Task.CompletedTask;
            }

            item.Credit = RefreshesPerRead - 1;
            return item.Batch?.Ended.Task ?? Task.CompletedTask;
        }
    }

    /// <summary>
    /// Completes when a key waits, possibly inside <see cref="Add"/>, and so under the cache's lock. Only one caller
    /// can wait.
    /// </summary>
    public Task WaitForKeyAsync()
    {
        lock (_lock)
        {
            if (_waiting.Count > 0)
            {
                return Task.CompletedTask;
            }

            _nextKey = new TaskCompletionSource();
            return _nextKey.Task;
        }
    }

    /// <summary>Takes the oldest waiting keys. Returns null if no key waits.</summary>
    public Batch? BeginBatch()
    {
        lock (_lock)
        {
            if (_waiting.Count == 0)
            {
                return null;
            }

            var batch = new Batch();
            long bytes = 0;
            while (_waiting.First?.Value is { } item && batch.Keys.Count < BatchLimits.MaxRequests)
            {
                bytes += item.SizeBytes;
                if (bytes > MaxBatchBytes)
                {
                    break;
                }

                _waiting.RemoveFirst();
                item.Batch = batch;
                batch.Keys.Add(item.Key);
            }

            return batch;
        }
    }

    /// <summary>Ends a batch, and lets its readers continue.</summary>
    /// <param name="batch">The batch.</param>
    /// <param name="fetchedCount">
    /// The number of its first keys that were fetched. If the cache has refused one of these, the key has probably
    /// changed again, so it waits for another batch. The keys that were not fetched leave the queue.
    /// </param>
    public void EndBatch(Batch batch, int fetchedCount)
    {
        lock (_lock)
        {
            Volatile.Write(ref _refreshes, _refreshes + fetchedCount);
            foreach ((int index, string key) in batch.Keys.Index())
            {
                if (!_items.TryGetValue(key, out Item? item) || item.Batch != batch)
                {
                    continue; // the key got a new copy
                }

                if (index < fetchedCount && item.Credit > 0)
                {
                    item.Credit--;
                    item.Batch = null;
                    _waiting.AddLast(item.Node);
                }
                else
                {
                    _items.Remove(key);
                }
            }
        }

        batch.Ended.SetResult();
    }

    /// <summary>The keys of one fetch.</summary>
    internal sealed class Batch
    {
        public List<string> Keys { get; } = [];

        public TaskCompletionSource Ended { get; } = new();
    }

    private sealed class Item(string key, long sizeBytes)
    {
        public string Key => key;

        public long SizeBytes => sizeBytes;

        public LinkedListNode<Item> Node => field ??= new(this);

        public int Credit { get; set; }

        // The batch that is fetching the key; null while the item is in _waiting.
        public Batch? Batch { get; set; }
    }
}
