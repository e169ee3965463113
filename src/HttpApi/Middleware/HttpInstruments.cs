using System.Diagnostics.Metrics;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Connections;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Middleware;

/// <summary>The metrics of the HTTP API. Thread-safe.</summary>
internal sealed class HttpInstruments
{
    public const string MeterName = "Diststore.Http";

    // The status codes are boxed in advance, which saves an allocation for each request.
    private static readonly object[] BoxedStatuses =
    [
        .. Enumerable.Range(0, 600).Select(static status => (object)status),
    ];

    private readonly KeyValuePair<string, object?> _nodeTag;
    private readonly Histogram<double> _duration;

    public HttpInstruments(ServerOptions options, IMeterFactory meters, ConnectionLimit connections, RequestStats stats)
    {
        string node = options.Name;
        _nodeTag = NodeMeters.TagOf(node);
        Meter meter = meters.CreateFor(node, MeterName); // owned by the factory
        _duration = meter.CreateHistogram(
            "http.server.request.duration",
            "s",
            "Duration of HTTP server requests.",
            tags: null,
            NodeMeters.LatencyBuckets
        );
        meter.CreateObservableGauge(
            "diststore.http.connections",
            () => new Measurement<int>(connections.Count, _nodeTag),
            "{connection}",
            "Open connections of clients."
        );
        meter.CreateObservableCounter(
            "diststore.token.writes",
            () => stats.ReadWritesByToken().Select(pair => MeasureWrites(tokenName: pair.Key, writes: pair.Value)),
            "{request}",
            "Requests that write, by the name of the access token."
        );
        AddCounter("diststore.http.errors", "Reads and writes that failed with a status of 500 or above.", () =>
            stats.ReadTotals(ClientPortKind.Http).Errors
        );
        AddCounter("diststore.cache.reads", "Keys that were read by HTTP or at Redis:LocalCachePort.", () =>
            ReadCacheTotals(stats).Reads
        );
        AddCounter("diststore.cache.misses", "Key reads that needed another process.", () =>
        {
            RequestCounts totals = ReadCacheTotals(stats);
            return totals.Reads - totals.Hits;
        });

        void AddCounter(string name, string description, Func<double> read) =>
            meter.CreateObservableCounter(
                name,
                () => new Measurement<long>((long)read(), _nodeTag),
                unit: null,
                description
            );
    }

    public void OnEnded(HttpContext context, Endpoint route, TimeSpan duration)
    {
        _duration.Record(
            duration.TotalSeconds,
            _nodeTag,
            new("http.request.method", MethodTag(context.Request.Method)),
            new("http.route", route.DisplayName),
            new("http.response.status_code", BoxedStatuses[context.Response.StatusCode])
        );
    }

    // Reads at Redis:Port never use a local cache.
    private static RequestCounts ReadCacheTotals(RequestStats stats) =>
        stats.ReadTotals(ClientPortKind.Http).Plus(stats.ReadTotals(ClientPortKind.RedisLocalCache));

    // Unknown methods share one tag. Otherwise each method that a client invents would create a time series.
    private static string MethodTag(string method) =>
        method is "GET" or "HEAD" or "POST" or "PUT" or "DELETE" or "PATCH" or "OPTIONS" ? method : "_OTHER";

    private Measurement<long> MeasureWrites(string tokenName, long writes)
    {
        // RequestStats counts the writes without an access token under the empty name.
        if (tokenName.Length == 0)
        {
            return new Measurement<long>(writes, _nodeTag);
        }

        return new Measurement<long>(writes, _nodeTag, new("token", tokenName));
    }
}
