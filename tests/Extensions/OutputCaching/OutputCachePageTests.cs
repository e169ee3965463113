using System.Net;
using Diststore.Extensions.Tests.Caching;
using Diststore.Extensions.Tests.Hybrid;
using Diststore.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.OutputCaching;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Extensions.Tests.OutputCaching;

/// <summary>Pages of a web program with the output cache.</summary>
public sealed class OutputCachePageTests : IAsyncLifetime
{
    private readonly TestTime _time = new() { Runs = true };
    private readonly Network _network = new();
    private DiststoreTestNode _node = null!;
    private WebApplication _app = null!;
    private HttpClient _browser = null!;
    private int _rendered;
    private Func<Task>? _whileRendering;

    public async Task InitializeAsync()
    {
        _node = await DiststoreTestNode.StartAsync(_time);
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.WebHost.ConfigureKestrel(static kestrel => kestrel.Listen(IPAddress.Loopback, 0));
        builder.Services.AddDiststoreClient(options => options.AddAddresses(_node.Address.ToString()).CreateHandler = _network.Connect);
        builder.Services.AddSingleton<TimeProvider>(new TestTime { HasSystemTimers = true }); // a page that takes long may be old, and would not be kept
        builder.Services.AddOutputCache();
        builder.Services.AddDiststoreOutputCache(static options => options.Timeout = TimeSpan.FromSeconds(10));
        _app = builder.Build();
        _app.UseOutputCache();
        _app.MapGet("/page", RenderAsync).CacheOutput(static policy => policy.Tag("news"));
        _app.MapGet("/plain", RenderAsync);
        await _app.StartAsync();
        _browser = new HttpClient { BaseAddress = new Uri(_app.Urls.Single()) };
    }

    public async Task DisposeAsync()
    {
        _browser.Dispose();
        await _app.DisposeAsync();
        await _node.DisposeAsync();
    }

    [Fact]
    public async Task A_page_that_may_be_older_than_an_eviction_is_not_kept()
    {
        await using var other = new CacheHost(_node, static services => services.AddDiststoreOutputCache());
        var evictor = other.Get<IOutputCacheStore>();
        Assert.Equal("1", await _browser.GetStringAsync("/page"));
        Assert.Equal("1", await _browser.GetStringAsync("/page"));

        // Evicted while it is made.
        await evictor.EvictByTagAsync("news", default);
        _whileRendering = async () => await evictor.EvictByTagAsync("news", default);
        Assert.Equal("2", await _browser.GetStringAsync("/page"));
        _whileRendering = null;

        // The next page is kept, however long nobody asked for one.
        _time.Advance(TimeSpan.FromSeconds(3));
        Assert.Equal("3", await _browser.GetStringAsync("/page"));
        Assert.Equal("3", await _browser.GetStringAsync("/page"));
    }

    [Fact]
    public async Task A_page_made_soon_after_an_eviction_is_not_kept()
    {
        var evictor = _app.Services.GetRequiredService<IOutputCacheStore>();
        await Eventually.TrueAsync(async () =>
        {
            long started = _time.GetTimestamp();
            await evictor.EvictByTagAsync("news", default);
            string first = await _browser.GetStringAsync("/page");
            string second = await _browser.GetStringAsync("/page");

            // A busy machine can need so long that the page may be kept. Then this tries again.
            bool isLate = _time.GetElapsedTime(started) >= TimeSpan.FromSeconds(1);
            Assert.True(isLate || first != second, "An old page may have been kept.");
            return !isLate;
        });
    }

    [Fact]
    public async Task Only_pages_with_a_policy_are_cached()
    {
        Assert.Equal("1", await _browser.GetStringAsync("/plain"));
        Assert.Equal("2", await _browser.GetStringAsync("/plain"));
        Assert.Empty(_network.Requests);
    }

    [Fact]
    public async Task Without_a_cluster_pages_are_rendered()
    {
        _network.BeforeSending = static _ => Task.FromResult<HttpResponseMessage?>(new HttpResponseMessage(HttpStatusCode.Forbidden));

        Assert.Equal("1", await _browser.GetStringAsync("/page"));
        Assert.Equal("2", await _browser.GetStringAsync("/page"));
    }

    private async Task<string> RenderAsync()
    {
        string text = $"{Interlocked.Increment(ref _rendered)}";
        await (_whileRendering?.Invoke() ?? Task.CompletedTask);
        return text;
    }
}
