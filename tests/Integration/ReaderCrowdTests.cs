using System.Collections.Concurrent;
using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.AspNetCore.Builder;

namespace Diststore.Integration.Tests;

/// <summary>A hundred clients read a key that has just changed, and its value travels only a few times.</summary>
[Trait("Category", "long")]
public sealed class ReaderCrowdTests(ITestOutputHelper output)
{
    private const int Readers = 100;
    private const int MaxTransfers = 5;

    // The time for which a value travels, as a large one does. The crowd arrives meanwhile.
    private static readonly TimeSpan TransferTime = TimeSpan.FromMilliseconds(200);

    // The number of replies that have carried each key's value to a node, or to a gateway.
    private readonly ConcurrentDictionary<string, int> _transfers = [];

    [Fact]
    public async Task At_a_cache_node()
    {
        await using TestNodes nodes = await StartAsync(static result =>
            (result as FetchReply?[])?.Select(static reply => reply?.Entry)
        );
        MasterView view = await nodes.TwoMastersAsync();
        Node node = nodes.Nodes.Single(node => node.Name != view.Primary.Name && node.Name != view.Other!.Name);
        await using WebApplication app = DiststoreTestNode.BuildPorts(node, AwakeTime.Clock, usesLocalCache: true);
        await app.StartAsync();

        await ReadInCrowdsAsync(new Uri(app.Urls.First()), new Uri(app.Urls.Last()).Port);
    }

    [Fact]
    public async Task At_a_gateway()
    {
        await using TestNodes nodes = await StartAsync(static result =>
            (result as ReadResult[])?.Select(static read => read.Entry)
        );
        await using TestGateway gateway = await TestGateway.StartAsync(
            nodes,
            ("LocalCache:MaxBytes", "16MiB"),
            ("LocalCache:MaxStaleness", "00:00:10")
        );

        await ReadInCrowdsAsync(gateway.Address, gateway.LocalCachePort);
    }

    private async Task<TestNodes> StartAsync(Func<object?, IEnumerable<Entry?>?> entriesOf)
    {
        var settings = new NodeSettings { Name = "", MaxStaleness = TimeSpan.FromSeconds(10) };
        TestNodes nodes = await TestNodes.StartAsync(output, 3, settings, silo =>
            silo.AddIncomingGrainCallFilter(TransferAsync)
        );
        await nodes.ElectAsync();
        return nodes;

        async Task TransferAsync(IIncomingGrainCallContext call)
        {
            await call.Invoke();
            if (entriesOf(call.Result) is { } entries)
            {
                foreach (Entry entry in entries.OfType<Entry>())
                {
                    _transfers.AddOrUpdate(entry.Key, 1, static (_, count) => count + 1);
                }

                await Task.Delay(TransferTime, TimeProvider.System);
            }
        }
    }

    private async Task ReadInCrowdsAsync(Uri address, int localCachePort)
    {
        using var http = new HttpClient { BaseAddress = address };
        Wire[] wires = await Task.WhenAll(Enumerable.Range(0, Readers).Select(_ => Wire.ConnectAsync(localCachePort)));
        string large = new('v', RefreshQueue.MaxBatchBytes + 1);
        try
        {
            await CrowdAsync("mget", $"SET mget {large}", i => wires[i].AskAsync($"MGET own-{i} mget"), large);
            await CrowdAsync("hget", "HSET hget field value", i => wires[i].AskAsync("HGET hget field"), "value");
            await CrowdAsync("len", $"SET len {large}", i => wires[i].AskAsync("STRLEN len"), $":{large.Length}");
            await CrowdAsync("exists", $"SET exists {large}", i => wires[i].AskAsync("EXISTS exists"), ":1");
            await CrowdAsync("post", $"SET post {large}", _ => PostAsync(), $"\"size\":{large.Length}");
        }
        finally
        {
            Array.ForEach(wires, static wire => wire.Dispose());
        }

        Assert.All(["mget", "hget", "len", "exists", "post"], key => Assert.InRange(_transfers[key], 1, MaxTransfers));

        async Task CrowdAsync(string key, string write, Func<int, Task<string>> read, string expected)
        {
            await wires[0].AskAsync(write.StartsWith('H') ? "HSET hget field old" : $"SET {key} old");
            await read(0);
            _transfers[key] = 0;
            await wires[0].AskAsync(write);

            string[] replies = await Task.WhenAll(Enumerable.Range(0, Readers).Select(read));

            output.WriteLine($"{key}: {_transfers[key]} transfers");
            Assert.All(replies, reply => Assert.Contains(expected, reply, StringComparison.Ordinal));
        }

        async Task<string> PostAsync()
        {
            using HttpResponseMessage response = await http.PostAsJsonAsync(
                "/v1/read",
                new { keys = (string[])["post"] }
            );
            return await response.Content.ReadAsStringAsync();
        }
    }
}
