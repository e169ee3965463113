using System.Globalization;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>
/// An evictable database on real disks. <c>DISTSTORE_REDIS_OLDER_KEYS</c> sets the keys of another database.
/// </summary>
[Trait("Category", "nightly")]
[Trait("Part", "redis")]
public sealed class RedisCacheTests(ITestOutputHelper output)
{
    private const int Writers = 4;
    private const int CommandsAtOnce = 500;
    private const int ValueBytes = 4000;

    private static readonly int OlderKeys = LongRun.Number("DISTSTORE_REDIS_OLDER_KEYS", 200_000);
    private static readonly int QuotaBytes = 100 * OlderKeys;

    private readonly int _port = Ports.Free(1, [IPAddress.Any])[0];

    [Fact]
    public async Task Writes_of_ten_times_the_quota_and_a_failover_cause_no_OOM_and_spare_other_databases()
    {
        string[] settings = [$"Redis:Port={_port}", $"Data:MaxBytes={QuotaBytes}", "Redis:EvictableDatabases=1"];
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [.. settings] }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess third = cluster.Nodes.Single(node => !view.Masters.Contains(node.Name));
        await SetAsync(third, database: 2, "older", OlderKeys, valueBytes: 1);

        await WriteFiveQuotasAsync(third, "a");
        cluster[view.Primary!].Kill();
        await third.Http.PutUntilDoneAsync("first", "2", cluster.Tails);
        await WriteFiveQuotasAsync(third, "b");

        using Wire wire = await Wire.ConnectAsync(_port, third.Address);
        string[] replies = await wire.SendAsync("DBSIZE", "SELECT 2", "DBSIZE", "SELECT 1", "DBSIZE");
        long evicted = await Metrics.SumAsync(cluster[view.Secondary!].Http, "diststore_entries_evicted_total");
        output.WriteLine($"{replies[^1]} keys are in the cache; the second primary has evicted {evicted}");
        Assert.Equal([":1", "+OK", $":{OlderKeys}", "+OK"], replies[..^1]);
        long cachedBytes = ValueBytes * long.Parse(replies[^1][1..], CultureInfo.InvariantCulture);
        Assert.InRange(cachedBytes, QuotaBytes / 2, QuotaBytes);
        Assert.InRange(evicted * ValueBytes, 4L * QuotaBytes, 6L * QuotaBytes);
    }

    private Task WriteFiveQuotasAsync(SiloProcess node, string prefix)
    {
        int count = 5 * (QuotaBytes / ValueBytes) / Writers;
        IEnumerable<int> writers = Enumerable.Range(0, Writers);
        return Task.WhenAll(writers.Select(writer => SetAsync(node, database: 1, $"{prefix}{writer}-", count)));
    }

    private async Task SetAsync(SiloProcess node, int database, string prefix, int count, int valueBytes = ValueBytes)
    {
        string value = new('x', valueBytes);
        using Wire wire = await Wire.ConnectAsync(_port, node.Address);
        await wire.AskAsync($"SELECT {database}");
        foreach (int[] numbers in Enumerable.Range(0, count).Chunk(CommandsAtOnce))
        {
            string[] replies = await wire.SendAsync(numbers.Select(number => $"SET {prefix}{number} {value}"));
            Assert.Equal(["+OK"], replies.Distinct());
        }
    }
}
