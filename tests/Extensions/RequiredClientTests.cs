using Diststore.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Diststore.Extensions.Tests;

/// <summary>A program that forgets <c>AddDiststoreClient</c> must learn it at the start, not from its first user.</summary>
public sealed class RequiredClientTests
{
    private static readonly Dictionary<string, Action<IServiceCollection>> Features = new()
    {
        ["cache"] = static services => services.AddDiststoreCache(),
        ["hybrid cache"] = static services => services.AddDiststoreHybridCache(),
        ["output cache"] = static services => services.AddDiststoreOutputCache(),
        ["fixed window"] = static services => services.AddDiststoreFixedWindow("a", static options =>
            (options.PermitLimit, options.Window) = (1, TimeSpan.FromMinutes(1))),
        ["token bucket"] = static services => services.AddDiststoreTokenBucket("a", static options =>
            (options.TokenLimit, options.TokensPerPeriod, options.ReplenishmentPeriod) = (1, 1, TimeSpan.FromMinutes(1))),
        ["health check"] = static services => services.AddHealthChecks().AddDiststore(),
    };

    public static TheoryData<string> Names => [.. Features.Keys];

    [Theory, MemberData(nameof(Names))]
    public async Task Without_a_client_the_host_does_not_start(string feature)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        Features[feature](builder.Services);
        using IHost host = builder.Build();

        Exception error = await Assert.ThrowsAnyAsync<Exception>(() => host.StartAsync());

        Assert.Contains("Call services.AddDiststoreClient()", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_client_can_be_added_later_and_in_any_way()
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddDiststoreCache();
        builder.Services.AddSingleton(new DiststoreClient("http://127.0.0.1:1"));
        using IHost host = builder.Build();

        await host.StartAsync();
        await host.StopAsync();
    }
}
