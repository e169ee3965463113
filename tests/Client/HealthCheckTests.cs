using System.Net;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Diststore.Client.Tests;

/// <summary>The health check tells reads from writes.</summary>
public sealed class HealthCheckTests : IAsyncLifetime
{
    private readonly Network _network = new();
    private readonly TestTime _time = new(); // on a busy machine, a real clock would end the check's calls
    private DiststoreTestNode _node = null!;
    private ServiceProvider _services = null!;

    public async ValueTask InitializeAsync()
    {
        _node = await DiststoreTestNode.StartAsync();
        var services = new ServiceCollection();
        services.AddLogging();
        services.AddSingleton<TimeProvider>(_time);
        services.AddDiststoreClient(options =>
        {
            options.AddAddresses($"{_node.Address}").CreateHandler = _network.Connect;
            options.TimeProvider = _time;
        });
        services.AddHealthChecks().AddDiststore(timeout: TimeSpan.FromSeconds(30));
        _services = services.BuildServiceProvider();
    }

    public async ValueTask DisposeAsync()
    {
        await _services.DisposeAsync();
        await _node.DisposeAsync();
    }

    [Fact]
    public async Task A_cluster_that_serves_reads_and_writes_is_healthy()
    {
        HealthReportEntry result = await CheckAsync();

        Assert.Equal(HealthStatus.Healthy, result.Status);
        Assert.Equal([HttpMethod.Get], _network.Methods.Distinct());
    }

    [Fact]
    public async Task A_cluster_that_refuses_writes_is_degraded()
    {
        _network.BeforeSending = static request =>
        {
            HttpResponseMessage? response =
                request.RequestUri!.AbsolutePath != "/v1/cluster"
                    ? null
                    : new HttpResponseMessage(HttpStatusCode.OK)
                    {
                        Headers = { { "Diststore-Node", "a" } },
                        Content = JsonContent.Create(
                            new
                            {
                                node = "a",
                                masters = (object?)null,
                                nodes = Array.Empty<object>(),
                                writesRefused = "quota-reached",
                                writesRefusedBecause = "the quota of 1 GiB is reached",
                            }
                        ),
                    };
            return response;
        };

        HealthReportEntry result = await CheckAsync();

        Assert.Equal(HealthStatus.Degraded, result.Status);
        Assert.Equal(
            "Reads work, but writes are refused (quota-reached): the quota of 1 GiB is reached.",
            result.Description
        );
    }

    [Fact]
    public async Task If_only_the_state_of_the_cluster_cannot_be_read_the_reason_says_so()
    {
        _network.BeforeSending = static request =>
            request.RequestUri!.AbsolutePath == "/v1/cluster"
                ? new HttpResponseMessage(HttpStatusCode.Forbidden)
                : null;

        HealthReportEntry result = await CheckAsync();

        Assert.Equal(HealthStatus.Degraded, result.Status);
        Assert.StartsWith(
            "Reads work, but it is unknown whether writes do: ",
            result.Description,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_cluster_that_is_away_is_unhealthy()
    {
        _network.IsDown = true;

        Task<HealthReportEntry> check = CheckAsync();
        await _time.AdvanceUntilAsync(() => Task.FromResult(check.IsCompleted));
        HealthReportEntry result = await check;

        Assert.Equal(HealthStatus.Unhealthy, result.Status);
        Assert.StartsWith("Strong reads do not work: ", result.Description, StringComparison.Ordinal);
    }

    private async Task<HealthReportEntry> CheckAsync() =>
        Assert.Single((await _services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries).Value;
}
