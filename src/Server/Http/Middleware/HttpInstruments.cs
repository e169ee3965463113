using System.Diagnostics.Metrics;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Connections;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Middleware;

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
