using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>
/// A cluster with steady writes and a slow master: the primary for an even seed, and otherwise the secondary.
/// </summary>
internal sealed class LimpScenario
{
    private static readonly TimeSpan SlowFsync = TimeSpan.FromMilliseconds(400);
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan ReportLimit = TimeSpan.FromSeconds(30);

    private readonly SimCluster _cluster;
    private readonly Pump _pump;
    private readonly SimNode _slow;
    private readonly SimNode _healthy;

    public LimpScenario(int seed)
    {
        _cluster = new SimCluster(seed, new SimOptions { Registries = 1 });
        _pump = _cluster.Gateway.Pump;
        _cluster.RunFor(Settling);
        Write(_cluster.Nodes[0]);
        _cluster.RunFor(Settling);
        _cluster.RequireTwoMasters();
        _slow = _cluster.Masters[seed % 2];
        _healthy = _cluster.Masters[1 - (seed % 2)];
    }

    /// <summary>Slows down one disk, and follows the advice.</summary>
    public void RunSlowDisk()
    {
        _slow.Drive.Slowness = SlowFsync;
        FollowAdvice(WaitForWarning());
    }

    /// <summary>Lets one process run for 20 ms of each period, and follows the advice.</summary>
    public void RunStarvedProcess(int periodMilliseconds)
    {
        var period = TimeSpan.FromMilliseconds(periodMilliseconds);
        PauseRepeatedly(period - TimeSpan.FromMilliseconds(20), period);
        FollowAdvice(WaitForWarning());
    }

    /// <summary>Slows down one disk until it is reported. The warning must then end by itself.</summary>
    public void RunRecoveringDisk()
    {
        _slow.Drive.Slowness = SlowFsync;
        WaitForWarning();
        _slow.Drive.Slowness = TimeSpan.Zero;
        _pump.Require(WriteUntil(() => FindWarning() is null), "the warning outlasts the fault");
    }

    /// <summary>Slows down both disks, which must not be reported.</summary>
    public void RunEquallySlowDisks()
    {
        _slow.Drive.Slowness = SlowFsync;
        _healthy.Drive.Slowness = SlowFsync;
        RequireNoWarning();
    }

    /// <summary>Pauses one process now and then, which must not be reported.</summary>
    public void RunOccasionalStalls()
    {
        PauseRepeatedly(TimeSpan.FromMilliseconds(400), TimeSpan.FromSeconds(5));
        RequireNoWarning();
    }

    private void FollowAdvice(string warning)
    {
        int commands = warning.AsSpan().Count($"'diststore step-down {_slow.Name}'");
        RoleResult? failure = _cluster.Call(_healthy, node => StepDownAsync(node, commands));
        _pump.Require(failure is null, $"an advised command failed: {failure}");
        _pump.Require(FindWarning() is null, "the warning outlasts the advised commands");
        RequireSuccessor();

        // With a cached key, the slow node has more keys than the remaining candidate.
        _cluster.Call(_slow, static node => node.GetAsync("key", default));
        _cluster.Kill(_cluster.Masters[1], backAfter: TimeSpan.FromHours(1));
        RequireSuccessor();

        // A slow second master is better than none.
        _cluster.Kill(_cluster.Masters[1], backAfter: TimeSpan.FromHours(1));
        _pump.Require(WriteUntil(() => _cluster.Masters.Contains(_slow)), "the last candidate does not return");
    }

    // Runs the commands without a pause, as a script does. Returns the first failure, if any.
    private async ValueTask<RoleResult?> StepDownAsync(Node node, int times)
    {
        for (int i = 0; i < times; i++)
        {
            RoleResult result = await node.Admin.StepDownAsync(_slow.Name);
            if (!result.IsDone)
            {
                return result;
            }
        }

        return null;
    }

    private void RequireSuccessor()
    {
        _cluster.RunFor(2 * Settling);
        _cluster.RequireTwoMasters();
        _pump.Require(!_cluster.Masters.Contains(_slow), $"{_slow.Name} is a master, although it has stepped down");
    }

    private string WaitForWarning()
    {
        int views = _cluster.Views;
        _pump.Require(WriteUntil(() => FindWarning() is not null), $"{_slow.Name} is not reported");
        _pump.Require(_cluster.Views == views, $"the cluster has acted alone; {_cluster.Storage.View}");
        string warning = FindWarning() ?? "";
        _pump.Require(warning.StartsWith($"{_slow.Name}: ", StringComparison.Ordinal), $"wrong warning: {warning}");
        return warning;
    }

    private void RequireNoWarning()
    {
        int views = _cluster.Views;
        _pump.Require(!WriteUntil(() => FindWarning() is not null), "a master is reported, although none limps");
        _pump.Require(_cluster.Views == views, $"the masters have changed; {_cluster.Storage.View}");
    }

    // Returns false if the condition does not hold within ReportLimit.
    private bool WriteUntil(Func<bool> condition)
    {
        TimeSpan deadline = _cluster.Elapsed + ReportLimit;
        while (_cluster.Elapsed < deadline)
        {
            Write(_healthy);
            if (condition())
            {
                return true;
            }
        }

        return false;
    }

    private void Write(SimNode through) =>
        _cluster.Call(through, static node => node.WriteAsync(new Write("key", [1])));

    private string? FindWarning()
    {
        ClusterStatus status = _cluster.Call(_healthy, static node => node.Admin.GetStatusAsync());
        string[] warnings =
        [
            .. (status.Warnings ?? []).Where(static text => text.Contains("limps", StringComparison.Ordinal)),
        ];
        _pump.Require(warnings.Length <= 1, "both masters are reported");
        return warnings.SingleOrDefault();
    }

    private void PauseRepeatedly(TimeSpan pause, TimeSpan period)
    {
        _slow.Scheduler.Pause();
        _pump.Schedule(pause, _slow.Scheduler.Resume);
        _pump.Schedule(period, () => PauseRepeatedly(pause, period));
    }
}
