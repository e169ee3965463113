using Diststore.Core.Model.Monitoring;

namespace Diststore.Server.Connections;

/// <summary>The kinds of ports for clients.</summary>
public enum ClientPortKind
{
    /// <summary><c>Http:Port</c> and <c>Https:Port</c>.</summary>
    Http = 0,

    /// <summary><c>Redis:Port</c>.</summary>
    Redis = 1,

    /// <summary><c>Redis:LocalCachePort</c>.</summary>
    RedisLocalCache = 2,
}

/// <summary>
/// The request counters of one connection. Thread-safe.
/// </summary>
public sealed class ConnectionStats
{
    private long _reads;
    private long _forwarded;
    private long _writes;
    private long _errors;
    private long _bytes;
    private long _sentBytes;
    private RequestCounts _collected; // the counts at the last call of Collect; guarded by the lock of RequestStats

    /// <summary>
    /// The name of the last request's access token; null if that request had no token. Written under the lock of
    /// RequestStats.
    /// </summary>
    internal string? TokenName { get; set; }

    /// <summary>The port of the connection. Set before its first request.</summary>
    public ClientPortKind Port { get; set; }

    /// <summary>The bytes that the transport has taken, with those of TLS.</summary>
    public long SentBytes => Volatile.Read(ref _sentBytes);

    /// <summary>Adds to the number of keys that were read.</summary>
    public void AddReads(int keys) => Interlocked.Add(ref _reads, keys);

    /// <summary>Adds to the number of keys whose read needed a call to another process.</summary>
    public void AddForwarded(int keys) => Interlocked.Add(ref _forwarded, keys);

    /// <summary>Counts a request that writes.</summary>
    public void AddWrite() => Interlocked.Increment(ref _writes);

    /// <summary>Counts a request that has failed.</summary>
    public void AddError() => Interlocked.Increment(ref _errors);

    internal void AddSentBytes(long bytes) => Interlocked.Add(ref _sentBytes, bytes);

    /// <summary>Counts bytes that were received.</summary>
    public void AddBytes(long bytes) => Interlocked.Add(ref _bytes, bytes);

    /// <summary>Returns the counts since the last call. Callers hold the lock of <see cref="RequestStats"/>.</summary>
    internal RequestCounts Collect()
    {
        long reads = Volatile.Read(ref _reads);
        var counts = new RequestCounts(
            Reads: reads,
            Hits: reads - Volatile.Read(ref _forwarded),
            Writes: Volatile.Read(ref _writes),
            Errors: Volatile.Read(ref _errors),
            Bytes: Volatile.Read(ref _bytes) + SentBytes
        );
        RequestCounts negatedEarlierCounts = _collected.Times(-1);
        RequestCounts added = counts.Plus(negatedEarlierCounts);
        _collected = counts;
        return added;
    }
}
