using Diststore.Simulation.Harness;

namespace Diststore.Simulation;

public sealed class PumpTests
{
    [Fact]
    public void A_task_from_another_thread_never_runs_and_ends_the_simulation()
    {
        var pump = new Pump(seed: 1);
        var scheduler = new SimScheduler(pump, "node", 1);
        bool hasRun = false;
        Exception? refusal = null;
        var other = new Thread(() => refusal = Record.Exception(() => scheduler.Post(() => hasRun = true)));
        other.Start();
        other.Join();

        Assert.IsType<TaskSchedulerException>(refusal);
        SimulationException failure = Assert.Throws<SimulationException>(() => pump.RunUntil(TimeSpan.FromSeconds(1)));
        Assert.Contains("another thread", failure.Message, StringComparison.Ordinal);
        Assert.False(hasRun);
    }
}
