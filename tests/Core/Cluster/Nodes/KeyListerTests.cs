using Diststore.Cluster.Caching;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>Pages of a node's keys: in order, without duplicates or gaps, and of limited size.</summary>
public sealed class KeyListerTests : IAsyncLifetime
{
    private readonly NodeScheduler _scheduler = new();
    private readonly OneNode _transport = new();
    private readonly FailingStore _store = new();
    private Node _node = null!;

    public ValueTask InitializeAsync()
    {
        _node = new NodeBuilder(_store, _transport) { Scheduler = _scheduler }.Build();
        _node.Start();
        return ValueTask.CompletedTask;
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    [Fact]
    public async Task A_master_lists_stored_and_local_only_keys_once_each()
    {
        // Long keys, so that both kinds take several pages, which end at different keys.
        string[] replicated =
        [
            .. Enumerable.Range(0, 1500).Select(static i => $"{i * 7 % 1500:D5}" + new string('r', 900)),
        ];
        string[] local =
        [
            .. Enumerable.Range(0, 1300).Select(static i => $"{i:D5}" + new string(i % 3 == 0 ? 'r' : 'l', 900)),
        ];
        foreach (string[] keys in replicated.Chunk(100))
        {
            await Task.WhenAll(keys.Select(key => _node.WriteAsync(new Write(key, [1])).AsTask()));
        }

        foreach (string key in local)
        {
            await _node.NamedNodeEntries.PutLocalAsync(null, key, [1], null);
        }

        (List<string> listed, int pages) = await ListAsync();
        Assert.Equal(replicated.Union(local).Order(KeyOrder.Instance), listed);
        Assert.InRange(pages, 3, 20);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_page_with_only_deleted_keys_continues()
    {
        string[] deleted = [.. Enumerable.Range(0, HeaderScan.MaxRows + 10).Select(static i => $"a{i:D5}")];
        foreach (string[] keys in deleted.Chunk(500))
        {
            await Task.WhenAll(keys.Select(key => _node.WriteAsync(new Write(key, [1])).AsTask()));
            await Task.WhenAll(keys.Select(key => _node.WriteAsync(new Write(key, null)).AsTask()));
        }

        await _node.WriteAsync(new Write("b", [1]));
        (List<string> listed, int pages) = await ListAsync();
        Assert.Equal(["b"], listed);
        Assert.Equal(2, pages);
    }

    [Fact]
    public async Task Requests_beyond_the_limit_are_rejected_at_once()
    {
        await _node.WriteAsync(new Write("a", [1]));
        _store.Gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task<Reply<KeysResult>>[] asked =
        [
            .. Enumerable.Range(0, KeyLister.MaxConcurrent).Select(_ => _node.Calls.Entries.GetKeysAsync(null)),
        ];
        Assert.Equal(RefusalCode.Busy, (await _node.Calls.Entries.GetKeysAsync(null)).Refusal?.Code);
        _store.Gate.SetResult();
        Assert.All(await Task.WhenAll(asked), static page => Assert.Equal(["a"], page.Value!.Keys));
        Assert.Null((await _node.Calls.Entries.GetKeysAsync(null)).Refusal);
    }

    [Fact]
    public void Two_slices_end_where_the_first_of_them_ends()
    {
        Assert.Equal("a b c|c", Merged(new(["a", "c"], "c"), new(["b", "c", "d"], null)));
        Assert.Equal("a|b", Merged(new(["a"], "b"), new(["c"], "d")));
        Assert.Equal("|a", Merged(new([], "a"), new(["b"], null)));
        Assert.Equal("a b|", Merged(new(["a"], null), new(["b"], null)));
        Assert.Equal("|", Merged(new([], null), new([], null)));

        // In the order of the UTF-8 bytes, not of the UTF-16 surrogates.
        Assert.Equal("\uffee \U0001f600|", Merged(new(["\U0001f600"], null), new(["\uffee"], null)));

        // A full page ends with its last key, and has at least one.
        Assert.Equal("a b|b", Merged(new(["a", "c"], null), new(["b"], null), maxBytes: 20));
        Assert.Equal("a|a", Merged(new(["a", "c"], null), new(["b"], null), maxBytes: 1));

        static string Merged(KeySlice left, KeySlice right, int maxBytes = KeyLister.MaxPageBytes)
        {
            (string[] keys, string? next) = KeyLister.Merge(left, right, maxBytes);
            string merged = $"{string.Join(' ', keys)}|{next}";
            (keys, next) = KeyLister.Merge(right, left, maxBytes);
            Assert.Equal(merged, $"{string.Join(' ', keys)}|{next}");
            return merged;
        }
    }

    [Theory, Trait("Category", "long")]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(100_000)]
    public async Task Cached_entries_are_listed_page_by_page(int count)
    {
        var cache = new CacheTable(long.MaxValue, TimeSpan.FromDays(1), TimeProvider.System, static () =>
            TimeSpan.Zero
        );
        string[] keys =
        [
            .. Enumerable.Range(0, count).Select(static i => $"{(uint)i * 2654435761u:x8}{new string('k', i % 40)}"),
        ];
        foreach (string key in keys)
        {
            cache.TryAdd(new Entry(key, [], null, new LogPosition(1, 1)));
        }

        var listed = new List<string>();
        string? after = null;
        do
        {
            KeySlice page = await KeyLister.SmallestAsync(cache.Keys, after);
            Assert.InRange(page.Keys.Count, 0, KeyLister.MaxPageKeys);
            Assert.InRange(page.Keys.Sum(static key => key.Length), 0, KeyLister.MaxPageBytes);
            listed.AddRange(page.Keys);
            after = page.End;
        } while (after is not null);
        Assert.Equal(keys.Order(KeyOrder.Instance), listed);
    }

    private async Task<(List<string> Keys, int Pages)> ListAsync()
    {
        var listed = new List<string>();
        int pages = 0;
        string? after = null;
        do
        {
            Reply<KeysResult> reply = await _node.NamedNodeEntries.GetKeysAsync(OneNode.Name, after);
            Assert.Equal((null, OneNode.Name), (reply.Refusal, reply.Node));
            KeysResult page = reply.Value!;
            Assert.InRange(page.Keys.Sum(static key => key.Length), 0, KeyLister.MaxPageBytes);
            listed.AddRange(page.Keys);
            after = page.Next;
            pages++;
        } while (after is not null);
        return (listed, pages);
    }
}
