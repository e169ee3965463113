using System.Diagnostics.Metrics;

namespace Diststore.Core.Model.Health;

/// <summary>Publishes an <see cref="Availability"/> as metrics of a node or a gateway.</summary>
public static class AvailabilityGauges
{
    /// <summary>Adds the gauges.</summary>
    /// <param name="meter">The meter of the node or gateway.</param>
    /// <param name="tag">Identifies the node or gateway.</param>
    /// <param name="current">Returns the current availability. Called from any thread.</param>
    public static void ObserveAvailability(
        this Meter meter,
        KeyValuePair<string, object?> tag,
        Func<Availability> current
    )
    {
        AddGauge("diststore.writable", "1 if writes can be acknowledged now, else 0.", () =>
            current().IsWritable ? 1 : 0
        );
        AddGauge("diststore.registry.reachable", "1 if the registry can store a new view of the masters, else 0.", () =>
            current().IsRegistryReachable ? 1 : 0
        );
        AddGauge("diststore.masters.in_sync", "The number of masters in sync that answer.", () =>
            current().InSync.Length
        );
        AddGauge("diststore.write.disks", "The disks that store each new write; 0 while writes are refused.", () =>
            current().WriteDisks
        );

        void AddGauge(string name, string description, Func<int> read) =>
            meter.CreateObservableGauge(name, () => new Measurement<int>(read(), tag), unit: null, description);
    }
}
