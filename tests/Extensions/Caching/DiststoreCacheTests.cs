using System.Buffers;
using System.Net;
using System.Text;
using Diststore.Client;
using Diststore.Extensions.Caching;
using Diststore.Testing;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Extensions.Tests.Caching;

/// <summary>The contract of <see cref="IDistributedCache"/>, as the caches of .NET keep it.</summary>
public sealed class DiststoreCacheTests : IAsyncLifetime
{
    private static readonly byte[] Value = [1, 2, 3];

    private readonly TestTime _time = new() { Runs = true };
    private DiststoreTestNode _node = null!;
    private CacheHost _host = null!;
    private IDistributedCache _cache = null!;

    public async Task InitializeAsync()
    {
        _node = await DiststoreTestNode.StartAsync(_time);
        // The limits are those of a busy machine, not of the product.
        _host = new CacheHost(_node, static services => services.AddDiststoreCache(static options => options.Timeout = TimeSpan.FromSeconds(30)), _time);
        _cache = _host.Get<IDistributedCache>();
    }

    public async Task DisposeAsync()
    {
        await _host.DisposeAsync();
        await _node.DisposeAsync();
    }

    [Fact]
    public async Task Entries_are_stored_replaced_and_removed()
    {
        Assert.Null(await _cache.GetAsync("Key"));
        await _cache.SetAsync("Key", Value);
        await _cache.SetAsync("key", []);
        Assert.Equal(Value, await _cache.GetAsync("Key"));
        Assert.Empty((await _cache.GetAsync("key"))!);

        await _cache.SetAsync("Key", [4]);
        Assert.Equal(new byte[] { 4 }, await _cache.GetAsync("Key"));

        await _cache.RemoveAsync("Key");
        await _cache.RemoveAsync("Key");
        await _cache.RefreshAsync("Key");
        Assert.Null(await _cache.GetAsync("Key"));
    }

    [Fact]
    public void The_methods_that_block_do_the_same()
    {
        _cache.Set("key", Value);
        _cache.Refresh("key");
        Assert.Equal(Value, _cache.Get("key"));
        _cache.Remove("key");
        Assert.Null(_cache.Get("key"));
    }

    [Fact]
    public async Task Buffers_are_copied_in_parts()
    {
        var cache = Assert.IsAssignableFrom<IBufferDistributedCache>(_cache);
        var options = new DistributedCacheEntryOptions();
        Part first = new([1, 2]), last = first.Append([3]);
        var buffer = new ArrayBufferWriter<byte>();

        await cache.SetAsync("key", new ReadOnlySequence<byte>(first, 0, last, 1), options);

        Assert.False(await cache.TryGetAsync("none", buffer));
        Assert.True(await cache.TryGetAsync("key", buffer));
        Assert.True(cache.TryGet("key", buffer));
        Assert.Equal([1, 2, 3, 1, 2, 3], buffer.WrittenSpan.ToArray());
    }

    [Fact]
    public async Task Any_text_is_a_key_of_its_own()
    {
        string[] keys = ["", " ", ".", "a/../b", "nul\0", "line\n", "\ud800", "\udc00", "\ud83d\ude00", "é", new('x', 256), new('x', 257), new('x', 5_000),
            "sha256:" + new string('a', 64)];
        for (int i = 0; i < keys.Length; i++)
        {
            await _cache.SetAsync(keys[i], [(byte)i]);
        }

        for (int i = 0; i < keys.Length; i++)
        {
            Assert.Equal(i, Assert.Single((await _cache.GetAsync(keys[i]))!));
        }

        using DiststoreClient client = _node.CreateClient();
        Assert.Equal(keys.Length, (await client.CountAsync("cache/", ReadOptions.Strong)).Keys);
        Assert.NotNull(await client.GetAsync("cache/a/../b", ReadOptions.Strong));
    }

