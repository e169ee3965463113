using System.Globalization;
using System.Security.Cryptography;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>
/// Cuts the power of all nodes at once, under load. Unlike a kill, that loses what the nodes have written but not
/// synced. <c>DISTSTORE_POWER_ROUNDS</c> sets the number of rounds.
/// </summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class PowerCutTests(ITestOutputHelper output)
{
    private const string BootId = "/proc/sys/kernel/random/boot_id";
    private const int Writers = 16;
    private const int WritesPerRound = 500;
    private const int PaddingBytes = 1000; // so that a batch spans several blocks
    private const int CanaryBytes = 64 << 10;

    [Fact]
    public async Task Nothing_acknowledged_is_lost_if_all_machines_lose_their_power()
    {
        Needs.NothingMissing(LoopDisk.Missing);
        using var directory = new TempDirectory();
        using LoopDisk first = LoopDisk.Create(directory["node-01"]);
        using LoopDisk second = LoopDisk.Create(directory["node-02"]);
        using LoopDisk third = LoopDisk.Create(directory["node-03"]);
        LoopDisk[] disks = [first, second, third];
        string bootId = directory["boot_id"];
        await DrawBootIdAsync(bootId);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = disks.Length,
                Prefix = _ => WithBootId(bootId),
                SettingsOf = name => [$"Data:Path={Path.Combine(directory[name], "data")}"],
            }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);

        int rounds = LongRun.Number("DISTSTORE_POWER_ROUNDS", 10);
        List<OwnKeysWriter> all = [];
        for (int round = 1; round <= rounds; round++)
        {
            await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
            var up = new UpNodes([.. cluster.Nodes]);
            OwnKeysWriter[] writers =
            [
                .. Enumerable.Range(all.Count, Writers).Select(number => new OwnKeysWriter(number, up, PaddingBytes)),
            ];
            all.AddRange(writers);

            await CutPowerUnderLoadAsync(cluster, disks, writers, $"canary-{round}");
            await DrawBootIdAsync(bootId);
            await cluster.StartAgainAsync();

            string at = $"round {round}\n{cluster.Tails()}";
            string seen = await File.ReadAllTextAsync($"/proc/{cluster[1].Process.Id}/root{BootId}");
            Assert.Equal(await File.ReadAllTextAsync(bootId), seen);
            await OwnKeysWriter.CheckAsync(
                cluster[1].Http,
                all.SelectMany(static writer => writer.AcknowledgedWrites()),
                at,
                strongly: true
            );

            // Otherwise the other master could hide that a node took its store for damaged.
            Assert.All(disks, disk =>
                Assert.False(Directory.Exists(Path.Combine(disk.Path, "data", "quarantine")), at)
            );
        }

        int acknowledged = all.Sum(static writer => writer.Acknowledged);
        output.WriteLine(string.Create(CultureInfo.InvariantCulture, $"{rounds} rounds: {acknowledged:N0} writes"));
    }

    // Ends with all nodes killed, and their disks mounted again.
    private static async Task CutPowerUnderLoadAsync(
        ProcessCluster cluster,
        LoopDisk[] disks,
        OwnKeysWriter[] writers,
        string canary
    )
    {
        using var stop = new CancellationTokenSource();
        Task writing = Task.WhenAll(writers.Select(writer => writer.RunAsync(stop.Token)));
        byte[] unsynced = RandomNumberGenerator.GetBytes(CanaryBytes);
        try
        {
            await Eventually.TrueAsync(
                () => writers.Sum(static writer => writer.Acknowledged) >= WritesPerRound,
                cluster.Tails
            );
            Array.ForEach(disks, disk => File.WriteAllBytes(Path.Combine(disk.Path, canary), unsynced));
            Parallel.ForEach(disks, static disk => disk.CutPower());
        }
        finally
        {
            await stop.CancelAsync();
            Parallel.ForEach(cluster.Nodes, static node => node.Kill());
            await writing;
        }

        foreach (LoopDisk disk in disks)
        {
            disk.Remount();
            string path = Path.Combine(disk.Path, canary);
            byte[] left = File.Exists(path) ? await File.ReadAllBytesAsync(path) : [];
            Assert.False(left.SequenceEqual(unsynced), $"{path} was never synced, but has survived the power cut");
        }
    }

    // Within one boot, a store also trusts the last apply in its watermark.
    private static Task DrawBootIdAsync(string file) => File.WriteAllTextAsync(file, $"{Guid.NewGuid()}\n");

    private static string[] WithBootId(string file) =>
        ["unshare", "--mount", "sh", "-c", $"mount --bind \"$0\" {BootId} && exec \"$@\"", file];
}
