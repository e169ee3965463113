using Diststore.Core.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes.Reads;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Discovery;

/// <summary>Handles fetch requests of other nodes and of this one. Node scheduler only.</summary>
internal sealed class FetchHandler(RoleManager roleManager, LocalLookup localLookup)
{
    /// <summary>
    /// Returns one reply per request. When the replies fill one message, the remaining ones are <see langword="null"/>.
    /// </summary>
    public async Task<FetchReply?[]> HandleAsync(FetchRequest[] requests)
    {
        if (roleManager.Primary is { IsReady: true } primary)
        {
            return await primary.Reads.FetchAsync(requests);
        }

        string[] keys = [.. requests.Select(static request => request.Key)];
        IReadOnlyList<LookupResult> found = await localLookup.FindManyAsync(keys, BatchLimits.MaxResponseBytes);
        var replies = new FetchReply?[requests.Length];
        for (int i = 0; i < found.Count; i++)
        {
            replies[i] = ToReply(requests[i], found[i]);
        }

        return replies;
    }

    // The reply of a node that is not the primary. It has an entry, or the status Unknown: only the primary may answer
    // a strong read, or say "not found". It carries the remaining time to live, because the expiry time is by the
    // primary's clock, which the caller cannot compare with its own.
    private FetchReply ToReply(FetchRequest request, LookupResult found)
    {
        bool isFreshEnough = found.Age <= request.MaxAge && found.CompleteThrough.Sequence >= request.MinSequence;
        if (request.IsStrong || found.Entry is null || !isFreshEnough)
        {
            return new FetchReply(FetchStatus.Unknown, View: roleManager.Views.Newest);
        }

        return new FetchReply(
            FetchStatus.Found,
            found.Entry,
            View: null,
            found.RemainingTimeToLive,
            found.CompleteThrough,
            found.Age,
            History: found.History
        );
    }
}