    [Fact]
    public async Task Invalid_arguments_throw()
    {
        await Assert.ThrowsAsync<ArgumentNullException>(() => _cache.SetAsync("key", null!));
        await Assert.ThrowsAsync<ArgumentNullException>(() => _cache.SetAsync(null!, Value));
        await Assert.ThrowsAsync<ArgumentNullException>(() => _cache.GetAsync(null!));
        await Assert.ThrowsAsync<ArgumentNullException>(() => _cache.SetAsync("key", Value, null!));
        var past = new DistributedCacheEntryOptions { AbsoluteExpiration = _time.GetUtcNow() - TimeSpan.FromMinutes(1) };
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => _cache.SetAsync("key", Value, past));
        Assert.Empty(_host.Network.Requests);
    }

    [Fact]
    public async Task An_absolute_expiry_ends_the_entry()
    {
        await _cache.SetAsync("relative", Value, new() { AbsoluteExpirationRelativeToNow = TimeSpan.FromMinutes(2) });
        await _cache.SetAsync("time", Value, new() { AbsoluteExpiration = _time.GetUtcNow() + TimeSpan.FromMinutes(2) });
        await _cache.SetAsync("longest", Value, new() { AbsoluteExpirationRelativeToNow = TimeSpan.MaxValue, SlidingExpiration = TimeSpan.MaxValue });

        _time.Advance(TimeSpan.FromMinutes(1));
        Assert.Equal(Value, await _cache.GetAsync("relative"));
        Assert.Equal(Value, await _cache.GetAsync("time"));

        _time.Advance(TimeSpan.FromMinutes(1));
        Assert.Null(await _cache.GetAsync("relative"));
        Assert.Null(await _cache.GetAsync("time"));
        Assert.Equal(Value, await _cache.GetAsync("longest"));
    }

    [Theory, InlineData(false), InlineData(true)]
    public async Task Access_extends_a_sliding_expiry_with_few_writes(bool refreshes)
    {
        TimeSpan window = TimeSpan.FromMinutes(20);
        await _cache.SetAsync("key", Value, new() { SlidingExpiration = window });
        int before = _host.Network.Writes;
        for (int minute = 0; minute < 60; minute++)
        {
            _time.Advance(TimeSpan.FromMinutes(1));
            await (refreshes ? _cache.RefreshAsync("key") : _cache.GetAsync("key"));
        }

        Assert.InRange(_host.Network.Writes - before, 4, 6);

        // Without access, the entry stays for the window, and not much longer.
        _time.Advance(window - TimeSpan.FromSeconds(5));
        Assert.Equal(Value, await _cache.GetAsync("key"));
        _time.Advance(window * 1.5);
        Assert.Null(await _cache.GetAsync("key"));
    }

    [Fact]
    public async Task A_sliding_expiry_ends_at_the_absolute_one()
    {
        await _cache.SetAsync("key", Value, new() { SlidingExpiration = TimeSpan.FromMinutes(2), AbsoluteExpirationRelativeToNow = TimeSpan.FromMinutes(10) });
        int before = _host.Network.Writes;
        for (int i = 0; i < 39; i++)
        {
            _time.Advance(TimeSpan.FromSeconds(15));
            Assert.Equal(Value, await _cache.GetAsync("key"));
        }

        Assert.InRange(_host.Network.Writes - before, 6, 10);
        _time.Advance(TimeSpan.FromSeconds(15));
        Assert.Null(await _cache.GetAsync("key"));
    }

    [Fact]
    public void An_entry_that_is_accessed_in_time_lives_until_its_absolute_expiry()
    {
        DateTimeOffset start = DateTimeOffset.UnixEpoch;
        TimeSpan window = TimeSpan.FromSeconds(4);
        for (TimeSpan life = window; life < 5 * window; life += TimeSpan.FromMilliseconds(100))
        {
            PutOptions put = SlidingExpiry.ToPutOptions(new() { SlidingExpiration = window, AbsoluteExpirationRelativeToNow = life }, start);
            SlidingExpiry sliding = SlidingExpiry.Of(put.ContentType!)!;
            DateTimeOffset end = EndOf(put.Expiry, start);
            for (DateTimeOffset now = start; now < end; now += TimeSpan.FromMilliseconds(700))
            {
                end = sliding.AfterAccess(TimeSpan.FromSeconds(Math.Ceiling((end - now).TotalSeconds)), now) is { } next ? EndOf(next, now) : end;
            }

            Assert.Equal(life, end - start);
        }

        // The client does not show an expiry's value, so this finds it among those that are possible.
        DateTimeOffset EndOf(Expiry expiry, DateTimeOffset now) => Enumerable.Range(1, 300).Select(static tenths => TimeSpan.FromMilliseconds(100 * tenths))
            .Select(time => expiry == Expiry.After(time) ? now + time : expiry == Expiry.At(start + time) ? start + time : (DateTimeOffset?)null)
            .First(static end => end is not null)!.Value;
    }

    [Fact]
    public async Task An_extension_does_not_undo_a_concurrent_write()
    {
        await _cache.SetAsync("key", Value, new() { SlidingExpiration = TimeSpan.FromMinutes(1) });
        _time.Advance(TimeSpan.FromMinutes(1));
        using DiststoreClient other = _node.CreateClient();
        _host.Network.BeforeSending = async request =>
        {
            if (request.Method == HttpMethod.Patch)
            {
                await other.PutAsync("cache/key", "newer", new PutOptions { Expiry = TimeSpan.FromHours(1) });
            }

            return null;
        };

        Assert.Equal(Value, await _cache.GetAsync("key"));

        Assert.Contains(_host.Network.Requests, static request => request.StartsWith("PATCH", StringComparison.Ordinal));
        Assert.Equal("newer", Encoding.UTF8.GetString((await _cache.GetAsync("key"))!));
        _time.Advance(TimeSpan.FromMinutes(59));
        Assert.NotNull(await _cache.GetAsync("key"));
    }

    [Fact]
    public async Task A_value_is_returned_although_its_expiry_cannot_be_extended()
    {
        await _cache.SetAsync("key", Value, new() { SlidingExpiration = TimeSpan.FromMinutes(1) });
        _time.Advance(TimeSpan.FromMinutes(1));
        _host.Network.BeforeSending = static request => Task.FromResult(
            request.Method == HttpMethod.Patch ? new HttpResponseMessage(HttpStatusCode.Forbidden) : null);

        Assert.Equal(Value, await _cache.GetAsync("key"));
        await Assert.ThrowsAsync<DiststoreRequestException>(() => _cache.RefreshAsync("key"));
    }

    [Fact]
    public async Task Reads_go_on_while_the_cluster_accepts_no_writes()
    {
        await _cache.SetAsync("key", Value, new() { SlidingExpiration = TimeSpan.FromMinutes(1) });
        _time.Advance(TimeSpan.FromMinutes(1));
        _host.Network.BeforeSending = static request =>
            request.Method == HttpMethod.Patch ? new TaskCompletionSource<HttpResponseMessage?>().Task : Task.FromResult<HttpResponseMessage?>(null);

        // Half of the time in which a write fails.
        TimeSpan limit = TimeSpan.FromSeconds(15);
        Task<byte[]?> read = _cache.GetAsync("key").WaitAsync(limit);
        await Assert.ThrowsAnyAsync<DiststoreException>(() => _cache.RefreshAsync("key").WaitAsync(limit));

        Assert.Equal(Value, await read);
        Assert.Null(await _cache.GetAsync("other"));
    }

    private sealed class Part : ReadOnlySequenceSegment<byte>
    {
        public Part(byte[] bytes) => Memory = bytes;

        public Part Append(byte[] bytes)
        {
            var next = new Part(bytes) { RunningIndex = RunningIndex + Memory.Length };
            Next = next;
            return next;
        }
    }
}
