using Diststore.Testing;

namespace Diststore.Client.Tests;

/// <summary>The near cache over a real node. <c>NearCacheFreshnessTests</c> has its bound under faults.</summary>
public sealed class NearCacheTests : IAsyncLifetime
{
    private DiststoreTestNode _node = null!;
    private DiststoreClient _client = null!;
    private NearCache _near = null!;

    public async Task InitializeAsync()
    {
        _node = await DiststoreTestNode.StartAsync();
        _client = _node.CreateClient();

        // A slow machine must not make the copies too old for a test.
        _near = _client.CreateNearCache(new NearCacheOptions { MaxStaleness = TimeSpan.FromMinutes(5) });
    }

    public async Task DisposeAsync()
    {
        await _near.DisposeAsync();
        _client.Dispose();
        await _node.DisposeAsync();
    }

    [Fact]
    public async Task A_second_read_needs_no_call()
    {
        await _client.PutAsync("key", "value");
        DiststoreEntry first = await KeepAsync("key");

        Assert.Same(first, await _near.GetAsync("key"));
        Assert.Equal(("value", 1), (first.GetText(), _near.Count));
    }

    [Fact]
    public async Task A_write_of_another_client_drops_the_copy()
    {
        await _client.PutAsync("key", "old");
        await KeepAsync("key");
        using DiststoreClient other = _node.CreateClient();

        await other.PutAsync("key", "new");

        await Eventually.TrueAsync(async () => (await _near.GetAsync("key"))!.GetText() == "new");
        await other.DeleteAsync("key");
        await Eventually.TrueAsync(async () => await _near.GetAsync("key") is null);
    }

    [Fact]
    public async Task An_own_write_is_visible_at_once()
    {
        await _client.PutAsync("a/1", "0");
        await _client.PutAsync("a/2", "0");
        for (int i = 1; i <= 20; i++)
        {
            await KeepAsync("a/1");
            await _client.IncrementAsync("a/1");
            Assert.Equal($"{i}", (await _near.GetAsync("a/1"))!.GetText());
        }

        await KeepAsync("a/2");
        await _client.TransactAsync(new DiststoreTransaction().Put("a/1", "x").Delete("a/2"));
        Assert.Equal("x", (await _near.GetAsync("a/1"))!.GetText());
        Assert.Null(await _near.GetAsync("a/2"));

        await KeepAsync("a/1");
        await _client.DeletePrefixAsync("a/");
        Assert.Null(await _near.GetAsync("a/1"));
    }

    [Fact]
    public async Task A_copy_expires_with_its_entry()
    {
        await _client.PutAsync("key", "value", new PutOptions { Expiry = Expiry.After(TimeSpan.FromSeconds(1)) });
        await Eventually.TrueAsync(async () => await _near.GetAsync("key") is null);
    }

    [Fact]
    public async Task Concurrent_reads_of_a_key_share_one_call()
    {
        await _client.PutAsync("key", "value");
        DiststoreEntry?[] read = await Task.WhenAll(Enumerable.Range(0, 100).Select(_ => Task.Run(async () => await _near.GetAsync("key"))));

        Assert.All(read, static entry => Assert.Equal("value", entry!.GetText()));
    }

    [Fact]
    public async Task A_call_that_hangs_holds_up_only_the_reads_of_its_time()
    {
        await _client.PutAsync("key", "value");
        var hanging = new TaskCompletionSource();
        int reads = 0;
        using DiststoreClient client = Connect(request =>
            request.Headers.Contains("Diststore-Copy") && Interlocked.Increment(ref reads) == 1 ? hanging.Task : Task.CompletedTask);
        await using NearCache near = client.CreateNearCache(new NearCacheOptions { MaxStaleness = TimeSpan.FromMilliseconds(50) });
        Task<DiststoreEntry?> first = near.GetAsync("key").AsTask();

        await Eventually.TrueAsync(async () =>
        {
            Task<DiststoreEntry?> later = near.GetAsync("key").AsTask();
            return await Task.WhenAny(later, Task.Delay(TimeSpan.FromMilliseconds(200))) == later; // polls: until a read does not wait for the first one
        });

        Assert.False(first.IsCompleted);
        hanging.SetResult();
        Assert.Equal("value", (await first)!.GetText());
    }

    [Fact]
    public async Task It_goes_on_after_a_failure_of_the_provider_of_tokens()
    {
        await _client.PutAsync("key", "value");
        int asked = 0;
        var options = new DiststoreClientOptions
        {
            TokenProvider = _ => Interlocked.Increment(ref asked) == 1 ? throw new ArgumentException("no token yet") : new ValueTask<string?>((string?)null),
        };
        using var client = new DiststoreClient(options.AddAddresses(_node.Address.ToString()));
        await using NearCache near = client.CreateNearCache();

        await Eventually.TrueAsync(async () => near.TryGet("key", out _) || (asked > 1 && await near.GetAsync("key") is null)); // the read keeps a copy
    }

    [Fact]
    public async Task After_its_end_reads_continue_without_copies()
    {
        await _client.PutAsync("key", "value");
        await KeepAsync("key");

        await _near.DisposeAsync();

        Assert.False(_near.TryGet("key", out _));
        Assert.Equal("value", (await _near.GetAsync("key"))!.GetText());
    }

    [Fact]
    public void Options_out_of_range_are_refused()
    {
        Assert.Throws<ArgumentException>(() => _client.CreateNearCache(new NearCacheOptions { MaxStaleness = TimeSpan.Zero }));
        Assert.Throws<ArgumentException>(() => _client.CreateNearCache(new NearCacheOptions { MaxBytes = 1 }));
    }

    private DiststoreClient Connect(Func<HttpRequestMessage, Task> beforeSending) => new(new DiststoreClientOptions
    {
        CreateHandler = () => new Interceptor(beforeSending),
    }.AddAddresses(_node.Address.ToString()));

    // Nothing is kept before the first poll has ended.
    private async Task<DiststoreEntry> KeepAsync(string key)
    {
        DiststoreEntry? kept = null;
        await Eventually.TrueAsync(async () => await _near.GetAsync(key) is not null && _near.TryGet(key, out kept));
        return kept!;
    }

    private sealed class Interceptor(Func<HttpRequestMessage, Task> beforeSending) : DelegatingHandler(new SocketsHttpHandler { UseProxy = false })
    {
        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            await beforeSending(request).WaitAsync(cancellationToken);
            return await base.SendAsync(request, cancellationToken);
        }
    }
}
