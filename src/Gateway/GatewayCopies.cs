using System.Diagnostics.Metrics;
using Diststore.Core.Caching;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Nodes.Polling;
using Diststore.Core.Replication;
using Diststore.Gateway.Settings;

namespace Diststore.Gateway;

/// <summary>The copies of a gateway.</summary>
/// <param name="Cache">The copies; <see langword="null"/> if the gateway keeps none.</param>
/// <param name="Name">The gateway's name.</param>
/// <param name="Bound">The default limit for the staleness of reads.</param>
internal sealed record GatewayCopies(LocalCache? Cache, string Name, TimeSpan Bound)
{
    public const string MeterName = "Diststore.Gateway";

    /// <summary>Creates the copies according to the settings.</summary>
    public static GatewayCopies Of(GatewaySettings settings, TimeProvider time) =>
        new(
            settings.Copies.MaxBytes.Bytes == 0
                ? null
                : new LocalCache(settings.Copies.MaxBytes.Bytes, NodeSettings.CopiesTimeToLive, time),
            settings.Node.Name,
            settings.Copies.MaxStaleness.Value
        );

    /// <summary>Publishes the metrics of the copies.</summary>
    public void Observe(IMeterFactory meters)
    {
        if (Cache is { } cache)
        {
            Meter meter = meters.CreateFor(Name, MeterName);
            KeyValuePair<string, object?> tag = NodeMeters.TagOf(Name);
            meter.CreateObservableGauge(
                "diststore.copies.entries",
                () => new Measurement<long>(cache.Count, tag),
                "{entry}",
                "Copies that the gateway keeps."
            );
            meter.CreateObservableGauge(
                "diststore.copies.size",
                () => new Measurement<long>(cache.Bytes, tag),
                "By",
                "Memory that the copies use."
            );
            meter.CreateObservableGauge(
                "diststore.sequence.followed",
                () => new Measurement<long>(cache.CurrentState.CompleteThrough?.Sequence ?? 0, tag),
                null,
                "The last sequence whose invalidations the gateway has applied."
            );
        }
    }

    /// <summary>Polls the cluster for invalidations until <paramref name="stopping"/>.</summary>
    public Task FollowAsync(InvalidationUpstream upstream, TimeProvider time, CancellationToken stopping) =>
        Cache is null
            ? Task.CompletedTask
            : new GatewayInvalidationPoller(Cache, Bound, time, upstream.PollAsync).RunAsync(stopping);
}
