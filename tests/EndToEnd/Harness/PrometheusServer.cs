using System.Globalization;
using System.Net;
using System.Text.Json;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>A Prometheus server.</summary>
internal sealed class PrometheusServer : IDisposable
{
    private readonly ChildProcess _process;
    private readonly HttpCalls _http;

    private PrometheusServer(ChildProcess process, HttpCalls http) => (_process, _http) = (process, http);

    /// <summary>The reason why tests cannot use it here, or <see langword="null"/>.</summary>
    public static string? Missing { get; } =
        Programs.Find("prometheus") is null ? "prometheus is not installed (Debian: apt-get install prometheus)" : null;

    /// <summary>Starts a server and waits until it is ready.</summary>
    /// <param name="machine">The machine that it runs on; null for this one.</param>
    /// <param name="directory">The directory with its configuration, <c>prometheus.yaml</c>.</param>
    public static async Task<PrometheusServer> StartAsync(NetworkNamespace? machine, string directory)
    {
        IPAddress address = machine?.Address ?? IPAddress.Loopback;
        int port = Ports.Free(1, [IPAddress.Loopback])[0];
        string[] command =
        [
            "prometheus",
            "--config.file=prometheus.yaml",
            "--storage.tsdb.path=data",
            $"--web.listen-address={address}:{port}",
        ];
        ChildProcess process = ChildProcess.Start(directory, "prometheus", machine?.Wrap(command) ?? command);
        var server = new PrometheusServer(process, new HttpCalls(address, port, machine));
        try
        {
            await Eventually.TrueAsync(
                async () =>
                    await server._http.FetchAsync("/-/ready") is { Status: not 200 } answer ? $"{answer}" : null,
                Eventually.Timeout,
                () => process.Tail()
            );
            return server;
        }
        catch
        {
            server.Dispose();
            throw;
        }
    }

    /// <summary>Makes the server read its configuration and rules again.</summary>
    public async Task ReloadAsync()
    {
        int before = Reloads();
        _process.HangUp();
        await Eventually.TrueAsync(
            () => Task.FromResult(Reloads() > before ? null : "it has not read its configuration again"),
            Eventually.Timeout,
            () => _process.Tail()
        );

        int Reloads() => _process.Output.Split("Completed loading of configuration file").Length;
    }

    /// <summary>Returns the names of the alerts that fire, sorted, each once.</summary>
    public async Task<string[]> FiringAsync()
    {
        JsonElement data = await GetAsync("/api/v1/alerts");
        return
        [
            .. data.GetProperty("alerts")
                .EnumerateArray()
                .Where(static alert => alert.GetProperty("state").GetString() == "firing")
                .Select(static alert => alert.GetProperty("labels").GetProperty("alertname").GetString()!)
                .Distinct()
                .Order(StringComparer.Ordinal),
        ];
    }

    /// <summary>Returns the number of values that a query had in each second of a time span. NaN is no value.</summary>
    public async Task<int> CountAsync(string query, DateTimeOffset start, DateTimeOffset end)
    {
        JsonElement data = await GetAsync(
            $"/api/v1/query_range?query={Uri.EscapeDataString(query)}&start={start.ToUnixTimeSeconds()}&end={end.ToUnixTimeSeconds()}&step=1"
        );
        return data.GetProperty("result")
            .EnumerateArray()
            .Sum(static series =>
                series.GetProperty("values").EnumerateArray().Count(static value => value[1].GetString() != "NaN")
            );
    }

    /// <summary>Returns the present values of a query. NaN is no value.</summary>
    public async Task<double[]> ValuesAsync(string query)
    {
        JsonElement data = await GetAsync($"/api/v1/query?query={Uri.EscapeDataString(query)}");
        IEnumerable<string> texts = data.GetProperty("result")
            .EnumerateArray()
            .Select(static series => series.GetProperty("value")[1].GetString()!);
        return
        [
            .. texts
                .Where(static text => text != "NaN")
                .Select(static text => double.Parse(text, CultureInfo.InvariantCulture)),
        ];
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _process.Dispose();
        _http.Dispose();
    }

    private async Task<JsonElement> GetAsync(string target)
    {
        Answer answer = await _http.FetchAsync(target);
        Assert.True(answer.Status == 200, $"{Uri.UnescapeDataString(target)}: {answer}");
        return JsonDocument.Parse(answer.Body).RootElement.GetProperty("data");
    }
}
