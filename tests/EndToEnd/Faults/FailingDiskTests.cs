using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Security.Cryptography;
using Diststore.EndToEnd.Tests.Disks;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>
/// Full and failing disks of a primary and of the last master. <see cref="DiskTests"/> covers the secondary. The tests
/// of Cluster and Storage cover each failure of a store.
/// </summary>
[Trait("Part", "faults")]
public sealed class FailingDiskTests(ITestOutputHelper output)
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    [Fact, Trait("Category", "nightly")]
    public async Task A_primary_whose_disk_is_full_gives_up_its_role_and_never_acknowledges()
    {
        using SmallDisk disk = SmallDisk.Mount("64m");
        await using ProcessCluster cluster = await StartAsync(2, [disk]);
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView before = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        Assert.Equal("node-01", before.Primary);

        await SmallDisk.OverflowAsync([disk], cluster[2].Http, async () =>
            (await cluster[2].Http.ClusterAsync()).Primary == "node-02"
        );
        await cluster[2].Http.PutUntilDoneAsync("after", "1", cluster.Tails);
        ClusterView after = await cluster[2].Http.ClusterAsync();
        Assert.True(after.Epoch > before.Epoch, $"{before} -> {after}\n{cluster.Tails()}");
        await SmallDisk.HoldsAsync(cluster[2].Http);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_primary_whose_disk_is_low_steps_down_and_writes_resume()
    {
        using SmallDisk disk = SmallDisk.Mount("400m");
        await using ProcessCluster cluster = await StartAsync(3, [disk]);
        HttpCalls http = cluster[1].Http;
        await http.PostUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView before = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        Assert.Equal("node-01", before.Primary);

        disk.Resize("20m");
        var clock = Stopwatch.StartNew();
        await UntilNewKeyGetsAsync(507);
        await cluster[1].WaitForLogAsync("Stepped down, because the disk is nearly full");
        await UntilNewKeyGetsAsync(201);
        output.WriteLine($"writes resumed after {clock.Elapsed.TotalSeconds:0.0} s");

        ClusterView after = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        Assert.DoesNotContain("node-01", after.Masters);

        Task UntilNewKeyGetsAsync(int status) =>
            Eventually.TrueAsync(
                async () =>
                {
                    Answer answer = await http.PutAsync($"{Guid.NewGuid():N}", "1");
                    return answer.Status == status ? null : $"{answer}";
                },
                Deadline,
                cluster.Tails
            );
    }

    [Theory, Trait("Category", "nightly")]
    [InlineData(1)]
    [InlineData(2)]
    public async Task If_other_files_fill_the_disks_of_all_masters_reads_go_on_and_writes_resume_with_the_room(
        int masters
    )
    {
        using SmallDisk first = SmallDisk.Mount("64m");
        using SmallDisk second = SmallDisk.Mount("64m");
        SmallDisk[] disks = [first, second];
        await using ProcessCluster cluster = await StartAsync(masters, disks[..masters], HttpCalls.ShortWait);
        HttpCalls http = cluster[1].Http;
        await http.PutUntilDoneAsync("first", "1", cluster.Tails);
        if (masters == 2)
        {
            await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        }

        await SmallDisk.OverflowAsync(disks, http, async () =>
            (await http.FetchAsync("/v1/cluster")).Text.Contains("disk-failed", StringComparison.Ordinal)
        );
        Answer refused = await http.PutAsync("refused", "1");
        Assert.True(refused.Status == 503, $"{refused}\n{cluster.Tails()}");
        await SmallDisk.HoldsAsync(http);

        Array.ForEach(disks, static disk => disk.Free());
        var clock = Stopwatch.StartNew();
        await Eventually.TrueAsync(
            async () =>
                await http.PutAsync("after", "1").OrNothingAsync() is { Status: 201 or 204 }
                    ? null
                    : "writes are refused",
            TimeSpan.FromSeconds(30),
            cluster.Tails
        );
        output.WriteLine($"writes resumed after {clock.Elapsed.TotalSeconds:0.0} s");
        await SmallDisk.HoldsAsync(http);
        Assert.Equal(404, (await http.ReadStrongAsync("refused")).Status);
    }

    [Theory, Trait("Category", "nightly")]
    [InlineData(200)]
    [InlineData(100_000)]
    public async Task A_cache_without_a_quota_stops_at_the_reserve_and_a_flush_makes_room(int valueBytes)
    {
        using SmallDisk first = SmallDisk.Mount("64m");
        using SmallDisk second = SmallDisk.Mount("64m");
        int port = Ports.Free(1, [IPAddress.Any])[0];
        await using ProcessCluster cluster = await StartAsync(2, [first, second], $"Redis:Port={port}");
        using Wire client = await ConnectToCacheAsync(cluster, port);

        int stored = (await FillCacheAsync(client, valueBytes)).Count;
        Assert.Equal("+OK", await client.AskAsync("FLUSHDB"));

        // The space returns in the background.
        await Eventually.TrueAsync(
            async () =>
            {
                await FillCacheAsync(client, valueBytes);
                int storedAgain = int.Parse((await client.AskAsync("DBSIZE"))[1..], CultureInfo.InvariantCulture);
                return storedAgain > stored / 2 ? null : $"{storedAgain} keys fit, and {stored} did before";
            },
            Deadline,
            cluster.Tails
        );
        Assert.DoesNotContain(cluster.Nodes, static node => node.HasLogged("No space left"));
    }

    [Fact, Trait("Category", "nightly")]
    public async Task The_reserve_has_room_for_a_flush_of_long_keys()
    {
        using SmallDisk first = SmallDisk.Mount("1g");
        using SmallDisk second = SmallDisk.Mount("1g");
        int port = Ports.Free(1, [IPAddress.Any])[0];
        await using ProcessCluster cluster = await StartAsync(2, [first, second], $"Redis:Port={port}");
        using Wire client = await ConnectToCacheAsync(cluster, port);
        await FillCacheAsync(client, valueBytes: 10, keyBytes: 8000);

        client.Timeout = TimeSpan.FromMinutes(4); // at the reserve, the pauses between the pages add up to a minute
        Assert.Equal(["+OK", ":0"], await client.SendAsync("FLUSHDB", "DBSIZE"));

        Assert.DoesNotContain(cluster.Nodes, static node => node.HasLogged("No space left"));
    }

    [Theory, Trait("Category", "nightly")]
    [InlineData(1, 1 << 20)]
    [InlineData(1, 20_000)]
    [InlineData(3, 1 << 20)]
    public async Task Rewritten_values_and_new_consumers_do_not_use_up_the_reserve(int nodes, int valueBytes)
    {
        using SmallDisk first = SmallDisk.Mount("256m");
        using SmallDisk second = SmallDisk.Mount("256m");
        using SmallDisk third = SmallDisk.Mount("256m");
        SmallDisk[] disks = [first, second, third];
        int port = Ports.Free(1, [IPAddress.Any])[0];
        await using ProcessCluster cluster = await StartAsync(nodes, disks[..nodes], $"Redis:Port={port}");
        using Wire client = await ConnectToCacheAsync(cluster, port);
        await client.SendAsync("RPUSH jobs 1 2 3", "XGROUP CREATE stream group 0 MKSTREAM");
        List<string> keys = await FillCacheAsync(client, valueBytes);

        foreach (string[] chunk in keys.Take((40 << 20) / valueBytes).Chunk(8))
        {
            Assert.All(await client.SendAsync(chunk.Select(static key => $"EXPIRE {key} 9000")), static reply =>
                Assert.Equal(":1", reply)
            );
        }

        for (int consumer = 0; consumer < 1000; consumer++)
        {
            string name = RandomNumberGenerator.GetHexString(20_000);
            Assert.Matches("^(:1|-OOM .*)$", await client.AskAsync($"XGROUP CREATECONSUMER stream group {name}"));
        }

        Assert.Equal(
            [":1", "1", "2"],
            await client.SendAsync($"DEL {keys[0]}", "LPOP jobs", "LMOVE jobs done LEFT LEFT")
        );
        Assert.DoesNotContain(cluster.Nodes, static node => node.HasLogged("No space left"));
    }

    [Fact, Trait("Category", "nightly")]
    public async Task The_reserve_has_room_for_the_expiries_of_long_keys_and_for_their_flush()
    {
        using SmallDisk disk = SmallDisk.Mount("256m");
        int port = Ports.Free(1, [IPAddress.Any])[0];
        await using ProcessCluster cluster = await StartAsync(1, [disk], $"Redis:Port={port}");
        using Wire client = await ConnectToCacheAsync(cluster, port);
        client.Timeout = TimeSpan.FromMinutes(4);
        for (int i = 0; i < 110; i++)
        {
            Assert.Equal("+OK", await client.AskAsync($"SET value{i} {RandomNumberGenerator.GetHexString(1 << 20)}"));
        }

        List<string> keys = await FillCacheAsync(client, valueBytes: 1, keyBytes: 8000);

        Assert.Equal([":1"], (await client.SendAsync(keys.Select(static key => $"EXPIRE {key} 9000"))).Distinct());
        Assert.Equal(["+OK", ":0"], await client.SendAsync("FLUSHDB", "DBSIZE"));
        Assert.False(cluster[1].HasLogged("No space left"), cluster.Tails());
    }

    [Fact, Trait("Category", "long")]
    public async Task A_primary_whose_fsync_fails_gives_up_its_role_never_acknowledges_and_is_back_once_its_disk_is_well()
    {
        Needs.NothingMissing(SyscallFault.Missing);
        await using ProcessCluster cluster = await StartAsync(2, []);
        await cluster[1].Http.PutUntilDoneAsync("key", "1", cluster.Tails);
        ClusterView before = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        SiloProcess failing = cluster[before.Primary!];
        SiloProcess other = cluster[before.Secondary!];

        using (await SyscallFault.InjectAsync(failing.Process, "fsync,fdatasync", "EIO"))
        {
            // Only the primary's disk fails. The write may take effect, but only the next primary may acknowledge it.
            Answer? write = await failing.Http.PutAsync("key", "2").OrNothingAsync();
            bool isReplaced = (await other.Http.ClusterAsync()).Primary == other.Name;
            Assert.True(
                write is null or { Status: 503 } || (write.Status == 204 && isReplaced),
                $"{write}\n{cluster.Tails()}"
            );
            await other.Http.PutUntilDoneAsync("key", "3", cluster.Tails);
            ClusterView after = await other.Http.ClusterAsync();
            Assert.True(
                after.Epoch > before.Epoch && after.Primary == other.Name,
                $"{before} -> {after}\n{cluster.Tails()}"
            );
            await failing.WaitForLogAsync("accepts no more writes until it is reopened");
        }

        ClusterView healed = await cluster.WaitForTwoMastersAsync(other, Deadline);
        Assert.Equal(other.Name, healed.Primary);
        other.Kill();
        await failing.Http.PutUntilDoneAsync("after", "1", cluster.Tails);
        Assert.Equal("3", (await failing.Http.ReadStrongAsync("key")).Text);
    }

    // As on a thinly provisioned volume or with a quota, the disk reports free bytes all the time.
    [Theory, Trait("Category", "nightly")]
    [InlineData("fsync,fdatasync,pwrite64", "ENOSPC")]
    [InlineData("fsync,fdatasync,fallocate", "EDQUOT")] // a small file fits
    public async Task The_last_master_whose_disk_takes_nothing_despite_free_bytes_serves_reads_until_it_does(
        string calls,
        string error
    )
    {
        Needs.NothingMissing(SyscallFault.Missing);
        await using ProcessCluster cluster = await StartAsync(1, [], HttpCalls.ShortWait);
        HttpCalls http = cluster[1].Http;
        await http.PutUntilDoneAsync("key", "1", cluster.Tails);

        using (await SyscallFault.InjectAsync(cluster[1].Process, calls, error))
        {
            Assert.Equal(503, (await http.PutAsync("unknown", "1")).Status);
            var clock = Stopwatch.StartNew();
            while (clock.Elapsed < TimeSpan.FromSeconds(3)) // the node looks for room each second
            {
                Assert.Equal("1", (await http.ReadStrongAsync("key")).Text);
            }
        }

        await cluster[1].WaitForLogAsync("has started again");
        await http.PutUntilDoneAsync("after", "1", cluster.Tails);
        Assert.Equal("1", (await http.ReadStrongAsync("key")).Text);
    }

    // Puts the data of the first nodes on the small disks.
    private static Task<ProcessCluster> StartAsync(int nodes, SmallDisk[] disks, params string[] settings) =>
        ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = nodes,
                Settings = settings,
                Prepare = data =>
                {
                    Directory.CreateDirectory(data);
                    for (int i = 0; i < disks.Length; i++)
                    {
                        Directory.CreateSymbolicLink(Path.Combine(data, $"node-{i + 1:00}"), disks[i].Path);
                    }
                },
            }
        );

    // Stores new keys until the first error, which must be the refusal at the reserve. Returns them.
    private static async Task<List<string>> FillCacheAsync(Wire client, int valueBytes, int keyBytes = 32)
    {
        int keysPerPipeline = Math.Max(1, 100_000 / (keyBytes + valueBytes));
        List<string> stored = [];
        while (true)
        {
            string[] keys =
            [
                .. Enumerable.Range(0, keysPerPipeline).Select(_ => RandomNumberGenerator.GetHexString(keyBytes)),
            ];
            string[] replies = await client.SendAsync([
                .. keys.Select(key => $"SET {key} {RandomNumberGenerator.GetHexString(valueBytes)}"),
            ]);
            if (Array.Find(replies, static reply => reply != "+OK") is { } error)
            {
                Assert.Matches("^-OOM .*the disk of a master is nearly full", error);
                return stored;
            }

            stored.AddRange(keys);
        }
    }

    private static async Task<Wire> ConnectToCacheAsync(ProcessCluster cluster, int port)
    {
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        if (cluster.Nodes.Count > 1)
        {
            await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        }

        Wire client = await Wire.ConnectAsync(port, cluster[1].Address);
        await client.AskAsync("SELECT 1");
        return client;
    }
}
