using System.Collections.Concurrent;
using System.Text.Json;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Integration.Tests;

/// <summary>The design from end to end: HTTP requests pass the gateway, and reach the grains of three silos.</summary>
public sealed class ScenarioTests : IAsyncLifetime
{
    // The silos that have received a call to fetch a value, which follows an answer to a who-has query.
    private readonly ConcurrentQueue<SiloAddress> _fetchedFrom = new();

    private TestNodes _nodes = null!;
    private TestGateway _gateway = null!;

    public async Task InitializeAsync()
    {
        _nodes = await TestNodes.StartAsync(3, configure: silo => silo.AddIncomingGrainCallFilter(RecordFetchAsync));
        _gateway = await TestGateway.StartAsync(_nodes);
    }

    public async Task DisposeAsync()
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

        Assert.Equal(204, (await _gateway.DeleteAsync("/local/mine?node=node-2")).Status);
        Assert.Equal(404, (await _gateway.DeleteAsync("/local/mine?node=node-2")).Status);
        Assert.Equal(404, (await _gateway.GetAsync("/get/mine")).Status);
    }

    [Fact]
    public async Task A_node_that_lacks_a_key_asks_who_has_it_and_fetches_it_from_the_holder()
    {
        await PostLocalAsync("node-2", "mine", "here");
        SiloAddress holder = _nodes.Silos.Single(silo => silo.Name == "node-2").SiloAddress;

        // The gateway chooses the node that searches. Requests go on until one has reached a node without the key.
        await Eventually.TrueAsync(async () =>
        {
            Assert.Equal("here", await GetAsync("/get/mine"));
            return _fetchedFrom.Contains(holder);
        });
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
        string third = _nodes.Nodes.Single(node => node.Name != before.Primary.Name && node.Name != secondary).Name;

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

    private Task RecordFetchAsync(IIncomingGrainCallContext call)
    {
        if (call.MethodName == nameof(IPeer.FetchAsync))
        {
            _fetchedFrom.Enqueue(call.TargetContext.Address.SiloAddress!);
        }

        return call.Invoke();
    }

    private async Task<string> GetAsync(string target)
    {
        Response response = await _gateway.GetAsync(target);
        Assert.True(response.Status == 200, $"{target}: {response}");
        return response.Body;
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
