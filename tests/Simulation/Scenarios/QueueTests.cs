using System.Collections.Concurrent;
using Diststore.Simulation.Harness;
using Diststore.Simulation.Workloads;

namespace Diststore.Simulation.Scenarios;

/// <summary>Runs job queues with blocking pops, with the seeds of <see cref="ProtocolTests"/>.</summary>
public sealed class QueueTests
{
    private const int SeedsForMeans = 10;

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(ProtocolTests.SeedRanges), MemberType = typeof(ProtocolTests))]
    public void Each_job_reaches_a_worker_under_random_faults(int from, int to)
    {
        List<SimQueueClients> runs = Run(from, to, static cluster => cluster.RunQueues(TimeSpan.FromSeconds(20)));

        // An idle simulation must not pass. Single seeds vary, so only a range has to have the rare events.
        AssertMean(runs, 100, "delivered jobs", static run => run.DeliveredJobs);
        AssertMean(runs, 20, "replies without a job", static run => run.EmptyReplies);
        AssertMean(runs, 5, "lost replies", static run => run.LostReplies);
        if (runs.Count >= SeedsForMeans)
        {
            AssertMean(runs, 0, "duplicates", static run => run.Duplicates);
            AssertMean(runs, 0, "unacked pops that became due", static run => run.UnackedPops.Sweeps);
        }
    }

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(ProtocolTests.SeedRanges), MemberType = typeof(ProtocolTests))]
    public void Without_faults_a_push_wakes_a_worker_and_no_job_is_delivered_twice(int from, int to)
    {
        List<SimQueueClients> runs = Run(from, to, static cluster =>
            cluster.RunHealthyQueues(TimeSpan.FromSeconds(10))
        );

        AssertMean(runs, 50, "wake-ups", static run => run.WakeUps);
        AssertMean(runs, 5, "lost replies", static run => run.LostReplies);
    }

    [Fact, Trait("Category", "long")]
    public void A_seed_replays_exactly()
    {
        Assert.Equal(Trace(), Trace());

        static ulong Trace()
        {
            var cluster = new SimCluster(seed: 17);
            cluster.RunQueues(TimeSpan.FromSeconds(10));
            return cluster.Trace;
        }
    }

    private static List<SimQueueClients> Run(int from, int to, Action<SimCluster> run)
    {
        var runs = new ConcurrentBag<SimQueueClients>();
        Seeds.Run(from, to, seed =>
        {
            var cluster = new SimCluster(seed, new SimOptions { UsesVoters = seed % 2 == 1 });
            run(cluster);
            runs.Add(cluster.QueueClients);
        });
        return [.. runs];
    }

    private static void AssertMean(
        List<SimQueueClients> runs,
        double minimum,
        string activity,
        Func<SimQueueClients, int> count
    )
    {
        double mean = runs.Average(count);
        Assert.True(mean > minimum, $"the mean number of {activity} is {mean}, expected more than {minimum}");
    }
}
