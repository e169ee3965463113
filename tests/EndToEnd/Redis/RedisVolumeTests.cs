using System.Diagnostics;
using System.Globalization;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>
/// A list, a hash, a set and a sorted set of a million elements each. <c>DISTSTORE_REDIS_ELEMENTS</c> sets another
/// number, from 20,000.
/// </summary>
[Trait("Category", "nightly")]
[Trait("Part", "redis")]
public sealed class RedisVolumeTests(ITestOutputHelper output)
{
    private const int ElementsPerCommand = 1000;
    private const int Jobs = 1000;

    // The shape of BullMQ's promotion of delayed jobs. It finds the keys of the jobs while it runs.
    private const string Promotion = """
        local jobs = redis.call('ZRANGEBYSCORE', KEYS[1], 0, '+inf', 'LIMIT', 0, ARGV[1])
        redis.call('ZREM', KEYS[1], unpack(jobs))
        for _, job in ipairs(jobs) do
          local priority = redis.call('HGET', 'job:' .. job, 'priority')
          redis.call('LPUSH', KEYS[2], job)
          redis.call('HSET', 'job:' .. job, 'delay', 0)
          redis.call('RPUSH', KEYS[3], priority)
        end
        return #jobs
        """;

    private static readonly int Elements = LongRun.Number("DISTSTORE_REDIS_ELEMENTS", 1_000_000);
    private static readonly TimeSpan Deadline = TimeSpan.FromMinutes(10); // of a sync, a restore or the sweep

    private static readonly Collection[] Collections =
    [
        new("RPUSH list", "LLEN list", Member),
        new("HSET hash", "HLEN hash", Field),
        new("SADD set", "SCARD set", Member),
        new("ZADD sorted", "ZCARD sorted", static number => $"{number} {Member(number)}"),
    ];

    private readonly int _port = Ports.Free(1, [IPAddress.Any])[0];
    private readonly Stopwatch _clock = Stopwatch.StartNew();

    [Fact]
    public async Task Large_collections_survive_faults_can_be_cut_and_return_their_space()
    {
        // With a cache of a tenth of the data, reads go to the disk.
        string cache = $"Data:CacheBytes={Math.Max(1, Elements / 125_000)}MiB";
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={_port}", cache] }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        await FillAndFailOverAsync(cluster);
        await BackUpAndRestoreAsync(cluster);
        await FlipByteAsync(cluster);

        (SiloProcess primary, _, SiloProcess third) = await RolesAsync(cluster);
        long fullBytes = await LiveBytesAsync(primary);
        using Wire wire = await Wire.ConnectAsync(_port, third.Address);
        await PromoteAsync(wire, third);
        await CutAsync(wire, third);

        // The list and the sorted set had more than a third of the bytes.
        await WaitForSpaceAsync(cluster, fullBytes * 2 / 3);
        Assert.Equal(":4", await wire.AskAsync("DEL list hash set sorted"));
        await WaitForSpaceAsync(cluster, maxBytes: 1000);
    }

    // The order of the members differs from that of their numbers, which are the scores.
    private static string Member(int number) => $"{(uint)number * 2_654_435_761:x8}-{number}";

    private static string Field(int number) => $"{Member(number)} {number}";

    private static string[] Words(string reply) => reply.Split(['[', ' ', ']'], StringSplitOptions.RemoveEmptyEntries);

    private static Task<long> LiveBytesAsync(SiloProcess node) =>
        Metrics.SumAsync(node.Http, "diststore_store_size_bytes");

