using Diststore.Cluster.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Caching;

/// <summary>Reads from the local cache, and their freshness.</summary>
public sealed class LocalCacheTests
{
    private static readonly Guid Timeline = Guid.NewGuid();
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly TestTime _time = new();
    private readonly LocalCache _cache;

    public LocalCacheTests()
    {
        _cache = new LocalCache(1 << 20, TimeSpan.FromMinutes(5), _time);
        Follow(null, Point(10), requiresReset: true);
        Assert.True(_cache.TryAdd(Value("key", 7), Timeline, Point(10), timeToLive: null));
    }

    [Fact]
    public void A_cached_entry_is_served_with_its_age_and_position()
    {
        _time.Advance(Second / 2);
        LookupResult found = _cache.Find("key");
        Assert.Equal((Point(7), Second / 2, Point(10)), (found.Entry!.Version, found.Age, found.CompleteThrough));
        Assert.True(found.Satisfies(default, Second));
        Assert.False(found.Satisfies(default, Second / 4));
        Assert.False(found.Satisfies(new ReadOptions { MinSequence = 11 }, Second));
        Assert.False(_cache.Find("other").Satisfies(default, TimeSpan.MaxValue));
    }

    [Fact]
    public void Cached_entries_are_not_fresher_than_the_upstream()
    {
        _time.Advance(Second);
        _cache.Advance(
            _cache.CurrentState,
            new InvalidationPage(Timeline, [], Point(10), IsComplete: true, RequiresReset: false, TimeSpan.Zero),
            FreshnessTimestamp.Now(_time).Minus(Second / 4, _time)
        );
        Assert.Equal(Second / 4, _cache.Find("key").Age);

        // An older response changes nothing.
        _cache.Advance(
            _cache.CurrentState,
            new InvalidationPage(Timeline, [], Point(10), IsComplete: true, RequiresReset: false, TimeSpan.Zero),
            FreshnessTimestamp.Now(_time).Minus(Second, _time)
        );
        Assert.Equal(Second / 4, _cache.Find("key").Age);
    }

    [Fact]
    public void Changed_cached_entries_are_removed_and_the_others_are_as_fresh_as_the_request()
    {
        Assert.True(_cache.TryAdd(Value("other", 8), Timeline, Point(10), timeToLive: null));
        _time.Advance(Second);
        Follow(Point(10), Point(12), requiresReset: false, new ChangedKey("key", Point(12)));
        Assert.Null(_cache.Find("key").Entry);
        Assert.Equal(
            (Point(8), TimeSpan.Zero, Point(12)),
            (_cache.Find("other").Entry!.Version, _cache.Find("other").Age, _cache.CurrentState.CompleteThrough)
        );
        Assert.False(_cache.TryAdd(Value("key", 7), Timeline, Point(11), timeToLive: null)); // it arrives late
    }

    [Fact]
    public void An_incomplete_page_makes_nothing_fresher()
    {
        _time.Advance(Second);
        _cache.Advance(
            _cache.CurrentState,
            new InvalidationPage(Timeline, [], Point(11), IsComplete: false, RequiresReset: false, TimeSpan.Zero),
            FreshnessTimestamp.Now(_time)
        );
        Assert.Equal((Second, Point(11)), (_cache.Find("key").Age, _cache.CurrentState.CompleteThrough));
    }

    [Fact]
    public void A_response_to_a_request_from_another_position_or_timeline_is_ignored()
    {
        _time.Advance(Second);
        Follow(Point(9), Point(20), requiresReset: false);
        Follow(null, Point(20), requiresReset: true);
        _cache.Advance(
            _cache.CurrentState with
            {
                Timeline = Guid.NewGuid(),
            },
            new InvalidationPage(Timeline, [], Point(20), IsComplete: true, RequiresReset: false, TimeSpan.Zero),
            FreshnessTimestamp.Now(_time)
        );
        Assert.Equal((Second, Point(10)), (_cache.Find("key").Age, _cache.CurrentState.CompleteThrough));
        Assert.NotNull(_cache.Find("key").Entry);
    }

    [Theory]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public void A_reset_and_another_timeline_remove_all_cached_entries(bool requiresReset, bool another)
    {
        Guid timeline = another ? Guid.NewGuid() : Timeline;
        _cache.Advance(
            _cache.CurrentState,
            new InvalidationPage(timeline, [], Point(50), IsComplete: true, requiresReset, TimeSpan.Zero),
            FreshnessTimestamp.Now(_time)
        );
        Assert.Null(_cache.Find("key").Entry);
        Assert.False(_cache.TryAdd(Value("key", 7), Timeline, Point(49), timeToLive: null));
        Assert.True(_cache.TryAdd(Value("key", 7), timeline, Point(50), timeToLive: null));
    }

