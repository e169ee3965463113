using System.Globalization;
using Diststore.Testing;
using Xunit.Abstractions;

namespace Diststore.SystemTests;

/// <summary>
/// No read through a client's near cache is older than the bound, even if its process or the node that it polls is
/// disturbed. <c>DISTSTORE_FRESHNESS_SECONDS</c> sets a longer run.
/// </summary>
[Trait("Category", "nightly")]
public sealed class NearCacheFreshnessTests(ITestOutputHelper output)
{
    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1); // the default of NearCacheOptions.MaxStaleness
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(3);

    /// <summary>With responses 400 ms late, some copies can be used. With 1.5 s none can.</summary>
    [SkippableFact]
    public async Task No_read_is_older_than_the_bound()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(new ClusterShape { Nodes = 3 });
        var key = new NumberedKey();
        await key.WriteAsync(cluster);
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        await NoneIsTooOldAsync(key, cluster, "undisturbed", static _ => Task.CompletedTask);
        await NoneIsTooOldAsync(key, cluster, "its process is paused", PauseAsync);
        await NoneIsTooOldAsync(key, cluster, "the node that it polls is paused", reader => PauseAsync(cluster[Polled(reader)].Process));
        foreach (int milliseconds in new[] { 400, 1500 })
        {
            string what = $"every response is {milliseconds} ms late";
            await NoneIsTooOldAsync(key, cluster, what, static _ => Task.CompletedTask, TimeSpan.FromMilliseconds(milliseconds));
        }

        await NoneIsTooOldAsync(key, cluster, "the node that it polls is killed", reader =>
        {
            cluster[Polled(reader)].Kill();
            return Task.CompletedTask;
        });
    }

    private static async Task PauseAsync(ChildProcess process)
    {
        process.Pause();
        await Task.Delay(Pause); // polls: the process is paused meanwhile
        process.Resume();
    }

    private static string Polled(ChildProcess reader) => NearReader.ReadsOf(reader)[^1].Node;

    private async Task NoneIsTooOldAsync(
        NumberedKey key, TestCluster cluster, string what, Func<ChildProcess, Task> disturb, TimeSpan delay = default)
    {
        bool isLate = delay > TimeSpan.Zero;
        using var folder = new TempDirectory();
        using ChildProcess reader = NearReader.Start(folder.Path, delay, cluster.Running.Select(static node => node.Http.Url));
        await Eventually.TrueAsync(
            () => Task.FromResult(NearReader.ReadsOf(reader).Any(read => read.IsHit || isLate) ? null : "there was no hit"),
            Eventually.Timeout,
            () => reader.Tail());

        using var stop = new CancellationTokenSource();
        Task writing = key.WriteAsync(cluster, stop.Token, isLate ? 1 : 10);
        TimeSpan time = TimeSpan.FromSeconds(LongRun.Number("DISTSTORE_FRESHNESS_SECONDS", 5));
        await Task.Delay(time / 4); // polls: the load runs meanwhile
        await disturb(reader);
        await Task.Delay(time / 2); // polls: the load runs meanwhile
        reader.Kill();
        await stop.CancelAsync();
        await writing;

        NearRead[] reads = NearReader.ReadsOf(reader);
        TimeSpan oldest = reads.Max(read => key.AgeOf(read.Number, read.BegunAt));
        int hits = reads.Count(static read => read.IsHit);
        output.WriteLine(string.Create(
            CultureInfo.InvariantCulture,
            $"{what}: {key.Writes} writes, {reads.Length} reads, {hits} hits; the oldest read was {oldest.TotalMilliseconds:0} ms old"));
        Assert.True(oldest <= Bound, $"{what}: a read was older than the bound: {oldest}\n{cluster.Tails()}\n{reader.Tail()}");
        Assert.True(isLate || hits > reads.Length / 2, $"{what}: only {hits} of {reads.Length} reads were hits\n{reader.Tail()}");
    }
}
