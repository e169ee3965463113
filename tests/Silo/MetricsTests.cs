using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Text.RegularExpressions;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Hosting;
using Diststore.Silo.Hosting;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

/// <summary><c>/metrics</c> of real nodes.</summary>
[Collection("environment")] // which all of the process share
[Trait("Category", "long")]
public sealed partial class MetricsTests(ITestOutputHelper output) : IDisposable
{
    private readonly TempDirectory _data = new();

    private static readonly Uri Base = new(
        $"http://127.8.{Random.Shared.Next(1, 255)}.{Random.Shared.Next(1, 255)}:8181"
    );

    [Fact]
    public async Task A_silo_exports_the_metrics_of_its_nodes()
    {
        Needs.LoopbackAliases();
        StartupOptions options = Startup.Read([
            "--nodes",
            "2",
            "--Diststore:Multicast:Enabled=false",
            $"--Diststore:Node:Address={Base.Host}",
            $"--Diststore:Data:Path={_data.Path}",
        ]);
        await using Clustering clustering = await Clustering.OpenAsync(options.Nodes[0], NullLoggerFactory.Instance);
        using var console = new ConsoleLog(options.Configuration);
        using var logs = new NodeLogs(options, console);
        logs.ProcessLog.Loggers.AddProvider(new OutputLog(output));
        await using var nodes = new NodeGroup(options, logs, clustering, console);
        await nodes.StartAsync(CancellationToken.None);
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false }) { BaseAddress = Base };
        using var value = new StringContent("value");
        using HttpResponseMessage put = await http.PutAsync(new Uri("/v1/kv/key", UriKind.Relative), value);
        Assert.True(put.IsSuccessStatusCode);
        using HttpResponseMessage missing = await http.GetAsync(new Uri("/v1/kv/missing", UriKind.Relative));
        Assert.False(missing.IsSuccessStatusCode);

        const int Sequence = 3; // the key, the idempotency record of its write, and the prefixes of the history
        string shown = "";
        await Eventually.TrueAsync("the other node has synced, and says so", async () =>
        {
            shown = await http.GetStringAsync(new Uri("/metrics", UriKind.Relative));
            return new[] { "node=\"node-1\"", "node=\"node-2\"" }.All(node =>
                Value(shown, "diststore_sequence_followed", node) == Sequence
                && Value(shown, "diststore_sequence_applied", node) == Sequence
                && Value(shown, "diststore_epoch", node) >= 2
                && Value(shown, "diststore_replica_lag", "node=") == 0
            );
        });
        string primary = Value(shown, "diststore_batches_ordered_total", "node=\"node-1\"") is null
            ? "node-2"
            : "node-1";
        string learner = primary == "node-1" ? "node-2" : "node-1";
        Assert.Equal(1, Value(shown, "diststore_batches_ordered_total", $"node=\"{primary}\""));
        Assert.Equal(1, Value(shown, "diststore_writes_total", $"node=\"{primary}\",outcome=\"acknowledged\""));

        // The full sync has one entry or none, depending on the order of write and sync.
        Assert.Contains($"kind=\"full\",node=\"{learner}\"", shown, StringComparison.Ordinal);
        Assert.Equal(1, Value(shown, "diststore_cache_reads_total", "node=\"node-1\""));
        Assert.Null(Value(shown, "diststore_replica_lag", $"node=\"{learner}\""));

        // Otherwise a rate would miss the first error.
        Assert.Equal(0, Value(shown, "diststore_http_errors_total", "node=\"node-1\""));
        Assert.Equal(0, Value(shown, "diststore_writes_total", $"node=\"{primary}\",outcome=\"unknown\""));
        foreach (string node in new[] { "node=\"node-1\"", "node=\"node-2\"" })
        {
            Assert.Equal(Sequence, Value(shown, "diststore_sequence_pending", node));
            Assert.Equal(Sequence, Value(shown, "diststore_sequence_applied", node));
            Assert.True(Value(shown, "diststore_epoch", node) >= 2, "the first view has one master, the next one both");
            Assert.Equal(1, Value(shown, "diststore_store_entries", node));
            Assert.Equal(0, Value(shown, "diststore_cache_entries", node));
            Assert.Equal(0, Value(shown, "diststore_cache_size_bytes", node));
        }

        string described = await File.ReadAllTextAsync(Path.Combine(Programs.Root(), "docs/reference/telemetry.md"));
        Assert.Subset(NamesIn(described), NamesIn(shown));
    }

    /// <summary>If a meter of the same name ends, the exporter drops the node's metrics too.</summary>
    [Fact]
    public async Task The_server_that_answers_during_an_outage_has_no_meter_of_the_node()
    {
        const string Node = "waiting";
        var found = new ConcurrentQueue<string>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Meter.Tags?.Contains(NodeMeters.TagOf(Node)) == true)
            {
                found.Enqueue(instrument.Name);
            }
        };
        listener.Start();
        var settings = new SiloSettings { Node = { Name = Node }, Http = { Port = 0 } };
        IConfiguration configuration = new ConfigurationBuilder().Build();
        using var console = new ConsoleLog(configuration);
        var hosts = new NodeHostFactory(settings, configuration, console, NullLoggerFactory.Instance);
        await using WebApplication outage = hosts.BuildOutageHost(static () => "It waits.");
        await outage.StartAsync();
        Assert.Empty(found);
    }

    public void Dispose() => _data.Dispose();

    private static HashSet<string> NamesIn(string text) => [.. Name().Matches(text).Select(static name => name.Value)];

    private static long? Value(string shown, string name, string labels) =>
        shown
            .Split('\n')
            .Where(line =>
                line.StartsWith(name + "{", StringComparison.Ordinal) && line.Contains(labels, StringComparison.Ordinal)
            )
            .Select(static line => (long?)long.Parse(line[(line.LastIndexOf(' ') + 1)..], provider: null))
            .SingleOrDefault();

    [GeneratedRegex("diststore_[a-z_]+?(?=_(bucket|sum|count)\\b|[^a-z_])")]
    private static partial Regex Name();
}
