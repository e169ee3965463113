using Diststore.Core.Model.Monitoring;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.Server.Connections;

/// <summary>
/// Computes the request statistics of this process. Each connection counts its own requests without a lock, and these
/// counts are collected once a second. Latencies and hot keys come from a sample of the requests. Thread-safe.
/// </summary>
public sealed class RequestStats(ConnectionLimit connections, ServerOptions options, TimeProvider time) : IRequestStats
{
    /// <summary>
    /// The number of keys that are tracked at a time. Beyond this number, the key with the fewest requests is dropped.
    /// </summary>
    internal const int MaxKeys = 1024;

    // The keys of one write that count as hot keys. The scripts of BullMQ name up to 14.
    private const int MaxKeysOfWrite = 16;

    private const double LatencyPercentile = 0.99;

    private readonly Lock _lock = new();

    // _lock guards all fields below. Older rates and latencies fade out within _requestWindow.
    private readonly DecayingWindow _requestWindow = new(TimeSpan.FromSeconds(5));
    private readonly RecentKeys _hotKeys = new(MaxKeys, time);
    private readonly LatencyHistogram _readLatencies = new();
    private readonly LatencyHistogram _writeLatencies = new();
    private readonly SampleRate _readSampler = new();
    private readonly SampleRate _writeSampler = new();

    // The number of writes by the name of the access token. Only valid access tokens have a name, so a client cannot
    // make this dictionary grow.
    private readonly Dictionary<string, long> _writesByToken = [];
    private readonly RequestCounts[] _totals = new RequestCounts[Enum.GetValues<ClientPortKind>().Length];
    private RequestCounts _decayedCounts; // of all connections, in _requestWindow
    private double _processorSeconds; // of this process, in _requestWindow
    private TimeSpan _processorTime = Environment.CpuUsage.TotalTime; // at the last collection
    private long _collectedAt = time.GetTimestamp(); // of the last collection; read also without the lock

    /// <summary>Set if the process has a Redis port.</summary>
    public Func<CommandStats>? ReadCommandStats { get; set; }

    /// <summary>Serves a connection, and collects its counts when it ends.</summary>
    internal async Task ServeAsync(ConnectionContext connection, ConnectionDelegate serve)
    {
        ConnectionStats stats = connection.Features.GetRequiredFeature<TrackedConnection>().Stats;
        try
        {
            await serve(connection);
        }
        finally
        {
            lock (_lock)
            {
                Collect(stats, decayFactor: 1);
            }
        }
    }

    /// <summary>
    /// Attributes the next requests of a connection to the access token with this name, or to no access token if the
    /// name is null.
    /// </summary>
    public void SetTokenName(ConnectionStats connection, string? tokenName)
    {
        if (!ReferenceEquals(connection.TokenName, tokenName))
        {
            // A proxy can use one connection for several clients. Requests that still run count for the new access
            // token.
            lock (_lock)
            {
                Collect(connection, decayFactor: 1);
                connection.TokenName = tokenName;
            }
        }
    }

    /// <summary>
    /// Counts a command of the Redis protocol: as one write, or as a read of each key. Returns whether it is in the
    /// sample.
    /// </summary>
    public bool OnCommand(
        ConnectionStats connection,
        bool isWrite,
        string[] keys,
        TimeSpan duration,
        bool isForwarded,
        bool hasFailed
    )
    {
        if (hasFailed)
        {
            connection.AddError();
        }

        if (isWrite)
        {
            connection.AddWrite();
        }
        else
        {
            connection.AddReads(1); // for the first key; further keys are added below
            connection.AddForwarded(isForwarded ? Math.Max(1, keys.Length) : 0);
        }

        bool isMultiGet = !isWrite && keys.Length > 1;
        if (isMultiGet)
        {
            OnManyKeysRead(connection, keys);
        }

        int weight = NextWeight(isWrite);
        if (weight > 0)
        {
            AddSample(isWrite, isMultiGet ? [] : keys.Take(MaxKeysOfWrite).Distinct(), weight, duration);
        }

        return weight > 0;
    }

    /// <summary>
    /// Collects the counts of all connections if the last collection is at least a second old. Call this method after
    /// the requests of a connection have ended.
    /// </summary>
    public void CollectAllIfDue(TrackedConnection connection)
    {
        long ticksSinceCollection = connection.LastEndedAt - Volatile.Read(ref _collectedAt);
        long ticksPerSecond = time.TimestampFrequency;
        if (ticksSinceCollection >= ticksPerSecond)
        {
            TryCollectAll();
        }
    }

    /// <summary>
    /// Counts and samples the keys of a request that reads many keys. The caller counts the request as one read with
    /// <see cref="ConnectionStats.AddReads"/>, so this method adds only the reads of the further keys.
    /// </summary>
    public void OnManyKeysRead(ConnectionStats connection, string[] keys)
    {
        connection.AddReads(keys.Length - 1);
        foreach (string key in keys)
        {
            int weight = _readSampler.NextWeight();
            if (weight > 0)
            {
                lock (_lock)
                {
                    _readSampler.OnSample();
                    _hotKeys.Add(key, weight);
                }
            }
        }
    }

