using System.Net;
using System.Net.Http.Json;
using Diststore.Extensions.Tests.Caching;
using Diststore.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Diststore.Extensions.Tests.Health;

/// <summary>The health check tells reads from writes.</summary>
public sealed class HealthCheckTests : IAsyncLifetime
{
    private DiststoreTestNode _node = null!;
    private CacheHost _host = null!;

    public async Task InitializeAsync()
    {
        _node = await DiststoreTestNode.StartAsync();
        _host = new CacheHost(_node, static services => services.AddHealthChecks().AddDiststore(timeout: TimeSpan.FromSeconds(30)));
    }

    public async Task DisposeAsync()
    {
        await _host.DisposeAsync();
        await _node.DisposeAsync();
    }

    [Fact]
    public async Task A_cluster_that_serves_reads_and_writes_is_healthy()
    {
        HealthReportEntry result = await CheckAsync();

        Assert.Equal(HealthStatus.Healthy, result.Status);
        Assert.Equal(0, _host.Network.Writes);
    }

    [Fact]
    public async Task A_cluster_that_refuses_writes_is_degraded()
    {
        _host.Network.BeforeSending = static request =>
        {
            HttpResponseMessage? response = request.RequestUri!.AbsolutePath != "/v1/cluster" ? null : new HttpResponseMessage(HttpStatusCode.OK)
            {
                Headers = { { "Diststore-Node", "a" } },
                Content = JsonContent.Create(new
                {
                    node = "a",
                    masters = (object?)null,
                    nodes = Array.Empty<object>(),
                    writesRefused = "quota-reached",
                    writesRefusedBecause = "the quota of 1 GiB is reached",
                }),
            };
            return Task.FromResult(response);
        };

        HealthReportEntry result = await CheckAsync();

        Assert.Equal(HealthStatus.Degraded, result.Status);
        Assert.Equal("Reads work, but writes are refused (quota-reached): the quota of 1 GiB is reached.", result.Description);
    }

    [Fact]
    public async Task If_only_the_state_of_the_cluster_cannot_be_read_the_reason_says_so()
    {
        _host.Network.BeforeSending = static request => Task.FromResult(
            request.RequestUri!.AbsolutePath == "/v1/cluster" ? new HttpResponseMessage(HttpStatusCode.Forbidden) : null);

        HealthReportEntry result = await CheckAsync();

        Assert.Equal(HealthStatus.Degraded, result.Status);
        Assert.StartsWith("Reads work, but it is unknown whether writes do: ", result.Description, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_cluster_that_is_away_is_unhealthy()
    {
        _host.Network.IsDown = true;

        HealthReportEntry result = await CheckAsync();

        Assert.Equal(HealthStatus.Unhealthy, result.Status);
        Assert.StartsWith("Strong reads do not work: ", result.Description, StringComparison.Ordinal);
    }

    private async Task<HealthReportEntry> CheckAsync() =>
        Assert.Single((await _host.Get<HealthCheckService>().CheckHealthAsync()).Entries).Value;
}
