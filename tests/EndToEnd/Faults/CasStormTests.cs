using System.Collections.Concurrent;
using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>Clients that compete for one key with conditional writes.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class CasStormTests(ITestOutputHelper output)
{
    private const string Key = "contended";
    private const int Clients = 12;
    private const int Rounds = 2; // primaries killed
    private const int WinsBetween = 50;

    // The version that replaced each version, and the value of each version.
    private readonly ConcurrentDictionary<string, string> _successors = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, string> _values = new(StringComparer.Ordinal);
    private int _won;
    private int _lost;
    private int _unknown;

    [Fact]
    public async Task A_CAS_storm_across_failovers_has_one_winner_per_version()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PutUntilDoneAsync(Key, "the first", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);

        var up = new UpNodes([.. cluster.Nodes]);
        using var stop = new CancellationTokenSource();
        Task storm = Task.WhenAll(Enumerable.Range(0, Clients).Select(number => CompeteAsync(number, up, stop.Token)));
        for (int round = 0; round < Rounds; round++)
        {
            await WaitForWinsAsync(storm, cluster);
            SiloProcess primary = cluster[
                (await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout)).Primary!
            ];
            primary.Kill();
            up.Up = [.. cluster.Running];
            await WaitForWinsAsync(storm, cluster);
            await cluster.StartAgainAsync();
            up.Up = [.. cluster.Nodes];
            await cluster.WaitForTwoMastersAsync(primary, Eventually.Timeout);
        }

        await stop.CancelAsync();
        await storm;
        Assert.True(_lost > 0, "no write was refused");
        Assert.Equal(_successors.Count, _successors.Values.Distinct().Count());
        output.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{_won} won, {_lost} lost, {_unknown} unknown; {_successors.Count} versions were followed"
            )
        );
    }

    private async Task CompeteAsync(int number, UpNodes up, CancellationToken stop)
    {
        var random = new Random(number);
        for (int attempt = 0; !stop.IsCancellationRequested; attempt++)
        {
            SiloProcess[] nodes = up.Up;
            SiloProcess node = nodes[random.Next(nodes.Length)];
            if (await node.Http.ReadStrongAsync(Key).OrNothingAsync() is not { Status: 200 } read)
            {
                continue;
            }

            Record(read.ETag!, read.Text);
            string value = $"{read.ETag} {number} {attempt}";
            Answer? answer = await node.Http.PutAsync(Key, value, read.ETag).OrNothingAsync();
            Assert.True(answer is null or { Status: 204 or 412 or 503 }, $"{answer}");
            if (answer is { Status: 204 })
            {
                Record(answer.ETag!, value);
                Interlocked.Increment(ref _won);
            }
            else
            {
                Interlocked.Increment(ref answer is { Status: 412 } ? ref _lost : ref _unknown);
            }
        }
    }

    // A value names the version that it replaced.
    private void Record(string version, string value)
    {
        Assert.Equal(value, _values.GetOrAdd(version, value));
        if (value.StartsWith('"'))
        {
            string before = value[..(value.IndexOf('"', 1) + 1)];
            Assert.Equal(version, _successors.GetOrAdd(before, version));
        }
    }

    private Task WaitForWinsAsync(Task storm, ProcessCluster cluster)
    {
        int goal = Volatile.Read(ref _won) + WinsBetween;
        return Eventually.TrueAsync(
            async () =>
            {
                if (storm.IsFaulted)
                {
                    await storm;
                }

                return Volatile.Read(ref _won) >= goal ? null : $"{_won} of {goal} have won";
            },
            Eventually.Timeout,
            cluster.Tails
        );
    }
}
