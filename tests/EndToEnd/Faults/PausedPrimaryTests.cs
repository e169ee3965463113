using System.Diagnostics;
using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>A primary that is paused and then continues. <c>DISTSTORE_PAUSE_SECONDS</c> sets a longer pause.</summary>
[Trait("Category", "long")]
public sealed class PausedPrimaryTests(ITestOutputHelper output)
{
    private const int Writers = 8;
    private const int Waiting = 16; // requests of each kind that wait until the node resumes

    [Fact]
    public async Task A_primary_paused_then_resumed_was_replaced_shows_nothing_old_and_rejoins_as_learner()
    {
        var pause = TimeSpan.FromSeconds(LongRun.Number("DISTSTORE_PAUSE_SECONDS", 10));

        // With two nodes, the paused one must return as a learner: no other node can replace it.
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 2 });
        await cluster[1].Http.PutUntilDoneAsync("key", "old", cluster.Tails);
        ClusterView before = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess paused = cluster[before.Primary!];
        SiloProcess other = cluster[before.Secondary!];

        // Writes are in progress when the pause begins.
        var up = new UpNodes([paused]);
        OwnKeysWriter[] writers = [.. Enumerable.Range(0, Writers).Select(number => new OwnKeysWriter(number, up))];
        using var stop = new CancellationTokenSource();
        Task writing = Task.WhenAll(writers.Select(writer => writer.RunAsync(stop.Token)));
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    writers.All(static writer => writer.Acknowledged > 5) ? null : "a writer makes no progress"
                ),
            Eventually.Timeout,
            cluster.Tails
        );
        paused.Process.Pause();
        var clock = Stopwatch.StartNew();
        up.Up = [other];
        int logged = paused.Process.Output.Length;
        await other.Http.PutUntilDoneAsync("key", "new", cluster.Tails);
        TimeSpan replaced = clock.Elapsed;
        for (int i = 0; clock.Elapsed < pause; i++)
        {
            await other.Http.PutUntilDoneAsync($"meanwhile {i % 100}", $"{i}", cluster.Tails);
        }

        Task<Answer?>[] reads =
        [
            .. Enumerable
                .Range(0, Waiting)
                .SelectMany(_ =>
                    new[]
                    {
                        paused.Http.ReadAsync("key").OrNothingAsync(),
                        paused.Http.ReadStrongAsync("key").OrNothingAsync(),
                    }
                ),
        ];
        Task<Answer?>[] writes =
        [
            .. Enumerable.Range(0, Waiting).Select(i => paused.Http.PutAsync($"late {i}", "late").OrNothingAsync()),
        ];
        paused.Process.Resume();
        Answer?[] read = await Task.WhenAll(reads);
        Array.ForEach(read, answer => CheckNotOld(answer, cluster));
        await CheckReadsUntilItRejoinsAsync(cluster, paused, other, logged);

        await stop.CancelAsync();
        await writing;
        Answer?[] written = await Task.WhenAll(writes);
        await CheckMastersAgreeAsync(cluster, writers, written);
        output.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"paused for {pause.TotalSeconds:0} s, replaced after {replaced.TotalSeconds:0.0} s; of {read.Length} reads that waited "
                    + $"{read.Count(static answer => answer is { Status: 200 })} showed the new value, "
                    + $"{read.Count(static answer => answer is { Status: 503 })} were refused and {read.Count(static answer => answer is null)} broke off, "
                    + $"of {written.Length} writes {written.Count(static answer => answer is { Status: 201 })} were acknowledged"
            )
        );
    }

    private static void CheckNotOld(Answer? answer, ProcessCluster cluster) =>
        Assert.True(answer is null or { Status: 503 } or { Status: 200, Text: "new" }, $"{answer}\n{cluster.Tails()}");

    private static async Task CheckReadsUntilItRejoinsAsync(
        ProcessCluster cluster,
        SiloProcess paused,
        SiloProcess other,
        int logged
    )
    {
        await Eventually.TrueAsync(
            async () =>
            {
                CheckNotOld(await paused.Http.ReadAsync("key").OrNothingAsync(), cluster);
                CheckNotOld(await paused.Http.ReadStrongAsync("key").OrNothingAsync(), cluster);
                ClusterView view = await other.Http.ClusterAsync();
                return view.HasTwoMasters && view.Primary == other.Name ? null : $"{view}";
            },
            Eventually.Timeout,
            cluster.Tails
        );
        foreach (string words in (string[])["Learner in ", "Changes, from "])
        {
            await Eventually.TrueAsync( // log lines reach the file with a delay
                () =>
                    Task.FromResult(
                        paused.Process.Output[logged..].Contains(words, StringComparison.Ordinal)
                            ? null
                            : $"{paused.Name} did not log \"{words}\""
                    ),
                Eventually.Timeout,
                cluster.Tails
            );
        }
    }

    // Each write to the paused node took effect once or never, on both masters alike. Acknowledged writes exist.
    private static async Task CheckMastersAgreeAsync(ProcessCluster cluster, OwnKeysWriter[] writers, Answer?[] written)
    {
        foreach (OwnKeysWriter writer in writers)
        {
            await OwnKeysWriter.CheckAsync(
                cluster[1].Http,
                writer.AcknowledgedWrites(),
                cluster.Tails(),
                strongly: true
            );
            await OwnKeysWriter.CheckAsync(
                cluster[2].Http,
                writer.AcknowledgedWrites(),
                cluster.Tails(),
                strongly: true
            );
        }

        for (int i = 0; i < written.Length; i++)
        {
            Answer[] ends = await Task.WhenAll(cluster.Nodes.Select(node => node.Http.ReadStrongAsync($"late {i}")));
            Assert.True(
                ends[0].Status == ends[1].Status && ends[0].Status is 200 or 404,
                $"{ends[0]} and {ends[1]}\n{cluster.Tails()}"
            );
            Assert.True(
                written[i] is not { Status: 201 } || ends[0].Status == 200,
                $"late {i}: {written[i]}, then {ends[0]}\n{cluster.Tails()}"
            );
        }
    }
}
