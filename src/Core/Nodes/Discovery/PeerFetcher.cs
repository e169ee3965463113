using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Discovery;

/// <summary>Another node's reply to a fetch, and when the request was sent. The age counts from then.</summary>
internal sealed record PeerReply(FetchReply Reply, FreshnessTimestamp SentAt)
{
    public TimeSpan Age(TimeProvider time) => FreshnessTimestamp.AddAges(Reply.Age, SentAt.Age(time));
}

/// <summary>Fetches keys from nodes. Concurrent reads from one node share a call. Node scheduler only.</summary>
internal sealed class PeerFetcher(NodeContext context, FetchHandler handler)
{
    /// <summary>
    /// Limits the calls in progress, to all other nodes together. Each returns up to one batch of bytes, or one value
    /// of the largest size, on the connection that also carries replication.
    /// </summary>
    internal const int MaxCalls = 8;

    /// <summary>Limits the calls that wait for a slot, each for at most one reply timeout.</summary>
    internal const int MaxWaitingCalls = 4096;

    // Limits the batchers. At this number the idle ones are removed.
    private const int MaxBatchers = 256;

    /// <summary>Too many calls are waiting, so no node was called. This says nothing about the node.</summary>
    public static readonly PeerReply Throttled = new(new FetchReply(FetchStatus.Unknown), default);

    // The node was called, but its replies to other requests filled the message.
    private static readonly PeerReply Truncated = new(new FetchReply(FetchStatus.Unknown), default);

    private readonly ConcurrencyLimiter _limiter = new(
        MaxCalls,
        MaxWaitingCalls,
        context.Settings.ReplyTimeout,
        context.Time
    );
    private readonly Dictionary<BatchKey, RequestBatcher<FetchRequest, PeerReply?>> _batchers = [];

    /// <summary>
    /// Fetches a key. Returns <see langword="null"/> without a timely reply, and <see cref="Throttled"/> if too many
    /// calls are waiting.
    /// </summary>
    public async Task<PeerReply?> FetchAsync(string node, FetchRequest request)
    {
        PeerReply? fetched = await GetBatcher(node, request).SendAsync(request);
        if (!ReferenceEquals(fetched, Truncated))
        {
            return fetched;
        }

        // The reply did not fit into the shared call, so this request gets a call of its own.
        PeerReply?[] replies = await CallAsync(node, [request]);
        return replies[0];
    }

    /// <summary>
    /// Fetches up to <see cref="BatchLimits.MaxRequests"/> keys from a node in one call. Returns the first replies that
    /// fit into one message. <c>WasCalled</c> is false if too many calls were waiting.
    /// </summary>
    public async Task<(IReadOnlyList<PeerReply> Fetched, bool WasCalled)> FetchManyAsync(
        string node,
        FetchRequest[] requests
    )
    {
        PeerReply?[] fetched = await CallAsync(node, requests);
        PeerReply[] replies = [.. fetched.TakeWhile(IsReply).OfType<PeerReply>()];
        bool wasCalled = !ReferenceEquals(fetched[0], Throttled);
        return (replies, wasCalled);

        // Compares references, because Truncated and Throttled are equal by value.
        static bool IsReply(PeerReply? reply) =>
            reply is not null && !ReferenceEquals(reply, Truncated) && !ReferenceEquals(reply, Throttled);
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
                requests => CallAsync(node, requests),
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

    private async Task<PeerReply?[]> CallAsync(string node, FetchRequest[] requests)
    {
        // Calls to this node use no connection.
        bool isOwn = node == context.Settings.Name;
        if (!isOwn && !await _limiter.AcquireAsync())
        {
            return [.. requests.Select(static _ => Throttled)];
        }

        try
        {
            FreshnessTimestamp sentAt = FreshnessTimestamp.Now(context.Time);
            FetchReply?[]? replies;
            if (isOwn)
            {
                replies = await HandleOwnAsync(requests);
            }
            else
            {
                replies = await context.CallAsync<FetchReply?[]>(
                    node,
                    peer => peer.FetchAsync(requests)!,
                    context.Settings.ReplyTimeout
                );
            }

            var fetched = new PeerReply?[requests.Length];
            if (replies is null)
            {
                return fetched;
            }

            for (int i = 0; i < fetched.Length; i++)
            {
                FetchReply? reply = i < replies.Length ? replies[i] : null;
                fetched[i] = reply is null ? Truncated : new PeerReply(reply, sentAt);
            }

            return fetched;
        }
        finally
        {
            if (!isOwn)
            {
                _limiter.Release();
            }
        }
    }

    private async Task<FetchReply?[]?> HandleOwnAsync(FetchRequest[] requests)
    {
        try
        {
            return await handler
                .HandleAsync(requests)
                .WaitAsync(context.Settings.ReplyTimeout, context.Time, context.Stopping);
        }
        catch (TimeoutException)
        {
            return null;
        }
    }

    // Requests share a call only if they need the same freshness. Otherwise one strong read would make all others wait.
    private readonly record struct BatchKey(string Node, TimeSpan? MaxAge);
}
