namespace Diststore.Simulation.Harness;

/// <content>Faults of the network, disks and clocks, and the actions of operators.</content>
internal sealed partial class SimFaults
{
    private void SlowThenIsolate(SimNode node)
    {
        network.SlowHost = node.Name;
        pump.Schedule(TimeSpan.FromMilliseconds(pump.Random.Next(500, 1500)), () =>
        {
            network.SlowHost = null;
            Isolate(node);
            cluster.Clients.ReadRepeatedly(node);
        });
    }

    // Leaves a master connected only to the other one, so that the registry replaces a primary that can still reach its
    // successor. Any other node loses only the registries.
    private void LeaveOnlyOtherMaster(SimNode node)
    {
        string?[] masters = [storage.View?.Primary.Name, storage.View?.Other?.Name];
        network.Separate(
            node.Name,
            masters.Contains(node.Name) ? [.. OthersOf(node).Except(masters)!] : SimCluster.RegistryNames
        );
    }

    // Clients can still reach the node.
    private void Isolate(SimNode node)
    {
        network.Separate(node.Name, OthersOf(node));
        pump.Schedule(TimeSpan.FromMilliseconds(pump.Random.Next(1000, 4000)), network.HealLinks);
    }

    private string[] OthersOf(SimNode node) =>
        [.. cluster.Nodes.Select(static n => n.Name).Concat(SimCluster.RegistryNames).Where(name => name != node.Name)];

    private void Pause(SimScheduler scheduler)
    {
        scheduler.Pause();
        pump.Schedule(TimeSpan.FromMilliseconds(pump.Pick([100, 700, 3000])), scheduler.Resume);
    }

    // The process runs for 20 of each 320 ms.
    private void PausePeriodically(SimScheduler scheduler, int times)
    {
        if (times > 0 && pump.Elapsed >= _quietUntil)
        {
            scheduler.Pause();
            pump.Schedule(TimeSpan.FromMilliseconds(300), scheduler.Resume);
            pump.Schedule(TimeSpan.FromMilliseconds(320), () => PausePeriodically(scheduler, times - 1));
        }
    }

    // One disk or all are slow, or hang.
    private void SlowDownDisks(SimNode node)
    {
        TimeSpan slowness = pump.Pick([TimeSpan.FromMilliseconds(400), TimeSpan.MaxValue]);
        if (!node.IsUp || pump.Random.Next(4) == 0)
        {
            cluster.SetSlownessOfAllDisks(slowness);
        }
        else
        {
            node.Drive.Slowness = slowness;
        }

        pump.Schedule(TimeSpan.FromSeconds(pump.Pick([1, 4, 8])), () => cluster.SetSlownessOfAllDisks(TimeSpan.Zero));
    }

    private void CutLinks(SimNode node)
    {
        string[] others = OthersOf(node);
        bool alone = pump.Random.NextDouble() < 0.4;
        string only = pump.Pick(others);
        foreach (string other in others.Where(other => alone ? other == only : pump.Random.NextDouble() < 0.6))
        {
            network.Cut(node.Name, other);
            if (pump.Random.NextDouble() < 0.7)
            {
                network.Cut(other, node.Name);
            }
        }
    }

    private void LoseMessages()
    {
        (network.LossRate, network.DatagramLossRate) = (0.2, 0.9);
        pump.Schedule(TimeSpan.FromSeconds(1), () => (network.LossRate, network.DatagramLossRate) = (0, 0.05));
    }

    private void FailWrites(SimNode node)
    {
        if (node.IsUp)
        {
            node.SetWriteErrorRate(0.2);
            pump.Schedule(TimeSpan.FromMilliseconds(300), () => node.SetWriteErrorRate(0));
        }
    }

    private void JumpClock(SimNode node)
    {
        SimNode wrong = cluster.Time.MayBeWrong(node) ? node : cluster.Nodes.First(cluster.Time.MayBeWrong);
        if (wrong.IsUp)
        {
            wrong.JumpWallClock(TimeSpan.FromHours(pump.Random.Next(2) == 0 ? 1 : -1));
        }
    }

    private static void StepDown(SimNode node)
    {
        if (node.IsResponsive && node.Node is { } running)
        {
            node.Scheduler.Post(() => running.Calls.Admin.StepDownAsync());
        }
    }

    private void RestartGracefully(SimNode node)
    {
        if (node.IsResponsive && node.Node is { } running)
        {
            node.Scheduler.Post(async () =>
            {
                await running.StopAsync();
                if (node.Node == running)
                {
                    cluster.Kill(node, TimeSpan.FromMilliseconds(500));
                }
            });
        }
    }

    private void StopStorage()
    {
        storage.IsDown = true;
        pump.Schedule(TimeSpan.FromMilliseconds(pump.Pick([300, 2000])), () => storage.IsDown = false);
    }

    private void LoseDiskOrView(SimNode node)
    {
        if (!_losesDisks)
        {
            storage.Wipe();
        }
        else
        {
            LoseDisk(node);
        }
    }

    // No node depends on a gateway, so any fault is allowed at any time.
    private void InjectNextAtGateway()
    {
        if (pump.Elapsed >= _until)
        {
            return;
        }

        SimGateway gateway = cluster.Gateway;
        pump.Schedule(pump.Exponential(TimeSpan.FromSeconds(1.5)), InjectNextAtGateway);
        switch (pump.Random.Next(3))
        {
            case 0:
                SimScheduler scheduler = gateway.Scheduler;
                scheduler.Pause();
                pump.Schedule(TimeSpan.FromMilliseconds(pump.Pick([100, 700, 3000])), scheduler.Resume);
                break;
            case 1:
                foreach (SimNode node in cluster.Nodes.Where(_ => pump.Random.Next(2) == 0))
                {
                    (string from, string to) =
                        pump.Random.Next(2) == 0 ? (node.Name, gateway.Name) : (gateway.Name, node.Name);
                    network.Cut(from, to);
                }

                break;
            default:
                gateway.Restart();
                break;
        }
    }
}
