using Diststore.Cluster.Nodes.Polling;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>Fetches many keys from the primary in one call, and caches them. Node scheduler only.</summary>
internal sealed class MultiGetFetcher(
    PrimaryLocator locator,
    PeerFetcher fetcher,
    InvalidationPoller poller,
    ReadPath readPath
)
{
    // If the primary does not answer, this many keys are read at a time, each by an ordinary get. The number is small,
    // because each value may have the maximum size.
    private const int MaxConcurrentSingleReads = 4;

    /// <summary>
    /// Reads the keys that a <see cref="MultiGet"/> has missed. May return results for only the first few keys, but
    /// returns at least one.
    /// </summary>
    public async Task<ReadResult[]> ReadFirstAsync(string[] keys, ReadOptions options)
    {
        poller.PollIfBehind(options);
        if (await FetchFromPrimaryAsync(keys, options) is { Length: > 0 } fetched)
        {
            return fetched;
        }

        ReadResult[] results = await Task.WhenAll(
            keys.Take(MaxConcurrentSingleReads).Select(key => readPath.GetAsync(key, options, ForwardReason.Miss))
        );
        for (int i = 0; i < results.Length; i++)
        {
            // A multi-get returns expiry times. A cached entry may lack its expiry time, so the primary is asked.
            if (results[i].LacksExpiryTime)
            {
                results[i] = await readPath.AskPrimaryAsync(keys[i], options);
            }
        }

        return results;
    }

    /// <summary>Fetches a batch of <c>CacheRefresher</c>.</summary>
    public Task<ReadResult[]> RefreshAsync(string[] keys) => FetchFromPrimaryAsync(keys, options: default);

    // Returns the results of the first keys, as many as fit into one message; none if the primary gave no answer.
    private async Task<ReadResult[]> FetchFromPrimaryAsync(string[] keys, ReadOptions options)
    {
        if (await locator.FindViewAsync(writer: null) is not { } view)
        {
            return [];
        }

        FetchRequest[] requests = [.. keys.Select(key => readPath.CreateRequestToPrimary(key, options))];
        PeerReply?[] replies = await fetcher.FetchManyAsync(view.Primary.Name, requests);
        if (replies[0] is null or { Reply.Status: FetchStatus.Unknown })
        {
            locator.OnPrimaryFailed(view, replies[0]?.Reply.View);
        }

        IEnumerable<PeerReply?> known = replies.TakeWhile(static reply => reply is { IsKnown: true });
        return [.. keys.Zip(known, (key, reply) => readPath.CacheAndReturn(key, reply!, options))];
    }
}
