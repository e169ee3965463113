using System.Diagnostics.Metrics;

namespace Diststore.Core.Model.Health;

/// <summary>Publishes an <see cref="Availability"/> as metrics of a node or a gateway.</summary>
public static class AvailabilityGauges
{
    /// <summary>Adds the gauges.</summary>
    /// <param name="meter">The meter of the node or gateway.</param>
    /// <param name="tag">Identifies the node or gateway.</param>
    /// <param name="now">Returns the current availability. Called from any thread.</param>
    public static void ObserveAvailability(this Meter meter, KeyValuePair<string, object?> tag, Func<Availability> now)
    {
        ArgumentNullException.ThrowIfNull(meter);
        Gauge("diststore.writable", "1 if writes can be acknowledged now, else 0.", static seen =>
            seen.IsWritable ? 1 : 0
        );
        Gauge(
            "diststore.registry.reachable",
            "1 if the registry can store a new view of the masters, else 0.",
            static seen => seen.IsRegistryReachable ? 1 : 0
        );
        Gauge("diststore.masters.in_sync", "The number of masters in sync that answer.", static seen =>
            seen.InSync.Length
        );

        void Gauge(string name, string description, Func<Availability, int> read) =>
            meter.CreateObservableGauge(name, () => new Measurement<int>(read(now()), tag), unit: null, description);
    }
}
