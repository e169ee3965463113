using System.Diagnostics;
using System.Globalization;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>
/// Messages and invalidations while nodes are killed and paused. The tests share a cluster, and leave it complete.
/// </summary>
[Trait("Part", "redis")]
public sealed class RedisPushTests(RedisProgramsTests.Servers servers, ITestOutputHelper output)
    : IClassFixture<RedisProgramsTests.Servers>
{
    // Each key changes less often than the bound. Otherwise its next change would hide a lost invalidation.
    private const int WritesPerSecond = 5;
    private static readonly string[] Keys = [.. Enumerable.Range(0, 20).Select(static number => $"near:{number}")];
    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(2); // of docs/guides/sessions-caches-locks.md

    private ProcessCluster Cluster => servers.Cluster;

    private IPEndPoint[] Everywhere => [.. Cluster.Nodes.Select(At), servers.Gateway];

    [Fact, Trait("Category", "nightly")]
    public async Task SignalR_FusionCache_and_data_protection_do_the_same_as_with_Redis_also_after_kills()
    {
        (SiloProcess primary, SiloProcess secondary, SiloProcess third) = await RolesAsync();
        using RedisPeers theirs = new(servers.Redis, servers.Redis),
            ours = new(At(third), At(secondary));
        await Task.WhenAll(theirs.StartAsync(), ours.StartAsync());
        async Task CompareAsync(IPEndPoint[] instances)
        {
            string[] outputs = await Task.WhenAll(
                theirs.UseAsync([.. instances.Select(_ => servers.Redis)]),
                ours.UseAsync(instances)
            );
            output.WriteLine(outputs[1]);
            Assert.Matches(
                @"^group: hello hello\nclient: joined direct\nresult: PING\ncache: first second nothing\nfactories: 1\n\d+ keys: 1.0",
                outputs[0]
            );
            Assert.Equal(outputs[0], outputs[1]);
        }

        await CompareAsync(Everywhere);
        await HarmAsync(primary, kills: true, () => CompareAsync([At(third), At(third), At(secondary), At(secondary)]));
        await HarmAsync(third, kills: true, static () => Task.CompletedTask);
        await RolesAsync();
        await CompareAsync(Everywhere);
    }

    /// <summary><c>DISTSTORE_MESSAGES</c> sets the least number of acknowledged messages.</summary>
    [Fact, Trait("Category", "nightly")]
    public async Task Messages_arrive_in_order_and_once_or_the_subscriber_is_disconnected()
    {
        await RolesAsync();
        int messages = LongRun.Number("DISTSTORE_MESSAGES", 6000);
        using var load = new MessageLoad(Everywhere, batch: Math.Max(2, messages / 20_000));
        async Task PublishAsync(int thirds)
        {
            do
            {
                await load.WaitForMessagesAsync(Cluster);
            } while (load.Published < messages / 3.0 * thirds);
        }

        foreach (bool kills in new[] { true, false })
        {
            await PublishAsync(kills ? 1 : 2);
            (SiloProcess primary, _, SiloProcess third) = await RolesAsync();
            SiloProcess victim = kills ? primary : third;
            output.WriteLine($"{(kills ? "kill" : "pause")} after {load.Published} messages");
            await HarmAsync(victim, kills, () => load.WaitForMessagesAsync(Cluster, except: victim.Address));
        }

        await PublishAsync(3);
        using Wire wire = await Wire.ConnectAsync(servers.Node.Port, servers.Node.Address);
        output.WriteLine(await load.StopAndCheckAsync(wire));
    }

    /// <summary>
    /// Both libraries read at a node and at the gateway. Only the gateway keeps its connections during the restore.
    /// <c>DISTSTORE_REDIS_PY</c> can name a folder with redis-py 5.1 or later.
    /// </summary>
    [Fact, Trait("Category", "nightly")]
    public async Task No_read_from_the_near_cache_of_redis_py_or_node_redis_is_older_than_the_bound()
    {
        (SiloProcess primary, SiloProcess secondary, SiloProcess own) = await RolesAsync();
        string[] python =
        [
            "env",
            $"PYTHONPATH={Environment.GetEnvironmentVariable("DISTSTORE_REDIS_PY")}",
            RedisProgramsTests.Python,
        ];
        Assert.SkipUnless(
            (await ChildProcess.RunAsync(servers.Scripts, [.. python, "-c", "import redis.cache"])).ExitCode == 0,
            "redis-py 5.1 is not installed"
        );
        Assert.SkipUnless((await servers.NodePackages).ExitCode == 0, "node-redis is not installed");
        await AskAsync(secondary, $"MSET {string.Join(' ', Keys.Select(static key => $"{key} 0"))}");
        string backup = Path.Combine(servers.Scripts, "backup");
        await File.WriteAllBytesAsync(
            backup,
            (await HttpCalls.SteadyAsync(() => primary.Http.SendAsync(HttpMethod.Post, "/v1/cluster/backup"))).Body
        );
        await AskAsync(secondary, $"MSET {string.Join(' ', Keys.Select(static key => $"{key} 1"))}");

        string[][] programs =
        [
            [.. python, "near-cache.py"],
            ["node", "near-cache.js"],
        ];
        ChildProcess[] readers =
        [
            .. new[] { At(own), servers.Gateway }.SelectMany(server =>
                programs.Select(program =>
                    ChildProcess.Start(
                        servers.Scripts,
                        $"{program[^1]} at {server.Address}",
                        [.. program, $"{server.Address}", $"{server.Port}", .. Keys]
                    )
                )
            ),
        ];
        int[] checkedReads = new int[readers.Length];
        var writes = new List<(string Key, int Number, long AcknowledgedAt)>();

        long? OutdatedByWrite(NearRead read) =>
            writes
                .Where(write => write.Key == read.Key && write.Number > read.Number)
                .Min(static write => (long?)write.AcknowledgedAt);

        // Lets each reader read all keys after the bound, and checks its reads since the last check.
        async Task CheckAsync(string what, Func<NearRead, long?> outdatedAt)
        {
            long now = Stopwatch.GetTimestamp();
            foreach ((int i, ChildProcess reader) in readers.Index())
            {
                NearRead[] reads = [];
                bool IsLate(NearRead read) => Stopwatch.GetElapsedTime(now, read.BegunAt) > Bound;
                await Eventually.TrueAsync(
                    () => (reads = NearRead.AllOf(reader)[checkedReads[i]..]).Count(IsLate) > 3 * Keys.Length,
                    () => $"{reader.Tail()}\n{Cluster.Tails()}"
                );
                checkedReads[i] += reads.Length;
                TimeSpan AgeOf(NearRead read) =>
                    Stopwatch.GetElapsedTime(Math.Min(outdatedAt(read) ?? long.MaxValue, read.BegunAt), read.BegunAt);
                (NearRead oldest, int hits) = (reads.MaxBy(AgeOf)!, reads.Count(static read => read.IsHit));
                string result =
                    $"{what}, {Path.GetFileNameWithoutExtension(reader.LogFile)}: {reads.Length} reads, {hits} hits, "
                    + $"the oldest {AgeOf(oldest).TotalMilliseconds:0} ms";
                output.WriteLine(result);
                Assert.True(
                    AgeOf(oldest) <= Bound && hits > reads.Count(static read => read.Number >= 0) / 2,
                    $"{result}: {oldest}\n{Cluster.Tails()}"
                );
            }
        }

        // The writer works at the remaining node. The fault lasts for as long as the bound after the failover.
        async Task WriteAndHarmAsync(string what, SiloProcess victim, bool kills)
        {
            SiloProcess writer = Cluster.Nodes.First(node => node != victim && node != own);
            using var stop = new CancellationTokenSource();
            Task writing = NumberedKey.EachAsync(
                WritesPerSecond,
                async () =>
                {
                    string key = Keys[writes.Count % Keys.Length];
                    writes.Add(
                        (
                            key,
                            int.Parse((await AskAsync(writer, $"INCR {key}"))[1..], CultureInfo.InvariantCulture),
                            Stopwatch.GetTimestamp()
                        )
                    );
                },
                stop.Token
            );
            Task WaitForWritesAsync(int until) =>
                Eventually.TrueAsync(() => writes.Count >= until || writing.IsCompleted, Cluster.Tails);
            await WaitForWritesAsync(writes.Count + 2);
            await HarmAsync(victim, kills, () =>
                WaitForWritesAsync(writes.Count + (WritesPerSecond * Bound.Seconds) + 2)
            );
            await stop.CancelAsync();
            await writing;
            await CheckAsync(what, OutdatedByWrite);
        }

        try
        {
            await Eventually.TrueAsync(
                () => readers.All(static reader => NearRead.AllOf(reader).Any(static read => read.IsHit)),
                () => readers[0].Tail()
            );
            await WriteAndHarmAsync("the primary was paused", primary, kills: false);
            await WriteAndHarmAsync("the primary was killed", (await RolesAsync()).Primary, kills: true);
            await RolesAsync();
            await WriteAndHarmAsync("their node was killed", own, kills: true);

            foreach (SiloProcess node in Cluster.Nodes)
            {
                node.Kill();
                Directory.Delete(Cluster.DataOf(node), recursive: true);
            }

            Assert.Equal(0, (await primary.RunAsync(Eventually.Timeout, "--restore", backup)).ExitCode);

            // The two empty nodes can form an empty cluster until the restored one takes over. The readers print -1 for
            // an absent key.
            await Cluster.StartAgainAsync();
            Assert.Equal("0", await AskAsync(primary, $"GET {Keys[0]}"));
            long restoredAt = Stopwatch.GetTimestamp();
            await CheckAsync("a backup was restored", read => read.Number == 0 ? null : restoredAt);
        }
        finally
        {
            Array.ForEach(readers, static reader => reader.Dispose());
        }
    }

    private IPEndPoint At(SiloProcess node) => new(node.Address, servers.Node.Port);

    private Task<string> AskAsync(SiloProcess node, string command) => RedisPeers.AskAsync(At(node), command);

    // Also waits until the gateway works.
    private async Task<(SiloProcess Primary, SiloProcess Secondary, SiloProcess Third)> RolesAsync()
    {
        Needs.NothingMissing(RealRedis.Missing);
        await RedisPeers.AskAsync(servers.Gateway, "SET first 1");
        ClusterView view = await Cluster.WaitForTwoMastersAsync(Cluster[1], Eventually.Timeout);
        return (
            Cluster[view.Primary!],
            Cluster[view.Secondary!],
            Cluster.Nodes.Single(node => !view.Masters.Contains(node.Name))
        );
    }

    private async Task HarmAsync(SiloProcess node, bool kills, Func<Task> meanwhile)
    {
        (kills ? node.Kill : (Action)node.Process.Pause)();
        try
        {
            await meanwhile();
        }
        finally
        {
            if (!kills)
            {
                node.Process.Resume();
            }

            await Cluster.StartAgainAsync();
        }
    }
}
