using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>A node's reply to a fetch, the time at which the request was sent, and the node's name.</summary>
internal sealed record PeerReply(FetchReply Reply, FreshnessTimestamp SentAt, string? Node = null)
{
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

    /// <summary>
    /// A marker in place of a reply: too many calls are waiting, so no call was made. This says nothing about the
    /// health of the other node. Compare this marker by reference.
    /// </summary>
    public static readonly PeerReply Throttled = new(new FetchReply(FetchStatus.Unknown), default);

    // A marker in place of a reply: the node was called, but its replies to other requests filled the message.
    private static readonly PeerReply NoRoomInReply = new(new FetchReply(FetchStatus.Unknown), default);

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
        if (!ReferenceEquals(fetched, NoRoomInReply))
        {
            return fetched;
        }

        // The reply did not fit into the shared call, so this request gets a call of its own.
        PeerReply?[] replies = await CallAsync(node, [request]);
        return replies[0];
    }

    /// <summary>
    /// Fetches up to <see cref="BatchLimits.MaxRequests"/> keys from a node in one call. Returns the replies in the
    /// order of the requests, as many as fit into one message. <c>WasCalled</c> is false if too many calls were
    /// waiting.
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

        // Compares references, because NoRoomInReply and Throttled are equal by value.
        static bool IsReply(PeerReply? reply) =>
            reply is not null && !ReferenceEquals(reply, NoRoomInReply) && !ReferenceEquals(reply, Throttled);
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

    // Returns one element for each request: its reply, Throttled, NoRoomInReply, or null if the node did not answer.
    private async Task<PeerReply?[]> CallAsync(string node, FetchRequest[] requests)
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
                FetchReply? reply = i < replies.Length ? replies[i] : null;
                fetched[i] = reply is null ? NoRoomInReply : new PeerReply(reply, sentAt, node);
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

    // Requests share a call only if they need the same freshness. Otherwise one strong read would make all others wait.
    // MaxAge is null for the requests that may have to wait at the primary: strong ones, and those with a MinSequence.
    private readonly record struct BatchKey(string Node, TimeSpan? MaxAge);
}
