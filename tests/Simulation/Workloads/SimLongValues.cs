using Diststore.Core.Concurrency;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// A client that changes a few bytes of long values, so that the batches have patches. A store throws if it lacks the
/// base of one, and <see cref="AppliedLog"/> if two nodes restore different values.
/// </summary>
internal sealed class SimLongValues(Pump pump, IReadOnlyList<SimNode> nodes, SimRedisClients redis)
{
    private const int Keys = 3;
    private const int MinBytes = 512;
    private const int MaxPauseMilliseconds = 200;

    // A request to a killed node never completes.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);

    public bool IsStopped { get; set; }

    public void Start()
    {
        var scheduler = new SimScheduler(pump, "long-values", 196);
        var clock = new SimClock(pump, scheduler, 1, TimeSpan.Zero);
        scheduler.Post(async () =>
        {
            while (!IsStopped)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, MaxPauseMilliseconds)), clock);
                if (nodes.Where(static node => node.IsResponsive).ToList() is { Count: > 0 } candidates)
                {
                    Task request = redis.SendOnceAsync(pump.Pick(candidates).Node!, [NextCommand()]);
                    await request.WaitAsync(Timeout, clock).IgnoreFailure();
                    await (request.IsCompleted ? request : Task.CompletedTask);
                }
            }
        });
    }

    private string NextCommand()
    {
        string key = $"long-{pump.Random.Next(Keys)}";
        return pump.Random.Next(20) switch
        {
            0 => $"DEL {key}",
            1 or 2 => $"EXPIRE {key} 1000000",
            _ => $"SETRANGE {key} {MinBytes + pump.Random.Next(50)} {pump.Random.Next()}",
        };
    }
}
