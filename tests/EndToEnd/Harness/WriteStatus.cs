using System.Text.Json;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>The write availability that a node or gateway reports.</summary>
/// <param name="Refused">The code from <c>/v1/cluster</c>, or null if writes are accepted.</param>
/// <param name="IsRegistryReachable">True if the registry can store a new view.</param>
/// <param name="InSync">The number of in-sync masters that answer.</param>
internal sealed record WriteStatus(string? Refused, bool IsRegistryReachable, int InSync)
{
    /// <summary>
    /// Reads the status from the API, the health check, the metrics and the command line, and compares them.
    /// </summary>
    /// <returns>The status, or the differences. Each source is updated at another time.</returns>
    public static async Task<(WriteStatus? Status, string? Problem)> ReadAsync(HttpCalls http, string directory)
    {
        Answer view = await http.FetchAsync("/v1/cluster");
        if (view.Status == 503)
        {
            return (null, $"{http.Url}: {view}");
        }

        using JsonDocument cluster = JsonDocument.Parse(view.Body);
        JsonElement root = cluster.RootElement;
        string? because = root.GetProperty("writesRefusedBecause").GetString();
        var status = new WriteStatus(
            root.GetProperty("writesRefused").GetString(),
            root.GetProperty("registryReachable").GetBoolean(),
            root.GetProperty("masters").GetProperty("inSync").GetArrayLength()
        );

        Answer ready = await http.FetchAsync("/health/ready");
        string metrics =
            $"{await Metrics.SumAsync(http, "diststore_writable")} {await Metrics.SumAsync(http, "diststore_registry_reachable")} "
            + $"{await Metrics.SumAsync(http, "diststore_masters_in_sync")}";
        (int code, string check) = await RunAsync(http, directory, "check", "--masters", "1");
        (_, string shown) = await RunAsync(http, directory, "cluster", "-o", "table");
        bool agree =
            ready.Status == 200
            && ready.Text == (because is null ? "ok\n" : $"ok, but not writable: {because}\n")
            && metrics == $"{(status.Refused is null ? 1 : 0)} {(status.IsRegistryReachable ? 1 : 0)} {status.InSync}"
            && (
                because is null
                    ? code < 2 && shown.StartsWith("Writes are accepted", StringComparison.Ordinal)
                    : code == 2
                        && check.Contains(because, StringComparison.Ordinal)
                        && shown.Contains(because, StringComparison.Ordinal)
            )
            && (
                status.IsRegistryReachable
                || (
                    code > 0
                    && check.Contains(root.GetProperty("noFailoverBecause").GetString()!, StringComparison.Ordinal)
                )
            );
        return agree
            ? (status, null)
            : (null, $"{http.Url}: {status}, {because}; {ready}; {metrics}; {code} {check}; {shown}");
    }

    private static Task<(int Code, string Output)> RunAsync(
        HttpCalls http,
        string directory,
        params string[] command
    ) => ChildProcess.RunAsync(directory, [.. Programs.Cli, .. command, "--url", http.Url]);
}
