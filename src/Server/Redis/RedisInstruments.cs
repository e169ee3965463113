using System.Diagnostics.Metrics;
using Diststore.Core.Model.Monitoring;
using Diststore.Redis.Commands;
using Diststore.Server.Redis.Handlers;
using Diststore.Server.Settings;

namespace Diststore.Server.Redis;

/// <summary>The metrics of the Redis protocol. Thread-safe.</summary>
internal sealed class RedisInstruments
{
    private static readonly string[] Outcomes = ["ok", "error"];

    // For each command, a count for each of the Outcomes. Interlocked.
    private readonly Dictionary<string, long[]> _counts = SessionCommands
        .Table.All.SelectMany(static spec => (spec.Subcommands?.All ?? []).Append(spec))
        .ToDictionary(static command => command.Name, static _ => new long[Outcomes.Length]);

    public RedisInstruments(IMeterFactory meters, ServerOptions options)
    {
        KeyValuePair<string, object?> node = NodeMeters.TagOf(options.Name);
        Meter meter = meters.CreateFor(options.Name, "Diststore.Redis");
        meter.CreateObservableCounter(
            "diststore.redis.commands",
            () => MeasureCommands(node),
            "{command}",
            "Commands of Redis clients."
        );
    }

    public void OnCommand(CommandSpec spec, bool isError) =>
        Interlocked.Increment(ref _counts[spec.Name][isError ? 1 : 0]);

    public long CountCommands() => _counts.Values.Sum(static counts => counts.Sum());

    // Leaves out the counts that are zero.
    private IEnumerable<Measurement<long>> MeasureCommands(KeyValuePair<string, object?> node)
    {
        foreach ((string name, long[] counts) in _counts)
        {
            foreach ((long count, string outcome) in counts.Zip(Outcomes))
            {
                if (count > 0)
                {
                    yield return new Measurement<long>(count, node, new("command", name), new("outcome", outcome));
                }
            }
        }
    }
}
