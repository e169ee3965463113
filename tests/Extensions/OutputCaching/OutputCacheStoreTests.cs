using System.Buffers;
using System.IO.Pipelines;
using Diststore.Client;
using Diststore.Extensions.Caching.Tags;
using Diststore.Extensions.Tests.Caching;
using Diststore.Testing;
using Microsoft.AspNetCore.OutputCaching;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Extensions.Tests.OutputCaching;

/// <summary>The contract of the output cache's store, with two instances of a program.</summary>
public sealed class OutputCacheStoreTests : IAsyncLifetime
{
    private static readonly TimeSpan Life = TimeSpan.FromMinutes(1);
    private static readonly byte[] Response = [.. Enumerable.Range(0, 1_017).Select(static i => (byte)i)];

    private readonly TestTime _time = new() { Runs = true };
    private DiststoreTestNode _node = null!;
    private CacheHost _host = null!;
    private CacheHost _otherHost = null!;
    private IOutputCacheBufferStore _store = null!;
    private IOutputCacheBufferStore _other = null!;

    public async Task InitializeAsync()
    {
        _node = await DiststoreTestNode.StartAsync(_time);
        (_host, _otherHost) = (Start(), Start());
        _store = (IOutputCacheBufferStore)_host.Get<IOutputCacheStore>();
        _other = (IOutputCacheBufferStore)_otherHost.Get<IOutputCacheStore>();
    }

    public async Task DisposeAsync()
    {
        await _host.DisposeAsync();
        await _otherHost.DisposeAsync();
        await _node.DisposeAsync();
    }

    [Theory, InlineData(false), InlineData(true)]
    public async Task Responses_are_stored_for_their_time(bool hasTags)
    {
        string[] tags = hasTags ? ["a", "b"] : [];
        Assert.Null(await _store.GetAsync("key", default));

        await _store.SetAsync("key", new ReadOnlySequence<byte>(Response), tags, Life, default);

        Assert.Equal(Response, await _store.GetAsync("key", default));
        Assert.Equal(Response, await _other.GetAsync("key", default));
        var pipe = new Pipe();
        Assert.False(await _store.TryGetAsync("none", pipe.Writer, default));
        Assert.True(await _store.TryGetAsync("key", pipe.Writer, default));
        Assert.Equal(Response, (await pipe.Reader.ReadAsync()).Buffer.ToArray());

        _time.Advance(Life);
        Assert.Null(await _store.GetAsync("key", default));
    }

    [Fact]
    public async Task An_eviction_ends_the_responses_with_its_tag_everywhere()
    {
        await _store.SetAsync("none", Response, null, Life, default);
        await _store.SetAsync("foo", Response, ["foo"], Life, default);
        await _store.SetAsync("bar", Response, ["bar"], Life, default);
        await _store.SetAsync("both", Response, ["foo", "bar", "foo"], Life, default);
        Assert.Equal(["none", "foo", "bar", "both"], await FoundAsync());

        await _other.EvictByTagAsync("unused", default);
        await _other.EvictByTagAsync("foo", default);
        Assert.Equal(["none", "bar"], await FoundAsync());

        // It does not matter which instance stores the response again.
        await _store.SetAsync("foo", Response, ["foo"], Life, default);
        await _other.SetAsync("both", Response, ["foo", "bar"], Life, default);
        Assert.Equal(["none", "foo", "bar", "both"], await FoundAsync());

        await _store.EvictByTagAsync("bar", default);
        Assert.Equal(["none", "foo"], await FoundAsync());
    }

    [Fact]
    public async Task An_eviction_is_one_write_and_a_response_without_tags_one_read()
    {
        await _store.SetAsync("none", Response, null, Life, default);
        await _store.SetAsync("tagged", Response, ["a", "b", "c"], Life, default);
        Assert.Equal(3, _host.Network.Requests.Count);

        await _store.EvictByTagAsync("d", default);
        Assert.Equal(4, _host.Network.Requests.Count);
        await _store.GetAsync("none", default);
        Assert.Equal(5, _host.Network.Requests.Count);
        await _store.GetAsync("tagged", default);
        Assert.Equal(7, _host.Network.Requests.Count);
    }

    [Fact]
    public async Task Too_many_tags_are_refused()
    {
        string[] tags = [.. Enumerable.Range(0, TagEvictions.MaxTags + 1).Select(static i => $"{i}")];

        await Assert.ThrowsAsync<ArgumentException>(async () => await _store.SetAsync("key", Response, tags, Life, default));
        await _store.SetAsync("key", Response, tags[1..], Life, default);

        Assert.Equal(Response, await _store.GetAsync("key", default));
    }

    [Fact]
    public async Task After_a_restore_no_old_sequence_protects_a_response_from_an_eviction()
    {
        using DiststoreClient client = _node.CreateClient();
        var evictions = new TagEvictions(client, "x/");
        evictions.Observe(1_000_000); // seen before the restore
        var value = new TaggedValue(evictions.Sequence, evictions.KeysOf(["a"]), Response);

        long written = (await client.PutAsync("x/entry", value.ToBytes())).Sequence!.Value;
        evictions.Stored(value, written);

        Assert.Null(TaggedValue.Of((await client.GetAsync("x/entry"))!));
        Assert.Equal(written, evictions.Sequence);
    }

    [Fact]
    public void A_value_of_another_format_is_a_miss()
    {
        var value = new TaggedValue(7, ["tag/a", "tag/b"], Response);
        byte[] bytes = value.ToBytes();

        Assert.Equal(value.TagKeys, TaggedValue.Parse(bytes)!.TagKeys);
        Assert.Null(TaggedValue.Parse(Array.Empty<byte>()));
        Assert.Null(TaggedValue.Parse("other"u8.ToArray()));
        Assert.All(Enumerable.Range(0, bytes.Length - Response.Length), length => Assert.Null(TaggedValue.Parse(bytes.AsMemory(0, length))));
    }

    private async Task<string[]> FoundAsync()
    {
        var found = new List<string>();
        foreach (string key in (string[])["none", "foo", "bar", "both"])
        {
            byte[]? response = await _store.GetAsync(key, default);
            Assert.Equal(response, await _other.GetAsync(key, default));
            if (response is not null)
            {
                found.Add(key);
            }
        }

        return [.. found];
    }

    private CacheHost Start() =>
        new(_node, static services => services.AddDiststoreOutputCache(static options => options.Timeout = TimeSpan.FromSeconds(30)), _time);
}
