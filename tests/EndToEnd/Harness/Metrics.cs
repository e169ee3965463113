using System.Globalization;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>Reads <c>GET /metrics</c>.</summary>
internal static class Metrics
{
    /// <summary>Returns the sum of all series of a name whose labels contain a text.</summary>
    public static async Task<long> SumAsync(HttpCalls http, string name, string labels = "") =>
        (await ValuesAsync(http, name, labels)).Sum(static value => long.Parse(value, CultureInfo.InvariantCulture));

    /// <summary>Returns the value of a name that has one series, in seconds.</summary>
    public static async Task<TimeSpan> TimeAsync(HttpCalls http, string name)
    {
        string seconds = Assert.Single(await ValuesAsync(http, name, labels: ""));
        return TimeSpan.FromSeconds(double.Parse(seconds, CultureInfo.InvariantCulture));
    }

    private static async Task<IEnumerable<string>> ValuesAsync(HttpCalls http, string name, string labels)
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
            .Select(static line => line[(line.IndexOf('}') + 1)..].Split(' ')[1]);
    }
}