    [Fact]
    public void An_invalidation_removes_and_rejects_older_entries_and_changes_no_freshness()
    {
        _time.Advance(Second);
        _cache.OnChanged(new ChangedKey("key", Point(15)));
        Assert.Null(_cache.Find("key").Entry);
        Assert.Equal((Second, Point(10)), (_cache.Find("key").Age, _cache.CurrentState.CompleteThrough));
        Assert.False(_cache.TryAdd(Value("key", 7), Timeline, Point(12), timeToLive: null));
        Assert.True(_cache.IsSuperseded(Value("key", 14)));
        Assert.True(_cache.TryAdd(Value("key", 15), Timeline, Point(15), timeToLive: null));
    }

    [Fact]
    public void After_a_reset_nothing_is_served_or_kept_until_the_next_response()
    {
        _cache.Clear();
        Assert.Equal(
            (null, TimeSpan.MaxValue, null),
            (_cache.Find("key").Entry, _cache.Find("key").Age, _cache.CurrentState.CompleteThrough)
        );
        Assert.False(_cache.TryAdd(Value("key", 7), Timeline, Point(10), timeToLive: null));
        Follow(null, Point(10), requiresReset: true);
        Assert.True(_cache.TryAdd(Value("key", 7), Timeline, Point(10), timeToLive: null));
    }

    /// <summary>A look-up reads the clock in the middle. The test uses that to act like another thread.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_concurrent_change_does_not_make_the_value_of_a_read_look_fresher(bool forgets)
    {
        _time.Advance(Second / 4);
        _time.OnceRead = forgets
            ? _cache.Clear
            : () => Follow(Point(10), Point(12), requiresReset: false, new ChangedKey("key", Point(12)));

        LookupResult found = _cache.Find("key");

        Assert.Equal((Point(7), Second / 4, Point(10)), (found.Entry!.Version, found.Age, found.CompleteThrough));
        Assert.Null(_cache.Find("key").Entry);
        Assert.Equal(forgets ? null : Point(12), _cache.CurrentState.CompleteThrough);
    }

    [Fact]
    public void A_look_up_allocates_nothing()
    {
        string key = new(['k', 'e', 'y']);
        Assert.NotNull(_cache.Find(key).Entry);
        int found = 0;
        long before = GC.GetAllocatedBytesForCurrentThread();
        for (int i = 0; i < 1000; i++)
        {
            found += _cache.Find(key).Entry is null ? 0 : 1;
        }

        Assert.Equal(0, GC.GetAllocatedBytesForCurrentThread() - before);
        Assert.Equal(1000, found);
    }

    [Fact]
    public async Task Concurrent_callers_with_one_key_share_a_call_and_failures_are_not_remembered()
    {
        var calls = new SingleFlight<string, int>();
        var answer = new TaskCompletionSource<int>();
        int asked = 0;
        Task<int> first = calls.JoinAsync("a", AskAsync, out bool firstJoined);
        Task<int> second = calls.JoinAsync("a", AskAsync, out bool secondJoined);
        Task<int> other = calls.JoinAsync("b", static () => Task.FromResult(2), out bool otherJoined);
        Assert.False(firstJoined);
        Assert.True(secondJoined);
        Assert.False(otherJoined);
        Assert.Equal(2, await other);

        answer.SetException(new InvalidOperationException("lost"));
        await Assert.ThrowsAsync<InvalidOperationException>(() => first);
        await Assert.ThrowsAsync<InvalidOperationException>(() => second);
        Assert.Equal(1, asked);
        answer = new TaskCompletionSource<int>();
        answer.SetResult(7);
        Assert.Equal(7, await calls.JoinAsync("a", AskAsync, out bool joined));
        Assert.False(joined);

        Task<int> AskAsync()
        {
            asked++;
            return answer.Task;
        }
    }

    private static LogPosition Point(long sequence) => new(3, sequence);

    private static Entry Value(string key, long sequence) => new(key, [1], null, Point(sequence));

    private void Follow(LogPosition? since, LogPosition through, bool requiresReset, params ChangedKey[] changes) =>
        _cache.Advance(
            _cache.CurrentState with
            {
                CompleteThrough = since,
            },
            new InvalidationPage(Timeline, [.. changes], through, IsComplete: true, requiresReset, TimeSpan.Zero),
            FreshnessTimestamp.Now(_time)
        );
}
