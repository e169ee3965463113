using Diststore.Core.Model.Commands;

namespace Diststore.Simulation.Harness;

/// <summary>
/// Evaluates a batch or a query on the node's scheduler, with random delays before and after it. Meanwhile the view and
/// the store can change, as they can while a real thread works.
/// </summary>
internal sealed class SimCommandThread(Pump pump, TimeProvider time, int maxShortDelayMilliseconds) : ICommandThread
{
    private const double LongDelays = 0.01;
    private const int MaxLongDelayMilliseconds = 400;

    /// <summary>True if a few evaluations take as long as a bad script.</summary>
    public bool HasLongDelays { get; set; } = true;

    public async Task RunAsync(Action evaluate, CommandClock clock, Func<Task>? handOver = null)
    {
        await DelayAsync();
        evaluate();
        await DelayAsync();
    }

    private Task DelayAsync()
    {
        bool isLong = HasLongDelays && pump.Random.NextDouble() < LongDelays;
        int max = isLong ? MaxLongDelayMilliseconds : maxShortDelayMilliseconds;
        return Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(max)), time);
    }
}
