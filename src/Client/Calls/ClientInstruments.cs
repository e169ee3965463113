using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace Diststore.Client;

/// <summary>Activities and metrics, named by the OpenTelemetry conventions for database clients.</summary>
internal sealed class ClientInstruments : IDisposable
{
    public const string Name = "Diststore.Client";
    private const string SystemName = "diststore";

    // False if the application's project sets the MSBuild property MetricsSupport to false. The client then creates no
    // meter, so a short-lived program starts faster.
    private static readonly bool AreMetricsSupported =
        !AppContext.TryGetSwitch("System.Diagnostics.Metrics.Meter.IsSupported", out bool isSupported) || isSupported;

    private readonly ActivitySource _activities = new(Name);
    private readonly Meter? _meter;
    private readonly Histogram<double>? _duration;
    private readonly Counter<long>? _retries;
    private readonly TimeProvider _time;
    private readonly bool _ownsMeter;

    public ClientInstruments(IMeterFactory? meters, TimeProvider time)
    {
        _time = time;
        _ownsMeter = meters is null;
        if (!AreMetricsSupported)
        {
            return;
        }

        _meter = meters?.Create(Name) ?? new Meter(Name);

        // The name and the bucket boundaries are those of the OpenTelemetry conventions.
        _duration = _meter.CreateHistogram(
            "db.client.operation.duration",
            "s",
            "Duration of database client operations, including retries.",
            tags: null,
            new InstrumentAdvice<double> { HistogramBucketBoundaries = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10] }
        );
        _retries = _meter.CreateCounter<long>(
            "diststore.client.retries",
            "{retry}",
            "Attempts that were followed by another one."
        );
    }

    public Operation Start(string name)
    {
        Activity? activity = _activities.StartActivity(name, ActivityKind.Client);
        activity?.SetTag("db.system.name", SystemName).SetTag("db.operation.name", name);
        return new Operation(this, name, activity, _time.GetTimestamp());
    }

    public void Dispose()
    {
        _activities.Dispose();
        if (_ownsMeter)
        {
            // A meter factory disposes its own meters.
            _meter?.Dispose();
        }
    }

    /// <summary>A call that is being measured.</summary>
    internal sealed class Operation(ClientInstruments instruments, string name, Activity? activity, long started)
    {
        public void Retried(Failure failure)
        {
            instruments._retries?.Add(
                1,
                new("db.system.name", SystemName),
                new("db.operation.name", name),
                new("error.type", failure.ErrorType)
            );
            activity?.AddEvent(
                new ActivityEvent("retry", tags: new ActivityTagsCollection { ["error.type"] = failure.ErrorType })
            );
        }

        public void Ended(Uri address, int? status, string? errorType, string? error = null)
        {
            if (activity is null && instruments._duration is not { Enabled: true })
            {
                return; // no listener
            }

            var tags = new TagList
            {
                { "db.system.name", SystemName },
                { "db.operation.name", name },
                { "server.address", address.IdnHost },
                { "server.port", address.Port },
            };
            if (status is { } code)
            {
                tags.Add("db.response.status_code", code.ToString(provider: null));
            }

            if (errorType is not null)
            {
                tags.Add("error.type", errorType);
                activity?.SetStatus(ActivityStatusCode.Error, error);
            }

            foreach ((string tag, object? value) in tags)
            {
                activity?.SetTag(tag, value);
            }

            instruments._duration?.Record(instruments._time.GetElapsedTime(started).TotalSeconds, tags);
            activity?.Dispose();
        }
    }
}
