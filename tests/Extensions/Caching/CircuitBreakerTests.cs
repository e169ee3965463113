using System.Net;
using Diststore.Client;
using Diststore.Extensions.Caching;
using Diststore.Extensions.Tests.Hybrid;
using Diststore.Testing;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;

namespace Diststore.Extensions.Tests.Caching;

/// <summary>A dead cluster must not stall the caller, and a cluster that returns must be used again.</summary>
public sealed class CircuitBreakerTests : IDisposable
{
    private readonly Network _network = new();
    private readonly DiststoreClient _client;
    private int _calls;

    public CircuitBreakerTests() =>
        _client = new DiststoreClient(new DiststoreClientOptions { CreateHandler = _network.Connect }.AddAddresses("http://127.0.0.1:1"));

    public void Dispose() => _client.Dispose();

    [Fact]
    public async Task After_a_failure_no_call_is_sent_until_one_probe_succeeds()
    {
        CircuitBreaker breaker = Create(timeout: HybridHosts.Deadline);
        var answer = new TaskCompletionSource<HttpResponseMessage?>();
        _network.BeforeSending = _ => answer.Task;
        await SucceedAsync(breaker);
        for (int i = 0; i < 10; i++)
        {
            await FailAsync(breaker);
        }

        Assert.Equal(2, _calls);

        // Any response will do, also a refusal.
        answer.SetResult(new HttpResponseMessage(HttpStatusCode.Forbidden));
        await UntilClosedAsync(breaker);
        Assert.Equal("HEAD /v1/kv/cache%2Fprobe no-cache", Assert.Single(_network.Requests));
    }

    [Theory, InlineData(true), InlineData(false)]
    public async Task A_failed_write_opens_the_circuit_only_if_the_cluster_cannot_be_read(bool canRead)
    {
        CircuitBreaker breaker = Create(canRead ? HybridHosts.Deadline : TimeSpan.FromMilliseconds(10));
        _network.IsDown = !canRead;
        _network.BeforeSending = static _ => Task.FromResult<HttpResponseMessage?>(new HttpResponseMessage(HttpStatusCode.Forbidden));

        await FailAsync(breaker, isWrite: true);
        await FailAsync(breaker, isWrite: true);

        Assert.Equal(canRead ? 2 : 1, _calls);
    }

    [Fact]
    public async Task Probes_go_on_until_the_client_is_disposed_of()
    {
        CircuitBreaker breaker = Create(timeout: TimeSpan.FromMilliseconds(1));
        _network.IsDown = true;
        await FailAsync(breaker);
        await Eventually.TrueAsync(() => Task.FromResult(_network.Requests.Count >= 3));
        await FailAsync(breaker);
        Assert.Equal(1, _calls);

        _client.Dispose();

        await UntilClosedAsync(breaker);
        await Assert.ThrowsAsync<ObjectDisposedException>(() => breaker.RunAsync(() => _client.GetAsync("key")));
    }

    [Fact]
    public async Task Probes_do_not_keep_a_forgotten_cache_alive()
    {
        _network.IsDown = true;
        WeakReference breaker = await ForgetAsync();

        await Eventually.TrueAsync(() =>
        {
            GC.Collect();
            return Task.FromResult(!breaker.IsAlive);
        });

        async Task<WeakReference> ForgetAsync()
        {
            CircuitBreaker forgotten = Create(timeout: TimeSpan.FromMilliseconds(1));
            await FailAsync(forgotten);
            return new WeakReference(forgotten);
        }
    }

    [Fact]
    public async Task Cancellation_by_the_caller_is_no_failure()
    {
        CircuitBreaker breaker = Create(HybridHosts.Deadline);
        for (int i = 0; i < 10; i++)
        {
            await Assert.ThrowsAsync<OperationCanceledException>(() => breaker.RunAsync<int>(() =>
            {
                _calls++;
                throw new OperationCanceledException();
            }));
        }

        Assert.Equal(10, _calls);
    }

    [Theory, InlineData(false), InlineData(true)]
    public async Task The_cache_sends_nothing_to_a_dead_cluster_until_it_returns(bool isSilent)
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        await using var host = new CacheHost(node, static services => services.AddDiststoreCache(
            static options => options.Timeout = options.BreakDuration = TimeSpan.FromMilliseconds(50)));
        var cache = host.Get<IDistributedCache>();
        host.Network.IsDown = !isSilent;
        host.Network.BeforeSending = static _ => new TaskCompletionSource<HttpResponseMessage?>().Task;
        await Assert.ThrowsAsync<DiststoreUnavailableException>(() => cache.GetAsync("key"));

