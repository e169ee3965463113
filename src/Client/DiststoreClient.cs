using System.Diagnostics.CodeAnalysis;
using System.Diagnostics.Metrics;
using System.Net;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Client;

/// <summary>A client for a Diststore cluster. Thread-safe: use one instance per process.</summary>
/// <remarks>
/// An expected outcome, such as a failed condition, is returned as a result. Failures throw a
/// <see cref="DiststoreException"/>. A canceled write may still be applied. All public members are virtual, so that
/// tests can mock the client.
/// </remarks>
public class DiststoreClient : IDisposable
{
    // A session (see StartSession) is a second instance of this class. It shares _options, _runner and _leases with the
    // instance that started the session.
    private readonly DiststoreClientOptions _options;
    private readonly CallRunner _runner;
    private readonly ClientInstruments? _instruments; // null in a session, which owns nothing to dispose
    private readonly Session? _session; // null unless this instance is a session
    private readonly EntryReads _reads;
    private readonly EntryWrites _writes;
    private readonly Listings _listings;
    private readonly Watches _watches;
    private readonly Leases _leases;

    /// <summary>Creates a client. No request is sent yet.</summary>
    /// <exception cref="ArgumentException">An option is invalid.</exception>
    [SuppressMessage(
        "Reliability",
        "CA2000:Dispose objects before losing scope",
        Justification = "The runner disposes of the handler."
    )]
    public DiststoreClient(
        DiststoreClientOptions options,
        ILoggerFactory? loggerFactory = null,
        IMeterFactory? meterFactory = null
    )
    {
        ArgumentNullException.ThrowIfNull(options);
        _options = options.CreateValidatedCopy();
        _instruments = new ClientInstruments(meterFactory, _options.TimeProvider);
        ILogger logger = (loggerFactory ?? NullLoggerFactory.Instance).CreateLogger<DiststoreClient>();
        HttpMessageHandler handler = _options.CreateHandler?.Invoke()
            ?? new TlsReloadHandler(_options, () => CreateHandler(_options), logger);
        _runner = new CallRunner(_options, handler, _instruments, logger);
        _leases = new Leases(this, _options.TimeProvider, _runner.Backoff);
        _reads = new EntryReads(_runner, session: null);
        _writes = new EntryWrites(_runner, session: null);
        _listings = new Listings(_runner, session: null);
        _watches = new Watches(_runner, _listings, _options);
    }

    /// <summary>Creates a client for the servers at the given addresses.</summary>
    /// <exception cref="UriFormatException">An address is not an absolute URI.</exception>
    public DiststoreClient(params string[] addresses)
        : this(new DiststoreClientOptions().AddAddresses(addresses)) { }

#pragma warning disable CS8618 // A mock overrides the members that use the fields.
    /// <summary>Creates an instance for a mock, which must override each member that the test calls.</summary>
    protected DiststoreClient() { }
#pragma warning restore CS8618

    private DiststoreClient(DiststoreClient client, Session session)
    {
        _options = client._options;
        _runner = client._runner;
        _session = session;
        _leases = client._leases;
        _reads = new EntryReads(_runner, session);
        _writes = new EntryWrites(_runner, session);
        _listings = new Listings(_runner, session);
        _watches = new Watches(_runner, _listings, _options);
    }

    /// <summary>Operations on the cluster, for operators.</summary>
    public virtual ClusterOperations Cluster => new(_runner);

    internal Listings Listings => _listings;

    internal EntryReads Reads => _reads;

    internal Histories Histories => new(_runner);

    /// <summary>
    /// The log sequence of the last write in this session, or 0 if this client is not a session. Pass the sequence to
    /// <see cref="StartSession"/> to continue the session in another process.
    /// </summary>
    public virtual long SessionSequence => _session?.Sequence ?? 0;

