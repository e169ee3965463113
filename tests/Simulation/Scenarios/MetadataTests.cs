using System.Collections.Concurrent;
using Diststore.Cluster.Paxos;
using Diststore.Core.Model;
using Diststore.Simulation.Harness;
using Microsoft.Extensions.Logging;

namespace Diststore.Simulation.Scenarios;

/// <summary>Runs the voters' register under random faults. A failure names its seed, which replays exactly.</summary>
public sealed class MetadataTests(ITestOutputHelper output)
{
    private const int RunsPerSeed = 10;

    private static readonly TimeSpan FaultDuration = TimeSpan.FromSeconds(20);

    /// <summary>A run is short, so each seed of <see cref="ProtocolTests"/> stands for several.</summary>
    [Theory, Trait("Category", "long")]
    [MemberData(nameof(ProtocolTests.SeedRanges), MemberType = typeof(ProtocolTests))]
    public void The_register_has_one_history(int from, int to)
    {
        (from, to) = (from * RunsPerSeed, to * RunsPerSeed);
        var runs = new ConcurrentBag<SimMetadata>();
        var failures = new ConcurrentBag<string>();
        Seeds.Run(from, to, seed =>
        {
            var register = new SimMetadata(seed);
            try
            {
                register.Run(FaultDuration);
                runs.Add(register);
            }
            catch (SimulationException exception)
            {
                failures.Add(exception.Message);
            }
        });
        output.WriteLine(
            $"{runs.Sum(static run => run.Done)} appends, {runs.Sum(static run => run.VoterChanges)} changes of the voters, "
                + $"{runs.Sum(static run => run.LostDisks)} lost and {runs.Sum(static run => run.RestoredDisks)} restored disks"
        );
        Assert.True(failures.IsEmpty, string.Join('\n', failures.Take(10)) + $"\n{failures.Count} in all");
        Assert.True(runs.Sum(static run => run.VoterChanges) > (to - from) / 2);
        Assert.True(runs.Sum(static run => run.LostDisks) > (to - from) / 10);
        Assert.True(runs.Sum(static run => run.RestoredDisks) > (to - from) / 10);
    }

    /// <summary>
    /// Each node changes the membership twice, as a silo does: it inserts its row, then it becomes active. A change
    /// that comes too late is tried again after a pause, as Orleans does.
    /// </summary>
    [Fact]
    public void A_hundred_nodes_join_within_a_minute()
    {
        const int Nodes = 100;
        var pump = new Pump(seed: 1);
        var network = new SimNetwork(pump);
        string[] names = [.. Enumerable.Range(0, Nodes).Select(static number => $"node-{number}")];
        using ILoggerFactory logs = TraceLog.Open("join", () => pump.Elapsed);
        var joined = new List<TimeSpan>();
        for (int number = 0; number < Nodes; number++)
        {
            var node = new SimVoter(pump, names[number], number, network, names[..3], logs);
            network.Add(node);
            node.Start();
            node.Scheduler.Post(() => JoinAsync(node));
        }

        pump.RunUntil(TimeSpan.FromMinutes(1));
        output.WriteLine($"{joined.Count} nodes joined, the last one after {joined.LastOrDefault()}");
        Assert.Equal(Nodes, joined.Count);

        async Task JoinAsync(SimVoter node)
        {
            var clock = new SimClock(pump, node.Scheduler, 1, TimeSpan.Zero);
            var register = new MetadataClient(node, () => names[..3], clock);
            for (int step = 0; step < 2; step++)
            {
                TimeSpan pause = TimeSpan.FromMilliseconds(200);
                while (!await TryChangeAsync(register))
                {
                    await Task.Delay(pause * pump.Random.NextDouble(), clock);
                    pause *= 2;
                }
            }

            joined.Add(pump.Elapsed);
        }

        async Task<bool> TryChangeAsync(MetadataClient register)
        {
            try
            {
                MetadataDocument read = (await register.GetAsync()).Membership;
                var change = new DocumentChange(
                    RandomIds.Create(pump.Random),
                    DocumentKind.Membership,
                    read.Tag,
                    [.. read.Content, 1]
                );
                return (await register.ChangeAsync(change)).Outcome == ProposalOutcome.Done;
            }
            catch (MetadataUnavailableException)
            {
                return false;
            }
        }
    }
}
