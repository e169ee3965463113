using System.Net;
using System.Threading.RateLimiting;
using Diststore.Client;
using Diststore.Extensions.RateLimiting;
using Diststore.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Extensions.Tests;

public sealed class RateLimitTests
{
    // Longer than any pause of a busy machine.
    private static readonly TimeSpan Patient = TimeSpan.FromMinutes(1);

    private readonly TestTime _clock = new() { Start = DateTimeOffset.UnixEpoch.AddYears(60), HasSystemTimers = true };
    private readonly Network _network = new();

    [Theory]
    [InlineData(7)]
    [InlineData(1_000)]
    public async Task Instances_together_get_exactly_the_permits_of_a_window(int permits)
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        RateLimiter[] instances = [.. Enumerable.Range(0, 5).Select(_ => Create(node, new DiststoreFixedWindowOptions
        {
            PermitLimit = permits,
            Window = TimeSpan.FromMinutes(1),
            Timeout = Patient,
        }))];

        for (int window = 0; window < 3; window++)
        {
            int[] acquired = await Task.WhenAll(instances.Select(TakeAllAsync));
            Assert.Equal(permits, acquired.Sum());
            _clock.Advance(TimeSpan.FromSeconds(59));
            Assert.Equal(0, (await Task.WhenAll(instances.Select(TakeAllAsync))).Sum());
            _clock.Advance(TimeSpan.FromSeconds(1));
        }

