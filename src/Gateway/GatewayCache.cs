using System.Diagnostics.Metrics;
using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Gateways;
using Diststore.Core.Model.Monitoring;
using Diststore.Gateway.Settings;

namespace Diststore.Gateway;

/// <summary>A gateway's local cache, or null if it has none, with its name and its default staleness bound.</summary>
internal sealed record GatewayCache(LocalCache? Cache, string Name, TimeSpan MaxStaleness)
{
    public const string MeterName = "Diststore.Gateway";

    public static GatewayCache Of(GatewaySettings settings, TimeProvider time)
    {
        long maxBytes = settings.LocalCache.MaxBytes.Bytes;
        LocalCache? cache = maxBytes == 0 ? null : new LocalCache(maxBytes, NodeSettings.LocalCacheTimeToLive, time);
        return new GatewayCache(cache, settings.Node.Name, settings.LocalCache.MaxStaleness.Value);
    }

    public void Observe(IMeterFactory meters)
    {
        if (Cache is not { } cache)
        {
            return;
        }

        Meter meter = meters.CreateFor(Name, MeterName);
        KeyValuePair<string, object?> tag = NodeMeters.TagOf(Name);
        meter.CreateObservableGauge(
            "diststore.cache.entries",
            () => new Measurement<long>(cache.Count, tag),
            "{entry}",
            "Entries in the gateway's local cache."
        );
        meter.CreateObservableGauge(
            "diststore.cache.size",
            () => new Measurement<long>(cache.Bytes, tag),
            "By",
            "Memory that the local cache uses."
        );
        meter.CreateObservableGauge(
            "diststore.sequence.followed",
            () => new Measurement<long>(cache.CurrentState.CompleteThrough?.Sequence ?? 0, tag),
            unit: null,
            "The last sequence whose invalidations the gateway has applied."
        );
        cache.RefreshQueue.Observe(meter, tag);
    }

    /// <summary>Polls the cluster for invalidations until <paramref name="stopping"/> is cancelled.</summary>
    public Task FollowAsync(ClusterDiststore store, TimeProvider time, CancellationToken stopping)
    {
        if (Cache is null)
        {
            return Task.CompletedTask;
        }

        var poller = new GatewayInvalidationPoller(Cache, MaxStaleness, time, store.PollInvalidationsAsync);
        return poller.RunAsync(stopping);
    }
}
