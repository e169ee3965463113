using System.Runtime.CompilerServices;
using Diststore.Client;
using Diststore.Extensions.Caching.Tags;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.Logging;

namespace Diststore.Extensions.Caching.Hybrid;

/// <summary>A cache in this process over one that all processes share. Thread-safe.</summary>
/// <remarks>
/// <see cref="GetOrCreateAsync"/> finds the value in this process, or in the cluster, or waits for another caller that makes
/// it, or makes it. It never fails because of the cluster. The other methods do, so that no old value stays unnoticed.
/// </remarks>
internal sealed partial class DiststoreHybridCache : HybridCache, IAsyncDisposable, IDisposable
{
    private const string AllTag = "*"; // of every entry, as in the framework's cache
    private const HybridCacheEntryFlags NoLocal = HybridCacheEntryFlags.DisableLocalCacheRead | HybridCacheEntryFlags.DisableLocalCacheWrite;

    private static readonly TimeSpan DefaultLife = TimeSpan.FromMinutes(5);

    private readonly DiststoreClient _client;
    private readonly DiststoreHybridCacheOptions _options;
    private readonly ReadOptions _strong;
    private readonly HybridSerializers _serializers;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly NearCache _near;
    private readonly TagEvictions _evictions;
    private readonly CircuitBreaker _breaker;
    private readonly ClusterFills _fills;
    private readonly ConditionalWeakTable<DiststoreEntry, LocalItem> _items = [];
    private readonly SharedCalls _calls;

    public DiststoreHybridCache(
        DiststoreClient client, DiststoreHybridCacheOptions options, HybridSerializers serializers, TimeProvider time, ILogger<DiststoreHybridCache> logger)
    {
        // With a session, reads show the removals of this process at once, whichever node responds.
        client = client.StartSession();
        (_client, _options, _serializers, _time, _logger) = (client, options, serializers, time, logger);
        _strong = ReadOptions.Strong with { Timeout = options.Cluster.Timeout };
        _near = client.CreateNearCache(options.Local);
        _evictions = new TagEvictions(client, options.Cluster.KeyPrefix);
        _breaker = new CircuitBreaker(client, options.Cluster, time, logger);
        _calls = new SharedCalls(options.Local.MaxStaleness, time);
        _fills = new ClusterFills(client, options, _evictions, _breaker, time, logger);
    }

    public override ValueTask<T> GetOrCreateAsync<TState, T>(
        string key,
        TState state,
        Func<TState, CancellationToken, ValueTask<T>> factory,
        HybridCacheEntryOptions? options = null,
        IEnumerable<string>? tags = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(factory);
        cancellationToken.ThrowIfCancellationRequested();
        string name = KeyOf(key);
        HybridCacheEntryFlags flags = FlagsOf(options);
        if ((flags & NoLocal) == 0 && FindLocal(name) is { } item && TryRead(name, item, out T found))
        {
            return new ValueTask<T>(found);
        }

        string[] tagKeys = TagKeysOf(tags);
        Expiry expiry = ExpiryOf(options);
        return TakeAsync(name, _calls.RunAsync(
            name,
            (int)flags,
            abandoned => CreateAsync(name, flags, expiry, tagKeys, () => factory(state, abandoned), abandoned),
            cancellationToken));
    }

    public override async ValueTask SetAsync<T>(
        string key, T value, HybridCacheEntryOptions? options = null, IEnumerable<string>? tags = null, CancellationToken cancellationToken = default)
    {
        string name = KeyOf(key);
        if ((FlagsOf(options) & HybridCacheEntryFlags.DisableDistributedCacheWrite) == 0)
        {
            string[] tagKeys = TagKeysOf(tags);
            await _fills.CreateTagsAsync(tagKeys, read: null, cancellationToken).ConfigureAwait(false);
            var stored = new TaggedValue(_evictions.Sequence, tagKeys, _serializers.Serialize(value));
            var put = new PutOptions { Expiry = ExpiryOf(options) };
            WriteResult written = await PutAsync(name, stored, put, cancellationToken).ConfigureAwait(false);
            if (written.Sequence is { } sequence && sequence <= stored.Sequence)
            {
                // The sequences of the cluster began anew. An entry with an old one is a miss.
                await PutAsync(name, stored with { Sequence = sequence }, put, cancellationToken).ConfigureAwait(false);
            }

            _calls.Forget(name);
        }
    }

