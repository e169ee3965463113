using Diststore.Cluster.Caching;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Caching;

/// <summary>Concurrent reads share the fetch of each key, and still get values that are fresh enough.</summary>
public sealed class SharedFetchesTests
{
    private static readonly Guid Timeline = Guid.NewGuid();
    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1);

    private readonly TestTime _time = new();
    private readonly LocalCache _cache;
    private readonly SharedFetches _shared;
    private readonly List<(string[] Keys, TaskCompletionSource<ReadResult[]> Reply)> _calls = [];

    public SharedFetchesTests()
    {
        _cache = new LocalCache(1 << 20, TimeSpan.FromMinutes(5), _time);
        var page = new InvalidationPage(Timeline, [], Point(10), IsComplete: true, RequiresReset: true, TimeSpan.Zero);
        _cache.Advance(_cache.CurrentState, page, FreshnessTimestamp.Now(_time));
        _shared = new SharedFetches(_cache, "here", Bound);
    }

    private IEnumerable<string> Calls => _calls.Select(static call => string.Join(' ', call.Keys));

    [Fact]
    public void A_read_fetches_in_one_call_only_the_keys_that_no_other_read_fetches()
    {
        Read("a hot a");
        Task<ReadResult[]> second = Read("b hot c");
        Read("d e");

        Reply(call: 0, sequence: 7);
        Reply(call: 2, sequence: 7);

        Assert.Equal(["a hot", "d e", "b c"], Calls);
        Assert.Equal(["b", "hot", "c"], ResultsOf(second).Select(static result => result.Entry!.Key));
    }

    [Fact]
    public void A_read_waits_for_a_refresh_of_its_key()
    {
        _cache.RefreshQueue.Add(Found("hot", 6).Entry!, credit: 1);
        RefreshQueue.Batch batch = _cache.RefreshQueue.BeginBatch()!;
        Task<ReadResult[]> read = Read("hot");

        _cache.TryAdd("hot", Found("hot", 7), options: default);
        _cache.RefreshQueue.EndBatch(batch, fetchedCount: 1);

        Assert.Equal(Point(7), ResultsOf(read)[0].Entry!.Version);
        Assert.Empty(Calls);
    }

    [Theory]
    [InlineData("the key has changed")]
    [InlineData("the bound has passed")]
    [InlineData("the cache lacks the sequence")]
    public void A_crowd_shares_a_later_fetch_if(string reason)
    {
        var options = new ReadOptions(MinSequence: reason == "the cache lacks the sequence" ? 11 : 0);
        Read("hot", options);
        _cache.OnChanged(new ChangedKey(reason == "the key has changed" ? "hot" : "other", Point(12)));
        _time.Advance(reason == "the bound has passed" ? 2 * Bound : TimeSpan.Zero);
        Task<ReadResult[]>[] crowd = [.. Enumerable.Range(0, 100).Select(_ => Read("hot", options))];

        Reply(call: 0, sequence: 11);
        _cache.OnChanged(new ChangedKey("hot", Point(13)));
        Reply(call: 1, sequence: 12);

        Assert.All(crowd, static read => Assert.Equal(Point(12), ResultsOf(read)[0].Entry!.Version));
        Assert.Equal(["hot", "hot"], Calls);
    }

    [Fact]
    public void Sessions_share_a_fetch_that_has_reached_their_sequence()
    {
        Task<ReadResult[]>[] sessions =
        [
            .. Enumerable.Range(1, 12).Select(number => Read("hot", new(MinSequence: number))),
        ];
        Task<ReadResult[]> ahead = Read("hot", new ReadOptions(MinSequence: 13));
        _cache.OnChanged(new ChangedKey("hot", Point(13))); // so that no reply is cached

        Reply(call: 0, sequence: 7);
        Reply(call: 1, sequence: 7);

        Assert.All(sessions, static read => Assert.Single(ResultsOf(read)));
        Assert.False(ahead.IsCompleted);
        Assert.Equal(3, _calls.Count);
    }

    [Fact]
    public void Strong_reads_and_reads_with_other_options_wait_for_no_fetch()
    {
        Read("hot", new ReadOptions(MinSequence: long.MaxValue));
        Read("hot");
        Read("hot", new ReadOptions(IsStrong: true));
        Read("hot", new ReadOptions(IsStrong: true));

        Assert.Equal(4, _calls.Count);
    }

    [Fact]
    public void A_read_fetches_its_key_itself_if_the_shared_replies_have_no_room_for_it()
    {
        Read("a b c");
        Task<ReadResult[]> second = Read("b c");
        Task<ReadResult[]> third = Read("c");

        Reply(call: 0, sequence: 7, count: 1);
        Reply(call: 1, sequence: 7, count: 1);
        Reply(call: 2, sequence: 7);

        Assert.Equal(["a b c", "b c", "c"], Calls);
        Assert.Equal("b", Assert.Single(ResultsOf(second)).Entry!.Key);
        Assert.Equal("c", Assert.Single(ResultsOf(third)).Entry!.Key);
    }

    [Fact]
    public void A_read_does_not_wait_for_a_second_timeout_in_an_outage()
    {
        Read("hot");
        Task<ReadResult[]> second = Read("hot");

        _calls[0].Reply.SetResult([new ReadResult(ReadOutcome.Unavailable, null, "n")]);

        Assert.Equal(ReadOutcome.Unavailable, ResultsOf(second)[0].Outcome);
    }

    [Fact]
    public void An_exception_reaches_only_the_read_that_has_fetched()
    {
        Task<ReadResult[]> first = Read("hot");
        Task<ReadResult[]> second = Read("hot");

        _calls[0].Reply.SetException(new IOException());
        Reply(call: 1, sequence: 7);

        Assert.IsType<IOException>(first.Exception?.InnerException);
        Assert.Equal(ReadOutcome.Found, ResultsOf(second)[0].Outcome);
    }

    private static LogPosition Point(long sequence) => new(3, sequence);

    private static ReadResult Found(string key, long sequence) =>
        new(ReadOutcome.Found, new Entry(key, [1], null, Point(sequence)), "n", Origin: new(Timeline, Point(12)));

    private static ReadResult[] ResultsOf(Task<ReadResult[]> read)
    {
        Assert.True(read.IsCompleted);
        return read.GetAwaiter().GetResult();
    }

    private Task<ReadResult[]> Read(string keys, ReadOptions options = default)
    {
        // Without xunit's context, the reads continue inside Reply, in their order.
        SynchronizationContext.SetSynchronizationContext(null);
        return _shared.ReadFirstAsync(keys.Split(' '), options, missing =>
        {
            _calls.Add((missing, new TaskCompletionSource<ReadResult[]>()));
            return _calls[^1].Reply.Task;
        });
    }

    private void Reply(int call, long sequence, int count = int.MaxValue)
    {
        ReadResult[] results = [.. _calls[call].Keys.Take(count).Select(key => Found(key, sequence))];
        Array.ForEach(results, result => _cache.TryAdd(result.Entry!.Key, result, options: default));
        _calls[call].Reply.SetResult(results);
    }
}
