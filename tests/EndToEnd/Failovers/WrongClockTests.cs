using System.Globalization;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>The clock of one of three nodes is two hours ahead, and that node becomes the primary.</summary>
[Trait("Category", "nightly")]
public sealed class WrongClockTests
{
    private static readonly string[] Sessions = [.. Enumerable.Range(0, 100).Select(static i => $"session:{i}")];

    [Fact]
    public async Task Sessions_and_locks_survive_its_takeover_and_a_power_cut()
    {
        Needs.NothingMissing(FakeClock.Missing);
        int port = Ports.Free(1, [IPAddress.Any])[0];
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                Settings = [$"Redis:Port={port}"],
                Prefix = static name => name == "node-03" ? FakeClock.OffByHours(2) : [],
            }
        );
        SiloProcess wrong = cluster[3];
        using (Wire client = await Wire.ConnectAsync(port, cluster[1].Address))
        {
            await client.SendAsync([.. Sessions.Select(static key => $"SET {key} 1 EX 1800"), "SET lock first EX 600"]);
        }

        await cluster.FailOverToAsync(wrong, Eventually.Timeout);
        await AssertNothingHasExpiredAsync(wrong, port);

        // It is the only master in sync, so it becomes the primary again. No process is left that knows the time.
        cluster.Running.Single(node => node != wrong).Kill();
        wrong.Kill();
        await cluster.StartAgainAsync();
        await AssertNothingHasExpiredAsync(wrong, port);
    }

    private static async Task AssertNothingHasExpiredAsync(SiloProcess node, int port)
    {
        using Wire client = await Wire.ConnectAsync(port, node.Address);
        Assert.Equal(":100", await client.AskAsync($"EXISTS {string.Join(' ', Sessions)}"));
        Assert.Equal("$-1", await client.AskAsync("SET lock second NX EX 600"));
        long seconds = long.Parse(
            (await client.AskAsync("TIME")).Trim('[').Split(' ')[0],
            CultureInfo.InvariantCulture
        );
        Assert.InRange(seconds - TimeProvider.System.GetUtcNow().ToUnixTimeSeconds(), -60, 60);
    }
}
