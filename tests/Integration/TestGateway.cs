using System.Net;
using Diststore.Cluster.Gateways;
using Diststore.Gateway;
using Diststore.Gateway.Settings;
using Diststore.Server.Hosting;
using Diststore.Tests.Common;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Diststore.Integration.Tests;

/// <summary>A response of the gateway.</summary>
/// <param name="Status">The status code.</param>
/// <param name="Body">The body as text.</param>
/// <param name="Node">The node that has answered, if the response names one.</param>
internal sealed record Response(int Status, string Body, string? Node);

/// <summary>The real gateway in this process, connected to the silos of a test cluster, with an HTTP client.</summary>
internal sealed class TestGateway : IAsyncDisposable
{
    private readonly ConsoleLog _log;
    private readonly WebApplication _app;
    private readonly HttpClient _http;

    private TestGateway(IConfiguration configuration)
    {
        GatewaySettings settings = GatewaySettings.Read(configuration);
        RedisPort = settings.Redis.Port;
        LocalCachePort = settings.Redis.LocalCachePort;
        _log = new ConsoleLog(configuration, LogLevel.Warning);
        _app = GatewayHostFactory.Build(settings, configuration, _log);
        _http = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{settings.Http.Port}") };
    }

    public Uri Address => _http.BaseAddress!;

    public int RedisPort { get; }

    public int LocalCachePort { get; }

    private IReadOnlyList<NodeLink<NodeGrains>> Links => _app.Services.GetRequiredService<NodePool<NodeGrains>>().Links;

    /// <summary>Starts a gateway, and waits until it is connected to all nodes.</summary>
    public static async Task<TestGateway> StartAsync(TestNodes nodes, params (string Name, string Value)[] more)
    {
        int[] ports = Ports.Free(3, [IPAddress.Loopback]);
        var settings = new Dictionary<string, string?>
        {
            ["Diststore:Cluster:Id"] = nodes.ClusterId,
            ["Diststore:Cluster:Join"] = string.Join(',', nodes.Silos.Select(silo => silo.GatewayAddress.Endpoint)),
            ["Diststore:LocalCache:MaxBytes"] = "0", // so that every read reaches a node
            ["Diststore:Limits:MaxValueBytes"] = "16MiB", // more than the nodes take by default
            ["Diststore:Http:Port"] = $"{ports[0]}",
            ["Diststore:Redis:Port"] = $"{ports[1]}",
            ["Diststore:Redis:LocalCachePort"] = $"{ports[2]}",
        };
        foreach ((string name, string value) in more)
        {
            settings[$"Diststore:{name}"] = value;
        }

        var gateway = new TestGateway(new ConfigurationBuilder().AddInMemoryCollection(settings).Build());
        gateway._app.Services.GetRequiredService<ILoggerFactory>().AddProvider(new OutputLog(nodes.Output));
        await gateway._app.StartAsync();
        await Eventually.TrueAsync(() =>
            gateway.Links.Count(link => link.State == LinkState.Healthy) == nodes.Silos.Count
        );
        return gateway;
    }

    /// <summary>Makes the gateway send all calls through one node, until the result is disposed.</summary>
    public async Task<IDisposable> UseOnlyAsync(string node)
    {
        NodeLink<NodeGrains> used = Links.Single(link => link.Name == node);
        List<NodeLink<NodeGrains>> others = [.. Links.Except([used])];
        var timer = new Timer(
            _ => others.ForEach(link => link.Eject()),
            null,
            TimeSpan.Zero,
            GatewayTimeouts.Ejection / 10
        );
        await Eventually.TrueAsync(() => others.All(other => other.State > used.State));
        return timer;
    }

    public async Task<Response> GetAsync(string target, string? cacheControl = null)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, target);
        if (cacheControl is not null)
        {
            request.Headers.Add("Cache-Control", cacheControl);
        }

        return await ReadAsync(_http.SendAsync(request));
    }

    public Task<Response> DeleteAsync(string target) => ReadAsync(_http.DeleteAsync(target));

    public async Task<Response> PutAsync(string target, byte[] value)
    {
        using var content = new ByteArrayContent(value);
        return await ReadAsync(_http.PutAsync(target, content));
    }

    /// <summary>Posts a form with a key and a value, as <c>curl -d key=... -d value=...</c> does.</summary>
    public async Task<Response> PostAsync(string target, string key, string value)
    {
        using var form = new FormUrlEncodedContent([new("key", key), new("value", value)]);
        return await ReadAsync(_http.PostAsync(target, form));
    }

    public async ValueTask DisposeAsync()
    {
        _http.Dispose();
        await _app.StopAsync();
        await _app.DisposeAsync();
        _log.Dispose();
    }

    private static async Task<Response> ReadAsync(Task<HttpResponseMessage> sending)
    {
        using HttpResponseMessage response = await sending;
        response.Headers.TryGetValues("Diststore-Node", out IEnumerable<string>? nodes);
        return new Response((int)response.StatusCode, await response.Content.ReadAsStringAsync(), nodes?.Single());
    }
}
