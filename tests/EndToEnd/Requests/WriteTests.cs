using System.Diagnostics;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Requests;

/// <summary>Concurrent writers.</summary>
[Trait("Category", "nightly")]
public sealed class WriteTests
{
    private const int Writes = 800;
    private const int Writers = 8;
    private const int Rounds = 5;

    /// <summary>
    /// Batches overtake each other only between real processes. If a link resent them each time, eight writers would be
    /// slower than one.
    /// </summary>
    [Fact]
    public async Task Many_writers_at_once_do_not_hold_each_other_up()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        await TimeAsync(cluster, "warm-up", Writers);

        // Other work on the machine disturbs some rounds. Writers that hold each other up are slow in all.
        var rounds = new List<string>();
        bool isFast = false;
        while (!isFast && rounds.Count < Rounds)
        {
            TimeSpan alone = await TimeAsync(cluster, "alone", 1);
            TimeSpan together = await TimeAsync(cluster, "together", Writers);
            isFast = together < alone * 1.5;
            rounds.Add(
                $"{Writes} writes take {alone.TotalMilliseconds:0} ms by one, {together.TotalMilliseconds:0} ms by {Writers}"
            );
        }

        Assert.True(isFast, string.Join('\n', rounds));
    }

    private static async Task<TimeSpan> TimeAsync(ProcessCluster cluster, string prefix, int writers)
    {
        long start = Stopwatch.GetTimestamp();
        await Parallel.ForEachAsync(
            Enumerable.Range(0, Writes),
            new ParallelOptions { MaxDegreeOfParallelism = writers },
            async (number, _) =>
            {
                Answer answer = await cluster[1].Http.PostAsync($"{prefix} {number}", "x");
                Assert.True(answer.Status == 200, $"{answer}\n{cluster.Tails()}");
            }
        );
        return Stopwatch.GetElapsedTime(start);
    }
}
