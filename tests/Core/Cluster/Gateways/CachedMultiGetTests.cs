using Diststore.Cluster.Caching;
using Diststore.Cluster.Gateways;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Gateways;

/// <summary>Multi-key reads at a gateway, with and without a local cache.</summary>
public sealed class CachedMultiGetTests
{
    private static readonly Guid Timeline = Guid.NewGuid();
    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1);

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly LocalCache _cache;
    private readonly CachedReads _reads;
    private readonly List<MultiGetRequest> _requests = [];
    private Func<MultiGetRequest, ReadResult[]> _answer = static query =>
        [.. query.Keys.Select(static key => Found(key))];

    public CachedMultiGetTests()
    {
        _cache = new LocalCache(64 << 20, TimeSpan.FromMinutes(5), _time);
        _cache.Advance(
            _cache.CurrentState,
            new InvalidationPage(Timeline, [], Point(10), IsComplete: true, RequiresReset: true, TimeSpan.Zero),
            FreshnessTimestamp.Now(_time)
        );
        _reads = Create(_cache, FetchAsync);
    }

    [Fact]
    public async Task Cached_entries_are_served_and_only_the_other_keys_are_fetched_and_cached()
    {
        await _reads.ReadManyAsync(new MultiGetRequest(["a", "b"]));
        MultiGetResult some = await _reads.ReadManyAsync(new MultiGetRequest(["c", "a", "none", "b"]));
        Assert.Equal(["c", "a", null, "b"], some.Entries.Select(static entry => entry?.Key));
        Assert.Equal(["c", "none"], _requests[^1].Keys);
        Assert.Equal("n", some.Read.Node);

        _time.Advance(Bound / 2);
        MultiGetResult all = await _reads.ReadManyAsync(new MultiGetRequest(["b", "c", "a"]));
        Assert.Equal(("gateway", ForwardReason.None, Bound / 2), (all.Read.Node, all.Read.ForwardReason, all.Read.Age));
        Assert.Equal(2, _requests.Count);
    }

    [Fact]
    public async Task A_gateway_without_a_local_cache_fetches_all_keys()
    {
        CachedReads reads = Create(null, FetchAsync);
        for (int i = 0; i < 2; i++)
        {
            MultiGetResult result = await reads.ReadManyAsync(
                new MultiGetRequest(["a", "b"], new ReadOptions(OnlyIfCached: true))
            );
            Assert.Equal((2, "n"), (result.Entries.Count, result.Read.Node));
        }

        Assert.Equal([2, 2], _requests.Select(static query => query.Keys.Length));
    }

    [Fact]
    public async Task Many_keys_are_fetched_in_batches_until_the_result_is_full()
    {
        string[] keys = [.. Enumerable.Range(0, MultiGetRequest.MaxKeys).Select(static i => $"k{i}")];
        Assert.Equal((MultiGetRequest.MaxKeys, null), await CountAsync());
        Assert.Equal([256, 256, 256, 232], _requests.Select(static query => query.Keys.Length));

        // A node returns as many entries as fit into a message.
        _cache.Clear();
        _requests.Clear();
        _answer = static query => [.. query.Keys.Take(10).Select(static key => Found(key, 100_000))];
        Assert.Equal((83, 83), await CountAsync());
        Assert.Equal(9, _requests.Count);
        Assert.Equal("k80", _requests[^1].Keys[0]);

        async Task<(int, int?)> CountAsync()
        {
            MultiGetResult result = await _reads.ReadManyAsync(new MultiGetRequest(keys));
            return (result.Entries.Count, result.Next);
        }
    }

    [Fact]
    public async Task Concurrent_fetches_are_limited_and_hits_are_not()
    {
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        int asked = 0;
        CachedReads reads = Create(_cache, async query =>
        {
            Interlocked.Increment(ref asked);
            await gate.Task;
            return _answer(query);
        });
        await _reads.ReadManyAsync(new MultiGetRequest(["held"]));
        Task<MultiGetResult>[] asking =
        [
            .. Enumerable
                .Range(0, CachedReads.MaxMultiGets)
                .Select(i => reads.ReadManyAsync(new MultiGetRequest([$"{i}"])).AsTask()),
        ];
        Task<MultiGetResult> late = reads.ReadManyAsync(new MultiGetRequest(["late"])).AsTask();
        Assert.Equal(ReadOutcome.Found, (await reads.ReadManyAsync(new MultiGetRequest(["held"]))).Read.Outcome);
        Assert.Equal((ReadOutcome.Busy, CachedReads.MaxMultiGets), ((await late).Read.Outcome, asked));
        gate.SetResult();
        Assert.All(await Task.WhenAll(asking), static result => Assert.Equal(ReadOutcome.Found, result.Read.Outcome));
        Assert.Equal(ReadOutcome.Found, (await reads.ReadManyAsync(new MultiGetRequest(["late"]))).Read.Outcome);
    }

    [Fact]
    public async Task A_cached_entry_that_is_too_old_or_has_an_unknown_expiry_is_fetched_again()
    {
        await _reads.ReadManyAsync(new MultiGetRequest(["a"]));
        _time.Advance(Bound / 2);
        await _reads.ReadManyAsync(new MultiGetRequest(["a"], new ReadOptions(MaxAge: Bound / 4)));
        Assert.Equal(Bound / 4, _requests[^1].Options.MaxAge);
        Assert.Equal(2, _requests.Count);
        Assert.True(_cache.TryAdd(new Entry("posted", [1], null, Point(9)), Timeline, Point(10), Bound));
        await _reads.ReadManyAsync(new MultiGetRequest(["posted"]));
        Assert.Equal(["posted"], _requests[^1].Keys);

        // A node with a wider bound is asked again.
        _answer = query =>
            [
                .. query.Keys.Select(key =>
                    Found(key) with
                    {
                        Age = query.Options.MaxAge is null ? 2 * Bound : TimeSpan.Zero,
                    }
                ),
            ];
        MultiGetResult result = await _reads.ReadManyAsync(new MultiGetRequest(["x"]));
        Assert.Equal((TimeSpan.Zero, Bound), (result.Read.Age, _requests[^1].Options.MaxAge));

        // So is a node that lags behind the gateway.
        _cache.OnChanged(new ChangedKey("deleted", Point(12)));
        _answer = static query => [.. query.Keys.Select(key => Found(query.Options.MaxAge is null ? key : "none"))];
        Assert.Null(Assert.Single((await _reads.ReadManyAsync(new MultiGetRequest(["deleted"]))).Entries));
        Assert.Equal(TimeSpan.Zero, _requests[^1].Options.MaxAge);
    }

    [Fact]
    public async Task Only_if_cached_makes_no_calls_and_one_unknown_key_fails_the_read()
    {
        await _reads.ReadManyAsync(new MultiGetRequest(["a"]));
        _requests.Clear();
        Assert.Equal(
            ReadOutcome.Found,
            (await _reads.ReadManyAsync(new MultiGetRequest(["a"], new ReadOptions(OnlyIfCached: true)))).Read.Outcome
        );
        MultiGetResult lacking = await _reads.ReadManyAsync(
            new MultiGetRequest(["a", "b"], new ReadOptions(OnlyIfCached: true))
        );
        Assert.Equal((ReadOutcome.NotCached, "gateway"), (lacking.Read.Outcome, lacking.Read.Node));
        Assert.StartsWith("keys[1]: this gateway does not have", lacking.Read.Detail, StringComparison.Ordinal);
        Assert.Empty(_requests);

        _answer = static query => [Found(query.Keys[0]), new ReadResult(ReadOutcome.Unavailable, null, "n", "nobody")];
        MultiGetResult unknown = await _reads.ReadManyAsync(new MultiGetRequest(["a", "b", "c", "d"]));
        Assert.Equal(
            (ReadOutcome.Unavailable, "keys[2]: nobody", 0),
            (unknown.Read.Outcome, unknown.Read.Detail, unknown.Entries.Count)
        );
    }

    private static LogPosition Point(long sequence) => new(3, sequence);

    private static ReadResult Found(string key, int bytes = 1) =>
        key == "none"
            ? new ReadResult(ReadOutcome.NotFound, null, "n", ForwardReason: ForwardReason.Miss)
            : new ReadResult(
                ReadOutcome.Found,
                new Entry(key, new byte[bytes], null, Point(9), key == "posted" ? DateTimeOffset.MaxValue : null),
                "n",
                Origin: new Origin(Timeline, Point(10))
            );

    private CachedReads Create(LocalCache? cache, Func<MultiGetRequest, Task<ReadResult[]>> fetch) =>
        new(
            cache,
            "gateway",
            Bound,
            _time,
            static (_, _, _) => throw new NotSupportedException(),
            (query, _) => fetch(query)
        );

    private Task<ReadResult[]> FetchAsync(MultiGetRequest query)
    {
        _requests.Add(query);
        return Task.FromResult(_answer(query));
    }
}
