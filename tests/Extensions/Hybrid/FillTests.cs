using System.Net;
using Diststore.Client;
using Diststore.Extensions.Tests.Caching;
using Diststore.Testing;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Extensions.Tests.Hybrid;

/// <summary>One caller makes a missing value. The others wait, but not for one that died.</summary>
public sealed class FillTests : IAsyncLifetime
{
    private readonly TestTime _time = new() { HasSystemTimers = true }; // on a busy machine, callers could otherwise come too late for a call
    private readonly TaskCompletionSource _begun = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource<string> _result = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private DiststoreTestNode _node = null!;
    private CacheHost _host = null!;
    private CacheHost _otherHost = null!;
    private HybridCache _cache = null!;
    private HybridCache _other = null!;

    public async Task InitializeAsync()
    {
        _node = await DiststoreTestNode.StartAsync();
        (_host, _otherHost) = (HybridHosts.Start(_node, time: _time), HybridHosts.Start(_node));
        (_cache, _other) = (_host.Get<HybridCache>(), _otherHost.Get<HybridCache>());
    }

    public async Task DisposeAsync()
    {
        _result.TrySetResult("end");
        await _host.DisposeAsync();
        await _otherHost.DisposeAsync();
        await _node.DisposeAsync();
    }

    [Fact]
    public async Task Other_processes_wait_for_the_value()
    {
        Task<string> first = await StartAsync();
        Task<string> second = _other.GetOrCreateAsync("key", Fail).AsTask();
        await PolledAsync(_otherHost);

        _result.SetResult("value");

        Assert.Equal("value", await first);
        Assert.Equal("value", await second.WaitAsync(HybridHosts.Deadline));
    }

    [Fact]
    public async Task If_no_value_is_made_another_process_makes_it()
    {
        Task<string> first = await StartAsync();
        Task<string> second = _other.GetOrCreateAsync("key", static _ => ValueTask.FromResult("second")).AsTask();
        await PolledAsync(_otherHost);

        _result.SetException(new InvalidDataException("broken"));

        await Assert.ThrowsAsync<InvalidDataException>(() => first);
        Assert.Equal("second", await second.WaitAsync(HybridHosts.Deadline));
    }

    [Fact]
    public async Task A_process_that_died_blocks_the_others_only_for_the_maximum_wait()
    {
        _ = await StartAsync(); // never ends
        await using CacheHost impatient = HybridHosts.Start(_node, static options => options.MaxFillWait = TimeSpan.FromMilliseconds(20));

        Assert.Equal("second", await impatient.Get<HybridCache>().GetOrCreateAsync("key", static _ => ValueTask.FromResult("second")));

        // Its value is for all.
        Assert.Equal("second", await _other.GetOrCreateAsync("key", Fail));
    }

    [Fact]
    public async Task A_caller_that_leaves_during_the_claim_blocks_no_process()
    {
        using var impatient = new CancellationTokenSource();
        Task claimed = InterceptClaim(_host, _result.Task);
        Task<string> first = _cache.GetOrCreateAsync("key", WaitAsync, cancellationToken: impatient.Token).AsTask();
        await claimed;

        await impatient.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);
        _result.SetResult("the response arrives");

        Assert.Equal("second", await _other.GetOrCreateAsync("key", static _ => ValueTask.FromResult("second")).AsTask().WaitAsync(HybridHosts.Deadline));

