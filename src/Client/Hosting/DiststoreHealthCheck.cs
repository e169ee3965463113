using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Diststore.Client;

/// <summary>Checks whether the cluster can serve strong reads and acknowledge writes now, and the live configuration.</summary>
internal sealed class DiststoreHealthCheck(
    DiststoreClient client,
    string key,
    TimeProvider time,
    IConfiguration? configuration
) : IHealthCheck
{
    // The check makes two calls: a read, and a request for the cluster's state. Both together must end before the
    // timeout of the whole check, by default 5 s. Otherwise the check would report only that it timed out, and not why
    // the call failed.
    private static readonly TimeSpan MaxCallTime = TimeSpan.FromSeconds(2);
    private static readonly ReadOptions StrongRead = ReadOptions.Strong with { Timeout = MaxCallTime };

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(context);
        try
        {
            await client.GetAsync(key, StrongRead, cancellationToken).ConfigureAwait(false);
        }
        catch (DiststoreException e)
        {
            return new HealthCheckResult(
                context.Registration.FailureStatus,
                $"Strong reads do not work: {e.Message}",
                e
            );
        }

        if (FindErrors(configuration).FirstOrDefault() is { } invalid)
        {
            return HealthCheckResult.Degraded($"The configuration keeps a former value: {invalid.Message}", invalid);
        }

        using var deadline = new CancellationTokenSource(MaxCallTime, time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            ClusterState cluster = await client.Cluster.GetAsync(linked.Token).ConfigureAwait(false);
            return cluster.WritesRefused is null
                ? HealthCheckResult.Healthy("Reads and writes work.")
                : HealthCheckResult.Degraded(
                    $"Reads work, but writes are refused ({cluster.WritesRefused}): {cluster.WritesRefusedBecause}."
                );
        }
        catch (Exception e) when (e is DiststoreException || IsTimeout(e, cancellationToken))
        {
            return HealthCheckResult.Degraded($"Reads work, but it is unknown whether writes do: {e.Message}", e);
        }
    }

    private static IEnumerable<FormatException> FindErrors(object? source) =>
        source switch
        {
            IConfigurationRoot root => root.Providers.SelectMany(FindErrors),
            ChainedConfigurationProvider chained => FindErrors(chained.Configuration),
            LoadedSource loaded => FindErrors(loaded.Provider),
            DiststoreConfigurationProvider provider => provider.Errors,
            _ => [],
        };

    private static bool IsTimeout(Exception error, CancellationToken cancellationToken) =>
        error is OperationCanceledException && !cancellationToken.IsCancellationRequested;
}
