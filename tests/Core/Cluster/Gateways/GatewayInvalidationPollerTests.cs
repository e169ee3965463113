using Diststore.Cluster.Caching;
using Diststore.Cluster.Gateways;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Gateways;

/// <summary>The polls of a gateway, and the effect of the responses.</summary>
public sealed class GatewayInvalidationPollerTests : IAsyncLifetime
{
    private static readonly Guid Timeline = Guid.NewGuid(),
        Process = Guid.NewGuid();
    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1);

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly LocalCache _cache;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Queue<(
        GatewayInvalidationRequest Request,
        TimeSpan Timeout,
        TaskCompletionSource<GatewayInvalidationReply?> Reply
    )> _polls = new();
    private readonly SemaphoreSlim _arrived = new(0);
    private readonly Task _polling;

    public GatewayInvalidationPollerTests()
    {
        _cache = new LocalCache(1 << 20, TimeSpan.FromMinutes(5), _time);
        _polling = new GatewayInvalidationPoller(_cache, Bound, _time, PollAsync).RunAsync(_stopping.Token);
        _cache.Find("key"); // IdleGatewayTests has the polls for a cache without readers
    }

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        while (!_polling.IsCompleted)
        {
            if (await _arrived.WaitAsync(TimeSpan.FromMilliseconds(5)))
            {
                Take().Reply.TrySetResult(null);
            }
        }

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => _polling);
    }

    [Fact]
    public async Task The_first_poll_does_not_wait_and_the_next_waits_for_a_quarter_of_the_bound()
    {
        var first = await NextAsync();
        Assert.Equal((null, TimeSpan.Zero, Bound / 3), (first.Request.Since, first.Request.Wait, first.Request.MaxAge));
        first.Reply.SetResult(CreateReply(10, requiresReset: true));
        var second = await NextAsync();
        Assert.Equal(
            (Point(10), Bound / 4, Timeline),
            (second.Request.Since, second.Request.Wait, second.Request.Timeline)
        );
        Assert.Equal((Bound / 4) + (Bound / 3), second.Timeout);
        second.Reply.SetResult(CreateReply(10));
    }

    [Fact]
    public async Task Freshness_counts_from_the_request_less_the_age_in_the_response()
    {
        (await NextAsync()).Reply.SetResult(CreateReply(10, requiresReset: true, TimeSpan.FromHours(1)));
        var second = await NextAsync();
        Assert.True(_cache.TryAdd(Value(7), Timeline, Point(10), timeToLive: null));
        _time.Advance(Bound / 4);
        second.Reply.SetResult(CreateReply(10, age: Bound / 3));
        (await NextAsync()).Reply.SetResult(null);
        Assert.Equal((Bound / 4) + (Bound / 3), _cache.Find("key").Age);
    }

    [Fact]
    public async Task Changes_remove_cached_entries_and_invalidations_do_so_without_a_new_position()
    {
        (await NextAsync()).Reply.SetResult(CreateReply(10, requiresReset: true));
        var second = await NextAsync();
        Assert.True(_cache.TryAdd(Value(7), Timeline, Point(10), timeToLive: null));
        second.Reply.SetResult(
            CreateReply(10, changes: new ChangedKey("key", Point(11))) with
            {
                LastInvalidation = new InvalidationNumber(Process, 1),
            }
        );
        var third = await NextAsync();
        Assert.Equal(
            (null, Point(10), 1),
            (_cache.Find("key").Entry, _cache.CurrentState.CompleteThrough, third.Request.LastInvalidation.Number)
        );
        third.Reply.SetResult(
            CreateReply(12, changes: [new ChangedKey("key", Point(11)), new ChangedKey("other", Point(12))])
        );
        (await NextAsync()).Reply.SetResult(null);
        Assert.Equal(Point(12), _cache.CurrentState.CompleteThrough);
    }

    [Fact]
    public async Task After_an_incomplete_page_the_next_poll_does_not_wait()
    {
        (await NextAsync()).Reply.SetResult(CreateReply(10, requiresReset: true));
        (await NextAsync()).Reply.SetResult(
            CreateReply(11, isComplete: false, changes: new ChangedKey("a", Point(11)))
        );
        var third = await NextAsync();
        Assert.Equal((TimeSpan.Zero, Point(11)), (third.Request.Wait, third.Request.Since));
        third.Reply.SetResult(null);
    }

    [Fact]
    public async Task A_failed_poll_changes_neither_position_nor_freshness()
    {
        (await NextAsync()).Reply.SetResult(CreateReply(10, requiresReset: true));
        var second = await NextAsync();
        Assert.True(_cache.TryAdd(Value(7), Timeline, Point(10), timeToLive: null));
        _time.Advance(Bound / 2);
        second.Reply.SetResult(null);
        (await NextAsync()).Reply.SetResult(null);
        Assert.Equal(Bound / 2, _cache.Find("key").Age);
        Assert.Equal(Point(10), _cache.CurrentState.CompleteThrough);
    }

    private static LogPosition Point(long sequence) => new(3, sequence);

    private static Entry Value(long sequence) => new("key", [1], null, Point(sequence));

    private static GatewayInvalidationReply CreateReply(
        long through,
        bool requiresReset = false,
        TimeSpan age = default,
        bool isComplete = true,
        params ChangedKey[] changes
    ) =>
        new(
            new InvalidationPage(Timeline, [.. changes], Point(through), isComplete, requiresReset, age),
            new InvalidationNumber(Process, 0)
        );

    private Task<GatewayInvalidationReply?> PollAsync(GatewayInvalidationRequest request, TimeSpan timeout)
    {
        var reply = new TaskCompletionSource<GatewayInvalidationReply?>(
            TaskCreationOptions.RunContinuationsAsynchronously
        );
        lock (_polls)
        {
            _polls.Enqueue((request, timeout, reply));
        }

        _arrived.Release();
        return reply.Task;
    }

    private async Task<(
        GatewayInvalidationRequest Request,
        TimeSpan Timeout,
        TaskCompletionSource<GatewayInvalidationReply?> Reply
    )> NextAsync()
    {
        Assert.True(await _arrived.WaitAsync(TimeSpan.FromSeconds(30)), "there was no poll");
        return Take();
    }

    private (
        GatewayInvalidationRequest Request,
        TimeSpan Timeout,
        TaskCompletionSource<GatewayInvalidationReply?> Reply
    ) Take()
    {
        lock (_polls)
        {
            return _polls.Dequeue();
        }
    }
}