    // After a removal, the next caller must not get the value of a call that began before it.
    public override async ValueTask RemoveAsync(string key, CancellationToken cancellationToken = default)
    {
        string name = KeyOf(key);
        await _client.DeleteAsync(name, options: null, cancellationToken).ConfigureAwait(false);
        _calls.Forget(name);
    }

    public override async ValueTask RemoveByTagAsync(string tag, CancellationToken cancellationToken = default)
    {
        await _evictions.EvictAsync(tag, cancellationToken).ConfigureAwait(false);
        _calls.ForgetAll();
    }

    public ValueTask DisposeAsync() => _near.DisposeAsync();

    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

    // Finds a value in this process that is surely not too old, and whose tags are surely not evicted.
    private LocalItem? FindLocal(string name)
    {
        if (!_near.TryGet(name, out DiststoreEntry? entry) || ItemOf(entry) is not { Value: { } value } item)
        {
            return null;
        }

        foreach (string tagKey in value.TagKeys)
        {
            if (!_near.TryGet(tagKey, out DiststoreEntry? record) || _evictions.IsEvicted(value, record))
            {
                return null;
            }
        }

        return item;
    }

    // Finds a value in the cluster, and keeps it in this process for the next callers.
    private async Task<LocalItem?> FindAsync(string name, HybridCacheEntryFlags flags, CancellationToken cancellation)
    {
        Task<DiststoreEntry?> ReadAsync(string key) => _breaker.RunAsync(() => (flags & NoLocal) != 0
            ? _client.GetAsync(key, _strong, cancellation)
            : _near.GetAsync(key, cancellation).AsTask().WaitAsync(_options.Cluster.Timeout, _time, cancellation));

        if (await ReadAsync(name).ConfigureAwait(false) is not { } entry || ItemOf(entry) is not { Value: { } value } item)
        {
            return null;
        }

        DiststoreEntry?[] records = await Task.WhenAll(value.TagKeys.Select(ReadAsync)).ConfigureAwait(false);
        if (!_evictions.IsValid(value, records))
        {
            return null;
        }

        await Task.WhenAll(value.TagKeys.Where((_, i) => records[i] is null).Select(tagKey => RenewTagAsync(tagKey, cancellation))).ConfigureAwait(false);
        return item;
    }

    // The record of a tag can expire before the value. Without it, each call would look for it in the cluster.
    private async Task RenewTagAsync(string tagKey, CancellationToken cancellation)
    {
        try
        {
            // Once for all values with the tag.
            Task<int> CreateAsync(CancellationToken abandoned) => _breaker.RunAsync(() => _fills.CreateTagsAsync([tagKey], _strong, abandoned), isWrite: true);
            await _calls.RunAsync(tagKey, kind: 0, CreateAsync, cancellation).ConfigureAwait(false);
        }
        catch (DiststoreException e)
        {
            LogTagNotRenewed(tagKey, e);
        }
    }

    // Callers that waited for the same call must not change each other's objects.
    private async ValueTask<T> TakeAsync<T>(string name, Task<SharedValue<T>> call)
    {
        SharedValue<T> shared = await call.ConfigureAwait(false);
        return shared.Take() is { } copies && TryRead(name, copies, out T copy) ? copy : shared.Value;
    }

    private async Task<SharedValue<T>> CreateAsync<T>(
        string name, HybridCacheEntryFlags flags, Expiry expiry, string[] tagKeys, Func<ValueTask<T>> factory, CancellationToken cancellation)
    {
        bool writes = (flags & (HybridCacheEntryFlags.DisableDistributedCacheWrite | HybridCacheEntryFlags.DisableUnderlyingData)) == 0;
        bool mustReplace = (flags & HybridCacheEntryFlags.DisableDistributedCacheRead) != 0;
        FillClaim? claim = null;
        try
        {
            if (!mustReplace && await FindAsync(name, flags, cancellation).ConfigureAwait(false) is { } item)
            {
                if (TryRead(name, item, out T found))
                {
                    return new SharedValue<T>(found, item);
                }

                mustReplace = true;
            }

            if (writes)
            {
                (DiststoreEntry? other, claim) = await _fills.BeginAsync(name, tagKeys, mustReplace, cancellation).ConfigureAwait(false);
                if (other is not null && TryRead(name, ItemOf(other), out T found))
                {
                    return new SharedValue<T>(found, ItemOf(other));
                }
            }
        }
        catch (Exception e) when (e is DiststoreException or TimeoutException)
        {
            LogNotRead(name, e);
        }

        if ((flags & HybridCacheEntryFlags.DisableUnderlyingData) != 0)
        {
            return new SharedValue<T>(default!, copies: null);
        }

        T value;
        try
        {
            value = await factory().ConfigureAwait(false);
        }
        catch when (claim is not null)
        {
            await _fills.ReleaseAsync(claim).ConfigureAwait(false);
            throw;
        }

        return new SharedValue<T>(value, await StoreAsync(name, claim, tagKeys, value, expiry).ConfigureAwait(false));
    }

