using System.Diagnostics.Metrics;
using System.Reflection;
using Diststore.Server.Connections.Cluster;

namespace Diststore.Server.Hosting;

/// <summary>The version of the product.</summary>
public static class ProductVersion
{
    /// <summary>The meter with the version.</summary>
    public const string MeterName = "Diststore.Build";

    /// <summary>
    /// The version from the build, such as <c>0.6.0</c>. That of a published program ends with its commit, as in
    /// <c>0.6.0+0123456789ab</c>.
    /// </summary>
    public static string Text { get; } =
        FindProgram().GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion;

    /// <summary>The version with the protocol number.</summary>
    public static Release Release { get; } = new(Release.CurrentProtocol, Text);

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
        meter.CreateObservableGauge(
            "diststore.processor.lacking",
            static () => ProcessorShortage.OfProcess.Warning is null ? 0 : 1,
            unit: null,
            "1 if this process has waited for a processor much longer than it has run, for half a minute; else 0."
        );
        return meter;
    }

    // Only a program's own assembly has the commit. If another program hosts the node, this library stands in.
    private static Assembly FindProgram()
    {
        Assembly? program = Assembly.GetEntryAssembly();
        bool isServer = program?.GetName().Name is "Diststore.Silo" or "Diststore.Gateway";
        return isServer ? program! : typeof(ProductVersion).Assembly;
    }
}
