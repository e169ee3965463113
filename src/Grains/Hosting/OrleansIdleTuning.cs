using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Configuration;
using Orleans.Statistics;

namespace Diststore.Grains.Hosting;

/// <summary>Reduces the background work of Orleans in an idle silo (bench/idle.sh).</summary>
internal static class OrleansIdleTuning
{
    /// <summary>
    /// The period at which a silo publishes its load. It can be long, because Diststore places no grain by load.
    /// </summary>
    private static readonly TimeSpan LoadPeriod = TimeSpan.FromMinutes(10);

    public static void AddOrleansIdleTuning(this IServiceCollection services)
    {
        services.Configure<DeploymentLoadPublisherOptions>(static options =>
            options.DeploymentLoadPublisherRefreshTime = LoadPeriod
        );
        services.Replace(ServiceDescriptor.Singleton<IEnvironmentStatisticsProvider, NoStatistics>());
    }

    /// <summary>
    /// Replaces the provider of Orleans, which reads runtime counters each second. Only load shedding and placement by
    /// load need these counters, and Diststore uses neither.
    /// </summary>
    private sealed class NoStatistics : IEnvironmentStatisticsProvider
    {
        public EnvironmentStatistics GetEnvironmentStatistics() => default;
    }
}
