using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Simulation.Harness;
using Diststore.Simulation.Workloads;

namespace Diststore.Simulation.Scenarios;

/// <summary>Runs <see cref="SimPrograms"/> while nodes fail.</summary>
internal static class FailoverScenarios
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Kills, freezes or stops the primary, the secondary or a cache node; nine seeds in a row have each combination.
    /// The programs at the gateway and at another node must see nothing but a pause.
    /// </summary>
    public static SimPrograms RunSingleFault(int seed)
    {
        SimCluster cluster = StartCluster(seed);
        Pump pump = cluster.Gateway.Pump;
        SimNode[] roles = [.. cluster.Masters, cluster.Nodes.Except(cluster.Masters).First()];
        SimNode victim = roles[seed % 3];
        SimNode survivor = pump.Pick([.. cluster.Nodes.Except([victim])]);
        var programs = new SimPrograms(pump) { AllowsNoFailure = true };
        cluster.Gateway.Start();
        cluster.RunFor(Second);
        programs.Start(cluster.Gateway.Store!, cluster.Gateway.Scheduler, cluster.Gateway.Clock);
        programs.Start(survivor.Node!, survivor.Scheduler, survivor.Clock);
        cluster.RunFor(Second * (1 + pump.Random.NextDouble()));

        TimeSpan absence = Second * pump.Pick([0.7, 3, 8]);
        switch (seed / 3 % 3)
        {
            case 0:
                cluster.Kill(victim, absence);
                break;
            case 1:
                victim.Scheduler.Pause();
                pump.Schedule(absence, victim.Scheduler.Resume);
                break;
            default:
                victim.Scheduler.Post(async () =>
                {
                    await victim.Node!.StopAsync();
                    cluster.Kill(victim, absence);
                });
                break;
        }

        cluster.RunFor(7 * Second);
        programs.RequireRepliesSince(pump.Now - Second.Ticks);
        cluster.RunFor(8 * Second);
        programs.IsStopped = true;
        cluster.RunFor(2 * Second);
        programs.Check();
        return programs;
    }

    /// <summary>Pauses the gateway while both masters are replaced, so that no backlog covers its position.</summary>
    public static SimPrograms RunTwoFailoversDuringPause(int seed)
    {
        SimCluster cluster = StartCluster(seed);
        SimNode[] masters = [.. cluster.Masters];
        SimNode other = cluster.Nodes.Except(masters).First();
        var programs = new SimPrograms(cluster.Gateway.Pump);
        cluster.Gateway.Start();
        cluster.RunFor(Second);
        programs.Start(cluster.Gateway.Store!, cluster.Gateway.Scheduler, cluster.Gateway.Clock);
        programs.Start(other.Node!, other.Scheduler, other.Clock);
        cluster.RunFor(Second);

        cluster.Gateway.Scheduler.Pause();
        cluster.RunFor(2 * Second);
        foreach (SimNode master in masters)
        {
            cluster.Kill(master, Second);
            cluster.RunFor(4 * Second);
            cluster.RequireTwoMasters();
        }

        cluster.Gateway.Scheduler.Resume();
        cluster.RunFor(5 * Second);
        programs.IsStopped = true;
        cluster.RunFor(2 * Second);
        programs.Check();
        return programs;
    }

    /// <summary>
    /// Runs programs at the gateway and at two nodes under random faults. Each new process gets its own.
    /// </summary>
    public static SimPrograms RunRandomFaults(int seed)
    {
        // The watchers must keep up with the writes of all programs.
        SimCluster cluster = StartCluster(
            seed,
            new SimOptions { UsesVoters = seed % 2 == 1, WatcherPause = Second / 200 }
        );
        Pump pump = cluster.Gateway.Pump;
        var programs = new SimPrograms(pump);
        HashSet<IDiststore> started = [];
        cluster.Gateway.Start();
        StartPrograms();

        // The faults end 20 s from now, and the recovery 12 s later.
        pump.Schedule(32 * Second, () => programs.IsStopped = true);
        cluster.Run(cluster.Elapsed + (20 * Second), clients: 1, localClients: 0, gatewayClients: 0, bankClients: 0);
        programs.Check();
        return programs;

        void StartPrograms()
        {
            if (started.Add(cluster.Gateway.Store!))
            {
                programs.Start(cluster.Gateway.Store!, cluster.Gateway.Scheduler, cluster.Gateway.Clock);
            }

            foreach (SimNode machine in cluster.Nodes.Take(2))
            {
                if (machine.Node is { NotReadyReason: null } node && started.Add(node))
                {
                    programs.Start(node, machine.Scheduler, machine.Clock);
                }
            }

            if (!programs.IsStopped)
            {
                pump.Schedule(Second / 2, StartPrograms);
            }
        }
    }

    /// <summary>Returns a cluster with two masters, which sends keyspace events.</summary>
    public static SimCluster StartCluster(int seed, SimOptions? options = null)
    {
        var cluster = new SimCluster(seed, options ?? new SimOptions { UsesVoters = seed % 2 == 1 });
        cluster.RunFor(2 * Second);
        string[] replies = cluster.Call(cluster.Nodes[0], TurnOnEventsAsync);
        cluster.Gateway.Pump.Require(replies is ["+OK"], $"keyspace events are off: {replies[0]}");
        cluster.RunFor(4 * Second);
        cluster.RequireTwoMasters();
        return cluster;

        ValueTask<string[]> TurnOnEventsAsync(Node node) =>
            new(cluster.RedisClients.SendOnceAsync(node, [SimPrograms.TurnOnEvents]));
    }
}
