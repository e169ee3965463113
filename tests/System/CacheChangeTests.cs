using System.Diagnostics;
using System.Globalization;
using Diststore.Testing;
using Microsoft.Extensions.DependencyInjection;
using Xunit.Abstractions;

namespace Diststore.SystemTests;

/// <summary>
/// HybridCache in two processes: each change in one is seen in the other. <c>DISTSTORE_CACHE_CHANGES</c>
/// sets the number of changes.
/// </summary>
[Trait("Category", "nightly")]
public sealed class CacheChangeTests(ITestOutputHelper output)
{
    [SkippableFact]
    public async Task Another_process_shows_each_change()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        string[] addresses = [.. cluster.Nodes.Select(static node => node.Http.Url)];
        using var folder = new TempDirectory();
        await using ServiceProvider services = CacheReader.Connect(addresses);
        await CacheReader.WriteAsync(services, 1);
        using ChildProcess reader = CacheReader.Start(folder.Path, addresses);
        await UntilSeenAsync(reader, 1);

        int changes = LongRun.Number("DISTSTORE_CACHE_CHANGES", 200);
        var writtenAt = new long[changes + 2];
        for (int number = 2; number <= changes + 1; number++)
        {
            await CacheReader.WriteAsync(services, number);
            writtenAt[number] = Stopwatch.GetTimestamp();
            await Task.Delay(10); // polls: most changes are seen before the next one
        }

        await UntilSeenAsync(reader, changes + 1);
        List<(int Number, long SeenAt)> seen = CacheReader.ChangesOf(reader);
        Assert.Equal(seen.Select(static change => change.Number).Order(), seen.Select(static change => change.Number));
        double[] delays = [.. Enumerable.Range(2, changes)
            .Select(number => Stopwatch.GetElapsedTime(writtenAt[number], seen.First(change => change.Number >= number).SeenAt).TotalMilliseconds)
            .Select(static delay => Math.Max(0, delay))
            .Order()];
        output.WriteLine(string.Create(
            CultureInfo.InvariantCulture,
            $"{changes} changes, seen in another process after {delays[changes / 2]:0.0} ms (median), {delays[changes * 99 / 100]:0.0} ms (99 %), "
            + $"{delays[^1]:0} ms (worst)"));
    }

    // The last change must be seen although no other one follows.
    private static Task UntilSeenAsync(ChildProcess reader, int number) => Eventually.TrueAsync(
        () => Task.FromResult(CacheReader.ChangesOf(reader) is [.., var last] && last.Number == number ? null : $"{number} was not seen"),
        Eventually.Timeout,
        () => reader.Tail());
}
