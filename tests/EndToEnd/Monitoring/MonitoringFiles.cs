using System.Text.Json;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>The files for Prometheus and Grafana, as they are shipped.</summary>
internal static partial class MonitoringFiles
{
    public static string Folder { get; } = Path.Combine(Programs.Root(), "observability");

    private static JsonElement Dashboard { get; } =
        JsonDocument.Parse(File.ReadAllText(Path.Combine(Folder, "grafana", "diststore.json"))).RootElement;

    /// <summary>Copies the rules, and the configuration with the addresses of three nodes and their gateway.</summary>
    public static void CopyTo(string directory, ProcessCluster cluster)
    {
        string text = File.ReadAllText(Path.Combine(Folder, "prometheus", "prometheus.yaml"));
        (string From, string To)[] replacements =
        [
            ("10.0.0.11:8444", $"{cluster[1].Http.Url}"),
            ("10.0.0.12:8444", $"{cluster[2].Http.Url}"),
            ("10.0.0.13:8444", $"{cluster[3].Http.Url}"),
            ("10.0.0.31:8443", $"127.0.0.1:{cluster.GatewayPort}"),
            ("_interval: 15s", "_interval: 1s"),
            ("scheme: https", "scheme: http"),
            ("ca_file:", "# ca_file:"),
            ("credentials_file:", "# credentials_file:"),
        ];
        foreach ((string from, string to) in replacements)
        {
            Assert.Contains(from, text, StringComparison.Ordinal);
            text = text.Replace(from, to.Replace("http://", "", StringComparison.Ordinal), StringComparison.Ordinal);
        }

        File.WriteAllText(Path.Combine(directory, "prometheus.yaml"), text);
        File.Copy(Path.Combine(Folder, "prometheus", "alerts.yaml"), Path.Combine(directory, "alerts.yaml"));
    }

    /// <summary>Makes the copied alerts fire after a second.</summary>
    public static void ShortenWaitingTimes(string directory)
    {
        string file = Path.Combine(directory, "alerts.yaml");
        File.WriteAllText(file, WaitingTime().Replace(File.ReadAllText(file), "for: 1s"));
    }

    /// <summary>Returns the queries of all panels and variables of Grafana's dashboard.</summary>
    public static IEnumerable<string> AllQueries() => QueriesIn(Dashboard);

    /// <summary>Returns the queries of one panel.</summary>
    public static string[] QueriesOf(string title) =>
        [
            .. QueriesIn(
                Dashboard
                    .GetProperty("panels")
                    .EnumerateArray()
                    .Single(panel => panel.GetProperty("title").ValueEquals(title))
            ),
        ];

    // Queries of panels and variables have an id.
    private static IEnumerable<string> QueriesIn(JsonElement element) =>
        element.ValueKind switch
        {
            JsonValueKind.Array => element.EnumerateArray().SelectMany(QueriesIn),
            JsonValueKind.Object when element.TryGetProperty("refId", out _) => [QueryOf(element)],
            JsonValueKind.Object => element.EnumerateObject().SelectMany(static property => QueriesIn(property.Value)),
            _ => [],
        };

    private static string QueryOf(JsonElement target)
    {
        JsonElement query = target.TryGetProperty("expr", out JsonElement ofPanel)
            ? ofPanel
            : target.GetProperty("query");
        return LabelValues()
            .Replace(query.GetString()!, "group by ($2) ($1)")
            .Replace("$__rate_interval", "10s", StringComparison.Ordinal)
            .Replace("$cluster", ".*", StringComparison.Ordinal)
            .Replace("$node", ".*", StringComparison.Ordinal);
    }

    [GeneratedRegex(@"^label_values\((.+), (\w+)\)$")]
    private static partial Regex LabelValues();

    [GeneratedRegex(@"for: \w+")]
    private static partial Regex WaitingTime();
}
