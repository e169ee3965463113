using System.Text.Json;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Integration.Tests;

/// <summary>The design from end to end: HTTP requests pass the gateway, and reach the grains of three silos.</summary>
public sealed class ScenarioTests(ITestOutputHelper output) : IAsyncLifetime
{
    private TestNodes _nodes = null!;
    private TestGateway _gateway = null!;

    public async ValueTask InitializeAsync()
    {
        _nodes = await TestNodes.StartAsync(output, 3);
        _gateway = await TestGateway.StartAsync(_nodes);
    }

    public async ValueTask DisposeAsync()
    {
        await _gateway.DisposeAsync();
        await _nodes.DisposeAsync();
    }

    [Fact]
    public async Task A_posted_value_can_be_read_and_is_on_both_masters()
    {
        await PostAsync("greeting", "hello");

        Assert.Equal("hello", await GetAsync("/get/greeting"));
        Assert.Equal(404, (await _gateway.GetAsync("/get/unknown")).Status);
        MasterView view = await _nodes.TwoMastersAsync();
        await WaitForValueAsync(view.Primary.Name, "greeting", "hello");
        await WaitForValueAsync(view.Other!.Name, "greeting", "hello");
    }

    [Fact]
    public async Task A_value_that_is_posted_locally_stays_on_its_node()
    {
        await PostLocalAsync("node-2", "mine", "here");

        Assert.Equal("here", await GetAsync("/getlocal/mine?node=node-2"));
        Assert.Equal(404, (await _gateway.GetAsync("/getlocal/mine?node=node-0")).Status);
        Assert.Equal(404, (await _gateway.GetAsync("/getlocal/mine?node=node-1")).Status);
        Assert.Equal(404, (await _gateway.GetAsync("/getlocal/mine?node=nobody")).Status);
        Assert.Equal("here", await GetAsync("/get/mine"));
        Response miss = await _gateway.GetAsync("/v1/kv/mine");
        Assert.Equal(404, miss.Status);
        Assert.Contains("/get also finds local-only entries", miss.Body, StringComparison.Ordinal);

        Assert.Equal(204, (await _gateway.DeleteAsync("/local/mine?node=node-2")).Status);
        Assert.Equal(404, (await _gateway.DeleteAsync("/local/mine?node=node-2")).Status);
        Assert.Equal(404, (await _gateway.GetAsync("/get/mine")).Status);
    }

    [Fact]
    public async Task A_node_that_lacks_a_key_asks_who_has_it_and_caches_it()
    {
        await PostAsync("first", "value");
        MasterView view = await _nodes.TwoMastersAsync();
        Node third = Assert.Single(await _nodes.CacheNodesAsync(view));

        // Many keys, because a node that cached only sometimes could pass with one.
        const int Keys = 20;
        for (int i = 0; i < Keys; i++)
        {
            // A post through the gateway could pass the third node, which would then cache what it has written.
            string key = $"key-{i}";
            await TestNodes.PutAsync(_nodes.Named(view.Primary.Name), key, $"value-{i}");

            Assert.Equal($"value-{i}", await GetThroughAsync(third, key));

            Assert.NotEmpty(_nodes.TapOf(third.Name).QueriesFor(key));
            Assert.Contains(key, (await GetAsync($"/list?node={third.Name}")).Split('\n'));
            await WaitForValueAsync(third.Name, key, $"value-{i}");
        }

        // On a busy machine, a master's data can be too old for a moment, so not each query has an answer.
        IEnumerable<DatagramType> answers =
            from i in Enumerable.Range(0, Keys)
            from query in _nodes.TapOf(third.Name).QueriesFor($"key-{i}")
            from master in view.InSyncSet
            from answer in _nodes.TapOf(master.Name).AnswersTo(query)
            select answer.Datagram.Type;
        Assert.Contains(DatagramType.Have, answers);
    }

    [Fact]
    public async Task A_local_get_asks_no_other_node()
    {
        await PostAsync("first", "value");
        MasterView view = await _nodes.TwoMastersAsync();
        string third = NameOfThirdNode(view);
        await TestNodes.PutAsync(_nodes.Named(view.Primary.Name), "key", "value");

        Assert.Equal(404, (await _gateway.GetAsync($"/getlocal/key?node={third}")).Status);
        Assert.Empty(_nodes.TapOf(third).QueriesFor("key"));
    }

    [Fact]
    public async Task Skewed_reads_spread_the_hot_keys_to_the_cache_node()
    {
        const int Keys = 40;
        await PostAsync("first", "value");
        MasterView view = await _nodes.TwoMastersAsync();
        for (int rank = 0; rank < Keys; rank++)
        {
            // A post through the gateway could pass the third node, which would then cache what it has written.
            await TestNodes.PutAsync(_nodes.Named(view.Primary.Name), $"key-{rank}", "value");
        }

        string third = NameOfThirdNode(view);
        var random = new Random(1);

        // The first three keys get half of the reads, and the last one gets none.
        await Eventually.TrueAsync("the cache node has the hot keys", async () =>
        {
            int[] ranks =
            [
                .. Enumerable.Range(0, 100).Select(_ => (int)((Keys - 1) * Math.Pow(random.NextDouble(), 4))),
            ];
            await Task.WhenAll(ranks.Select(rank => _gateway.GetAsync($"/v1/kv/key-{rank}")));
            return await HoldsAsync(0) && await HoldsAsync(1) && await HoldsAsync(2);
        });
        Assert.False(await HoldsAsync(Keys - 1));

        async Task<bool> HoldsAsync(int rank) =>
            (await _gateway.GetAsync($"/getlocal/key-{rank}?node={third}")).Status == 200;
    }

