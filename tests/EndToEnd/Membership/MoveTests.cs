using System.Diagnostics;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>A cluster whose machines get names, and other addresses.</summary>
[Trait("Category", "nightly")]
public sealed class MoveTests(ITestOutputHelper output)
{
    private const int Writers = 4;
    private const string Host = "db"; // the short name of all machines; only their domains differ

    private static readonly string[] Names = ["db.eu.example", "db.us.example", "db.asia.example"];

    [Fact]
    public async Task A_cluster_moves_to_names_and_other_addresses_and_no_acknowledged_write_is_lost()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        using NetworkNamespace network = NetworkNamespace.Create();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Network = network }
        );
        SiloProcess[] nodes = [.. cluster.Nodes];
        await nodes[0].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        await WaitUntilCompleteAsync(nodes);

        var up = new UpNodes([.. nodes]);
        OwnKeysWriter[] writers = [.. Enumerable.Range(0, Writers).Select(number => new OwnKeysWriter(number, up))];
        using var stop = new CancellationTokenSource();
        Task writing = Task.WhenAll(writers.Select(writer => writer.RunAsync(stop.Token)));
        using var moved = new CancellationTokenSource();
        Task<TimeSpan> pause = LongestPauseAsync(writers, moved.Token);

        // One node after the other: names, then other addresses. No write fails.
        var clock = Stopwatch.StartNew();
        foreach ((int subnet, bool hasNames) in new[] { (2, true), (3, false) })
        {
            for (int number = 0; number < nodes.Length; number++)
            {
                up.Up = [.. nodes.Where((_, other) => other != number)];
                await StopAsync(nodes[number]);
                nodes[number] = Next(number, subnet, hasNames);
                nodes[number].Start();
                await WaitUntilCompleteAsync(nodes);
                up.Up = [.. nodes];
            }
        }

        await moved.CancelAsync();
        output.WriteLine(
            $"one after the other: the longest wait of a writer was {(await pause).TotalMilliseconds:0} ms"
        );
        Assert.All(writers, writer =>
            Assert.True(
                writer.LastFailure is null || Stalls.WasOneWithin(clock.Elapsed),
                $"{writer.LastFailure}\n{Tails(nodes)}"
            )
        );

        // All at once: names and addresses change together.
        foreach ((int subnet, bool hasNames) in new[] { (2, true), (3, false) })
        {
            await Task.WhenAll(nodes.Select(StopAsync));
            nodes = [.. nodes.Select((_, number) => Next(number, subnet, hasNames))];
            Array.ForEach(nodes, static node => node.Start());
            await Task.WhenAll(nodes.Select(static node => node.WaitUntilReadyAsync()));
            clock.Restart();
            up.Up = [.. nodes];
            await nodes[0].Http.PutUntilDoneAsync("moved", "1", () => Tails(nodes));
            output.WriteLine(
                $"all at once: a write was acknowledged {clock.ElapsedMilliseconds} ms after the nodes were ready"
            );
            await WaitUntilCompleteAsync(nodes);
        }

        await stop.CancelAsync();
        await writing;
        IEnumerable<(OwnKey, int)> acknowledged = writers
            .SelectMany(static writer => writer.AcknowledgedWrites())
            .Where(static write => write.LastAcknowledged > 0);
        await OwnKeysWriter.CheckAsync(nodes[0].Http, acknowledged, Tails(nodes), strongly: true);

        SiloProcess Next(int number, int subnet, bool hasNames)
        {
            IPAddress[] addresses = [.. Names.Select((_, other) => IPAddress.Parse($"127.1.{subnet}.{other + 1}"))];
            if (hasNames)
            {
                network.Name(Names.Zip(addresses));
            }

            string[] hosts = hasNames ? Names : [.. addresses.Select(static address => $"{address}")];
            string port = cluster.VoterOf(cluster[1]).Split(':')[1];
            return cluster.Another(
                cluster[number + 1].Name,
                $"{addresses[number]}",
                prefix: NetworkNamespace.OnHost(Host),
                settings: $"Cluster:Join={string.Join(',', hosts.Select(host => $"{host}:{port}"))}"
            );
        }
    }

    private static async Task StopAsync(SiloProcess node)
    {
        node.Process.Terminate();
        Assert.True(await node.Process.WaitForExitAsync(Eventually.Timeout) == 0, node.Tail);
    }

    // All nodes are ready, and two masters in sync.
    private static async Task WaitUntilCompleteAsync(SiloProcess[] nodes)
    {
        await Task.WhenAll(nodes.Select(static node => node.WaitUntilReadyAsync()));
        foreach (SiloProcess node in nodes)
        {
            await Eventually.TrueAsync(
                async () =>
                {
                    ClusterView view = await node.Http.ClusterAsync();
                    return view.HasTwoMasters && view.Nodes.Count == nodes.Length ? null : $"{node.Name} sees {view}";
                },
                Eventually.Timeout,
                () => Tails(nodes)
            );
        }
    }

    private static string Tails(SiloProcess[] nodes) =>
        string.Join('\n', nodes.Select(static node => $"--- {node.Name}\n{node.Tail}"));

    // Returns the longest time in which one of the writers got no acknowledgement.
    private static async Task<TimeSpan> LongestPauseAsync(OwnKeysWriter[] writers, CancellationToken stop)
    {
        TimeSpan longest = TimeSpan.Zero;
        (int Count, long At)[] last =
        [
            .. writers.Select(static writer => (writer.Acknowledged, Stopwatch.GetTimestamp())),
        ];
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(20));
        while (!stop.IsCancellationRequested && await timer.WaitForNextTickAsync(CancellationToken.None))
        {
            for (int i = 0; i < writers.Length; i++)
            {
                TimeSpan pause = Stopwatch.GetElapsedTime(last[i].At);
                longest = pause > longest ? pause : longest;
                last[i] =
                    writers[i].Acknowledged is var count && count > last[i].Count
                        ? (count, Stopwatch.GetTimestamp())
                        : last[i];
            }
        }

        return longest;
    }
}
