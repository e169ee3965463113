using System.Diagnostics;
using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>
/// Harms nodes under load, one after the other or two at once. All three are voters. <c>DISTSTORE_CRASH_ROUNDS</c> sets
/// more rounds, <c>DISTSTORE_CRASH_MINUTES</c> how long they go on at least, and <c>DISTSTORE_CRASH_WRITERS</c> another
/// load. <c>DISTSTORE_CRASH_SEED</c> repeats the victims of a failure.
/// </summary>
[Trait("Category", "long")]
public sealed class CrashTests(ITestOutputHelper output)
{
    private static readonly int Writers = LongRun.Number("DISTSTORE_CRASH_WRITERS", 64);
    private const double LossRate = 0.05;

    // Long enough to restart both masters from their disks.
    private static readonly TimeSpan Recovery = TimeSpan.FromSeconds(60);

    // From shorter than a timeout to longer than it takes to declare a silo dead.
    private static readonly TimeSpan MaxFault = TimeSpan.FromSeconds(8);

    /// <summary>What a round does to the victims.</summary>
    private enum Fault
    {
        /// <summary>Ends their processes.</summary>
        Kill,

        /// <summary>Ends the process of the first one and deletes its disk.</summary>
        LoseDisk,

        /// <summary>Stops their processes for a while (SIGSTOP).</summary>
        Pause,

        /// <summary>Cuts the link between the first one and one other machine.</summary>
        CutLink,

        /// <summary>Cuts the first one off from all others.</summary>
        CutOff,

        /// <summary>Loses some packets at all machines.</summary>
        LosePackets,
    }

    [Fact]
    public async Task Nothing_acknowledged_is_lost_and_nothing_deleted_is_back_whatever_happens_to_a_node()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        using Lan lan = Lan.Create(3);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3, Lan = lan });
        Fault[] faults = Enum.GetValues<Fault>();
        int rounds = LongRun.Number("DISTSTORE_CRASH_ROUNDS", faults.Length);
        var duration = TimeSpan.FromMinutes(LongRun.Number("DISTSTORE_CRASH_MINUTES", 0));
        int seed = LongRun.Number("DISTSTORE_CRASH_SEED", Random.Shared.Next(100_000));
        var random = new Random(seed);
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);

        using var stop = new CancellationTokenSource();
        var up = new UpNodes([.. cluster.Nodes]);
        OwnKeysWriter[] writers = [.. Enumerable.Range(0, Writers).Select(number => new OwnKeysWriter(number, up))];
        var watcher = new ChangeFollower(up);
        Task writing = Task.WhenAll(writers.Select(writer => writer.RunAsync(stop.Token)));
        Task watching = watcher.RunAsync(stop.Token);
        int round = 0;
        for (
            long began = Stopwatch.GetTimestamp();
            round < rounds || Stopwatch.GetElapsedTime(began) < duration;
            round++
        )
        {
            Fault fault = faults[round % faults.Length];
            await HarmAsync(fault, cluster, lan, up, random);
            await RecoverAsync(cluster, writers, $"round {round} ({fault}) of seed {seed}");
        }

        await stop.CancelAsync();
        await Task.WhenAll(writing, watching);
        string at =
            $"seed {seed}, {writers.Sum(static writer => writer.Acknowledged)} writes acknowledged\n{cluster.Tails()}";
        foreach (OwnKeysWriter writer in writers)
        {
            await OwnKeysWriter.CheckAsync(cluster[1].Http, writer.AcknowledgedWrites(), at, strongly: true);
        }

        await watcher.CatchUpAsync(cluster[1].Http);
        await watcher.CheckAsync(cluster[1].Http, at);
        int unknown = writers
            .SelectMany(static writer => writer.AcknowledgedWrites())
            .Count(static write => write.Key.IsOutcomeUnknown);
        output.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{round} rounds, seed {seed}: {writers.Sum(static writer => writer.Acknowledged):N0} writes acknowledged, "
                    + $"{unknown:N0} of unknown outcome"
            )
        );
    }

    // Harms one or two nodes for a while, then lets all nodes run.
    private static async Task HarmAsync(Fault fault, ProcessCluster cluster, Lan lan, UpNodes up, Random random)
    {
        SiloProcess[] order = [.. cluster.Nodes.OrderBy(_ => random.Next())];
        SiloProcess[] victims = [.. order.Take(random.Next(4) == 0 ? 2 : 1)];
        switch (fault)
        {
            case Fault.Kill:
                up.Up = [.. cluster.Nodes.Except(victims)];
                Array.ForEach(victims, static victim => victim.Kill());
                break;
            case Fault.LoseDisk:
                up.Up = order[1..];
                order[0].Kill();
                Directory.Delete(cluster.DataOf(order[0]), recursive: true);
                break;
            case Fault.Pause:
                Array.ForEach(victims, static victim => victim.Process.Pause());
                break;
            case Fault.CutLink:
                Lan.Cut(order[0].Network!, order[1].Network!);
                break;
            case Fault.CutOff:
                lan.CutOff(order[0].Network!);
                break;
            case Fault.LosePackets:
                Array.ForEach(order, static node => node.Network!.Lose(LossRate));
                break;
        }

        await Task.Delay(MaxFault * random.NextDouble(), TimeProvider.System); // the fault lasts meanwhile
        if (fault == Fault.Pause)
        {
            Array.ForEach(victims, static victim => victim.Process.Resume());
        }

        lan.Heal();
        await cluster.StartAgainAsync();
        up.Up = [.. cluster.Nodes];
    }

    // Writes must be acknowledged again, and two masters be in sync.
    private static async Task RecoverAsync(ProcessCluster cluster, OwnKeysWriter[] writers, string at)
    {
        int before = writers.Sum(static writer => writer.Acknowledged);
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    writers.Sum(static writer => writer.Acknowledged) > before + Writers
                        ? null
                        : $"nothing is acknowledged after {at}"
                ),
            Recovery,
            cluster.Tails
        );
        await cluster.WaitForTwoMastersAsync(cluster[1], Recovery);
    }
}
