using Diststore.Client;
using Diststore.FusionCache;
using Diststore.Testing;
using Microsoft.Extensions.DependencyInjection;
using ZiggyCreatures.Caching.Fusion;

namespace Diststore.Extensions.Tests;

/// <summary>Two caches without a distributed cache. After a change in one, the other calls its factory again.</summary>
public sealed class FusionCacheTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromMinutes(1);

    private readonly List<ServiceProvider> _services = [];
    private readonly Network _network = new();
    private DiststoreTestNode _node = null!;

    public async Task InitializeAsync() => _node = await DiststoreTestNode.StartAsync();

    public async Task DisposeAsync()
    {
        foreach (ServiceProvider services in _services)
        {
            await services.DisposeAsync();
        }

        await _node.DisposeAsync();
    }

    [Fact]
    public async Task After_a_change_in_one_cache_the_other_shows_it()
    {
        IFusionCache a = Create(), b = Create(), other = Create("other");
        Assert.Equal("old", await GetAsync(a, "k", "old"));
        Assert.Equal("old", await GetAsync(b, "k", "old"));
        Assert.Equal("old", await GetAsync(other, "k", "old"));

        await a.SetAsync("k", "new");
        await Eventually.TrueAsync(async () => await GetAsync(b, "k", "new") == "new");
        await b.RemoveAsync("k");
        await Eventually.TrueAsync(async () => await GetAsync(a, "k", "newer") == "newer");

        Assert.Equal("old", await GetAsync(other, "k", "new"));
    }

    [Fact]
    public async Task Tags_and_clears_reach_the_other_cache()
    {
        IFusionCache a = Create(), b = Create();
        Assert.Equal("old", await GetAsync(b, "k", "old", "tag"));
        Assert.Equal("old", await GetAsync(b, "l", "old"));

        await a.RemoveByTagAsync("tag");
        await Eventually.TrueAsync(async () => await GetAsync(b, "k", "new", "tag") == "new");
        Assert.Equal("old", await GetAsync(b, "l", "new"));

        await a.ClearAsync();
        await Eventually.TrueAsync(async () => await GetAsync(b, "l", "new") == "new");
    }

    [Fact]
    public async Task A_reconnect_loses_no_message_and_expires_nothing_else()
    {
        IFusionCache a = Create(), b = Create(network: _network);
        Assert.Equal("old", await GetAsync(b, "k", "old"));
        Assert.Equal("old", await GetAsync(b, "l", "old"));

        _network.IsDown = true;
        await a.SetAsync("k", "new");
        Assert.Equal("old", await GetAsync(b, "k", "new"));
        _network.IsDown = false;

        await Eventually.TrueAsync(async () => await GetAsync(b, "k", "new") == "new");
        Assert.Equal("old", await GetAsync(b, "l", "new"));
    }

    [Fact]
    public async Task After_a_lost_message_all_entries_expire()
    {
        IFusionCache a = Create();
        Assert.Equal("old", await GetAsync(a, "k", "old"));
        using DiststoreClient client = _node.CreateClient();
        await Create().SetAsync("x", "y");
        string own = "";
        await foreach (EntryInfo info in client.ListAsync("fusioncache/messages/"))
        {
            own = info.Key;
        }

        string writer = string.Join('/', own.Split('/')[..^2]) + "/other/";
        await client.PutAsync(writer + "1", new MessageBatch(1, []).ToBytes());
        await client.PutAsync(writer + "2", new MessageBatch(2, []).ToBytes());
        await client.PutAsync(writer + "4", new MessageBatch(4, []).ToBytes());

        await Eventually.TrueAsync(async () => await GetAsync(a, "k", "new") == "new");
    }

    [Fact]
    public void Gaps_and_long_silences_are_noticed()
    {
        var gaps = new MessageGaps(TimeProvider.System);

        Assert.Equal([false, false, true, false], new long[] { 7, 8, 10, 11 }.Select(number => gaps.IsAfterGap("a", number)));
        Assert.False(gaps.IsAfterGap("b", 3));
        gaps.Expired("a", 10); // an older batch
        Assert.True(gaps.IsAfterGap("a", 13));
        gaps.Expired("a", 13);
        Assert.False(gaps.IsAfterGap("a", 20));
        Assert.False(gaps.IsAfterSilence());
    }

    [Theory]
    [InlineData(1, 10_000)]
    [InlineData(512 * 1024, 20)] // two fill a batch
    public async Task A_limited_number_of_messages_waits_for_a_cluster_that_does_not_respond(int bytes, int expected)
    {
        byte[] message = new byte[bytes];
        using var client = new DiststoreClient(new DiststoreClientOptions { CreateHandler = static () => new Silence() }.AddAddresses("http://a:1"));
        var writer = new MessageWriter(client, "messages/");
        var waiting = new List<Task>();

        Assert.Throws<InvalidOperationException>(() =>
        {
            while (waiting.Count < 20_000)
            {
                waiting.Add(writer.WriteAsync(message));
            }
        });

        Assert.InRange(waiting.Count, expected, expected * 12 / 10);
        await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => waiting[0].WaitAsync(Deadline));
    }

    [Fact]
    public async Task Without_the_cluster_the_cache_works()
    {
        _network.IsDown = true;
        IFusionCache cache = Create(network: _network);

        Assert.Equal("value", await GetAsync(cache, "k", "value"));
        await cache.SetAsync("k", "new");
        Assert.Equal("new", await GetAsync(cache, "k", "newer"));
    }

    [Fact]
    public async Task After_a_failure_factories_do_not_wait_for_locks_for_a_while()
    {
        var clock = new TestTime { HasSystemTimers = true };
        using var client = new DiststoreClient(new DiststoreClientOptions { CreateHandler = _network.Connect }.AddAddresses(_node.Address.ToString()));
        var locker = new DiststoreLocker(client, "locks/", clock);
        async Task<object?> LockAsync() => await locker.AcquireLockAsync("cache", "1", "1", "k", "k", TimeSpan.FromSeconds(1), null, default);
        _network.IsDown = true;

        await Assert.ThrowsAsync<TimeoutException>(LockAsync);
        int requests = _network.Requests.Count;
        Assert.Null(await LockAsync());
        Assert.Equal(requests, _network.Requests.Count);
        clock.Advance(TimeSpan.FromSeconds(5));
        await Assert.ThrowsAsync<TimeoutException>(LockAsync);
    }

    [Fact]
    public async Task A_caller_does_not_wait_long_for_the_release_of_a_lock()
    {
        var time = new TestTime();
        using var client = new DiststoreClient(new DiststoreClientOptions { CreateHandler = _network.Connect }.AddAddresses(_node.Address.ToString()));
        var locker = new DiststoreLocker(client, "locks/", time);
        object? held = await LockAsync();
        var answer = new TaskCompletionSource<HttpResponseMessage?>();
        _network.BeforeSending = _ => answer.Task;

        Task released = locker.ReleaseLockAsync("cache", "1", "1", "k", "k", held, null, default).AsTask();
        await time.FireAsync(TimeSpan.FromSeconds(1));
        await released.WaitAsync(Deadline);

        answer.SetResult(null);
        await using var next = Assert.IsType<DiststoreLease>(await LockAsync()); // the release went on

        Task<object?> LockAsync() => locker.AcquireLockAsync("cache", "1", "1", "k", "k", Timeout.InfiniteTimeSpan, null, default).AsTask();
    }

    [Fact]
    public async Task A_token_can_be_canceled_after_the_call()
    {
        IFusionCache cache = Create();
        using var stopping = new CancellationTokenSource();
        Assert.Equal("value", await cache.GetOrSetAsync<string>("k", static (_, _) => Task.FromResult("value"), token: stopping.Token));

        stopping.Cancel(); // throws if a callback fails
    }

    [Fact]
    public async Task One_factory_at_a_time_runs_for_a_key()
    {
        IFusionCache[] caches = [.. Enumerable.Range(0, 5).Select(_ => Create())];
        int running = 0, calls = 0;

        await Task.WhenAll(caches.Select(cache => cache.GetOrSetAsync<string>("k", async (_, _) =>
        {
            Assert.Equal(1, Interlocked.Increment(ref running));
            Interlocked.Increment(ref calls);
            await Task.Yield();
            Interlocked.Decrement(ref running);
            return "value";
        }).AsTask()));

        Assert.Equal(caches.Length, calls); // there is no distributed cache
    }

    [Fact]
    public async Task Waiting_for_a_lock_ends_if_the_cluster_goes_away()
    {
        var time = new TestTime();
        var options = new DiststoreClientOptions { CreateHandler = _network.Connect };
        options.Addresses.Add(_node.Address);
        using DiststoreClient client = new(options), other = _node.CreateClient();
        object? held = await LockAsync(new DiststoreLocker(other, "locks/", TimeProvider.System));
        Assert.NotNull(held);

        Task<object?> waiting = LockAsync(new DiststoreLocker(client, "locks/", time));
        await Eventually.TrueAsync(() => Task.FromResult(_network.Requests.Contains("GET /v1/changes")));
        _network.IsDown = true;
        await time.FireAsync(TimeSpan.FromSeconds(30));
        await time.FireAsync(TimeSpan.FromSeconds(1));
        await Assert.ThrowsAsync<TimeoutException>(() => waiting.WaitAsync(Deadline));

        await ((DiststoreLease)held).DisposeAsync();

        static Task<object?> LockAsync(DiststoreLocker locker) =>
            locker.AcquireLockAsync("cache", "1", "2", "k", "lock", Timeout.InfiniteTimeSpan, null, default).AsTask();
    }

    private static async Task<string> GetAsync(IFusionCache cache, string key, string current, params string[] tags) =>
        await cache.GetOrSetAsync<string>(key, (_, _) => Task.FromResult(current), tags: tags);

    private IFusionCache Create(string name = "cache", Network? network = null)
    {
        var services = new ServiceCollection();
        services.AddDiststoreClient(options =>
        {
            options.Addresses.Add(_node.Address);
            options.CreateHandler = (network ?? new Network()).Connect;
        });
        services.AddFusionCache(name).WithOptions(static options => options.WaitForInitialBackplaneSubscribe = true)
            .WithDiststoreBackplane().WithDiststoreDistributedLocker();
        ServiceProvider provider = services.BuildServiceProvider();
        _services.Add(provider);
        return provider.GetRequiredService<IFusionCacheProvider>().GetCache(name);
    }

    private sealed class Silence : HttpMessageHandler
    {
        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            await request.Content!.CopyToAsync(Stream.Null, cancellationToken);
            await new TaskCompletionSource().Task.WaitAsync(cancellationToken);
            throw new InvalidOperationException("unreachable");
        }
    }
}
