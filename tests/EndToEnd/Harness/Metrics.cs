using System.Globalization;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>Reads <c>GET /metrics</c>.</summary>
internal static class Metrics
{
    /// <summary>Returns the sum of all series of a name whose labels contain a text.</summary>
    public static async Task<long> SumAsync(HttpApi http, string name, string labels = "")
    {
        Answer metrics = await http.FetchAsync("/metrics");
        if (metrics.Status == 503)
        {
            // As for /v1/cluster: a node that starts again.
            throw new HttpRequestException($"GET /metrics of {http.Url}: {metrics}");
        }

        Assert.Equal(200, metrics.Status);
        return metrics
            .Text.Split('\n')
            .Where(line =>
                (
                    line.StartsWith(name + "{", StringComparison.Ordinal)
                    || line.StartsWith(name + " ", StringComparison.Ordinal)
                ) && line.Contains(labels, StringComparison.Ordinal)
            )
            .Sum(static line =>
                long.Parse(line[(line.IndexOf('}') + 1)..].Split(' ')[1], CultureInfo.InvariantCulture)
            );
    }
}
