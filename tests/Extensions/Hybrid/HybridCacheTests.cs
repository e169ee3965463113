using System.ComponentModel;
using System.Net;
using Diststore.Client;
using Diststore.Extensions.Caching;
using Diststore.Extensions.Tests.Caching;
using Diststore.Testing;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Extensions.Tests.Hybrid;

/// <summary>The hybrid cache of two processes.</summary>
public sealed class HybridCacheTests : IAsyncLifetime
{
    private static readonly HybridCacheEntryOptions OnlyCached = new() { Flags = HybridCacheEntryFlags.DisableUnderlyingData };

    private readonly TestTime _time = new() { Runs = true };
    private DiststoreTestNode _node = null!;
    private CacheHost _host = null!;
    private CacheHost _otherHost = null!;
    private HybridCache _cache = null!;
    private HybridCache _other = null!;
    private int _made;

    public async Task InitializeAsync()
    {
        _node = await DiststoreTestNode.StartAsync(_time);
        (_host, _otherHost) = (HybridHosts.Start(_node), HybridHosts.Start(_node));
        (_cache, _other) = (_host.Get<HybridCache>(), _otherHost.Get<HybridCache>());
    }

    public async Task DisposeAsync()
    {
        await _host.DisposeAsync();
        await _otherHost.DisposeAsync();
        await _node.DisposeAsync();
    }

    [Fact]
    public async Task A_value_is_made_once_for_all_processes_and_then_found_without_a_call()
    {
        Assert.Equal("1", await GetAsync(_cache));
        Assert.Equal("1", await GetAsync(_cache));
        Assert.Equal("1", await GetAsync(_other));

        await Eventually.TrueAsync(async () =>
        {
            int before = _otherHost.Network.Requests.Count;
            Assert.Equal("1", await GetAsync(_other));
            return _otherHost.Network.Requests.Count == before;
        });
    }

    [Fact]
    public async Task A_removed_value_is_made_again_in_all_processes()
    {
        await GetAsync(_cache);
        await GetAsync(_other);

        await _cache.RemoveAsync("key");
        Assert.Null(await _cache.GetOrCreateAsync("key", NeverAsync, OnlyCached));
        await Eventually.TrueAsync(async () => await _other.GetOrCreateAsync("key", NeverAsync, OnlyCached) is null);

        Assert.Equal("2", await GetAsync(_other));
        Assert.Equal("2", await GetAsync(_cache));
    }

    [Theory, InlineData("a"), InlineData("*")]
    public async Task A_removed_tag_ends_its_values_in_all_processes(string tag)
    {
        await _cache.SetAsync("a", "1", tags: ["a", "b"]);
        await _cache.SetAsync("b", "2", tags: ["b"]);
        Assert.Equal("1", await _other.GetOrCreateAsync("a", NeverAsync, OnlyCached));
        Assert.Equal("2", await _other.GetOrCreateAsync("b", NeverAsync, OnlyCached));

        await _cache.RemoveByTagAsync(tag);
        Assert.Null(await _cache.GetOrCreateAsync("a", NeverAsync, OnlyCached));
        await Eventually.TrueAsync(async () => await _other.GetOrCreateAsync("a", NeverAsync, OnlyCached) is null);
        Assert.Equal(tag == "a" ? "2" : null, await _cache.GetOrCreateAsync("b", NeverAsync, OnlyCached));

        await _other.SetAsync("a", "3", tags: ["a"]);
        Assert.Equal("3", await _other.GetOrCreateAsync("a", NeverAsync, OnlyCached));
    }

    [Fact]
    public async Task A_set_value_replaces_the_old_one()
    {
        await GetAsync(_cache);

        await _cache.SetAsync("key", "set");

        Assert.Equal("set", await GetAsync(_cache));
        await Eventually.TrueAsync(async () => await GetAsync(_other) == "set");
    }

