using Diststore.Cluster.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Caching;

/// <summary>The keys that a local cache queues for a refresh, and the limits of that queue.</summary>
public sealed class RefreshQueueTests
{
    private static readonly Guid Timeline = Guid.NewGuid();
    private static readonly TimeSpan Lifetime = TimeSpan.FromMinutes(5);

    private readonly TestTime _time = new();
    private readonly LocalCache _cache;
    private long _sequence = 1;

    public RefreshQueueTests()
    {
        _cache = new LocalCache(16 << 20, Lifetime, _time);
        var page = new InvalidationPage(Timeline, [], Now, IsComplete: true, RequiresReset: true, TimeSpan.Zero);
        _cache.Advance(_cache.CurrentState, page, FreshnessTimestamp.Now(_time));
    }

    private RefreshQueue Queue => _cache.RefreshQueue;

    private LogPosition Now => new(1, _sequence);

    [Fact]
    public void Only_a_hit_of_an_own_client_makes_a_key_hot()
    {
        Array.ForEach(["hot", "unread", "for a peer"], key => Add(key));
        _cache.Find("hot");
        _cache.Find("for a peer", isForPeer: true);

        Change("hot", "unread", "for a peer");

        Assert.Null(_cache.Find("hot").Entry);
        Assert.Equal(["hot"], Queue.BeginBatch()!.Keys);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_hit_pays_for_four_refreshes_also_if_the_cache_refuses_their_results(bool isLate)
    {
        AddHot("key");
        Change("key");

        for (int i = 0; i < 10 && Queue.BeginBatch() is { } batch; i++)
        {
            var fetched = new Entry("key", [1], null, Now);
            if (isLate)
            {
                Change("key");
            }

            Assert.Equal(!isLate, _cache.TryAdd(fetched, Timeline, fetched.Version, timeToLive: null));
            Queue.EndBatch(batch, fetchedCount: 1);
            Change("key");
        }

        Assert.Equal(4, Queue.Refreshes);
        Assert.Equal(0, Queue.Count);
    }

    [Fact]
    public void A_key_whose_fetch_fails_becomes_cold_and_releases_its_readers()
    {
        AddHot("key");
        Change("key");
        Assert.True(Queue.JoinAsync("key").IsCompleted);
        RefreshQueue.Batch batch = Queue.BeginBatch()!;
        Task whileFetching = Queue.JoinAsync("key");
        Assert.False(whileFetching.IsCompleted);

        Queue.EndBatch(batch, fetchedCount: 0);

        Assert.True(whileFetching.IsCompletedSuccessfully);
        Assert.False(Queue.Contains("key"));
    }

    [Fact]
    public void A_key_that_a_reader_has_fetched_leaves_the_queue_and_stays_hot()
    {
        AddHot("key");
        Change("key");

        Add("key");
        Assert.Null(Queue.BeginBatch());

        Change("key");
        Assert.Equal(["key"], Queue.BeginBatch()!.Keys);
    }

    [Fact]
    public void Keys_beyond_the_limit_are_only_dropped()
    {
        string[] keys = Keys(RefreshQueue.MaxKeys + 1);
        Array.ForEach(keys, key => AddHot(key));

        Change(keys);

        Assert.Equal(0, _cache.Count);
        Assert.Equal(keys[..^1].Chunk(BatchLimits.MaxRequests), TakeBatches());
    }

    [Fact]
    public void A_batch_is_limited_in_bytes_and_a_larger_value_is_only_dropped()
    {
        AddHot("large", RefreshQueue.MaxBatchBytes);
        Array.ForEach(["a", "b", "c"], key => AddHot(key, RefreshQueue.MaxBatchBytes / 3));

        Change("large", "a", "b", "c");

        Assert.Equal(
            [
                ["a", "b"],
                ["c"],
            ],
            TakeBatches()
        );
    }

    [Fact]
    public void Hot_copies_are_queued_before_they_expire_and_leave_room_for_changed_keys()
    {
        string[] keys = Keys(RefreshQueue.MaxKeys);
        Add("unread");
        Array.ForEach(keys, key => AddHot(key));
        _time.Advance(0.8 * Lifetime);
        Assert.False(_cache.QueueExpiringCopies());
        Assert.Equal(0, Queue.Count);

        _time.Advance(0.15 * Lifetime);

        Assert.True(_cache.QueueExpiringCopies());
        Assert.Equal(keys[..(keys.Length / 2)], TakeBatches().SelectMany(static batch => batch));
        Assert.False(_cache.QueueExpiringCopies());
        Assert.Equal(keys[(keys.Length / 2)..], TakeBatches().SelectMany(static batch => batch));
        Assert.Equal(keys.Length + 1, _cache.Count);
    }

    [Fact]
    public void The_search_for_expiring_copies_continues_after_its_last_copy_was_dropped()
    {
        Add("first");
        _time.Advance(0.5 * Lifetime);
        AddHot("second");
        _time.Advance(0.45 * Lifetime);
        _cache.QueueExpiringCopies();

        Change("first");
        _time.Advance(0.5 * Lifetime);
        _cache.QueueExpiringCopies();

        Assert.Equal(
            [
                ["second"],
            ],
            TakeBatches()
        );
    }

    private static string[] Keys(int count) => [.. Enumerable.Range(0, count).Select(static i => $"key-{i}")];

    private void Add(string key, int bytes = 1) =>
        Assert.True(_cache.TryAdd(new Entry(key, new byte[bytes], null, Now), Timeline, Now, timeToLive: null));

    private void AddHot(string key, int bytes = 1)
    {
        Add(key, bytes);
        Assert.NotNull(_cache.Find(key).Entry);
    }

    private void Change(params string[] keys)
    {
        _sequence++;
        Array.ForEach(keys, key => _cache.OnChanged(new ChangedKey(key, Now)));
    }

    private List<string[]> TakeBatches()
    {
        List<string[]> batches = [];
        while (Queue.BeginBatch() is { } batch)
        {
            batches.Add([.. batch.Keys]);
            Queue.EndBatch(batch, fetchedCount: 0);
        }

        return batches;
    }
}
