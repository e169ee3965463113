using Diststore.Cluster.Caching;
using Diststore.Cluster.Gateways;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Gateways;

/// <summary>Reads of single keys at a gateway with a local cache.</summary>
public sealed class CachedReadsTests : IDisposable
{
    private static readonly Guid Timeline = Guid.NewGuid();
    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1);

    private readonly TestTime _time = new();
    private readonly LocalCache _cache;
    private readonly CachedReads _reads;
    private readonly Queue<Func<ReadResult>> _answers = new();
    private readonly List<ReadOptions> _requests = [];
    private readonly SemaphoreSlim _fetching = new(0);
    private TaskCompletionSource _gate = new();

    public CachedReadsTests()
    {
        _cache = new LocalCache(1 << 20, TimeSpan.FromMinutes(5), _time);
        _cache.Advance(
            _cache.CurrentState,
            new InvalidationPage(Timeline, [], Point(10), IsComplete: true, RequiresReset: true, TimeSpan.Zero),
            FreshnessTimestamp.Now(_time)
        );
        _reads = new CachedReads(_cache, "gateway", Bound, _time, FetchAsync, static (_, _) =>
            throw new NotSupportedException()
        );
        _gate.SetResult();
    }

    public void Dispose() => _fetching.Dispose();

    [Fact]
    public async Task A_miss_is_fetched_once_and_then_served_from_the_cache()
    {
        _answers.Enqueue(() => Found(7));
        ReadResult first = await _reads.GetAsync("key", default);
        Assert.Equal("a", first.Node);
        _time.Advance(Bound / 2);
        ReadResult second = await _reads.GetAsync("key", default);
        Assert.Equal(("gateway", Bound / 2, ForwardReason.None), (second.Node, second.Age, second.ForwardReason));
        Assert.Single(_requests);
    }

    [Fact]
    public async Task A_cached_entry_that_is_too_old_for_the_read_is_fetched_and_a_strong_read_always_is()
    {
        Assert.True(_cache.TryAdd(Value(7), Timeline, Point(10), timeToLive: null));
        _time.Advance(Bound / 2);
        foreach (
            ReadOptions options in new[]
            {
                new ReadOptions(IsStrong: true),
                new ReadOptions(MaxAge: Bound / 4),
                new ReadOptions(MinSequence: 11),
            }
        )
        {
            _answers.Enqueue(() => Found(7) with { Origin = null });
            Assert.Equal("a", (await _reads.GetAsync("key", options)).Node);
            Assert.Equal(options with { IncludesOrigin = true }, _requests[^1]);
        }

        _time.Advance(Bound);
        Assert.Equal("gateway", (await _reads.GetAsync("key", new ReadOptions(MaxStale: Bound))).Node);
        _answers.Enqueue(() => Found(7));
        Assert.Equal("a", (await _reads.GetAsync("key", default)).Node);
    }

    [Fact]
    public async Task Only_if_cached_makes_no_calls()
    {
        Assert.Equal((ReadOutcome.NotCached, "gateway"), await OutcomeAsync("key"));
        Assert.True(_cache.TryAdd(Value(7), Timeline, Point(10), timeToLive: null));
        Assert.Equal((ReadOutcome.Found, "gateway"), await OutcomeAsync("key"));
        _time.Advance(2 * Bound);
        Assert.Equal((ReadOutcome.NotCached, "gateway"), await OutcomeAsync("key"));
        Assert.Empty(_requests);

        async Task<(ReadOutcome, string)> OutcomeAsync(string key) =>
            await _reads.GetAsync(key, new ReadOptions(OnlyIfCached: true)) is var read
                ? (read.Outcome, read.Node)
                : default;
    }

    [Fact]
    public async Task An_entry_that_may_be_superseded_is_not_cached()
    {
        _answers.Enqueue(() => Found(7));
        await _reads.GetAsync("key", new ReadOptions(NoStore: true));
        _answers.Enqueue(() => Found(7) with { Origin = new Origin(Guid.NewGuid(), Point(10)) }); // another timeline
        await _reads.GetAsync("key", default);
        _answers.Enqueue(() => Found(7) with { Origin = new Origin(Timeline, Point(9)) }); // older than what is followed
        await _reads.GetAsync("key", default);
        _answers.Enqueue(() => Found(7) with { Origin = null }); // one node's alone
        await _reads.GetAsync("key", default);
        _answers.Enqueue(() => Found(7) with { RemainingTimeToLive = TimeSpan.Zero }); // its time is up
        await _reads.GetAsync("key", default);
        Assert.Equal(0, _cache.Count);
    }

    [Fact]
    public async Task The_time_to_live_of_a_cached_entry_counts_from_the_request()
    {
        _gate = new TaskCompletionSource();
        _answers.Enqueue(() => Found(7) with { RemainingTimeToLive = Bound });
        Task<ReadResult> read = _reads.GetAsync("key", default).AsTask();
        await _fetching.WaitAsync();
        _time.Advance(Bound / 2);
        _gate.SetResult();
        Assert.Equal((Bound / 2, Bound / 2), ((await read).Age, (await read).RemainingTimeToLive));
        Assert.Equal(Bound / 2, _cache.Find("key").RemainingTimeToLive);
    }

    [Fact]
    public async Task Concurrent_misses_share_a_result_unless_it_is_too_old_or_not_found()
    {
        _gate = new TaskCompletionSource();
        _answers.Enqueue(() => Found(7));
        Task<ReadResult> first = _reads.GetAsync("key", default).AsTask(),
            second = _reads.GetAsync("key", default).AsTask();
        _gate.SetResult();
        Assert.Equal(Point(7), (await first).Entry!.Version);
        Assert.Equal(Point(7), (await second).Entry!.Version);
        Assert.Single(_requests);

        _gate = new TaskCompletionSource();
        _answers.Enqueue(() => new ReadResult(ReadOutcome.NotFound, null, "a"));
        _answers.Enqueue(() => Found(11));
        first = _reads.GetAsync("other", default).AsTask();
        second = _reads.GetAsync("other", default).AsTask();
        _gate.SetResult();
        Assert.Equal(ReadOutcome.NotFound, (await first).Outcome);
        Assert.Equal(ReadOutcome.Found, (await second).Outcome);
        Assert.Equal(3, _requests.Count);
    }

    [Theory]
    [InlineData("max-age")]
    [InlineData("max-stale")]
    [InlineData("min-sequence")]
    public async Task A_crowd_shares_a_fetch_also_with(string option)
    {
        ReadOptions options = option switch
        {
            "max-age" => new ReadOptions(MaxAge: Bound / 2),
            "max-stale" => new ReadOptions(MaxStale: Bound),
            _ => new ReadOptions(MinSequence: 7),
        };
        _gate = new TaskCompletionSource();
        _answers.Enqueue(static () => Found(7));

        Task<ReadResult>[] reads = [.. Enumerable.Range(0, 100).Select(_ => _reads.GetAsync("key", options).AsTask())];
        _gate.SetResult();

        Assert.All(await Task.WhenAll(reads), static read => Assert.Equal(Point(7), read.Entry!.Version));
        Assert.Single(_requests);
    }

    [Fact]
    public async Task A_read_does_not_share_a_result_that_is_older_than_a_known_change()
    {
        Task<ReadResult>? joining = null;
        _cache.OnChanged(new ChangedKey("key", Point(12)));
        _answers.Enqueue(static () => Found(7));
        _answers.Enqueue(() =>
        {
            _cache.OnChanged(new ChangedKey("key", Point(13)));
            joining = _reads.GetAsync("key", default).AsTask();
            return Found(12);
        });
        _answers.Enqueue(static () => Found(13));

        Assert.Equal(Point(12), (await _reads.GetAsync("key", default)).Entry!.Version);
        Assert.Equal(Point(13), (await joining!).Entry!.Version);
    }

    [Fact]
    public async Task Concurrent_misses_that_find_nothing_share_the_second_call_too()
    {
        _gate = new TaskCompletionSource();
        for (int i = 0; i < 3; i++)
        {
            _answers.Enqueue(static () => new ReadResult(ReadOutcome.NotFound, null, "a"));
        }

        // One scheduler, so that all reads have joined the second call before it ends.
        ReadResult[] read = await Task
            .Factory.StartNew(
                () =>
                {
                    Task<ReadResult>[] reads =
                    [
                        .. Enumerable.Range(0, 100).Select(_ => _reads.GetAsync("key", default).AsTask()),
                    ];
                    _gate.SetResult();
                    return Task.WhenAll(reads);
                },
                CancellationToken.None,
                TaskCreationOptions.None,
                new NodeScheduler()
            )
            .Unwrap();
        Assert.All(read, static read => Assert.Equal(ReadOutcome.NotFound, read.Outcome));
        Assert.Equal(2, _requests.Count);
    }

    [Fact]
    public async Task The_node_gets_the_options_of_a_read_that_accepts_stale_values()
    {
        _answers.Enqueue(static () => Found(7));
        var options = new ReadOptions(MaxStale: TimeSpan.MaxValue);
        await _reads.GetAsync("key", options);
        Assert.Equal(options with { IncludesOrigin = true }, Assert.Single(_requests));
    }

    [Fact]
    public async Task The_result_of_a_node_with_a_wider_bound_is_fetched_again()
    {
        _answers.Enqueue(static () => Found(7) with { Age = 3 * Bound });
        _answers.Enqueue(static () => Found(8));
        Assert.Equal(Point(8), (await _reads.GetAsync("key", default)).Entry!.Version);
        Assert.Equal(
            [new ReadOptions(IncludesOrigin: true), new ReadOptions(MaxAge: Bound, IncludesOrigin: true)],
            _requests
        );
    }

    [Fact]
    public async Task A_key_that_was_deleted_from_here_does_not_reappear_from_a_node_that_lags_behind()
    {
        _cache.OnChanged(new ChangedKey("key", Point(12)));
        _answers.Enqueue(static () => Found(7));
        _answers.Enqueue(static () => new ReadResult(ReadOutcome.NotFound, null, "a"));
        Assert.Equal(ReadOutcome.NotFound, (await _reads.GetAsync("key", default)).Outcome);
        Assert.Equal(
            [new ReadOptions(IncludesOrigin: true), new ReadOptions(MaxAge: TimeSpan.Zero, IncludesOrigin: true)],
            _requests
        );
    }

    [Theory]
    [InlineData(true, 0)]
    [InlineData(true, 5)]
    [InlineData(false, 0)]
    public async Task A_key_that_was_created_from_here_is_not_absent_because_a_node_lags_behind(
        bool hasCache,
        int minSequence
    )
    {
        var reads = new CachedReads(hasCache ? _cache : null, "gateway", Bound, _time, FetchAsync, fetchMany: null!);
        _cache.OnChanged(new ChangedKey("key", Point(12)));
        _answers.Enqueue(Absent);
        _answers.Enqueue(static () => Found(12));

        Assert.Equal(
            ReadOutcome.Found,
            (await reads.GetAsync("key", new ReadOptions(MinSequence: minSequence))).Outcome
        );
        Assert.Equal(TimeSpan.Zero, _requests[^1].MaxAge);
    }

    [Fact]
    public async Task An_absence_obeys_the_minimum_sequence()
    {
        _answers.Enqueue(Absent);
        _answers.Enqueue(static () => Found(11));
        await _reads.GetAsync("key", default);

        Assert.Equal(
            Absent() with
            {
                Node = "gateway",
            },
            await _reads.GetAsync("key", new ReadOptions(MinSequence: 10))
        );
        Assert.Equal(ReadOutcome.Found, (await _reads.GetAsync("key", new ReadOptions(MinSequence: 11))).Outcome);
    }

    [Fact, Trait("Category", "long")]
    public void A_million_absences_stay_within_the_limit_and_leave_the_hot_keys_cached()
    {
        const int MaxBytes = 8 << 20;
        var cache = new LocalCache(MaxBytes, TimeSpan.FromMinutes(5), _time);
        var first = new InvalidationPage(Timeline, [], Point(10), IsComplete: true, RequiresReset: true, TimeSpan.Zero);
        cache.Advance(cache.CurrentState, first, FreshnessTimestamp.Now(_time));
        string[] hotKeys = [.. Enumerable.Range(0, 1000).Select(static i => $"hot-{i}")];
        Assert.All(hotKeys, key => Assert.True(cache.TryAdd(Value(7) with { Key = key }, Timeline, Point(10), null)));

        for (int i = 0; i < 1_000_000; i++)
        {
            Assert.True(cache.TryAdd($"absent-{i}", Absent(), options: default));
            Assert.True(cache.Bytes <= MaxBytes);
            Assert.NotNull(cache.Find(hotKeys[i % hotKeys.Length]).Entry);
        }

        Assert.Equal(hotKeys.Length, cache.Count);
        Assert.True(cache.Find("absent-999999").IsAbsent);
    }

    private static ReadResult Absent() => ReadResult.Absence("a", TimeSpan.Zero, new Origin(Timeline, Point(10)));

    private static LogPosition Point(long sequence) => new(3, sequence);

    private static Entry Value(long sequence) => new("key", [1], null, Point(sequence));

    private static ReadResult Found(long sequence) =>
        new(
            ReadOutcome.Found,
            Value(sequence),
            "a",
            ForwardReason: ForwardReason.Miss,
            Origin: new Origin(Timeline, Point(10))
        );

    private async ValueTask<ReadResult> FetchAsync(string key, ReadOptions options, Destination destination)
    {
        _requests.Add(options);
        _fetching.Release();
        await _gate.Task;
        await Task.Yield(); // a real call never ends at once
        return _answers.Dequeue()();
    }
}
