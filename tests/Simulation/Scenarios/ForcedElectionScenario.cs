using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>A forced election while replies of the former timeline are under way.</summary>
internal static class ForcedElectionScenario
{
    private const string Reader = "node-3";
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(3);

    /// <summary>
    /// Both masters answer reads and then lose their disks. The replies arrive after the reader has followed a forced
    /// election. It must not keep their values, because no write of the new timeline would invalidate them.
    /// </summary>
    public static void DeliverValuesLate(int seed)
    {
        var cluster = new SimCluster(seed, new SimOptions { Ineligible = [Reader] });
        SimNode reader = cluster.GetNode(Reader);
        string[] keys = [.. Enumerable.Range(0, 10).Select(static i => $"key-{i}")];
        foreach (string key in keys)
        {
            WriteResult written = cluster.Call(cluster.Nodes[0], node => node.WriteAsync(new Write(key, [1])));
            reader.Pump.Require(written.IsAcknowledged, $"{key} was not written: {written}");
        }

        cluster.RunFor(Settling);
        cluster.RequireTwoMasters();
        StartSlowReads(cluster, reader, keys);
        SimNode[] masters = cluster.Masters;
        foreach (SimNode master in masters)
        {
            master.Kill();
            master.LoseDisk();
            cluster.StartIfDown(master);
        }

        SimNode chosen = cluster.Nodes.Except([reader, .. masters]).Single();
        RoleResult forced = cluster.Call(chosen, node =>
            node.Admin.ForceElectionAsync(chosen.Name, acceptsDataLoss: true)
        );
        reader.Pump.Require(forced.IsDone, $"the election was not forced: {forced}");
        cluster.RunFor(Settling);
        foreach (string key in keys)
        {
            ReadResult read = cluster.Call(reader, node => node.GetAsync(key, new ReadOptions()));
            reader.Pump.Require(
                read.Outcome == ReadOutcome.NotFound,
                $"{key} of the former timeline is {read.Outcome}"
            );
        }
    }

    // The delay begins while the reads are under way. So some have found a holder, and wait only for its value.
    private static void StartSlowReads(SimCluster cluster, SimNode reader, string[] keys)
    {
        foreach (string key in keys)
        {
            reader.Scheduler.Post(() => reader.Node!.GetAsync(key, new ReadOptions()).AsTask());
        }

        cluster.RunFor(TimeSpan.FromMilliseconds(1));
        cluster.Network.SlowdownMilliseconds = (800, 900);
        cluster.Network.SlowHost = reader.Name;
        cluster.RunFor(TimeSpan.FromMilliseconds(5));
        cluster.Network.SlowHost = null;
    }
}
