using System.Diagnostics.Metrics;
using System.Reflection;

namespace Diststore.Server.Hosting;

/// <summary>The version of the product.</summary>
public static class ProductVersion
{
    /// <summary>The meter with the version.</summary>
    public const string MeterName = "Diststore.Build";

    /// <summary>The version from the build, such as <c>0.3.0</c>.</summary>
    public static string Text { get; } =
        typeof(ProductVersion)
            .Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!
            .InformationalVersion;

    /// <summary>Adds a metric whose label is the version, until the meter is disposed.</summary>
    public static Meter CreateMeter()
    {
        var meter = new Meter(MeterName);
        meter.CreateObservableGauge(
            "diststore.build.info",
            static () => new Measurement<int>(1, new KeyValuePair<string, object?>("version", Text)),
            unit: null,
            "Always 1. The label is the version of this process."
        );
        return meter;
    }
}