        static async ValueTask<string> WaitAsync(CancellationToken cancellation)
        {
            await Task.Delay(Timeout.Infinite, cancellation); // polls: hangs until it is cancelled
            return "";
        }
    }

    [Fact]
    public async Task A_claim_with_an_unknown_outcome_blocks_no_process()
    {
        await using CacheHost host = HybridHosts.Start(_node, static options => options.Cluster.Timeout = TimeSpan.FromSeconds(2));
        Task claimed = InterceptClaim(host, _result.Task); // The response never arrives.

        Assert.Equal("first", await host.Get<HybridCache>().GetOrCreateAsync("key", static _ => ValueTask.FromResult("first")));

        await claimed;
        Assert.Equal("second", await _other.GetOrCreateAsync("key", static _ => ValueTask.FromResult("second")).AsTask().WaitAsync(HybridHosts.Deadline));
    }

    [Theory, InlineData(false), InlineData(true)]
    public async Task A_value_that_is_removed_while_it_is_made_is_not_kept(bool byTag)
    {
        Task<string> first = await StartAsync();
        await (byTag ? _other.RemoveByTagAsync("tag") : _other.RemoveAsync("key"));

        _result.SetResult("old");

        Assert.Equal("old", await first);
        Assert.Equal("new", await _other.GetOrCreateAsync("key", static _ => ValueTask.FromResult("new")));
        await Eventually.TrueAsync(async () => await _cache.GetOrCreateAsync("key", Fail) == "new");
    }

    [Theory, InlineData(false), InlineData(true)]
    public async Task After_a_removal_callers_do_not_wait_for_an_older_value(bool byTag)
    {
        Task<string> first = await StartAsync();
        await (byTag ? _cache.RemoveByTagAsync("tag") : _cache.RemoveAsync("key"));

        // A removal by tag leaves the marker of the first caller, so the next one waits for its result and finds it evicted.
        Task<string> second = _cache.GetOrCreateAsync("key", static _ => ValueTask.FromResult("new")).AsTask();
        if (byTag)
        {
            await PolledAsync(_host);
        }
        else
        {
            Assert.Equal("new", await second.WaitAsync(HybridHosts.Deadline));
        }

        _result.SetResult("old");
        Assert.Equal("old", await first);
        Assert.Equal("new", await second);
    }

    [Fact]
    public async Task A_caller_does_not_get_the_value_of_a_call_that_is_older_than_the_bound()
    {
        Task<string> first = await StartAsync();
        Task<string> soon = _cache.GetOrCreateAsync("key", Fail).AsTask();
        await _other.RemoveAsync("key");
        _time.Advance(TimeSpan.FromSeconds(2));
        Task<string> late = _cache.GetOrCreateAsync("key", static _ => ValueTask.FromResult("new")).AsTask();

        _result.SetResult("old");

        Assert.Equal("old", await first);
        Assert.Equal("old", await soon);
        Assert.Equal("new", await late.WaitAsync(HybridHosts.Deadline));
    }

    [Fact]
    public async Task A_value_that_cannot_be_serialized_is_returned_and_blocks_no_process()
    {
        Assert.NotNull(await _cache.GetOrCreateAsync("key", static _ => ValueTask.FromResult(new Broken())));

        Assert.Equal("1", await _other.GetOrCreateAsync("key", static _ => ValueTask.FromResult("1")).AsTask().WaitAsync(HybridHosts.Deadline));
    }

    [Theory, InlineData(false), InlineData(true)]
    public async Task If_a_value_cannot_be_stored_processes_do_not_wait_for_each_other(bool isTooLarge)
    {
        object unstorable = isTooLarge ? new byte[5 << 20] : new Broken();
        Assert.Same(unstorable, await _cache.GetOrCreateAsync("key", _ => ValueTask.FromResult(unstorable)));

        _ = await StartAsync(); // never ends

        Assert.Equal("second", await _other.GetOrCreateAsync("key", static _ => ValueTask.FromResult("second")).AsTask().WaitAsync(HybridHosts.Deadline));
    }

    [Fact]
    public async Task Concurrent_callers_get_objects_of_their_own()
    {
        Task<List<string>>[] calls =
        [
            .. Enumerable.Range(0, 3).Select(_ => _cache.GetOrCreateAsync("key", async _ => new List<string> { await _result.Task }).AsTask()),
        ];
        _result.SetResult("value");
        List<string>[] lists = await Task.WhenAll(calls);

        lists[0].Add("first");
        lists[1].Add("second");

        Assert.Equal(["value", "first"], lists[0]);
        Assert.Equal(["value", "second"], lists[1]);
        Assert.Equal(["value"], lists[2]);
    }

    [Fact]
    public async Task Callers_in_a_process_share_the_call_until_all_have_left()
    {
        using var impatient = new CancellationTokenSource();
        using var alsoImpatient = new CancellationTokenSource();
        CancellationToken ofFactory = default;
        Task<string> first = _cache.GetOrCreateAsync(
            "key",
            async cancellation =>
            {
                ofFactory = cancellation;
                _begun.SetResult();
                return await _result.Task.WaitAsync(cancellation);
            },
            cancellationToken: impatient.Token).AsTask();
        await _begun.Task;
        Task<string>[] others = [.. Enumerable.Range(0, 50).Select(_ => _cache.GetOrCreateAsync("key", Fail, cancellationToken: alsoImpatient.Token).AsTask())];

        await impatient.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);
        Assert.False(ofFactory.IsCancellationRequested);

        await alsoImpatient.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Task.WhenAll(others));
        Assert.True(ofFactory.IsCancellationRequested);
        Assert.Equal("next", await _cache.GetOrCreateAsync("key", static _ => ValueTask.FromResult("next")));
    }

    [Fact]
    public async Task Without_a_cluster_values_are_made_and_removals_throw()
    {
        await using var host = new CacheHost(_node, static services =>
        {
            services.AddDiststoreHybridCache(static options => options.Cluster.Timeout = TimeSpan.FromMilliseconds(50));
            services.Configure<DiststoreClientOptions>(static options => options.Timeout = TimeSpan.FromMilliseconds(50));
        });
        var cache = host.Get<HybridCache>();
        host.Network.IsDown = true;

        Assert.Equal("1", await cache.GetOrCreateAsync("key", static _ => ValueTask.FromResult("1")));
        Assert.Equal("2", await cache.GetOrCreateAsync("key", static _ => ValueTask.FromResult("2")));

        await Assert.ThrowsAsync<DiststoreUnavailableException>(async () => await cache.SetAsync("key", "3"));
        await Assert.ThrowsAsync<DiststoreUnavailableException>(async () => await cache.RemoveAsync("key"));
        await Assert.ThrowsAsync<DiststoreUnavailableException>(async () => await cache.RemoveByTagAsync("tag"));
    }

    // Begins to make a value. The task in the result ends with it.
    private async Task<Task<string>> StartAsync()
    {
        Task<string> task = _cache.GetOrCreateAsync(
            "key",
            async _ =>
            {
                _begun.SetResult();
                return await _result.Task;
            },
            tags: ["tag"]).AsTask();
        await _begun.Task;
        return task;
    }

    // Lets the node apply the first transaction of a host, which stores the marker, and holds the response back. The result ends with the first.
    private static Task InterceptClaim(CacheHost host, Task until)
    {
        var applied = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        host.Network.BeforeSending = async request =>
        {
            if (request.RequestUri!.AbsolutePath != "/v1/transaction")
            {
                return null;
            }

            host.Network.BeforeSending = null;
            using var direct = new HttpMessageInvoker(new SocketsHttpHandler { UseProxy = false });
            HttpResponseMessage response = await direct.SendAsync(request, CancellationToken.None);
            await response.Content.LoadIntoBufferAsync();
            Assert.Equal(HttpStatusCode.OK, response.StatusCode);
            applied.SetResult();
            await until;
            return response;
        };
        return applied.Task;
    }

    // Waits until a process has looked for the value of another one, and looks again.
    private static Task PolledAsync(CacheHost host)
    {
        int before = host.Network.Requests.Count(IsRead);
        return Eventually.TrueAsync(() => Task.FromResult(host.Network.Requests.Count(IsRead) >= before + 2));

        static bool IsRead(string request) => request.Contains("/v1/read", StringComparison.Ordinal);
    }

    private static ValueTask<string> Fail(CancellationToken cancellation) => throw new InvalidOperationException("This must not be called.");

    private sealed class Broken
    {
        public Broken Self => this; // JSON has no cycles
    }
}
