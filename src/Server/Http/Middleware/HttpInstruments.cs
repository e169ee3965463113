using System.Diagnostics.Metrics;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Connections;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Middleware;

/// <summary>The metrics of the HTTP API. Thread-safe.</summary>
internal sealed class HttpInstruments
{
    /// <summary>The name of the meter.</summary>
    public const string MeterName = "Diststore.Http";

    // Saves an allocation for each request.
    private static readonly object[] Statuses = [.. Enumerable.Range(0, 600).Select(static status => (object)status)];

    private readonly KeyValuePair<string, object?> _node;
    private readonly Histogram<double> _duration;

    public HttpInstruments(
        ServerOptions options,
        IMeterFactory meters,
        ConnectionLimit connections,
        RequestStats activity
    )
    {
        string node = options.Name;
        _node = NodeMeters.TagOf(node);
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
            () => new Measurement<int>(connections.Count, _node),
            "{connection}",
            "Open connections of clients."
        );
        meter.CreateObservableCounter(
            "diststore.token.writes",
            () =>
                activity
                    .ReadWritesByToken()
                    .Select(token =>
                        token.Key.Length == 0
                            ? new Measurement<long>(token.Value, _node)
                            : new Measurement<long>(token.Value, _node, new("token", token.Key))
                    ),
            "{request}",
            "Requests that write, by the name of the token."
        );
    }

    /// <summary>Records a request that has ended.</summary>
    public void OnEnded(HttpContext context, Endpoint route, TimeSpan duration)
    {
        // Each method that a client invents would be a time series.
        string method = context.Request.Method;
        _duration.Record(
            duration.TotalSeconds,
            _node,
            new(
                "http.request.method",
                method is "GET" or "HEAD" or "POST" or "PUT" or "DELETE" or "PATCH" or "OPTIONS" ? method : "_OTHER"
            ),
            new("http.route", route.DisplayName),
            new("http.response.status_code", Statuses[context.Response.StatusCode])
        );
    }
}