    // Returns the serialized value for copies, or null if there is none. Not canceled: other processes wait for the value.
    private async Task<LocalItem?> StoreAsync<T>(string name, FillClaim? claim, string[] tagKeys, T value, Expiry expiry)
    {
        if (claim is null && HybridSerializers.Immutability<T>.IsImmutable)
        {
            return null;
        }

        LocalItem? item = null;
        try
        {
            var stored = new TaggedValue(claim?.Sequence ?? 0, tagKeys, _serializers.Serialize(value));
            item = new LocalItem(stored);
            if (claim is not null)
            {
                var put = new PutOptions { Expiry = expiry, Timeout = _options.Cluster.Timeout, Condition = WriteCondition.IfVersion(claim.Version) };
                await _breaker.RunAsync(() => PutAsync(name, stored, put, CancellationToken.None), isWrite: true).ConfigureAwait(false);
            }
        }
        catch (Exception e)
        {
            // Serializers throw anything, and the value can be too large. The caller gets it in any case.
            bool isUnstorable = e is not DiststoreException or DiststoreRequestException;
            LogNotStored(isUnstorable && claim is not null ? LogLevel.Error : LogLevel.Debug, name, e);
            if (claim is not null)
            {
                await (isUnstorable ? _fills.GiveUpAsync(claim) : _fills.ReleaseAsync(claim)).ConfigureAwait(false);
            }
        }

        return item;
    }

    private async Task<WriteResult> PutAsync(string name, TaggedValue value, PutOptions options, CancellationToken cancellation)
    {
        WriteResult written = await _client.PutAsync(name, value.ToBytes(), options, cancellation).ConfigureAwait(false);
        if (written.Sequence is { } sequence)
        {
            _evictions.Stored(value, sequence);
        }

        return written;
    }

    private bool TryRead<T>(string name, LocalItem item, out T value)
    {
        try
        {
            value = item.Get<T>(_serializers);
            return true;
        }
        catch (Exception e)
        {
            // Serializers throw anything. The value may be from another release of the program.
            LogNotDeserialized(name, typeof(T), e);
            value = default!;
            return false;
        }
    }

    private LocalItem ItemOf(DiststoreEntry entry) => _items.GetValue(entry, static entry => new LocalItem(TaggedValue.Of(entry)));

    private string KeyOf(string key) => CacheKeys.Create(_options.Cluster.KeyPrefix + "entry/", key);

    private string[] TagKeysOf(IEnumerable<string>? tags) => _evictions.KeysOf([AllTag, .. tags ?? []], ClusterFills.MaxTags);

    private HybridCacheEntryFlags FlagsOf(HybridCacheEntryOptions? options)
    {
        HybridCacheEntryFlags flags = options?.Flags ?? _options.DefaultEntryOptions.Flags ?? HybridCacheEntryFlags.None;
        TimeSpan? maxAge = options?.LocalCacheExpiration ?? _options.DefaultEntryOptions.LocalCacheExpiration;
        return maxAge < _options.Local.MaxStaleness ? flags | HybridCacheEntryFlags.DisableLocalCacheRead : flags;
    }

    private Expiry ExpiryOf(HybridCacheEntryOptions? options)
    {
        TimeSpan life = options?.Expiration ?? _options.DefaultEntryOptions.Expiration ?? DefaultLife;
        return life < TagEvictions.MaxEntryLife ? life : TagEvictions.MaxEntryLife;
    }

    // The client logs calls that fail, and the circuit breaker that the cluster is away.
    [LoggerMessage(4, LogLevel.Debug, "{Key} could not be looked up in the cluster. The value is made without the cache")]
    private partial void LogNotRead(string key, Exception reason);

    [LoggerMessage(EventId = 5, Message = "The new value of {Key} could not be stored")]
    private partial void LogNotStored(LogLevel level, string key, Exception reason);

    [LoggerMessage(7, LogLevel.Error, "The value of {Key} could not be deserialized as {Type}. It is made again")]
    private partial void LogNotDeserialized(string key, Type type, Exception reason);

    [LoggerMessage(8, LogLevel.Debug, "The record of a tag, {Key}, could not be created. The next call tries again")]
    private partial void LogTagNotRenewed(string key, Exception reason);
}
