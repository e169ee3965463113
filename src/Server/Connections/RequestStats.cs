using System.IO.Pipelines;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.Server.Connections;

/// <summary>
/// Counts the requests of this process: all of them by connection, without a lock, and a sample in more detail. Once a
/// second, a request collects the counts of all connections. Thread-safe.
/// </summary>
internal sealed class RequestStats : IRequestStats
{
    /// <summary>The number of keys that are tracked. Beyond it, the one with the fewest reads is dropped.</summary>
    public const int MaxKeys = 1024;

    private const double HighPercentile = 0.99;

    private readonly ConnectionLimit _connections;
    private readonly ServerOptions _options;
    private readonly TimeProvider _time;
    private readonly Lock _lock = new();
    private readonly DecayingWindow _window = new(TimeSpan.FromSeconds(5)); // guarded by _lock, like all below
    private readonly DecayingWindow _keyWindow = new(TimeSpan.FromSeconds(HotKeys.WindowSeconds));
    private readonly FrequentKeys _keys = new(MaxKeys);
    private readonly LatencyHistogram _readLatencies = new();
    private readonly LatencyHistogram _writeLatencies = new();
    private readonly SampleRate _readRate = new();
    private readonly SampleRate _writeRate = new();

    // Only names of valid tokens.
    private readonly Dictionary<string, long> _writesByToken = new(StringComparer.Ordinal);
    private RequestCounts _total;
    private double _keyReads;
    private long _collectedAt; // written under _lock

    /// <param name="connections">The open connections.</param>
    /// <param name="options">The options of the API.</param>
    /// <param name="time">The clock.</param>
    public RequestStats(ConnectionLimit connections, ServerOptions options, TimeProvider time)
    {
        (_connections, _options, _time, _collectedAt) = (connections, options, time, time.GetTimestamp());
    }

    /// <summary>Serves a connection. Counts its bytes, and collects its counts when it ends.</summary>
    public async Task ServeAsync(ConnectionContext connection, ConnectionDelegate serve)
    {
        ConnectionStats activity = connection.Features.GetRequiredFeature<TrackedConnection>().Activity;
        IDuplexPipe transport = connection.Transport;
        connection.Transport = new CountedTransport(transport, activity);
        try
        {
            await serve(connection);
        }
        finally
        {
            connection.Transport = transport;
            lock (_lock)
            {
                Collect(activity, weight: 1);
            }
        }
    }

    /// <summary>Counts the further requests of a connection for a token; null for none.</summary>
    public void SetToken(ConnectionStats connection, string? token)
    {
        if (!ReferenceEquals(connection.Token, token))
        {
            // A proxy can use one connection for several clients. Requests that still run count for the next one.
            lock (_lock)
            {
                Collect(connection, weight: 1);
                connection.Token = token;
            }
        }
    }

    /// <summary>Counts a command of the Redis protocol: as one write, or as a read of each key.</summary>
    public void OnCommand(
        ConnectionStats connection,
        bool isWrite,
        string[] keys,
        long startedAt,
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
            connection.AddReads(1);
            connection.AddForwarded(isForwarded ? Math.Max(1, keys.Length) : 0);
        }

        if (!isWrite && keys.Length > 1)
        {
            OnKeys(connection, keys);
        }