    /// <summary>Creates a session: a client whose reads show its own writes, whichever node responds.</summary>
    /// <param name="sequence">
    /// The log sequence of a write that was made elsewhere. The session's reads show that write too.
    /// </param>
    /// <returns>The session. It shares the connections of this client, and need not be disposed.</returns>
    public virtual DiststoreClient StartSession(long sequence = 0)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(sequence);
        return new DiststoreClient(this, new Session(sequence));
    }

    /// <summary>Operations on a single node, including its local-only entries.</summary>
    /// <param name="name">The node's name, or null for the node at the client's only address.</param>
    public virtual NodeOperations Node(string? name = null) => new(_runner, _reads, name);

    /// <summary>Reads a key. Returns null if the key does not exist.</summary>
    /// <exception cref="DiststoreException">The read failed.</exception>
    public virtual Task<DiststoreEntry?> GetAsync(
        string key,
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _reads.GetAsync(EntryReads.KeyPath, key, options, cancellationToken);

    /// <summary>Reads a key and deserializes its value from JSON. Returns null if the key does not exist.</summary>
    /// <param name="key">The key.</param>
    /// <param name="type">
    /// The JSON metadata of the value's type, from a source-generated context, so that the call works with native AOT.
    /// </param>
    /// <param name="options">The options of the read.</param>
    /// <param name="cancellationToken">Cancels the read.</param>
    /// <exception cref="JsonException">The value is not valid JSON for this type, or is null.</exception>
    /// <exception cref="DiststoreException">The read failed.</exception>
    public virtual async Task<DiststoreEntry<T>?> GetJsonAsync<T>(
        string key,
        JsonTypeInfo<T> type,
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    )
        where T : notnull
    {
        ArgumentNullException.ThrowIfNull(type);
        DiststoreEntry? entry = await GetAsync(key, options, cancellationToken).ConfigureAwait(false);
        if (entry is null)
        {
            return null;
        }

        T value = entry.GetJson(type) ?? throw new JsonException($"The value of '{key}' is null.");
        return new DiststoreEntry<T>(entry.Info, value);
    }

    /// <summary>Reads a key as JSON, with <see cref="JsonSerializerOptions.Web"/>.</summary>
    /// <returns>The entry, or null if the key does not exist.</returns>
    /// <exception cref="JsonException">The value is not valid JSON for this type, or is null.</exception>
    /// <exception cref="DiststoreException">The read failed.</exception>
    [RequiresUnreferencedCode(ReflectionJson.Warning)]
    [RequiresDynamicCode(ReflectionJson.Warning)]
    [OverloadResolutionPriority(1)] // so that "new() { ... }" means the options of the call
    public virtual Task<DiststoreEntry<T>?> GetJsonAsync<T>(
        string key,
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    )
        where T : notnull => GetJsonAsync(key, ReflectionJson.TypeOf<T>(options: null), options, cancellationToken);

    /// <summary>Reads a key as JSON, with the given serializer options.</summary>
    /// <returns>The entry, or null if the key does not exist.</returns>
    /// <exception cref="JsonException">The value is not valid JSON for this type, or is null.</exception>
    /// <exception cref="DiststoreException">The read failed.</exception>
    [RequiresUnreferencedCode(ReflectionJson.Warning)]
    [RequiresDynamicCode(ReflectionJson.Warning)]
    public virtual Task<DiststoreEntry<T>?> GetJsonAsync<T>(
        string key,
        JsonSerializerOptions? serializerOptions,
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    )
        where T : notnull => GetJsonAsync(key, ReflectionJson.TypeOf<T>(serializerOptions), options, cancellationToken);

    /// <summary>
    /// Reads a key from the masters or, if it is a local-only entry, from the node that has it. Returns null if the key
    /// does not exist, or if that node does not respond.
    /// </summary>
    /// <exception cref="DiststoreException">The read failed.</exception>
    public virtual Task<DiststoreEntry?> GetAnywhereAsync(
        string key,
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _reads.GetAsync("/get/", key, options, cancellationToken, operation: "get_anywhere");

    /// <summary>Reads a key only if its version differs from a known one.</summary>
    /// <exception cref="DiststoreException">The read failed.</exception>
    public virtual Task<ConditionalReadResult> GetIfChangedAsync(
        string key,
        EntryVersion knownVersion,
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _reads.GetIfChangedAsync(key, knownVersion, options, cancellationToken);

    /// <summary>Reads the metadata of a key. Returns null if the key does not exist.</summary>
    /// <exception cref="DiststoreException">The read failed.</exception>
    public virtual Task<EntryInfo?> GetInfoAsync(
        string key,
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _reads.GetInfoAsync(key, options, cancellationToken);

    /// <summary>Opens a value, or a range of it, as a stream. Returns null if the key does not exist.</summary>
    /// <exception cref="DiststoreRequestException">The range lies outside the value.</exception>
    /// <exception cref="DiststoreException">The read failed.</exception>
    public virtual Task<OpenedEntry?> OpenReadAsync(
        string key,
        ValueRange? range = null,
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _reads.OpenAsync(key, range, options, cancellationToken);

    /// <summary>Reads any number of keys, in the given order, but not from one snapshot.</summary>
    /// <exception cref="DiststoreException">The read failed.</exception>
    public virtual IAsyncEnumerable<KeyValuePair<string, DiststoreEntry?>> GetManyAsync(
        IEnumerable<string> keys,
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(keys);
        return _reads.GetManyAsync(keys, options, cancellationToken);
    }

    /// <summary>
    /// Reads up to 1,000 keys from one consistent snapshot. The entry is null for a key that does not exist.
    /// </summary>
    /// <exception cref="DiststoreResponseException">
    /// The values exceed the maximum size of a snapshot, about 8 MiB.
    /// </exception>
    /// <exception cref="DiststoreException">The read failed.</exception>
    public virtual Task<IReadOnlyList<DiststoreEntry?>> GetSnapshotAsync(
        IReadOnlyList<string> keys,
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(keys);
        return _reads.GetSnapshotAsync(keys, options, cancellationToken);
    }

    /// <summary>Lists keys without values, ordered by the UTF-8 bytes of the keys.</summary>
    /// <exception cref="DiststoreException">No master responded.</exception>
    public virtual IAsyncEnumerable<EntryInfo> ListAsync(
        string prefix = "",
        ListOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _listings.ListAsync(prefix, options, cancellationToken);

    /// <summary>Lists keys with their values, ordered by the UTF-8 bytes of the keys.</summary>
    /// <exception cref="DiststoreException">No master responded.</exception>
    public virtual IAsyncEnumerable<DiststoreEntry> ListEntriesAsync(
        string prefix = "",
        ListOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _listings.ListEntriesAsync(prefix, options, cancellationToken);

    /// <summary>Counts keys.</summary>
    /// <exception cref="DiststoreException">No master responded.</exception>
    public virtual Task<KeyCount> CountAsync(
        string prefix = "",
        ReadOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _listings.CountAsync(prefix, options, cancellationToken);

    /// <summary>Stores bytes.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    /// <exception cref="DiststoreException">The write was not applied.</exception>
    public virtual Task<WriteResult> PutAsync(
        string key,
        ReadOnlyMemory<byte> value,
        PutOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        string type = MediaTypes.ForHeader(options?.ContentType);
        return _writes.PutAsync(
            key,
            () => new ReadOnlyMemoryContent(value).WithType(type),
            hasSingleUseBody: false,
            isLongRunning: value.Length > CallRunner.LargeBodyBytes,
            options,
            cancellationToken
        );
    }

    /// <summary>Stores text as UTF-8.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    /// <exception cref="DiststoreException">The write was not applied.</exception>
    public virtual Task<WriteResult> PutAsync(
        string key,
        string text,
        PutOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(text);
        return PutAsync(
            key,
            Encoding.UTF8.GetBytes(text),
            WithDefaultType(options, MediaTypes.Text),
            cancellationToken
        );
    }

    /// <summary>
    /// Stores a stream from its current position to its end. The write is retried only if the stream can seek.
    /// </summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    /// <exception cref="DiststoreException">The write was not applied.</exception>
    public virtual Task<WriteResult> PutAsync(
        string key,
        Stream value,
        PutOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(value);
        long? start = value.CanSeek ? value.Position : null;
        string type = MediaTypes.ForHeader(options?.ContentType);
        return _writes.PutAsync(
            key,
            () => new BorrowedStreamContent(value, start).WithType(type),
            hasSingleUseBody: start is null,
            isLongRunning: true,
            options,
            cancellationToken
        );
    }

    /// <summary>Stores a value as JSON, with the media type <c>application/json</c>.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    /// <exception cref="DiststoreException">The write was not applied.</exception>
    public virtual Task<WriteResult> PutJsonAsync<T>(
        string key,
        T value,
        JsonTypeInfo<T> type,
        PutOptions? options = null,
        CancellationToken cancellationToken = default
    ) =>
        PutAsync(
            key,
            JsonSerializer.SerializeToUtf8Bytes(value, type),
            WithDefaultType(options, MediaTypes.Json),
            cancellationToken
        );

    /// <summary>Stores a value as JSON, with <see cref="JsonSerializerOptions.Web"/>.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    /// <exception cref="DiststoreException">The write was not applied.</exception>
    [RequiresUnreferencedCode(ReflectionJson.Warning)]
    [RequiresDynamicCode(ReflectionJson.Warning)]
    [OverloadResolutionPriority(1)] // so that "new() { ... }" means the options of the call
    public virtual Task<WriteResult> PutJsonAsync<T>(
        string key,
        T value,
        PutOptions? options = null,
        CancellationToken cancellationToken = default
    ) => PutJsonAsync(key, value, ReflectionJson.TypeOf<T>(options: null), options, cancellationToken);

    /// <summary>Stores a value as JSON, with the given serializer options.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    /// <exception cref="DiststoreException">The write was not applied.</exception>
    [RequiresUnreferencedCode(ReflectionJson.Warning)]
    [RequiresDynamicCode(ReflectionJson.Warning)]
    public virtual Task<WriteResult> PutJsonAsync<T>(
        string key,
        T value,
        JsonSerializerOptions? serializerOptions,
        PutOptions? options = null,
        CancellationToken cancellationToken = default
    ) => PutJsonAsync(key, value, ReflectionJson.TypeOf<T>(serializerOptions), options, cancellationToken);

    /// <summary>Deletes a key.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    /// <exception cref="DiststoreException">The write was not applied.</exception>
    public virtual Task<WriteResult> DeleteAsync(
        string key,
        WriteOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _writes.DeleteAsync(key, options, cancellationToken);

    /// <summary>Changes or removes the expiry of a key. The value stays, but gets a new version.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    /// <exception cref="DiststoreException">The write was not applied.</exception>
    public virtual Task<WriteResult> TouchAsync(
        string key,
        Expiry expiry,
        WriteOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _writes.TouchAsync(key, expiry, options, cancellationToken);

    /// <summary>Adds to a 64-bit integer that is stored as decimal text. A missing key counts as 0.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    /// <exception cref="DiststoreException">The write was not applied.</exception>
    public virtual Task<IncrementResult> IncrementAsync(
        string key,
        long by = 1,
        IncrementOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _writes.IncrementAsync(key, by, options, cancellationToken);

    /// <summary>Applies several writes atomically if all conditions hold.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    /// <exception cref="DiststoreException">The write was not applied.</exception>
    public virtual Task<TransactionResult> TransactAsync(
        DiststoreTransaction transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return _writes.TransactAsync(transaction, options, cancellationToken);
    }

    /// <summary>Deletes all keys with a prefix, in batches. Keys written in the meantime may be deleted too.</summary>
    /// <returns>The number of deleted keys.</returns>
    /// <exception cref="DiststoreException">The operation failed. Some keys may remain.</exception>
    public virtual Task<long> DeletePrefixAsync(string prefix, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(prefix);
        Keys.CheckPrefix(prefix);
        return _writes.DeletePrefixAsync(prefix, cancellationToken);
    }

    /// <summary>Deletes all keys of the cluster, in the same way as <see cref="DeletePrefixAsync"/>.</summary>
    /// <returns>The number of deleted keys.</returns>
    /// <exception cref="DiststoreException">The operation failed. Some keys may remain.</exception>
    public virtual Task<long> DeleteAllAsync(CancellationToken cancellationToken = default) =>
        _writes.DeletePrefixAsync(prefix: null, cancellationToken);

    /// <summary>Waits for a lease: a lock that only one holder can have at a time.</summary>
    /// <remarks>
    /// If the cluster is unavailable, this method waits for the cluster to return. Only the cancellation token limits
    /// the time.
    /// </remarks>
    /// <param name="key">The key that stores the lease. It must have no other use.</param>
    /// <param name="term">
    /// The time after which another process can take over the lease of a failed holder: 1 second to 10 minutes. Choose
    /// a term that is longer than a failover of the cluster. The client renews the lease three times per term.
    /// </param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <returns>The lease. The caller disposes of it to release it.</returns>
    /// <exception cref="InvalidOperationException">The key has a value that is not a lease.</exception>
    /// <exception cref="DiststoreRequestException">
    /// The cluster rejected the request, for example because the bearer token does not permit it.
    /// </exception>
    /// <exception cref="DiststoreResponseException">A response does not come from a Diststore server.</exception>
    public virtual Task<DiststoreLease> AcquireLeaseAsync(
        string key,
        TimeSpan term,
        CancellationToken cancellationToken = default
    ) => _leases.AcquireAsync(key, term, cancellationToken);

    /// <summary>
    /// Acquires a lease like <see cref="AcquireLeaseAsync"/>, or returns null if the lease has another holder.
    /// </summary>
    /// <remarks>
    /// This method does not wait. It takes over from a failed holder 10 seconds after that holder's term, or as soon
    /// as this client has seen the lease unchanged for a whole term.
    /// </remarks>
    /// <exception cref="InvalidOperationException">The key has a value that is not a lease.</exception>
    /// <exception cref="DiststoreException">The lease was not acquired, or the outcome is unknown.</exception>
    public virtual Task<DiststoreLease?> TryAcquireLeaseAsync(
        string key,
        TimeSpan term,
        CancellationToken cancellationToken = default
    ) => _leases.TryAcquireAsync(key, term, cancellationToken);

    /// <summary>Streams changes in order, each once, across failovers. Overwritten changes may be skipped.</summary>
    /// <exception cref="DiststoreChangesGoneException">The changes are no longer available.</exception>
    /// <exception cref="DiststoreException">The watch failed.</exception>
    public virtual IAsyncEnumerable<Change> WatchAsync(
        WatchOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _watches.WatchAsync(options ?? new WatchOptions(), cancellationToken);

    /// <summary>Streams the current entries and then all changes, for example to maintain a local copy.</summary>
    /// <remarks>
    /// The stream begins with <see cref="ChangeKind.Reset"/>, a put for each entry, and <see cref="ChangeKind.Ready"/>.
    /// Changes follow. If the next changes are no longer available, the stream starts over with a reset. If
    /// <see cref="WatchOptions.Since"/> is set and the changes after that resume token are still available, the stream
    /// begins with those changes instead. While the cluster does not respond, the stream waits for up to
    /// <see cref="DiststoreClientOptions.WatchTimeout"/>.
    /// </remarks>
    /// <exception cref="DiststoreException">The watch failed.</exception>
    public virtual IAsyncEnumerable<Change> FollowAsync(
        WatchOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _watches.FollowAsync(options ?? new WatchOptions(), cancellationToken);

    /// <summary>
    /// Returns the resume token (<see cref="Change.Id"/>) of the latest change, for <see cref="WatchOptions.Since"/>.
    /// </summary>
    /// <exception cref="DiststoreException">The read failed.</exception>
    public virtual Task<string> GetPositionAsync(CancellationToken cancellationToken = default) =>
        _listings.GetPositionAsync(cancellationToken);

    /// <summary>
    /// Checks whether the changes after a resume token (<see cref="Change.Id"/>) are still available.
    /// </summary>
    /// <exception cref="DiststoreException">The read failed.</exception>
    public virtual Task<bool> CanResumeAsync(string id, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(id);
        return _watches.CanResumeAsync(id, cancellationToken);
    }

    /// <summary>Closes all connections. Has no effect on a session.</summary>
    public virtual void Dispose()
    {
        // _instruments is null in a session. A session must not dispose of the shared runner and its connections.
        if (_instruments is not null)
        {
            _runner.Dispose();
            _instruments.Dispose();
        }

        GC.SuppressFinalize(this);
    }

    /// <summary>Uses the bearer token and the certificate files of these options for later calls.</summary>
    internal void UseCredentialsOf(DiststoreClientOptions changed)
    {
        // The addresses stay until a restart, and these servers must not get the token of another cluster.
        if (!_options.IsOtherCluster(changed.Addresses))
        {
            _options.CopyCredentialsFrom(changed);
        }
    }

    private static PutOptions WithDefaultType(PutOptions? options, string contentType)
    {
        options ??= new PutOptions();
        return options with { ContentType = options.ContentType ?? contentType };
    }

    private static SocketsHttpHandler CreateHandler(DiststoreClientOptions options)
    {
        var handler = new SocketsHttpHandler
        {
            ConnectTimeout = options.ConnectTimeout,
            MaxConnectionsPerServer = options.MaxConnectionsPerAddress,
            // Replaces connections from time to time, so that the client notices a new IP address of a host name.
            PooledConnectionLifetime = TimeSpan.FromMinutes(5),
            AutomaticDecompression = DecompressionMethods.None,
        };
        TlsFiles.Apply(options, handler.SslOptions);
        options.ConfigureHandler?.Invoke(handler);
        // Uses only a proxy that ConfigureHandler has set. Otherwise the environment variable http_proxy would send the
        // requests, with their bearer token, through a proxy.
        handler.UseProxy = handler.Proxy is not null;
        handler.AllowAutoRedirect = false;
        handler.UseCookies = false;
        ConnectLimit.Apply(handler, options.TimeProvider);
        return handler;
    }
}