        // Five instances that compete for the last permits need about a third of a request for each permit.
        Assert.True(permits < 100 || _network.Requests.Count < 2 * permits, $"{_network.Requests.Count} requests for 3 x {permits} permits");
    }

    [Fact]
    public async Task A_bucket_allows_a_burst_and_then_its_rate()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        RateLimiter[] instances = [.. Enumerable.Range(0, 3).Select(_ => Create(node, new DiststoreTokenBucketOptions
        {
            TokenLimit = 50,
            TokensPerPeriod = 10,
            ReplenishmentPeriod = TimeSpan.FromSeconds(2),
            Timeout = Patient,
        }))];

        Assert.Equal(50, (await Task.WhenAll(instances.Select(TakeAllAsync))).Sum());
        RateLimitLease refused = await instances[0].AcquireAsync();
        Assert.True(refused.TryGetMetadata(MetadataName.RetryAfter, out TimeSpan wait) && wait == TimeSpan.FromSeconds(2));
        _clock.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal(10, (await Task.WhenAll(instances.Select(TakeAllAsync))).Sum());
        _clock.Advance(TimeSpan.FromMinutes(5));
        Assert.Equal(50, (await Task.WhenAll(instances.Select(TakeAllAsync))).Sum());
    }

    [Theory]
    [InlineData(RateLimitFallback.PerInstance, 3)]
    [InlineData(RateLimitFallback.Allow, 5)]
    [InlineData(RateLimitFallback.Deny, 0)]
    public async Task Without_the_cluster_the_fallback_decides(RateLimitFallback fallback, int expected)
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        _network.IsDown = true;
        RateLimiter limiter = Create(node, new DiststoreFixedWindowOptions
        {
            PermitLimit = 3,
            Window = TimeSpan.FromMinutes(1),
            Timeout = TimeSpan.FromMilliseconds(200),
            WithoutCluster = fallback,
        });

        int acquired = 0;
        for (int i = 0; i < 5; i++)
        {
            acquired += (await limiter.AcquireAsync()).IsAcquired ? 1 : 0;
        }

        Assert.Equal(expected, acquired);
        _network.IsDown = false;
        _clock.Advance(TimeSpan.FromSeconds(1));
        using var deadline = new CancellationTokenSource(Patient);
        while (limiter.GetStatistics()!.CurrentAvailablePermits == 0)
        {
            (await limiter.AcquireAsync(1, deadline.Token)).Dispose();
            _clock.Advance(TimeSpan.FromSeconds(1));
            await Task.Delay(20, deadline.Token); // polls: the limiter asks the cluster again in the background
        }
    }

    [Fact]
    public async Task Without_the_cluster_only_the_first_request_waits_and_a_pause_brings_no_permits()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        _network.IsDown = true;
        DiststoreRateLimit limit = CreateLimit(node, new DiststoreFixedWindowOptions { PermitLimit = 3, Window = TimeSpan.FromMinutes(1) });
        RateLimiter ann = limit.CreateLimiter("ann"), bob = limit.CreateLimiter("bob");

        Assert.Equal(3, await TakeAllAsync(ann));
        int requests = _network.Requests.Count;
        Assert.Equal(3, await TakeAllAsync(bob));
        Assert.Equal(requests, _network.Requests.Count);

        _clock.Advance(TimeSpan.FromSeconds(59));
        Assert.Null(ann.IdleDuration); // .NET discards a limiter that is idle for 10 seconds
        _clock.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal(TimeSpan.FromMinutes(1), ann.IdleDuration);
    }

    [Fact]
    public async Task No_permit_is_lost_when_idle_limiters_are_discarded()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        var options = new DiststoreFixedWindowOptions { PermitLimit = 200, Window = TimeSpan.FromHours(1), Timeout = Patient };
        RateLimiter limiter = Create(node, options);
        int acquired = 0;
        for (int burst = 0; burst < 30; burst++)
        {
            for (int call = 0; call < 8; call++)
            {
                using RateLimitLease lease = await limiter.AcquireAsync();
                acquired += lease.IsAcquired ? 1 : 0;
            }

            _clock.Advance(TimeSpan.FromSeconds(11));
            limiter = limiter.IdleDuration > TimeSpan.FromSeconds(10) ? Create(node, options) : limiter; // as .NET does
        }

        Assert.Equal(200, acquired);
    }

    [Fact]
    public async Task After_a_clock_was_set_back_the_next_period_has_permits()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        RateLimiter[] instances = [.. Enumerable.Range(0, 2).Select(_ => Create(node, new DiststoreFixedWindowOptions
        {
            PermitLimit = 3,
            Window = TimeSpan.FromMinutes(1),
            Timeout = Patient,
        }))];
        Assert.Equal(3, (await Task.WhenAll(instances.Select(TakeAllAsync))).Sum());

        _clock.JumpWall(-TimeSpan.FromHours(1));
        Assert.Equal(0, (await Task.WhenAll(instances.Select(TakeAllAsync))).Sum());
        _clock.Advance(TimeSpan.FromMinutes(1));
        Assert.Equal(3, (await Task.WhenAll(instances.Select(TakeAllAsync))).Sum());
    }

    [Fact]
    public async Task A_request_for_several_permits_leaves_them_until_there_are_enough()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        RateLimiter limiter = Create(node, new DiststoreTokenBucketOptions
        {
            TokenLimit = 5,
            TokensPerPeriod = 1,
            ReplenishmentPeriod = TimeSpan.FromSeconds(2),
            Timeout = Patient,
        });
        var acquired = new List<bool>();
        for (int i = 0; i < 6; i++)
        {
            acquired.Add((await limiter.AcquireAsync(5)).IsAcquired);
            _clock.Advance(TimeSpan.FromSeconds(2));
        }

        Assert.Equal([true, false, false, false, false, true], acquired);
        Assert.False((await limiter.AcquireAsync(2)).IsAcquired);
        Assert.True((await limiter.AcquireAsync(1)).IsAcquired);
    }

    [Fact]
    public async Task Attempts_without_a_wait_get_permits_soon()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        RateLimiter limiter = Create(node, new DiststoreFixedWindowOptions { PermitLimit = 3, Window = TimeSpan.FromMinutes(1), Timeout = Patient });
        await Eventually.TrueAsync(() => limiter.AttemptAcquire().IsAcquired);
    }

    [Fact]
    public async Task An_instance_that_always_loses_against_others_exceeds_no_limit()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using var client = new DiststoreClient(new DiststoreClientOptions { CreateHandler = static () => new Loser() }.AddAddresses(node.Address.ToString()));
        var limit = new DiststoreRateLimit(client, "test", new DiststoreFixedWindowOptions
        {
            PermitLimit = 3,
            Window = TimeSpan.FromMinutes(1),
            Timeout = TimeSpan.FromSeconds(2),
            WithoutCluster = RateLimitFallback.Allow,
        }, TimeProvider.System);

        await client.GetAsync("key"); // on a busy machine, the first call can take longer than the timeout
        RateLimitLease lease = await limit.CreateLimiter("ann").AcquireAsync().AsTask().WaitAsync(Patient);

        Assert.False(lease.IsAcquired);
    }

    [Fact]
    public void A_clock_that_is_behind_adds_nothing_and_one_far_ahead_blocks_for_one_period_only()
    {
        var limit = new SharedLimit(10, 10, TimeSpan.FromMinutes(1));
        DateTimeOffset now = _clock.GetUtcNow();
        SharedPermits ahead = new(4, now + TimeSpan.FromHours(1));

        Assert.Equal(ahead, limit.Replenish(ahead, now));
        Assert.Equal(TimeSpan.FromMinutes(1), limit.GetWait(ahead, now));
        Assert.Equal(new SharedPermits(10, now), limit.Replenish(new SharedPermits(0, now - TimeSpan.FromMinutes(3)), now));
        Assert.Equal(int.MaxValue, new SharedLimit(int.MaxValue, int.MaxValue, SharedLimit.MinPeriod).Replenish(new(0, default), now).Available);
    }

    [Fact]
    public void Permits_above_a_limit_that_was_lowered_do_not_count()
    {
        var limit = new SharedLimit(10, 10, TimeSpan.FromMinutes(1));
        DateTimeOffset now = _clock.GetUtcNow();

        Assert.Equal(new SharedPermits(10, now), limit.Replenish(new SharedPermits(1_000, now), now));
        Assert.Equal(new SharedPermits(10, now), limit.Replenish(new SharedPermits(1_000, now - TimeSpan.FromMinutes(3)), now));
    }

    [Theory]
    [InlineData(0, 60, 500)]
    [InlineData(1, 0, 500)]
    [InlineData(1, 60, 0)]
    [InlineData(1, 60, 60_001)]
    public void Options_are_checked(int permits, int seconds, int timeout) =>
        Assert.ThrowsAny<ArgumentException>(() => new ServiceCollection().AddDiststoreFixedWindow("api", options =>
        {
            (options.PermitLimit, options.Window) = (permits, TimeSpan.FromSeconds(seconds));
            options.Timeout = TimeSpan.FromMilliseconds(timeout);
        }));

    [Theory]
    [InlineData("limits/", 192, 36, true)]
    [InlineData("limits/", 193, 36, false)]
    [InlineData("limits/", 3, 37, false)] // 1,000 periods would last more than 100 years
    [InlineData("limits/", 3, 10_000_000, false)]
    [InlineData("limits\0/", 3, 1, false)]
    public void Keys_and_their_expiry_must_suit_the_cluster(string prefix, int nameLength, int days, bool isValid)
    {
        var options = new DiststoreTokenBucketOptions
        {
            KeyPrefix = prefix,
            TokenLimit = 1_000,
            TokensPerPeriod = 1,
            ReplenishmentPeriod = TimeSpan.FromDays(days),
        };
        Exception? error = Record.Exception(() => options.Validated(new string('n', nameLength)));

        Assert.True(isValid ? error is null : error is ArgumentException, $"{error}");
    }

    [Fact]
    public async Task Two_web_applications_share_a_policy()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        await using WebApplication a = await StartAsync(node), b = await StartAsync(node);
        using var http = new HttpClient();
        var statuses = new List<HttpStatusCode>();
        for (int i = 0; i < 4; i++)
        {
            using HttpResponseMessage response = await http.GetAsync(new Uri((i % 2 == 0 ? a : b).Urls.Single()));
            statuses.Add(response.StatusCode);
        }

        Assert.Equal([HttpStatusCode.OK, HttpStatusCode.OK, HttpStatusCode.OK, HttpStatusCode.TooManyRequests], statuses);
    }

    private static async Task<WebApplication> StartAsync(DiststoreTestNode node)
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.WebHost.UseUrls("http://127.0.0.1:0");
        builder.Services.AddDiststoreClient(options => options.Addresses.Add(node.Address));
        builder.Services.AddDiststoreFixedWindow("api", options =>
        {
            options.PermitLimit = 3;
            options.Window = TimeSpan.FromHours(1);
            options.Timeout = Patient;
        });
        builder.Services.AddRateLimiter(options =>
        {
            options.RejectionStatusCode = StatusCodes.Status429TooManyRequests;
            options.AddPolicy("api", static context => context.RequestServices
                .GetRequiredKeyedService<DiststoreRateLimit>("api").GetPartition(context.User.Identity?.Name ?? "anonymous"));
        });
        WebApplication app = builder.Build();
        app.UseRateLimiter();
        app.MapGet("/", static () => "hello").RequireRateLimiting("api");
        await app.StartAsync();
        return app;
    }

    private static async Task<int> TakeAllAsync(RateLimiter limiter)
    {
        int acquired = 0;
        while ((await limiter.AcquireAsync()).IsAcquired)
        {
            acquired++;
        }

        return acquired;
    }

    private RateLimiter Create(DiststoreTestNode node, DiststoreRateLimitOptions options) => CreateLimit(node, options).CreateLimiter("ann@example.org");

    private DiststoreRateLimit CreateLimit(DiststoreTestNode node, DiststoreRateLimitOptions options)
    {
        // The node lives as long as the test, and the client has no other resources.
        var client = new DiststoreClient(new DiststoreClientOptions { CreateHandler = _network.Connect }.AddAddresses(node.Address.ToString()));
        return new DiststoreRateLimit(client, "test", options, _clock);
    }

    /// <summary>A network on which another instance always changes the key first.</summary>
    private sealed class Loser() : DelegatingHandler(new SocketsHttpHandler())
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            if (request.Method == HttpMethod.Put)
            {
                request.Headers.Remove("If-None-Match");
                request.Headers.TryAddWithoutValidation("If-Match", "\"1-1\"");
            }

            return base.SendAsync(request, cancellationToken);
        }
    }
}
