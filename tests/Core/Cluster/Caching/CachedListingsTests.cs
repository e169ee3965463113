using Diststore.Cluster.Caching;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Caching;

/// <summary>The pages of listings in a local cache.</summary>
public sealed class CachedListingsTests
{
    private static readonly Guid Timeline = Guid.NewGuid();
    private static readonly ListQuery Flags = new("flags/", After: null, Limit: 10);

    private readonly TestTime _time = new();
    private readonly LocalCache _cache;
    private readonly CachedListings _listings;
    private long _sequence = 10;
    private int _fetches;
    private TimeSpan? _timeToLive;
    private Func<Task> _duringFetch = static () => Task.CompletedTask;

    public CachedListingsTests()
    {
        _cache = new LocalCache(1 << 20, TimeSpan.FromMinutes(5), _time);
        _listings = new CachedListings(_cache, "here", TimeSpan.FromSeconds(1), _time, FetchAsync);
        Poll();
    }

    public static TheoryData<string, bool> Events =>
        new()
        {
            { "a poll", true },
            { "a poll of another key", false },
            { "a poll of a key behind the page", false },
            { "a datagram", true },
            { "an own write", true },
            { "a failed condition", true },
            { "a reset", true },
            { "an announced reset", true },
            { "an expiry", true },
        };

    [Theory]
    [MemberData(nameof(Events))]
    public async Task A_page_is_dropped_only_if_it_may_have_changed(string what, bool isDropped)
    {
        _timeToLive = TimeSpan.FromSeconds(0.5);
        Assert.True((await _listings.ListAsync(Flags)).Value!.IsStored);

        Happen(what);

        ForwardReason reason = (await _listings.ListAsync(Flags)).Value!.ForwardReason;
        Assert.Equal(isDropped ? ForwardReason.Miss : ForwardReason.None, reason);
    }

    [Theory]
    [MemberData(nameof(Events))]
    public async Task The_same_holds_for_a_change_during_the_fetch(string what, bool isDropped)
    {
        _timeToLive = TimeSpan.FromSeconds(0.5);
        _duringFetch = () => Task.Run(() => Happen(what));
        await _listings.ListAsync(Flags);

        Assert.Equal(isDropped, _cache.FindPage(Flags) is null);
    }

    [Fact]
    public async Task In_an_outage_only_a_read_that_accepts_the_age_gets_the_page()
    {
        await _listings.ListAsync(Flags);
        _time.Advance(TimeSpan.FromHours(1));

        Reply<ListResult> stale = await _listings.ListAsync(Flags with { Options = new(MaxStale: TimeSpan.MaxValue) });
        Reply<ListResult> fresh = await _listings.ListAsync(Flags with { Options = new(OnlyIfCached: true) });

        Assert.Equal(TimeSpan.FromHours(1), stale.Value!.Age);
        Assert.Equal(RefusalCode.NotCached, fresh.Refusal?.Code);
        Assert.Equal(1, _fetches);
    }

    [Fact]
    public async Task The_position_of_a_page_follows_the_polls()
    {
        await _listings.ListAsync(Flags);

        Poll("other");

        Assert.Equal(new LogPosition(1, 11), (await _listings.ListAsync(Flags)).Value!.Position);
    }

    [Fact]
    public async Task Concurrent_misses_share_a_fetch()
    {
        var gate = new TaskCompletionSource();
        _duringFetch = () => gate.Task;
        Task<Reply<ListResult>>[] reads = [.. Enumerable.Range(0, 50).Select(_ => _listings.ListAsync(Flags).AsTask())];

        gate.SetResult();

        Assert.All(await Task.WhenAll(reads), static reply => Assert.Single(reply.Value!.Keys));
        Assert.Equal(1, _fetches);
    }

    [Fact]
    public async Task Many_other_pages_do_not_push_out_one_that_is_read()
    {
        for (int i = 0; i < 2 * PageTable.MaxPages; i++)
        {
            _time.Advance(TimeSpan.FromTicks(1));
            await _listings.ListAsync(Flags);
            await _listings.ListAsync(Flags with { After = $"{i}" });
        }

        Assert.Equal(1 + (2 * PageTable.MaxPages), _fetches);
        Assert.Null(_cache.FindPage(Flags with { After = $"{PageTable.MaxPages}" }));
    }

    private void Happen(string what)
    {
        var next = new LogPosition(1, _sequence + 1);
        CommandRequest write = new Write("flags/b", [1]).AsRequest();
        var reset = new InvalidationPage(Timeline, [], next, IsComplete: true, RequiresReset: true, TimeSpan.Zero);
        Action happen = what switch
        {
            "a poll" => () => Poll("flags/b"),
            "a poll of another key" => () => Poll("other"),
            "a poll of a key behind the page" => () => Poll("flags/z"),
            "a datagram" => () => _cache.OnChanged(new ChangedKey("flags/b", next)),
            "an own write" => () =>
                _cache.OnWritten(
                    write,
                    new WriteResult(WriteOutcome.Created, next, "").AsResultOfRequest(),
                    TimeSpan.Zero
                ),
            "a failed condition" => () =>
                _cache.OnWritten(
                    write,
                    new WriteResult(WriteOutcome.ConditionFailed, default, "")
                    {
                        Committed = new(Timeline, next.Sequence),
                    }.AsResultOfRequest(),
                    TimeSpan.Zero
                ),
            "a reset" => () => _cache.Advance(_cache.CurrentState, reset, FreshnessTimestamp.Now(_time)),
            "an announced reset" => () => _cache.OnAnnouncing(reset),
            _ => () => _time.Advance(_timeToLive!.Value),
        };
        happen();
    }

    private void Poll(string? key = null)
    {
        var through = new LogPosition(1, key is null ? _sequence : ++_sequence);
        var page = new InvalidationPage(
            Timeline,
            key is null ? [] : [new(key, through)],
            through,
            true,
            false,
            TimeSpan.Zero
        );
        _cache.Advance(_cache.CurrentState, page, FreshnessTimestamp.Now(_time));
    }

    private async ValueTask<Reply<ListResult>> FetchAsync(ListQuery query)
    {
        _fetches++;
        var position = new LogPosition(1, _sequence);
        await _duringFetch();
        ListedKey[] keys = [new("flags/a", position, 1, Format: default)];
        return new ListResult(keys, Next: "flags/m", position, Timeline: Timeline, TimeToLive: _timeToLive);
    }
}
