using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>Listings on a primary: with values, and as a count.</summary>
public sealed class ListingTests : IAsyncLifetime
{
    private readonly OneNode _transport = new();
    private readonly MemoryStore _store = new(Guid.NewGuid(), TimeProvider.System);
    private Node _node = null!;

    public async ValueTask InitializeAsync()
    {
        _node = new NodeBuilder(_store, _transport).Build();
        _node.Start();
        await PutAsync("first", 1);
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    [Fact]
    public async Task Values_fill_a_page_up_to_its_size_and_all_pages_together_are_complete()
    {
        string[] keys = [.. Enumerable.Range(0, 10).Select(static i => $"v/{i}")];
        foreach (string key in keys)
        {
            await PutAsync(key, 300_000);
        }

        List<ListedKey> seen = [];
        List<int> pages = [];
        for (string? after = null; ; )
        {
            Reply<ListResult> page = await ListAsync(new ListQuery("v/", after, 1000, Fields: ListFields.Values));
            seen.AddRange(page.Value!.Keys);
            pages.Add(page.Value!.Keys.Length);
            if (page.Value!.Next is null)
            {
                break;
            }

            after = page.Value!.Next;
        }

        Assert.Equal(keys, seen.Select(static key => key.Key));
        Assert.All(seen, static key => Assert.Equal(300_000, key.Value!.Length));
        Assert.Equal([3, 3, 3, 1], pages);
    }

    [Fact]
    public async Task A_page_has_at_least_one_value_of_any_size()
    {
        await PutAsync("w/1", 3 << 20);
        await PutAsync("w/2", 1);
        Reply<ListResult> page = await ListAsync(new ListQuery("w/", null, 1000, Fields: ListFields.Values));
        Assert.Equal(("w/1", "w/1"), (Assert.Single(page.Value!.Keys).Key, page.Value!.Next));
    }

    [Fact]
    public async Task Values_and_counts_omit_expired_and_deleted_keys()
    {
        await PutAsync("x/1", 10);
        await PutAsync("x/2", 20);
        await PutAsync("x/3", 30, TimeSpan.FromTicks(1));
        await PutAsync("x/4", 40, TimeSpan.FromHours(1));
        await _node.WriteAsync(new Write("x/2", null));
        Reply<ListResult> values = await ListAsync(new ListQuery("x/", null, 10, Fields: ListFields.Values));
        Assert.Equal(["x/1", "x/4"], values.Value!.Keys.Select(static key => key.Key));
        Assert.Null(values.Value!.Keys[0].ExpiresAt);
        Assert.True(values.Value!.Keys[1].ExpiresAt > DateTimeOffset.UtcNow);
        Reply<ListResult> count = await ListAsync(new ListQuery("x/", null, 10, Fields: ListFields.Count));
        Assert.Equal((2, 50, null), (count.Value!.Count, count.Value!.ValueBytes, count.Value!.Next));
        Assert.Empty(count.Value!.Keys);
        Reply<ListResult> rest = await ListAsync(new ListQuery("x/", "x/1", 10, Fields: ListFields.Count));
        Assert.Equal((1, 40), (rest.Value!.Count, rest.Value!.ValueBytes));
    }

    /// <summary>Each request scans a limited number of rows. Their counts add up to all keys.</summary>
    [Fact, Trait("Category", "long")]
    public async Task A_count_of_many_keys_takes_several_requests()
    {
        const int Keys = 70_000;
        await Task.WhenAll(
            Enumerable
                .Range(0, Keys)
                .Chunk(500)
                .Select(async chunk =>
                {
                    foreach (int i in chunk)
                    {
                        await PutAsync($"y/{i:000000}", 2);
                    }
                })
        );
        Reply<ListResult> first = await ListAsync(new ListQuery("y/", null, 1, Fields: ListFields.Count));
        Assert.InRange(first.Value!.Count, 1, 16 * HeaderScan.MaxRows);
        Assert.NotNull(first.Value!.Next);
        Reply<ListResult> second = await ListAsync(new ListQuery("y/", first.Value!.Next, 1, Fields: ListFields.Count));
        Assert.Equal(
            (Keys, 2L * Keys, null),
            (
                first.Value!.Count + second.Value!.Count,
                first.Value!.ValueBytes + second.Value!.ValueBytes,
                second.Value!.Next
            )
        );
    }

    private async Task<Reply<ListResult>> ListAsync(ListQuery query)
    {
        Reply<ListResult> page = await _node.ListAsync(query);
        Assert.True(page.Value is not null, page.Refusal?.Text);
        return page;
    }

    private async Task PutAsync(string key, int bytes, TimeSpan? timeToLive = null) =>
        Assert.Equal(
            WriteOutcome.Created,
            (await _node.WriteAsync(new Write(key, new byte[bytes], TimeToLive: timeToLive))).Outcome
        );
}
