using System.Diagnostics;
using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>A node's reply to a fetch, the time at which the request was sent, and the node's name.</summary>
internal sealed record PeerReply(FetchReply Reply, FreshnessTimestamp SentAt, string? Node = null)
{
    /// <summary>True if the reply says whether the key exists.</summary>
    public bool IsKnown => Reply.Status is FetchStatus.Found or FetchStatus.NotFound;

    /// <summary>Returns the age in the reply, plus the time since the request was sent.</summary>
    public TimeSpan Age(TimeProvider time) => FreshnessTimestamp.AddAges(Reply.Age, SentAt.Age(time));
}

/// <summary>
/// Fetches entries from nodes. Concurrent fetches from one node share a call: a <em>batcher</em> collects their
/// requests. Node scheduler only.
/// </summary>
internal sealed class PeerFetcher(NodeContext context, FetchHandler handler)
{
    /// <summary>
    /// Limits the calls in progress, to all other nodes together. Their replies share a connection with replication,
    /// and each can hold <see cref="BatchLimits.MaxResponseBytes"/> or one value of the maximum size.
    /// </summary>
    internal const int MaxCalls = 8;

    /// <summary>
    /// Limits the calls that wait because of <see cref="MaxCalls"/>, each for at most one reply timeout.
    /// </summary>
    internal const int MaxWaitingCalls = 4096;

    // There is one batcher for each BatchKey. At this number of batchers, the idle ones are removed.
    private const int MaxBatchers = 256;

    private static readonly PeerReply Throttled = new(new FetchReply(FetchStatus.Throttled), default);

    private readonly ConcurrencyLimiter _limiter = new(
        MaxCalls,
        MaxWaitingCalls,
        context.Settings.ReplyTimeout,
        context.Time
    );
    private readonly Dictionary<BatchKey, RequestBatcher<FetchRequest, PeerReply?>> _batchers = [];

    /// <summary>
    /// Fetches a key. Returns <see langword="null"/> without a timely reply. If the request is traced, the fetch gets a
    /// span named <paramref name="spanName"/>.
    /// </summary>
    public async Task<PeerReply?> FetchAsync(string spanName, string node, FetchRequest request)
    {
        using Activity? span = RequestTrace.Start(spanName, node);
        PeerReply? fetched = await GetBatcher(node, request).SendAsync(request);
        if (fetched?.Reply.Status == FetchStatus.NoRoom)
        {
            // The reply did not fit into the shared call, so this request gets a call of its own.
            PeerReply?[] replies = await FetchManyAsync(node, [request]);
            fetched = replies[0];
        }

        span?.SetTag("diststore.outcome", $"{fetched?.Reply.Status ?? FetchStatus.Unknown}");
        return fetched;
    }

    /// <summary>
    /// Fetches up to <see cref="BatchLimits.MaxRequests"/> keys in one call. Returns one element for each request. All
    /// are <see langword="null"/> without a timely reply.
    /// </summary>
    public async Task<PeerReply?[]> FetchManyAsync(string node, FetchRequest[] requests)
    {
        // A call to this node uses no connection, so the limiter does not count it.
        bool isCallToSelf = node == context.Name;
        if (!isCallToSelf && !await _limiter.AcquireAsync())
        {
            return [.. requests.Select(static _ => Throttled)];
        }

        try
        {
            FreshnessTimestamp sentAt = FreshnessTimestamp.Now(context.Time);
            FetchReply?[]? replies;
            if (isCallToSelf)
            {
                replies = await context.WithTimeoutAsync(handler.HandleAsync(requests), context.Settings.ReplyTimeout);
            }
            else
            {
                replies = await context.CallAsync<FetchReply?[]>(node, api => api.Peer.FetchAsync(requests)!);
            }

            var fetched = new PeerReply?[requests.Length];
            if (replies is null)
            {
                return fetched;
            }

            for (int i = 0; i < fetched.Length; i++)
            {
                FetchReply reply = replies.ElementAtOrDefault(i) ?? new FetchReply(FetchStatus.NoRoom);
                fetched[i] = new PeerReply(reply, sentAt, node);
            }

            return fetched;
        }
        finally
        {
            if (!isCallToSelf)
            {
                _limiter.Release();
            }
        }
    }

    private RequestBatcher<FetchRequest, PeerReply?> GetBatcher(string node, FetchRequest request)
    {
        bool needsPrimary = request.IsStrong || request.MinSequence > 0;
        var batchKey = new BatchKey(node, MaxAge: needsPrimary ? null : request.MaxAge);
        if (!_batchers.TryGetValue(batchKey, out RequestBatcher<FetchRequest, PeerReply?>? batcher))
        {
            if (_batchers.Count >= MaxBatchers)
            {
                RemoveIdleBatchers();
            }

            batcher = new RequestBatcher<FetchRequest, PeerReply?>(
                requests => FetchManyAsync(node, requests),
                Throttled,
                context.Settings.ReplyTimeout,
                context.Time
            );
            _batchers.Add(batchKey, batcher);
        }

        return batcher;
    }

    private void RemoveIdleBatchers()
    {
        BatchKey[] idle = [.. _batchers.Keys.Where(batchKey => _batchers[batchKey].IsIdle)];
        foreach (BatchKey batchKey in idle)
        {
            _batchers.Remove(batchKey);
        }
    }

    // Requests share a call only if they need the same freshness. Otherwise one strong read would make all others wait.
    // MaxAge is null for the requests that may have to wait at the primary: strong ones, and those with a MinSequence.
    private readonly record struct BatchKey(string Node, TimeSpan? MaxAge);
}
