using Diststore.Cluster.Replication.Primary.Cleanup;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Workloads;

namespace Diststore.Simulation.Harness;

/// <summary><content>Job queues with blocking pops.</content></summary>
internal sealed partial class SimCluster
{
    /// <summary>Like <see cref="Run"/>, with producers and workers, and little other load.</summary>
    public void RunQueues(TimeSpan faultDuration)
    {
        QueueClients.Start();
        Run(faultDuration, clients: 1, localClients: 0, gatewayClients: 0, bankClients: 0);
        CheckQueues();
    }

    /// <summary>Runs producers and workers without faults. No job may wait for a retry, or for a requeue.</summary>
    public void RunHealthyQueues(TimeSpan duration)
    {
        Call(Nodes[0], static node => node.WriteAsync(new Write("first", [0])));
        RunFor(Settling);
        RequireTwoMasters();
        foreach (SimNode node in Nodes)
        {
            node.CommandThread.HasLongDelays = false;
        }

        QueueClients.IsHealthy = true;
        QueueClients.Start();
        RunFor(duration);
        QueueClients.IsStopped = true;
        RunFor(TimeSpan.FromSeconds(2));
        CheckQueues();
        _pump.Require(QueueClients.Duplicates == 0, "a job was delivered twice without a fault");
        _pump.Require(QueueClients.UnackedPops.Sweeps == 0, "an unacked pop was left to the sweep without a fault");
    }

    private void CheckQueues()
    {
        AwaitTasks();
        RunFor(RequeueClock.LastPart); // no jump of the clock shortens this
        QueueClients.Check();
        foreach (SimNode master in Masters)
        {
            new SimTrees(_pump, master.Disk).Check();
        }
    }
}
