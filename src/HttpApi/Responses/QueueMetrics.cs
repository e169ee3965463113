using System.Globalization;
using System.Text;
using Diststore.Redis.Commands.Collections;

namespace Diststore.HttpApi.Responses;

/// <summary>
/// Writes the longest queues in the text format of Prometheus
/// (https://prometheus.io/docs/instrumenting/exposition_formats/). It leaves sorted sets out, because the name of a
/// rate limiter's sorted set often contains a secret, and the role <c>metrics</c> must not see that.
/// </summary>
internal static class QueueMetrics
{
    public const string ContentType = "text/plain; version=0.0.4; charset=utf-8";

    public static byte[] Format(QueueInfo[] queues)
    {
        var text = new StringBuilder();
        AppendGauge(
            text,
            "diststore_queue_length",
            "Elements of the longest lists and streams.",
            queues
                .Where(static queue => queue.Type != "zset")
                .Select(static queue => new Sample(
                    $"{Label("key", queue.Key)},{Label("type", queue.Type)}",
                    queue.Length
                ))
        );
        AppendGauge(
            text,
            "diststore_stream_group_lag",
            "Entries that a consumer group has not read.",
            SamplesOfGroups(queues, static group => group.Lag)
        );
        AppendGauge(
            text,
            "diststore_stream_group_pending",
            "Entries that a consumer group has read, but not acknowledged.",
            SamplesOfGroups(queues, static group => group.Pending)
        );
        return Encoding.UTF8.GetBytes(text.ToString());
    }

    private static IEnumerable<Sample> SamplesOfGroups(QueueInfo[] queues, Func<GroupInfo, long> read) =>
        queues.SelectMany(
            static queue => queue.Groups,
            (queue, group) => new Sample($"{Label("key", queue.Key)},{Label("group", group.Name)}", read(group))
        );

    private static void AppendGauge(StringBuilder text, string name, string help, IEnumerable<Sample> samples)
    {
        text.Append(CultureInfo.InvariantCulture, $"# HELP {name} {help}\n# TYPE {name} gauge\n");
        foreach (Sample sample in samples)
        {
            text.Append(CultureInfo.InvariantCulture, $"{name}{{{sample.Labels}}} {sample.Value}\n");
        }
    }

    private static string Label(string name, string value)
    {
        string escaped = value.Replace("\\", @"\\").Replace("\"", "\\\"").Replace("\n", @"\n");
        return $"{name}=\"{escaped}\"";
    }

    private sealed record Sample(string Labels, long Value);
}
