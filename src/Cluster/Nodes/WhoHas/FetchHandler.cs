using Diststore.Cluster.Caching;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>Handles fetch requests of other nodes and of this one. Node scheduler only.</summary>
internal sealed class FetchHandler(RoleManager roleManager, OwnDataLookup ownDataLookup)
{
    /// <summary>
    /// Returns one element for each request: its reply, or <see langword="null"/> if the earlier replies already fill
    /// one message.
    /// </summary>
    public async Task<FetchReply?[]> HandleAsync(FetchRequest[] requests)
    {
        if (roleManager.Primary is { State.IsReady: true } primary)
        {
            return await primary.Reads.FetchAsync(requests);
        }

        string[] keys = [.. requests.Select(static request => request.Key)];
        IReadOnlyList<LookupResult> found = await ownDataLookup.FindManyAsync(
            keys,
            BatchLimits.MaxResponseBytes,
            isForPeer: true
        );
        var replies = new FetchReply?[requests.Length];
        for (int i = 0; i < found.Count; i++)
        {
            replies[i] = ToReply(requests[i], found[i]);
        }

        return replies;
    }

    // Builds the reply of a node that is not the primary. Only the primary may answer a strong read or say "not found",
    // so the status is Found or Unknown. The reply has the remaining time to live, because the caller cannot compare an
    // expiry time of the primary's clock with its own clock.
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
            Timeline: found.Timeline
        );
    }
}