    [Fact]
    public async Task A_list_has_the_keys_of_one_node()
    {
        await PostLocalAsync("node-1", "b", "2");
        await PostLocalAsync("node-1", "a", "1");
        await PostLocalAsync("node-2", "c", "3");

        Assert.Equal("", await GetAsync("/list?node=node-0"));
        Assert.Equal("a\nb\n", await GetAsync("/list?node=node-1"));
        Assert.Equal("c\n", await GetAsync("/list?node=node-2"));
    }

    [Fact]
    public async Task The_two_nodes_with_the_most_keys_become_the_masters()
    {
        // The node that takes the first write counts that key too, so the differences are greater than one.
        for (int i = 0; i < 4; i++)
        {
            await PostLocalAsync("node-2", $"many-{i}", "value");
        }

        await PostLocalAsync("node-1", "few-0", "value");
        await PostLocalAsync("node-1", "few-1", "value");

        await PostAsync("first", "value");

        await _nodes.TwoMastersAsync();
        await Eventually.TrueAsync(async () => await ReadMastersAsync() == ("node-2", "node-1"));

        // A second request could reach a node that does not have the events yet.
        string events = "";
        await Eventually.TrueAsync("the events of the election have spread", async () =>
        {
            events = await GetAsync("/v1/events");
            return events.Contains("node-1 is the candidate", StringComparison.Ordinal);
        });
        Assert.Matches(@"node-2 is the candidate with the most keys \(node-2: [45] keys.*?node-1: [23] keys", events);
        Assert.Matches(@"node-1 is the candidate with the most keys \(node-1: [23] keys", events);
    }

    [Fact]
    public async Task The_secondary_replaces_a_lost_primary_and_the_third_node_syncs_all_keys()
    {
        for (int i = 0; i < 10; i++)
        {
            await PostAsync($"key-{i}", $"value-{i}");
        }

        MasterView before = await _nodes.TwoMastersAsync();
        string secondary = before.Other!.Name;
        string third = NameOfThirdNode(before);

        await _nodes.KillAsync(before.Primary.Name);

        await Eventually.TrueAsync(async () => await ReadMastersAsync() == (secondary, third));
        await PostAsync("later", "value");
        await WaitForValueAsync(third, "later", "value");
        for (int i = 0; i < 10; i++)
        {
            await WaitForValueAsync(secondary, $"key-{i}", $"value-{i}");
            await WaitForValueAsync(third, $"key-{i}", $"value-{i}");
        }
    }

    [Fact]
    public async Task Concurrent_posts_of_a_key_leave_the_same_value_on_both_masters()
    {
        await PostAsync("key", "first");
        MasterView view = await _nodes.TwoMastersAsync();

        await Task.WhenAll(Enumerable.Range(0, 60).Select(i => PostAsync("key", $"value-{i}")));

        string last = await GetAsync("/v1/kv/key?consistency=strong");
        Assert.StartsWith("value-", last, StringComparison.Ordinal);
        await WaitForValueAsync(view.Primary.Name, "key", last);
        await WaitForValueAsync(view.Other!.Name, "key", last);
    }

    private string NameOfThirdNode(MasterView view) =>
        _nodes.Nodes.Single(node => node.Name != view.Primary.Name && node.Name != view.Other!.Name).Name;

    private async Task<string> GetAsync(string target)
    {
        Response response = await _gateway.GetAsync(target);
        Assert.True(response.Status == 200, $"{target}: {response}");
        return response.Body;
    }

    // Repeats the read until the gateway, which uses the nodes in turn, has sent it to this node. Without max-age, a read
    // would go on to the next node after a miss, instead of making that node search.
    private async Task<string> GetThroughAsync(Node node, string key)
    {
        string body = "";
        await Eventually.TrueAsync(async () =>
        {
            Response response = await _gateway.GetAsync($"/get/{key}", cacheControl: "max-age=60");
            body = response.Body;
            return response.Status == 200 && response.Node == node.Name;
        });
        return body;
    }

    // Repeats the request, because the first election can take longer than one request waits on a busy machine.
    private Task PostAsync(string key, string value) =>
        Eventually.TrueAsync(async () => (await _gateway.PostAsync("/", key, value)).Status == 200);

    private async Task PostLocalAsync(string node, string key, string value)
    {
        Response response = await _gateway.PostAsync($"/local?node={node}", key, value);
        Assert.True(response.Status == 200, $"{response}");
    }

    // The secondary applies a write shortly after the primary has acknowledged it.
    private Task WaitForValueAsync(string node, string key, string value) =>
        Eventually.TrueAsync(async () => (await _gateway.GetAsync($"/getlocal/{key}?node={node}")).Body == value);

    private async Task<(string? Primary, string? Secondary)> ReadMastersAsync()
    {
        Response response = await _gateway.GetAsync("/v1/cluster");
        if (response.Status != 200)
        {
            return default;
        }

        using var cluster = JsonDocument.Parse(response.Body);
        JsonElement masters = cluster.RootElement.GetProperty("masters");
        if (masters.ValueKind == JsonValueKind.Null)
        {
            return default;
        }

        return (masters.GetProperty("primary").GetString(), masters.GetProperty("secondary").GetString());
    }
}
