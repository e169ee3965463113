using Diststore.Core.Model.Monitoring;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using OpenTelemetry;
using OpenTelemetry.Logs;
using OpenTelemetry.Metrics;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;

namespace Diststore.Server.Hosting;

/// <summary>
/// Publishes metrics for Prometheus. If the standard environment variables name an OTLP receiver, also exports metrics,
/// traces and logs to that receiver.
/// </summary>
public static class Telemetry
{
    /// <summary>
    /// The maximum number of traces that this process starts per second, unless <c>OTEL_TRACES_SAMPLER</c> is set.
    /// </summary>
    internal const int MaxTracesPerSecond = 10;

    private const string EndpointVariable = "OTEL_EXPORTER_OTLP_ENDPOINT";
    private const string SamplerVariable = "OTEL_TRACES_SAMPLER";
    private const string RequestActivityName = "Microsoft.AspNetCore.Hosting.HttpRequestIn";

    /// <summary>True if an OTLP receiver for metrics, traces and logs is configured.</summary>
    public static bool IsExported => !string.IsNullOrEmpty(Environment.GetEnvironmentVariable(EndpointVariable));

    /// <summary>
    /// Keeps ASP.NET from adding the client's address and the Host to the activity of a request, which it also creates
    /// for a log. It would drop a request with an invalid Host. Call this before a web server of this process starts.
    /// </summary>
    public static void SuppressRequestTags() =>
        AppContext.SetSwitch("Microsoft.AspNetCore.Hosting.SuppressActivityOpenTelemetryData", true);

    /// <summary>Adds the metrics and the exporters.</summary>
    /// <param name="services">The services of the host.</param>
    /// <param name="processName">The name of the node or gateway.</param>
    internal static void AddTelemetry(this IServiceCollection services, string processName)
    {
        SuppressRequestTags();
        OpenTelemetryBuilder telemetry = services
            .AddOpenTelemetry()
            .WithMetrics(static metrics => metrics.AddMeter("Diststore.*", "System.Runtime").AddPrometheusExporter());
        if (!IsExported)
        {
            telemetry.ConfigureResource(static resource =>
                resource.AddService("diststore", autoGenerateServiceInstanceId: false)
            );
            return;
        }

        services.Configure<OpenTelemetryLoggerOptions>(static logs => logs.IncludeFormattedMessage = true);
        telemetry
            .ConfigureResource(resource => Describe(resource, processName))
            .WithTracing(static traces =>
            {
                traces
                    .AddSource(RequestTrace.SourceName, "Microsoft.Orleans.Application")
                    .AddAspNetCoreInstrumentation(static requests =>
                    {
                        requests.Filter = IsTraced;

                        // The name of a key can be a secret, so a span keeps only the route. Null removes a tag.
                        requests.EnrichWithHttpResponse = static (span, _) =>
                            span.SetTag("url.path", null).SetTag("url.query", null);
                    });
                if (string.IsNullOrEmpty(Environment.GetEnvironmentVariable(SamplerVariable)))
                {
                    traces.SetSampler(new ParentBasedSampler(new RequestSampler()));
                }
            })
            .UseOtlpExporter();
    }

    /// <summary>
    /// Exports the logs of a logger factory that does not belong to the host, if a receiver is configured.
    /// </summary>
    /// <param name="logging">The builder of that logger factory.</param>
    /// <param name="processName">The name of the node or gateway.</param>
    public static ILoggingBuilder AddExporter(this ILoggingBuilder logging, string processName)
    {
        if (!IsExported)
        {
            return logging;
        }

        return logging.AddOpenTelemetry(logs =>
        {
            var resource = ResourceBuilder.CreateDefault();
            Describe(resource, processName);
            logs.SetResourceBuilder(resource).AddOtlpExporter();
            logs.IncludeFormattedMessage = true;
        });
    }

    // Names the service and the process in exported data. The environment variables OTEL_SERVICE_NAME and
    // OTEL_RESOURCE_ATTRIBUTES are read last, so that they override these names.
    internal static ResourceBuilder Describe(ResourceBuilder resource, string processName) =>
        resource.AddService("diststore", serviceInstanceId: processName).AddEnvironmentVariableDetector();

    // Health probes and scrapes of the metrics are not traced. Otherwise they would use up MaxTracesPerSecond.
    private static bool IsTraced(HttpContext context) =>
        !context.Request.Path.StartsWithSegments("/health", StringComparison.Ordinal)
        && context.Request.Path != "/metrics"
        && context.Request.Path != "/v1/queues/metrics";

    /// <summary>
    /// Samples a limited number of requests. Calls between nodes are traced only as a part of a request.
    /// </summary>
    private sealed class RequestSampler : Sampler
    {
        private long _currentSecond;
        private int _requestsInSecond;

        public override SamplingResult ShouldSample(in SamplingParameters samplingParameters)
        {
            if (samplingParameters.Name == RequestActivityName && TryTakeSample())
            {
                return new SamplingResult(SamplingDecision.RecordAndSample);
            }

            return new SamplingResult(SamplingDecision.Drop);
        }

        private bool TryTakeSample()
        {
            long second = Environment.TickCount64 / 1000;
            long previousSecond = Interlocked.Exchange(ref _currentSecond, second);
            if (previousSecond != second)
            {
                Volatile.Write(ref _requestsInSecond, 0);
            }

            return Interlocked.Increment(ref _requestsInSecond) <= MaxTracesPerSecond;
        }
    }
}
