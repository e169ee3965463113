using Diststore.Client;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Microsoft.Extensions.DependencyInjection;

/// <summary>Registers the health check.</summary>
public static class DiststoreHealthChecksBuilderExtensions
{
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Adds a health check of the cluster. The check uses the client that <c>AddDiststoreClient</c> has registered. The
    /// status is degraded if reads work, but writes are refused, or it is unknown whether writes work, or a key of the
    /// live configuration is invalid. The check writes nothing to the cluster.
    /// </summary>
    /// <param name="builder">The builder.</param>
    /// <param name="name">The name of the check.</param>
    /// <param name="failureStatus">The status if reads do not work, or null for unhealthy.</param>
    /// <param name="tags">The tags of the check.</param>
    /// <param name="timeout">The maximum duration of the check, or null for 5 seconds.</param>
    /// <param name="key">
    /// The key to read, which need not exist. The client's bearer token must permit reading this key.
    /// </param>
    public static IHealthChecksBuilder AddDiststore(
        this IHealthChecksBuilder builder,
        string name = "diststore",
        HealthStatus? failureStatus = null,
        IEnumerable<string>? tags = null,
        TimeSpan? timeout = null,
        string key = "health-check"
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        return builder.Add(
            new HealthCheckRegistration(
                name,
                provider => new DiststoreHealthCheck(
                    provider.GetRequiredService<DiststoreClient>(),
                    key,
                    provider.GetService<TimeProvider>() ?? TimeProvider.System,
                    provider.GetService<IConfiguration>()
                ),
                failureStatus,
                tags,
                timeout ?? DefaultTimeout
            )
        );
    }
}
