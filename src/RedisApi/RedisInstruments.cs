using System.Diagnostics.Metrics;
using Diststore.Core.Model.Monitoring;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Connections;
using Diststore.Server.Settings;

namespace Diststore.RedisApi;

/// <summary>The metrics of the Redis protocol.</summary>
internal sealed class RedisInstruments
{
    // These are reported as zero before the first error. Otherwise a rate would miss that error.
    private static readonly string[] CodesFromStart = ["LOADING", "UNKNOWN", "OOM", "NOPERM", "WRONGPASS", "ERR"];

    private readonly KeyValuePair<string, object?> _nodeTag;
    private readonly Histogram<double> _duration;

    public RedisInstruments(RedisServices services, IMeterFactory meters, ServerOptions options, RequestStats stats)
    {
        stats.ReadCommandStats = () => new CommandStats(services.Waiters.Count, services.SlowLog.Latest());
        _nodeTag = NodeMeters.TagOf(options.Name);
        Meter meter = meters.CreateFor(options.Name, "Diststore.Redis");
        meter.CreateObservableCounter(
            "diststore.redis.commands",
            () => MeasureCommands(services.Counters).Where(static measurement => measurement.Value > 0),
            "{command}",
            "Commands of Redis clients."
        );
        meter.CreateObservableCounter(
            "diststore.redis.errors",
            () => MeasureErrors(services.Counters),
            "{error}",
            "Errors of Redis clients, by their first word."
        );
        meter.CreateObservableGauge(
            "diststore.redis.clients.blocked",
            () => new Measurement<int>(services.Waiters.Count, _nodeTag),
            "{client}",
            "Redis clients that wait in a blocking command."
        );
        _duration = meter.CreateHistogram(
            "diststore.redis.command.duration",
            "s",
            "Time from a command to its reply, without the time blocked. A sample of about 1,000 a second.",
            tags: null,
            NodeMeters.LatencyBuckets
        );
    }

    public void OnSample(QueuedCommand command) =>
        _duration.Record(command.Duration.TotalSeconds, _nodeTag, new("kind", command.MayWrite ? "write" : "read"));

    private IEnumerable<Measurement<long>> MeasureErrors(RedisCounters counters) =>
        CodesFromStart
            .Union(counters.Errors.Keys)
            .Select(code => new Measurement<long>(
                counters.Errors.GetValueOrDefault(code),
                _nodeTag,
                new("code", code)
            ));

    private IEnumerable<Measurement<long>> MeasureCommands(RedisCounters counters)
    {
        foreach ((string name, CommandCounts counts) in counters.Commands)
        {
            yield return new(counts.Successes, _nodeTag, new("command", name), new("outcome", "ok"));
            yield return new(counts.Errors, _nodeTag, new("command", name), new("outcome", "error"));
        }
    }
}
