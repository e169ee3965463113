using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Requests;

/// <summary>
/// No read from a gateway's cache is older than the bound, even if the gateway or the node that it follows is
/// disturbed. <c>DISTSTORE_FRESHNESS_SECONDS</c> sets a longer run.
/// </summary>
[Trait("Category", "nightly")]
public sealed class GatewayFreshnessTests(ITestOutputHelper output)
{
    private const string Name = "door";

    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1); // the default of LocalCache:MaxStaleness
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(3);

    private readonly NumberedKey _key = new();
    private readonly List<(int Number, long BegunAt, string? Node)> _reads = [];

    [Fact]
    public async Task No_read_is_older_than_the_bound()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using GatewayProcess gateway = await cluster.StartGatewayAsync($"Node:Name={Name}");
        await NoneIsTooOldAsync(cluster, gateway, "undisturbed", static _ => Task.CompletedTask);
        await NoneIsTooOldAsync(cluster, gateway, "the gateway is paused", _ => PauseAsync(gateway.Process));
        await NoneIsTooOldAsync(cluster, gateway, "the node that it follows is paused", _ =>
            PauseAsync(cluster[Followed(gateway)].Process)
        );
        await NoneIsTooOldAsync(cluster, gateway, "the node that it follows is killed", async _ =>
        {
            string followed = Followed(gateway);
            cluster[followed].Kill();
            await Eventually.TrueAsync(
                () => Task.FromResult(Followed(gateway) != followed ? null : $"{followed} is followed still"),
                Eventually.Timeout,
                cluster.Tails
            );
        });
    }

    /// <summary>
    /// With a delay of 400 ms, invalidations arrive before cached entries are too old. With 1.5 s they never do.
    /// </summary>
    [Fact]
    public async Task When_every_message_to_it_is_late()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        using Lan lan = Lan.Create(4);
        NetworkNamespace machine = lan.Machines[3];
        List<DelayedRelay> relays = [];
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3, Lan = lan });
        try
        {
            // The gateway must connect to the silo's own address. A redirect puts the relay in between.
            foreach (SiloProcess node in cluster.Nodes)
            {
                DelayedRelay relay = await DelayedRelay.StartAsync(
                    lan.Server,
                    new IPEndPoint(node.Address, cluster.SiloGatewayPort)
                );
                relays.Add(relay);
                machine.Divert(node.Network!, cluster.SiloGatewayPort, relay.Address);
            }

            using GatewayProcess gateway = await cluster.StartGatewayAsync(machine, $"Node:Name={Name}");
            await NoneIsTooOldAsync(cluster, gateway, "every message to it is late", async time =>
            {
                foreach (int milliseconds in new[] { 400, 1500 })
                {
                    relays.ForEach(relay => relay.Delay = TimeSpan.FromMilliseconds(milliseconds));
                    await Task.Delay(time, TimeProvider.System); // the load runs meanwhile
                }

                relays.ForEach(static relay => relay.Delay = TimeSpan.Zero);
            });
        }
        finally
        {
            await Task.WhenAll(relays.Select(static relay => relay.DisposeAsync().AsTask()));
        }
    }

    private static async Task PauseAsync(ChildProcess process)
    {
        process.Pause();
        await Task.Delay(Pause, TimeProvider.System); // the process is paused meanwhile
        process.Resume();
    }

    private static string Followed(GatewayProcess gateway) =>
        Regex.Matches(gateway.Process.Output, "Polling ([^ ]+) for invalidations[.]")[^1].Groups[1].Value;

    private async Task NoneIsTooOldAsync(
        ProcessCluster cluster,
        GatewayProcess gateway,
        string what,
        Func<TimeSpan, Task> disturb
    )
    {
        await _key.WriteAsync(cluster);
        await cluster.WaitForTwoMastersAsync(cluster.Running.First(), Eventually.Timeout);
        await Eventually.TrueAsync(
            async () => await ReadAsync(gateway) is { Node: Name } ? null : "the gateway does not use its cache",
            Eventually.Timeout,
            cluster.Tails
        );
        _reads.Clear();

        using var stop = new CancellationTokenSource();
        Task load = Task.WhenAll(
            _key.WriteAsync(cluster, stop.Token),
            NumberedKey.EachAsync(NumberedKey.ReadsPerSecond, () => ReadAsync(gateway), stop.Token)
        );
        TimeSpan time = TimeSpan.FromSeconds(LongRun.Number("DISTSTORE_FRESHNESS_SECONDS", 8));
        await Task.Delay(time / 4, TimeProvider.System); // the load runs meanwhile
        await disturb(time / 2);
        await Task.Delay(time / 2, TimeProvider.System); // the load runs meanwhile
        await stop.CancelAsync();
        await load;

        TimeSpan oldest = _reads.Max(read => _key.AgeOf(read.Number, read.BegunAt));
        int hits = _reads.Count(static read => read.Node == Name);
        output.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{what}: {_key.Writes} writes, {_reads.Count} reads, {hits} of them from the gateway's cache; "
                    + $"the oldest showed what had been superseded for {oldest.TotalMilliseconds:0} ms"
            )
        );
        Assert.True(oldest <= Bound, $"{what}: a read was older than the bound: {oldest}\n{cluster.Tails()}");
        Assert.True(
            hits > _reads.Count / 2,
            $"{what}: only {hits} of {_reads.Count} reads were answered from the cache\n{gateway.Process.Tail()}"
        );
    }

    private async Task<Answer?> ReadAsync(GatewayProcess gateway)
    {
        long begunAt = Stopwatch.GetTimestamp();
        Answer? answer = await NumberedKey.TryAsync(() => gateway.Http.FetchAsync(NumberedKey.Path));
        if (answer is { Status: 200 })
        {
            _reads.Add((int.Parse(answer.Text, CultureInfo.InvariantCulture), begunAt, answer.Node));
        }

        return answer;
    }
}