        int sent = Sent();
        await Assert.ThrowsAsync<DiststoreUnavailableException>(() => cache.GetAsync("key"));
        await Assert.ThrowsAsync<DiststoreUnavailableException>(() => cache.SetAsync("key", [1]));
        await Assert.ThrowsAsync<DiststoreUnavailableException>(() => cache.RemoveAsync("key"));
        await Assert.ThrowsAsync<DiststoreUnavailableException>(() => cache.RefreshAsync("key"));
        Assert.Equal(sent, Sent());

        (host.Network.IsDown, host.Network.BeforeSending) = (false, null);
        await Eventually.TrueAsync(async () =>
        {
            try
            {
                return await cache.GetAsync("key") is null;
            }
            catch (DiststoreUnavailableException)
            {
                // No probe has succeeded yet, or a busy machine needs longer than the timeout of this test.
                return false;
            }
        });

        int Sent() => host.Network.Requests.Count(static request => !request.Contains("probe", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Invalid_options_stop_the_host()
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddDiststoreClient(static options => options.AddAddresses("http://a:1"));
        builder.Services.AddDiststoreCache(static options =>
            (options.KeyPrefix, options.Timeout, options.BreakDuration) = (new string('x', 201), TimeSpan.Zero, TimeSpan.FromHours(1)));
        builder.Services.AddDiststoreHybridCache(static options =>
        {
            options.Cluster.Timeout = TimeSpan.Zero;
            options.Local = new NearCacheOptions { MaxBytes = 1 };
            options.MaxFillWait = TimeSpan.FromHours(1);
            options.DefaultEntryOptions = new HybridCacheEntryOptions { Expiration = TimeSpan.Zero };
        });
        using IHost host = builder.Build();

        var error = await Assert.ThrowsAsync<AggregateException>(() => host.StartAsync());

        Assert.Equal(
            [
                "Diststore cache: BreakDuration must be above zero and at most 00:01:00, but is 01:00:00.",
                "Diststore cache: KeyPrefix must have at most 200 bytes and no NUL.",
                "Diststore cache: Timeout must be above zero and at most 00:01:00, but is 00:00:00.",
                "Diststore hybrid cache: Cluster.Timeout must be above zero and at most 00:01:00, but is 00:00:00.",
                "Diststore hybrid cache: DefaultEntryOptions.Expiration must be above zero, but is 00:00:00.",
                "Diststore hybrid cache: Local.MaxBytes must be at least 64 KiB, but is 1.",
                "Diststore hybrid cache: MaxFillWait must be zero to 00:05:00, but is 01:00:00.",
            ],
            error.InnerExceptions.Cast<OptionsValidationException>().SelectMany(static error => error.Failures).Order(StringComparer.Ordinal));
    }

    [Fact]
    public void Options_of_the_hybrid_cache_must_not_be_null()
    {
        var options = new DiststoreHybridCacheOptions { Local = null!, DefaultEntryOptions = null! };

        Assert.Equal(["Local must not be null.", "DefaultEntryOptions must not be null."], options.ValidationErrors());
    }

    private CircuitBreaker Create(TimeSpan timeout) => new(
        _client, new DiststoreCacheOptions { Timeout = timeout, BreakDuration = TimeSpan.FromMilliseconds(1) }, TimeProvider.System, NullLogger.Instance);

    private Task<int> SucceedAsync(CircuitBreaker breaker) => breaker.RunAsync(() => Task.FromResult(++_calls));

    private Task<DiststoreUnavailableException> FailAsync(CircuitBreaker breaker, bool isWrite = false) =>
        Assert.ThrowsAsync<DiststoreUnavailableException>(() => breaker.RunAsync<int>(() =>
        {
            _calls++;
            throw new DiststoreUnavailableException("away");
        }, isWrite));

    private Task UntilClosedAsync(CircuitBreaker breaker) => Eventually.TrueAsync(async () =>
    {
        try
        {
            return await SucceedAsync(breaker) > 0;
        }
        catch (DiststoreUnavailableException)
        {
            return false;
        }
    });
}
