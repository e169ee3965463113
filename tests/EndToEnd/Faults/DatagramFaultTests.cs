using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Requests;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>
/// Datagrams that are lost, duplicated, reordered and forged at once. <see cref="DatagramTests"/> loses all of them.
/// </summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class DatagramFaultTests(ITestOutputHelper output)
{
    private const double Lost = 0.3;
    private const int Registers = 4;
    private const int Writes = 200; // acknowledged, by each client
    private const long Noise = 1000; // datagrams of each kind

    [Fact]
    public async Task Datagrams_lost_doubled_reordered_and_forged_make_it_slower_never_wrong()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        using NetworkNamespace network = NetworkNamespace.Create();
        network.DropDatagrams(Lost);
        using DatagramNoise noise = await DatagramNoise.OpenAsync(network);
        using var stop = new CancellationTokenSource();
        Task sending = noise.RunAsync(stop.Token);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 4, Network = network }
        );
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess[] cacheNodes = [.. cluster.Nodes.Where(node => !view.Masters.Contains(node.Name))];

        var up = new UpNodes([.. cluster.Nodes]);
        MetadataClient[] registers =
        [
            .. Enumerable.Range(0, Registers).Select(number => new MetadataClient(number, up)),
        ];
        var numbered = new NumberedKey();
        Task<List<(int Number, long BegunAt)>[]> reading = Task.WhenAll(
            cluster.Nodes.Select(node => NumberedKey.ReadAsync(node.Http, stop.Token))
        );
        Task working = Task.WhenAll([
            sending,
            .. registers.Select(client => client.RunAsync(stop.Token)),
            numbered.WriteAsync(cluster, stop.Token, perSecond: 1000),
            reading,
            ReadNewAndMissingKeysAsync(cacheNodes, stop.Token),
        ]);
        await Eventually.TrueAsync(
            async () =>
            {
                if (working.IsFaulted)
                {
                    await working;
                }

                (long repeated, long delayed, long modified) = noise.Sent;
                return
                    registers.All(static client => client.Acknowledged >= Writes)
                    && numbered.Writes >= Writes
                    && repeated > Noise
                    && delayed > Noise
                    && modified > Noise
                    ? null
                    : $"{numbered.Writes} writes, {noise.Sent}";
            },
            Eventually.Timeout,
            cluster.Tails
        );
        await stop.CancelAsync();
        await working;

        TimeSpan[] ages =
        [
            .. (await reading)
                .SelectMany(static reads => reads)
                .Select(read => numbered.AgeOf(read.Number, read.BegunAt)),
        ];
        Assert.InRange(ages.Max(), TimeSpan.Zero, TimeSpan.FromSeconds(1)); // the default of LocalCache:MaxStaleness
        foreach (SiloProcess node in cluster.Nodes)
        {
            await Task.WhenAll(registers.Select(client => client.CheckAsync(node, cluster.Tails)));
            long unknown = await Metrics.SumAsync(node.Http, "diststore_datagrams_dropped_total", "unknown-sender");
            Assert.True(unknown > 0, $"{node.Name} dropped no datagram of an unknown sender");
            Assert.True(
                await Metrics.SumAsync(node.Http, "diststore_datagrams_refused_total") > 0,
                $"{node.Name} refused no datagram"
            );
        }

        Assert.True(network.DroppedDatagrams() > Noise, "too few datagrams were lost");
        output.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{network.DroppedDatagrams()} datagrams lost, (repeated, delayed, modified) {noise.Sent}; "
                    + $"{registers.Sum(static client => client.Acknowledged)} writes, {ages.Length} bounded reads"
            )
        );
    }

    // Missing keys and new keys: each read sends a who-has query.
    private static async Task ReadNewAndMissingKeysAsync(SiloProcess[] nodes, CancellationToken stop)
    {
        for (int i = 0; !stop.IsCancellationRequested; i++)
        {
            Answer missing = await nodes[0].Http.GetAsync($"never there {i}");
            Assert.True(missing.Status is 404 or 503, $"{missing}");
            Answer written = await nodes[0].Http.PutAsync($"new {i}", $"value {i}");
            Answer read = await nodes[1].Http.GetAsync($"new {i}");
            Assert.True(written.Status is 201 or 503, $"{written}");
            Assert.True(
                written.Status == 503 || read.Status == 503 || (read.Status == 200 && read.Text == $"value {i}"),
                $"new {i}: {written}, then {read}"
            );
        }
    }
}
