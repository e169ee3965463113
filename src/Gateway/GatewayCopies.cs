using System.Diagnostics.Metrics;
using Diststore.Core.Caching;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Nodes.Polling;
using Diststore.Core.Replication;
using Diststore.Gateway.Settings;

namespace Diststore.Gateway;

/// <summary>A gateway's local cache, with the settings that reads from it need.</summary>
/// <param name="Cache">The copies; <see langword="null"/> if the gateway keeps none.</param>
/// <param name="Name">The gateway's name.</param>
/// <param name="MaxStaleness">The default staleness bound of reads.</param>
internal sealed record GatewayCopies(LocalCache? Cache, string Name, TimeSpan MaxStaleness)
{
    public const string MeterName = "Diststore.Gateway";

    /// <summary>Creates the copies according to the settings.</summary>
    public static GatewayCopies Of(GatewaySettings settings, TimeProvider time)
    {
        long maxBytes = settings.Copies.MaxBytes.Bytes;
        LocalCache? cache = maxBytes == 0 ? null : new LocalCache(maxBytes, NodeSettings.CopiesTimeToLive, time);
        return new GatewayCopies(cache, settings.Node.Name, settings.Copies.MaxStaleness.Value);
    }

    /// <summary>Publishes the metrics of the copies.</summary>
    public void Observe(IMeterFactory meters)
    {
        if (Cache is not { } cache)
        {
            return;
        }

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
            unit: null,
            "The last sequence whose invalidations the gateway has applied."
        );
    }

    /// <summary>Polls the cluster for invalidations until <paramref name="stopping"/> is cancelled.</summary>
    public Task FollowAsync(InvalidationUpstream upstream, TimeProvider time, CancellationToken stopping)
    {
        if (Cache is null)
        {
            return Task.CompletedTask;
        }

        var poller = new GatewayInvalidationPoller(Cache, MaxStaleness, time, upstream.PollAsync);
        return poller.RunAsync(stopping);
    }
}