    [Fact]
    public async Task Values_expire()
    {
        await _cache.SetAsync("short", "1", new() { Expiration = TimeSpan.FromMinutes(1) });
        await _cache.SetAsync("default", "2");

        _time.Advance(TimeSpan.FromMinutes(1));
        Assert.Null(await _other.GetOrCreateAsync("short", NeverAsync, OnlyCached));
        Assert.Equal("2", await _other.GetOrCreateAsync("default", NeverAsync, OnlyCached));

        _time.Advance(TimeSpan.FromMinutes(4));
        Assert.Null(await _otherHost.Get<DiststoreClient>().GetAsync("hybrid/entry/default", ReadOptions.Strong));
    }

    [Fact]
    public async Task Flags_select_the_levels()
    {
        Assert.Equal("1", await GetAsync(_cache, HybridCacheEntryFlags.DisableDistributedCacheWrite));
        Assert.Equal("2", await GetAsync(_cache));
        Assert.Equal("2", await GetAsync(_cache, HybridCacheEntryFlags.DisableLocalCache));
        Assert.Equal("3", await GetAsync(_cache, HybridCacheEntryFlags.DisableLocalCacheRead | HybridCacheEntryFlags.DisableDistributedCacheRead));
        Assert.Equal("3", await GetAsync(_other));
        Assert.Equal("4", await GetAsync(_cache, HybridCacheEntryFlags.DisableLocalCache | HybridCacheEntryFlags.DisableDistributedCache));
        Assert.Equal("3", await GetAsync(_cache));
    }

    [Fact]
    public async Task A_shorter_local_expiration_than_the_bound_reads_the_cluster()
    {
        await GetAsync(_cache);
        _host.Network.Requests.Clear();

        await _cache.GetOrCreateAsync("key", NeverAsync, new() { LocalCacheExpiration = TimeSpan.FromMilliseconds(1) });

        Assert.Contains("GET /v1/kv/hybrid%2Fentry%2Fkey no-cache", _host.Network.Requests);
    }

    [Fact]
    public async Task Only_objects_of_immutable_types_are_shared()
    {
        await _cache.SetAsync("key", new Fixed("a"));
        await _cache.SetAsync("list", new List<int> { 1, 2 });
        await _cache.SetAsync("bytes", new byte[] { 1, 2 });
        await _cache.SetAsync<string?>("null", null);
        await _cache.SetAsync("number", 7L);

        await Eventually.TrueAsync(async () => ReferenceEquals(await ReadAsync<Fixed>("key"), await ReadAsync<Fixed>("key")));
        Assert.Equal("a", (await ReadAsync<Fixed>("key")).Name);
        Assert.NotSame(await ReadAsync<List<int>>("list"), await ReadAsync<List<int>>("list"));
        Assert.Equal([1, 2], await ReadAsync<List<int>>("list"));
        Assert.Equal(new byte[] { 1, 2 }, await ReadAsync<byte[]>("bytes"));
        Assert.Null(await ReadAsync<string?>("null"));
        Assert.Equal(7, await ReadAsync<long>("number"));
    }

    [Fact]
    public async Task A_value_that_cannot_be_deserialized_is_made_again()
    {
        await _cache.SetAsync("key", "no JSON");

        Assert.Equal(5, await _cache.GetOrCreateAsync("key", static _ => ValueTask.FromResult(5)));
        Assert.Equal(5, await ReadAsync<int>("key"));
    }

    [Fact]
    public async Task A_value_that_cannot_be_stored_is_not_tried_again_for_a_minute()
    {
        await _cache.GetOrCreateAsync("key", static _ => ValueTask.FromResult(new byte[5 << 20]));
        int writes = _host.Network.Writes;
        Assert.Equal("1", await GetAsync(_cache));
        Assert.Equal("2", await GetAsync(_cache));
        Assert.Equal(writes, _host.Network.Writes);

        _time.Advance(TimeSpan.FromMinutes(1));
        Assert.Equal("3", await GetAsync(_cache));
        Assert.Equal("3", await GetAsync(_other));
    }

