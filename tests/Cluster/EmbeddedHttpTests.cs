using System.Net;
using Diststore.Hosting;
using Diststore.SystemTests;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Hosting.Server.Features;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Hosting;

namespace Diststore.Cluster.Tests;

/// <summary>The HTTP API of a node in an application: in the application's server, and on a port of its own.</summary>
public sealed class EmbeddedHttpTests
{
    [Fact]
    public async Task The_api_is_below_a_path_of_the_application_and_on_its_own_port()
    {
        await using WebApplication app = await StartAsync();
        (Uri host, Uri own) = AddressesOf(app);
        using var client = new HttpClient();
        using var value = new StringContent("value");
        HttpResponseMessage put = await client.PutAsync(new Uri(host, "/store/v1/kv/a%2Fb"), value);
        Assert.Equal(HttpStatusCode.Created, put.StatusCode);
        Assert.Equal("value", await client.GetStringAsync(new Uri(host, "/store/v1/kv/a%2Fb")));
        Assert.Equal("value", await client.GetStringAsync(new Uri(own, "/v1/kv/a%2Fb")));
        Assert.Equal("the application", await client.GetStringAsync(host));
        Assert.Equal(HttpStatusCode.NotFound, (await client.GetAsync(new Uri(host, "/v1/kv/a%2Fb"))).StatusCode);

        // A page can make a name of its own resolve to the loopback address. The application decides which hosts it serves.
        Assert.Equal(HttpStatusCode.MisdirectedRequest, await StatusForHostAsync(new Uri(own, "/v1/kv/a%2Fb")));
        Assert.Equal(HttpStatusCode.OK, await StatusForHostAsync(new Uri(host, "/store/v1/kv/a%2Fb")));

        // While the node is down, the application answers for it.
        EmbeddedNode node = app.Services.GetRequiredService<EmbeddedNode>();
        node.Run!.OnFailed(new InvalidOperationException("a test"));
        await Eventually.TrueAsync("requests get the reason", async () =>
            await client.GetAsync(new Uri(host, "/store/v1/kv/a%2Fb")) is { StatusCode: HttpStatusCode.ServiceUnavailable } response
            && (await response.Content.ReadAsStringAsync()).Contains("a test", StringComparison.Ordinal));
        Assert.Equal("the application", await client.GetStringAsync(host));
        await Eventually.TrueAsync("the next incarnation answers", async () =>
            (await client.PutAsync(new Uri(host, "/store/v1/kv/later"), value)).IsSuccessStatusCode);
    }

    [Fact, Trait("Category", "long")]
    public async Task Open_watches_do_not_delay_the_end_of_the_application()
    {
        await using WebApplication app = await StartAsync();
        (Uri host, Uri own) = AddressesOf(app);
        using var client = new HttpClient();
        await using Stream mapped = await client.GetStreamAsync(new Uri(host, "/store/v1/changes"));
        await using Stream direct = await client.GetStreamAsync(new Uri(own, "/v1/changes"));
        Assert.NotEqual(0, await mapped.ReadAsync(new byte[1]));
        Assert.NotEqual(0, await direct.ReadAsync(new byte[1]));

        // The host does not limit the stop, so the server would wait for an open stream forever.
        await app.StopAsync().WaitAsync(TimeSpan.FromMinutes(1));
        Assert.Contains("has ended with its silo", app.Services.GetRequiredService<ILocalDiststore>().NotReadyBecause, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("/store/v1/kv/a%2Fb?x=/store", "/v1/kv/a%2Fb?x=/store")]
    [InlineData("/STORE/v1", "/v1")]
    [InlineData("/store", "/")]
    [InlineData("/store?a=b", "/?a=b")]
    [InlineData("/store//a/../b", "//a/../b")]
    [InlineData("http://host/store/a", "http://host/a")]
    [InlineData("/stores/a", null)]
    [InlineData("/other/../store/a", null)]
    [InlineData("/%73tore/a", null)]
    [InlineData("http://host", null)]
    public void The_prefix_is_removed_from_the_raw_target(string target, string? expected)
    {
        Assert.Equal(expected is not null, HttpMapping.TryRemovePrefix(target, "/store", out string? rest));
        Assert.Equal(expected, rest);
    }

    private static async Task<WebApplication> StartAsync()
    {
        int[] ports = Ports.Free(3, [IPAddress.Loopback]);
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(static kestrel => kestrel.Listen(IPAddress.Loopback, 0));
        builder.Services.AddRoutingCore();
        builder.Services.Configure<HostOptions>(static host => host.ShutdownTimeout = Timeout.InfiniteTimeSpan);
        builder.UseOrleans(silo => silo
            .UseLocalhostClustering(ports[0], ports[1])
            .AddMemoryGrainStorageAsDefault()
            .AddDiststore(options => options.HttpEndpoint = new IPEndPoint(IPAddress.Loopback, ports[2])));
        WebApplication app = builder.Build();
        app.MapDiststore("/store");
        app.MapGet("/", static () => "the application");
        await app.StartAsync();
        ILocalDiststore store = app.Services.GetRequiredService<ILocalDiststore>();
        await Eventually.TrueAsync("writes are accepted", async () => (await store.WriteAsync(new Write("first", [1]))).IsAcknowledged);
        return app;
    }

    private static (Uri Host, Uri Own) AddressesOf(WebApplication app) => (
        new Uri(app.Services.GetRequiredService<IServer>().Features.Get<IServerAddressesFeature>()!.Addresses.Single()),
        new Uri($"http://{app.Services.GetRequiredService<IOptions<DiststoreOptions>>().Value.HttpEndpoint}"));

    private static async Task<HttpStatusCode> StatusForHostAsync(Uri address)
    {
        using var client = new HttpClient();
        using var request = new HttpRequestMessage(HttpMethod.Get, address) { Headers = { Host = "evil.example" } };
        return (await client.SendAsync(request)).StatusCode;
    }
}
