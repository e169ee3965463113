using System.Diagnostics.Metrics;

namespace Diststore.Core.Model.Monitoring;

/// <summary>Creates the meters of a node's subsystems. The name of each meter begins with <c>Diststore.</c></summary>
public static class NodeMeters
{
    /// <summary>
    /// The buckets of histograms of latencies, in seconds. The OpenTelemetry conventions begin at 5 ms, but a read from
    /// the local cache takes less than 0.1 ms, and so does an fsync of a good disk.
    /// </summary>
    public static InstrumentAdvice<double> LatencyBuckets { get; } =
        new()
        {
            HistogramBucketBoundaries =
            [
                0.0001,
                0.00025,
                0.0005,
                0.001,
                0.0025,
                0.005,
                0.01,
                0.025,
                0.05,
                0.1,
                0.25,
                0.5,
                1,
                2.5,
                5,
                10,
            ],
        };

    /// <summary>
    /// Creates a meter for one node. The meter has the node's name as a tag. Otherwise nodes in one process would share
    /// instruments, and the first node to stop would dispose the shared instruments. Each measurement must carry
    /// <see cref="TagOf"/> too, because the tags of a meter are not exported.
    /// </summary>
    public static Meter CreateFor(this IMeterFactory factory, string node, string name) =>
        factory.Create(new MeterOptions(name) { Tags = [TagOf(node)] });

    /// <summary>Returns the tag that identifies a node's measurements.</summary>
    public static KeyValuePair<string, object?> TagOf(string node) => new("node", node);
}
