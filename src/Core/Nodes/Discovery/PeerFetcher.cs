using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Discovery;

/// <summary>Another node's reply to a fetch, and when the request was sent. The age counts from then.</summary>
internal sealed record PeerReply(FetchReply Reply, FreshnessTimestamp Asked)
{
    public TimeSpan Age(TimeProvider time) => FreshnessTimestamp.Sum(Reply.Age, Asked.Age(time));
}

/// <summary>Fetches keys from nodes. Concurrent reads from one node share a call. Node scheduler only.</summary>
internal sealed class PeerFetcher(NodeContext context, FetchHandler handler)
{
    /// <summary>
    /// Calls in progress, to all other nodes together. Each returns up to one batch of bytes, or one value of the
    /// largest size, on the connection that also carries replication.
    /// </summary>
    internal const int MaxCalls = 8;

    /// <summary>Calls that wait for a slot, each for at most one reply timeout.</summary>
    internal const int MaxWaitingCalls = 4096;

    // Lanes that are kept. Beyond this number the idle ones are removed.
    private const int MaxLanes = 256;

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
    private readonly Dictionary<Lane, RequestBatcher<FetchRequest, PeerReply?>> _lanes = [];

    /// <summary>Fetches a key. Returns <see langword="null"/> without a timely reply, or Throttled.</summary>
    public async Task<PeerReply?> AskAsync(string node, FetchRequest request)
    {
        PeerReply? fetched = await GetLane(node, request).SendAsync(request);
        return ReferenceEquals(fetched, Truncated) ? (await CallAsync(node, [request]))[0] : fetched;
    }

    /// <summary>
    /// Fetches up to <see cref="BatchLimits.MaxRequests"/> keys from a node in one call. Returns the first replies that
    /// fit into one message. <c>WasCalled</c> is false if too many calls were waiting.
    /// </summary>
    public async Task<(IReadOnlyList<PeerReply> Fetched, bool WasCalled)> AskManyAsync(
        string node,
        FetchRequest[] requests
    )
    {
        PeerReply?[] fetched = await CallAsync(node, requests);
        return (
            [.. fetched.TakeWhile(IsReply).Select(static reply => reply!)],
            !ReferenceEquals(fetched[0], Throttled)
        );

        // The two markers are equal by value.
        static bool IsReply(PeerReply? reply) =>
            reply is not null && !ReferenceEquals(reply, Truncated) && !ReferenceEquals(reply, Throttled);
    }

    private RequestBatcher<FetchRequest, PeerReply?> GetLane(string node, FetchRequest request)
    {
        var lane = new Lane(node, request.IsStrong || request.MinSequence > 0 ? null : request.MaxAge);
        if (!_lanes.TryGetValue(lane, out RequestBatcher<FetchRequest, PeerReply?>? batcher))
        {
            if (_lanes.Count >= MaxLanes)
            {
                foreach (
                    Lane idle in _lanes
                        .Where(static pair => pair.Value.IsIdle)
                        .Select(static pair => pair.Key)
                        .ToArray()
                )
                {
                    _lanes.Remove(idle);
                }
            }

            batcher = new RequestBatcher<FetchRequest, PeerReply?>(
                requests => CallAsync(node, requests),
                Throttled,
                context.Settings.ReplyTimeout,
                context.Time
            );
            _lanes.Add(lane, batcher);
        }

        return batcher;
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
            FreshnessTimestamp asked = FreshnessTimestamp.Now(context.Time);
            FetchReply?[]? replies = isOwn
                ? await HandleOwnAsync(requests)
                : await context.CallAsync<FetchReply?[]>(
                    node,
                    peer => peer.FetchAsync(requests)!,
                    context.Settings.ReplyTimeout
                );
            return replies is null
                ? new PeerReply?[requests.Length]
                :
                [
                    .. requests.Select(
                        (_, i) =>
                            i < replies.Length && replies[i] is { } reply ? new PeerReply(reply, asked) : Truncated
                    ),
                ];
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
    private readonly record struct Lane(string Node, TimeSpan? MaxAge);
}