    private static async Task<(SiloProcess Primary, SiloProcess Secondary, SiloProcess Third)> RolesAsync(
        ProcessCluster cluster
    )
    {
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster.Running.First(), Deadline);
        SiloProcess third = cluster.Nodes.Single(node => !view.Masters.Contains(node.Name));
        return (cluster[view.Primary!], cluster[view.Secondary!], third);
    }

    // The primary dies during the last writes. The third node syncs in full, and later serves all from its own disk.
    private async Task FillAndFailOverAsync(ProcessCluster cluster)
    {
        (SiloProcess primary, _, SiloProcess third) = await RolesAsync(cluster);
        Task FillAllAsync(int count) => Task.WhenAll(Collections.Select(one => FillAsync(third, one, count)));
        await FillAllAsync(Elements - (5 * ElementsPerCommand));
        Report($"filled, {await LiveBytesAsync(primary)} bytes");

        Task filling = FillAllAsync(Elements);
        await Eventually.TrueAsync(async () =>
            await LengthAsync(third, Collections[0]) > Elements - (5 * ElementsPerCommand)
        );
        primary.Kill();
        await filling;
        await CheckAllAsync(third, "after the failover");

        await cluster.WaitForTwoMastersAsync(third, Deadline);
        await third.WaitForLogAsync("Full, from");
        await cluster.StartAgainAsync();
        await cluster.FailOverToAsync(third, Deadline);
        Assert.Equal(third.Name, (await third.Http.ClusterAsync()).Primary);
        await CheckAllAsync(third, "after the full sync");
    }

    private async Task BackUpAndRestoreAsync(ProcessCluster cluster)
    {
        (SiloProcess primary, _, _) = await RolesAsync(cluster);
        using var directory = new TempDirectory();
        using (HttpResponseMessage backup = await primary.Http.OpenAsync(HttpMethod.Post, "/v1/cluster/backup"))
        {
            Assert.Equal(HttpStatusCode.OK, backup.StatusCode);
            await using FileStream file = File.Create(directory["backup"]);
            await backup.Content.CopyToAsync(file);
        }

        foreach (SiloProcess node in cluster.Nodes)
        {
            node.Kill();
            Directory.Delete(cluster.DataOf(node), recursive: true);
        }

        (int exitCode, string text) = await cluster[1].RunAsync(Deadline, "--restore", directory["backup"]);
        Assert.True(exitCode == 0, text);
        await cluster.StartAgainAsync();
        await cluster[1].Http.PutUntilDoneAsync("restored", "1", cluster.Tails);
        Report("restored");
    }

    // The restored node is the primary. Its tables have no outdated pages, so a read of all elements meets the damage.
    private async Task FlipByteAsync(ProcessCluster cluster)
    {
        (SiloProcess damaged, _, SiloProcess third) = await RolesAsync(cluster);
        string table = Directory
            .EnumerateFiles(cluster.DataOf(damaged), "*.sst")
            .MaxBy(static file => new FileInfo(file).Length)!;
        StoreFile.Harm(table, FileDamage.Flipped, place: 0.5);
        await CheckAllAsync(third, "after the restore, with a flipped byte");
        await damaged.WaitForLogAsync("quarantines its damaged store");
    }

    private async Task PromoteAsync(Wire wire, SiloProcess node)
    {
        int[] jobs = [.. Enumerable.Range(0, Jobs)];
        string[] stored = await wire.SendAsync(jobs.Select(static job => $"HSET job:{Member(job)} priority {job}"));
        Assert.All(stored, static reply => Assert.Equal(":1", reply));
        Assert.Equal($":{Jobs}", await wire.AskAsync($"EVAL {Wire.Quote(Promotion)} 3 sorted list events {Jobs}"));
        Report("promoted");

        Assert.Equal($":{Elements - Jobs}", await AskAsync(node, "ZCARD sorted"));
        Assert.Equal(jobs.Reverse().Select(Member), Words(await AskAsync(node, $"LPOP list {Jobs}")));
        Assert.Equal($"[{string.Join(' ', jobs)}]", await AskAsync(node, $"LPOP events {Jobs}"));
        string[] delays = await wire.SendAsync(jobs.Select(static job => $"HGET job:{Member(job)} delay"));
        Assert.All(delays, static reply => Assert.Equal("0", reply));
        string keys = string.Join(' ', jobs.Select(static job => $"job:{Member(job)}"));
        Assert.Equal($":{Jobs}", await wire.AskAsync($"DEL {keys}"));
    }

    // Each command must work at once, however many elements it removes.
    private async Task CutAsync(Wire wire, SiloProcess node)
    {
        Assert.Equal(":1", await wire.AskAsync($"LREM list 1 {Member(100)}"));
        Assert.Equal(":1", await wire.AskAsync($"LREM list -1 {Member(Elements - 100)}"));
        Assert.Equal($":{Elements - 2}", await wire.AskAsync("LLEN list"));
        int middle = Elements / 2;
        Assert.Equal("+OK", await wire.AskAsync($"LTRIM list {middle - 1} {middle + 998}"));
        Assert.Equal(Enumerable.Range(middle, 1000).Select(Member), Words(await AskAsync(node, "LRANGE list 0 -1")));

        // The first and the last 500 members stay.
        int[] left = [.. Enumerable.Range(Jobs, 500), .. Enumerable.Range(Elements - 500, 500)];
        Assert.Equal(
            $":{Elements - Jobs - left.Length}",
            await wire.AskAsync($"ZREMRANGEBYSCORE sorted {Jobs + 500} ({Elements - 500}")
        );
        Assert.Equal(left.Select(Member), Words(await AskAsync(node, "ZRANGE sorted 0 -1")));
        Assert.Equal(
            $"[{left[0]} $-1 {left[^1]}]",
            await AskAsync(node, $"ZMSCORE sorted {Member(left[0])} {Member(middle)} {Member(left[^1])}")
        );
        Report("cut");
    }

    private async Task WaitForSpaceAsync(ProcessCluster cluster, long maxBytes)
    {
        (SiloProcess primary, SiloProcess secondary, _) = await RolesAsync(cluster);
        await Eventually.TrueAsync(
            async () =>
            {
                long bytes = Math.Max(await LiveBytesAsync(primary), await LiveBytesAsync(secondary));
                return bytes <= maxBytes ? null : $"a master has {bytes} bytes, more than {maxBytes}";
            },
            Deadline,
            cluster.Tails
        );
        Report($"{await LiveBytesAsync(primary)} bytes are left");
    }

    // A command adds all its elements or none. So after a failure, the length says where to continue.
    private async Task FillAsync(SiloProcess node, Collection collection, int count)
    {
        using Wire wire = await Wire.ConnectAsync(_port, node.Address);
        int length = await LengthAsync(node, collection);
        while (length < count)
        {
            int added = Math.Min(ElementsPerCommand, count - length);
            string elements = string.Join(' ', Enumerable.Range(length, added).Select(collection.Element));
            string reply = await wire.AskAsync($"{collection.Add} {elements}");
            if (reply[0] == ':')
            {
                length += added;
                continue;
            }

            // After the next write of the connection, the failed one cannot take effect anymore.
            Assert.Matches("^-(LOADING|UNKNOWN) ", reply);
            await Eventually.TrueAsync(async () => await wire.AskAsync("SET fence 1") == "+OK");
            length = await LengthAsync(node, collection);
        }
    }

    private async Task CheckAllAsync(SiloProcess node, string when)
    {
        for (int first = 0; first < Elements; first += ElementsPerCommand)
        {
            int[] numbers = [.. Enumerable.Range(first, Math.Min(ElementsPerCommand, Elements - first))];
            string members = string.Join(' ', numbers.Select(Member));
            Assert.Equal($"[{members}]", await AskAsync(node, $"LRANGE list {first} {numbers[^1]}"));
            Assert.Equal(
                $"[{string.Join(' ', numbers.Select(Field))}]",
                await AskAsync(node, $"ZRANGE sorted {first} {numbers[^1]} WITHSCORES")
            );
        }

        await CheckScanAsync(node, "HSCAN hash", Field, wordsPerElement: 2);
        await CheckScanAsync(node, "SSCAN set", Member, wordsPerElement: 1);
        await CheckScanAsync(node, "ZSCAN sorted", Field, wordsPerElement: 2);
        foreach (Collection collection in Collections)
        {
            Assert.Equal(Elements, await LengthAsync(node, collection));
        }

        Report($"complete {when}");
    }

    private async Task CheckScanAsync(SiloProcess node, string scan, Func<int, string> element, int wordsPerElement)
    {
        HashSet<string> missing = [.. Enumerable.Range(0, Elements).Select(element)];
        string cursor = "0";
        do
        {
            string[] words = Words(await AskAsync(node, $"{scan} {cursor} COUNT {ElementsPerCommand}"));
            cursor = words[0];
            foreach (string found in words[1..].Chunk(wordsPerElement).Select(static one => string.Join(' ', one)))
            {
                Assert.True(missing.Remove(found), $"{scan}: {found} is unknown or comes twice");
            }
        } while (cursor != "0");

        Assert.True(missing.Count == 0, $"{scan}: {missing.Count} are missing, such as {missing.FirstOrDefault()}");
    }

    private async Task<int> LengthAsync(SiloProcess node, Collection collection) =>
        int.Parse((await AskAsync(node, collection.Length)).AsSpan(1), CultureInfo.InvariantCulture);

    private Task<string> AskAsync(SiloProcess node, string command) =>
        RedisPeers.AskAsync(new IPEndPoint(node.Address, _port), command);

    private void Report(string text) => output.WriteLine($"{_clock.Elapsed.TotalSeconds:0} s: {text}");

    /// <summary>The commands that fill and count a collection, and the arguments for the element of a number.</summary>
    private sealed record Collection(string Add, string Length, Func<int, string> Element);
}
