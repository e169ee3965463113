using System.Diagnostics.Metrics;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Redis.Sessions;
using Diststore.Server.Settings;

namespace Diststore.Server.Redis;

/// <summary>The metrics of the Redis protocol.</summary>
internal sealed class RedisInstruments
{
    public RedisInstruments(RedisServices services, IMeterFactory meters, ServerOptions options)
    {
        KeyValuePair<string, object?> node = NodeMeters.TagOf(options.Name);
        Meter meter = meters.CreateFor(options.Name, "Diststore.Redis");
        meter.CreateObservableCounter(
            "diststore.redis.commands",
            () => MeasureCommands(services.Counters, node).Where(static measurement => measurement.Value > 0),
            "{command}",
            "Commands of Redis clients."
        );
    }

    private static IEnumerable<Measurement<long>> MeasureCommands(
        RedisCounters counters,
        KeyValuePair<string, object?> node
    )
    {
        foreach ((string name, CommandCounts counts) in counters.Commands)
        {
            yield return new(counts.Successes, node, new("command", name), new("outcome", "ok"));
            yield return new(counts.Errors, node, new("command", name), new("outcome", "error"));
        }
    }
}