    [Fact]
    public async Task Tags_leave_keys_for_a_long_time_only_if_they_were_evicted()
    {
        var month = new HybridCacheEntryOptions { Expiration = TimeSpan.FromDays(30) };
        await _cache.SetAsync("evicted", "1", month, ["evicted"]);
        await _cache.SetAsync("kept", "2", month, ["kept"]);
        await _cache.RemoveByTagAsync("evicted");

        _time.Advance(TimeSpan.FromHours(1));

        var records = new List<string>();
        await foreach (EntryInfo record in _host.Get<DiststoreClient>().ListAsync("hybrid/tag/"))
        {
            records.Add(record.Key);
        }

        Assert.Equal(["hybrid/tag/evicted"], records);

        // A value is found even if the records of its tags cannot be created.
        _otherHost.Network.BeforeSending = static request => Task.FromResult(
            request.RequestUri!.AbsolutePath == "/v1/transaction" ? new HttpResponseMessage(HttpStatusCode.Forbidden) : null);
        Assert.Equal("2", await _other.GetOrCreateAsync("kept", NeverAsync, OnlyCached));
        _otherHost.Network.BeforeSending = null;

        // A new record of a tag ends no value, and callers find the value without a call again.
        await _cache.SetAsync("other", "3", tags: ["kept"]);
        Assert.Null(await _other.GetOrCreateAsync("evicted", NeverAsync, OnlyCached));
        _time.Advance(TimeSpan.FromHours(1));
        await Eventually.TrueAsync(async () =>
        {
            int before = _otherHost.Network.Requests.Count;
            Assert.Equal("2", await _other.GetOrCreateAsync("kept", NeverAsync, OnlyCached));
            return _otherHost.Network.Requests.Count == before;
        });
    }

    [Fact]
    public async Task Values_are_stored_after_a_restore_to_lower_sequences()
    {
        for (int i = 0; i < 20; i++)
        {
            await _cache.SetAsync($"{i}", "old");
        }

        await using DiststoreTestNode restored = await DiststoreTestNode.StartAsync();
        await using CacheHost restoredHost = HybridHosts.Start(restored);
        _host.Network.BeforeSending = request =>
        {
            request.RequestUri = new Uri(restored.Address, request.RequestUri!.PathAndQuery);
            return Task.FromResult<HttpResponseMessage?>(null);
        };
        await _cache.SetAsync("key", "new");

        Assert.Equal("new", await restoredHost.Get<HybridCache>().GetOrCreateAsync("key", NeverAsync, OnlyCached));
    }

    [Fact]
    public async Task Any_key_and_up_to_62_tags_are_accepted()
    {
        string[] tags = [.. Enumerable.Range(0, 63).Select(static i => $"{i}")];

        await Assert.ThrowsAsync<ArgumentException>(async () => await _cache.SetAsync("key", "1", tags: tags));
        await Assert.ThrowsAsync<ArgumentException>(async () => await _cache.GetOrCreateAsync("key", NeverAsync, tags: tags));
        await _cache.SetAsync(new string('x', 3_000), "1", tags: tags[1..]);

        Assert.Equal("1", await ReadAsync<string>(new string('x', 3_000)));
        Assert.Equal("made", await _cache.GetOrCreateAsync("key", static _ => ValueTask.FromResult("made"), tags: tags[1..]));
    }

    private async Task<T> ReadAsync<T>(string key) =>
        await _other.GetOrCreateAsync<T>(key, static _ => throw new InvalidOperationException("The value is not in the cache."));

    private async Task<string> GetAsync(HybridCache cache, HybridCacheEntryFlags? flags = null) =>
        await cache.GetOrCreateAsync("key", _ => ValueTask.FromResult($"{++_made}"), new() { Flags = flags });

    private static ValueTask<string?> NeverAsync(CancellationToken cancellation) => throw new InvalidOperationException("This must not be called.");

    [ImmutableObject(true)]
    private sealed record Fixed(string Name);
}