    /// <summary>
    /// Decides whether to sample a request. Returns the number of requests that the sample represents, or 0 to skip it.
    /// </summary>
    public int NextWeight(bool isWrite) => SamplerOf(isWrite).NextWeight();

    /// <inheritdoc/>
    public ProcessStats Read(bool withKeys)
    {
        int openConnections = connections.Count;
        long memoryBytes = Environment.WorkingSet;
        lock (_lock)
        {
            CollectAll();

            RequestCounts rates = _decayedCounts.Times(1 / _requestWindow.Seconds);

            // Hits are the reads less the forwarded reads. The two are counted at different moments, so the difference
            // can briefly be negative.
            rates = rates with { Hits = Math.Max(0, rates.Hits) };
            (double keyRequests, KeyStats[] keys) = _hotKeys.ReadRates(withKeys);
            return new ProcessStats(
                options.Name,
                rates,
                _readLatencies.Percentile(LatencyPercentile),
                _writeLatencies.Percentile(LatencyPercentile),
                openConnections,
                keyRequests,
                keys,
                ReadCommandStats?.Invoke(),
                memoryBytes,
                _processorSeconds / _requestWindow.Seconds
            );
        }
    }

    /// <summary>
    /// Adds a request to the sample. <paramref name="keys"/> count as hot keys.
    /// <paramref name="weight"/> is the number of requests that this sample stands for, from <see cref="NextWeight"/>.
    /// </summary>
    public void AddSample(bool isWrite, IEnumerable<string> keys, int weight, TimeSpan latency)
    {
        lock (_lock)
        {
            SamplerOf(isWrite).OnSample();
            LatencyHistogram latencies = isWrite ? _writeLatencies : _readLatencies;
            latencies.Add(latency, weight);
            foreach (string key in keys)
            {
                _hotKeys.Add(key, weight);
            }
        }
    }

    /// <summary>
    /// Returns the number of writes by the name of the access token. Writes without an access token have the empty
    /// name.
    /// </summary>
    public KeyValuePair<string, long>[] ReadWritesByToken()
    {
        lock (_lock)
        {
            CollectAll();
            return [.. _writesByToken];
        }
    }

    /// <summary>Returns the numbers of requests at a kind of port since the start.</summary>
    public RequestCounts ReadTotals(ClientPortKind port)
    {
        lock (_lock)
        {
            CollectAll();
            return _totals[(int)port];
        }
    }

    private SampleRate SamplerOf(bool isWrite) => isWrite ? _writeSampler : _readSampler;

    // Does nothing if the lock is taken, so no request waits here. Two collections in a row do no harm.
    private void TryCollectAll()
    {
        if (_lock.TryEnter())
        {
            try
            {
                CollectAll();
            }
            finally
            {
                _lock.Exit();
            }
        }
    }

    // Decays the old statistics by the elapsed time, and adds the new counts of all connections. Takes about a
    // millisecond for 10,000 connections.
    private void CollectAll()
    {
        long now = time.GetTimestamp();
        double elapsed = time.GetElapsedTime(_collectedAt, now).TotalSeconds;
        Volatile.Write(ref _collectedAt, now);
        _requestWindow.Advance(elapsed);
        _decayedCounts = _decayedCounts.Times(_requestWindow.OldCountsFactor);
        _readLatencies.Decay(_requestWindow.OldCountsFactor);
        _writeLatencies.Decay(_requestWindow.OldCountsFactor);
        foreach (TrackedConnection connection in connections.OpenConnections)
        {
            Collect(connection.Stats, _requestWindow.NewCountsFactor);
        }

        TimeSpan processorTime = Environment.CpuUsage.TotalTime;
        _processorSeconds *= _requestWindow.OldCountsFactor;
        _processorSeconds += (processorTime - _processorTime).TotalSeconds * _requestWindow.NewCountsFactor;
        _processorTime = processorTime;

        _readSampler.Adapt(_decayedCounts.Reads / _requestWindow.Seconds);
        _writeSampler.Adapt(_decayedCounts.Writes / _requestWindow.Seconds);
    }

    // Adds what a connection has counted since its last collection. The new counts are multiplied by decayFactor; 1
    // leaves them as they are.
    private void Collect(ConnectionStats connection, double decayFactor)
    {
        RequestCounts counts = connection.Collect();
        if (counts.Writes > 0)
        {
            string tokenName = connection.TokenName ?? "";
            _writesByToken[tokenName] = _writesByToken.GetValueOrDefault(tokenName) + (long)counts.Writes;
        }

        _totals[(int)connection.Port] = _totals[(int)connection.Port].Plus(counts);
        _decayedCounts = _decayedCounts.Plus(counts.Times(decayFactor));
    }
}