        if (NextWeight(isWrite) is > 0 and var weight)
        {
            Record(isWrite, !isWrite && keys is [var key] ? key : null, weight, _time.GetElapsedTime(startedAt));
        }
    }

    /// <summary>
    /// Collects the counts of all connections if that is due. Call it after the requests of a connection have ended.
    /// </summary>
    public void OnEnded(TrackedConnection connection)
    {
        if (connection.LastEndedAt - Volatile.Read(ref _collectedAt) >= _time.TimestampFrequency)
        {
            TryAdvance();
        }
    }

    /// <summary>Counts the keys of a request that reads many. The request itself counts as one read.</summary>
    public void OnKeys(ConnectionStats connection, string[] keys)
    {
        connection.AddReads(keys.Length - 1);
        foreach (string key in keys)
        {
            if (_readRate.Next() is > 0 and var weight)
            {
                lock (_lock)
                {
                    _readRate.OnSample();
                    AddKey(key, weight);
                }
            }
        }
    }

    /// <summary>
    /// Returns the number of requests for which this one stands in the sample; 0 if it is not sampled.
    /// </summary>
    public int NextWeight(bool isWrite) => (isWrite ? _writeRate : _readRate).Next();

    /// <inheritdoc/>
    public ProcessStats Read(bool withKeys)
    {
        int open = _connections.Count;
        lock (_lock)
        {
            Advance();

            // A read that is repeated after a wait for memory can be forwarded twice.
            RequestCounts rates = _total.Times(1 / _window.Seconds);
            return new ProcessStats(
                _options.Name,
                rates with
                {
                    Hits = Math.Max(0, rates.Hits),
                },
                _readLatencies.Percentile(HighPercentile),
                _writeLatencies.Percentile(HighPercentile),
                open,
                _keyReads / _keyWindow.Seconds,
                withKeys ? TopKeys() : []
            );
        }
    }

    /// <summary>Adds a request to the sample. <paramref name="key"/> is the key that it has read, or null.</summary>
    public void Record(bool isWrite, string? key, int weight, TimeSpan latency)
    {
        lock (_lock)
        {
            (isWrite ? _writeRate : _readRate).OnSample();
            (isWrite ? _writeLatencies : _readLatencies).Add(latency, weight);
            if (key is not null)
            {
                AddKey(key, weight);
            }
        }
    }

    /// <summary>Returns the number of writes by the name of the token; the name is empty for none.</summary>
    public KeyValuePair<string, long>[] ReadWritesByToken()
    {
        lock (_lock)
        {
            Advance();
            return [.. _writesByToken];
        }
    }

    private void AddKey(string key, int weight)
    {
        _keyReads += weight;
        _keys.Add(key, weight);
    }

    // Other requests do not wait. One that comes too late repeats this, which does no harm.
    private void TryAdvance()
    {
        if (_lock.TryEnter())
        {
            try
            {
                Advance();
            }
            finally
            {
                _lock.Exit();
            }
        }
    }

    // Takes about a millisecond for 10,000 connections.
    private void Advance()
    {
        long now = _time.GetTimestamp();
        double elapsed = _time.GetElapsedTime(_collectedAt, now).TotalSeconds;
        Volatile.Write(ref _collectedAt, now);
        _window.Advance(elapsed);
        _keyWindow.Advance(elapsed);
        _total = _total.Times(_window.Decay);
        _readLatencies.Decay(_window.Decay);
        _writeLatencies.Decay(_window.Decay);
        _keys.Decay(_keyWindow.Decay);
        _keyReads *= _keyWindow.Decay;
        foreach (TrackedConnection connection in _connections.Open)
        {
            Collect(connection.Activity, _window.Recent);
        }

        _readRate.Adapt(_total.Reads / _window.Seconds);
        _writeRate.Adapt(_total.Writes / _window.Seconds);
    }

    private void Collect(ConnectionStats connection, double weight)
    {
        RequestCounts counts = connection.Collect();
        if (counts.Writes > 0)
        {
            string token = connection.Token ?? "";
            _writesByToken[token] = _writesByToken.GetValueOrDefault(token) + (long)counts.Writes;
        }

        _total = _total.Plus(counts.Times(weight));
    }

    private KeyStats[] TopKeys()
    {
        int characters = 0;
        return
        [
            .. _keys
                .Items.OrderByDescending(static key => key.Reads)
                .Take(ProcessStats.MaxKeys)
                .TakeWhile(key => (characters += key.Key.Length) <= ProcessStats.MaxKeyCharacters)
                .Select(key => new KeyStats(key.Key, key.Reads / _keyWindow.Seconds)),
        ];
    }
}
