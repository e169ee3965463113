using Diststore.Cluster.Replication;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>The result of a search for a local-only entry.</summary>
/// <param name="Entry">The entry, if it was found.</param>
/// <param name="SilentNode">
/// A node that may have the key but does not answer. If there is such a node, it is unknown whether the key exists.
/// </param>
/// <param name="Holder">The other node that has the entry.</param>
internal readonly record struct LocalSearchResult(Entry? Entry, string? SilentNode = null, string? Holder = null);

/// <summary>
/// Searches the local-only entries of all nodes for a key that the masters do not have. Looks on this node first. Then
/// fetches from the nodes that respond to the who-has query. Then calls the remaining candidates: the nodes that may
/// have the key. The result is "not found" only after every candidate has answered or left the cluster. Node scheduler
/// only.
/// </summary>
internal sealed class LocalSearch(NodeContext context, PrimaryLocator locator)
{
    /// <summary>The maximum number of concurrent calls of a search.</summary>
    public const int MaxCalls = 64;

    // The time to wait for responses, counted from the sending of the query. A later response is probably lost.
    private static readonly TimeSpan DatagramTimeout = TimeSpan.FromMilliseconds(10);

    /// <summary>Searches for a key.</summary>
    /// <param name="key">The key.</param>
    /// <param name="query">The who-has query of this read, if there is one.</param>
    /// <param name="candidates">The nodes that may have the key; <see langword="null"/> for all.</param>
    public async Task<LocalSearchResult> FindAsync(string key, WhoHasQuery? query, IReadOnlyList<string>? candidates)
    {
        if (await context.Store.ReadLocalOnlyAsync(key) is { } own)
        {
            return new LocalSearchResult(own);
        }

        candidates ??= context.Transport.Members;
        List<string> unanswered = [.. candidates.Where(node => node != context.Name)];
        if (query is not null && await FindByQueryAsync(key, query, unanswered) is { } found)
        {
            return found;
        }

        return await FindByCallsAsync(key, unanswered);
    }

    // Fetches from the nodes that respond to the query. Removes each node that lacks the key from the unanswered ones.
    private async Task<LocalSearchResult?> FindByQueryAsync(string key, WhoHasQuery query, List<string> unanswered)
    {
        int nextHolder = 0;
        while (true)
        {
            unanswered.RemoveAll(query.LacksLocalKey);
            if (nextHolder < query.LocalHolders.Count)
            {
                string holder = query.LocalHolders[nextHolder];
                nextHolder++;
                LocalReply? reply = await FetchAsync(holder, key);
                if (reply?.Entry is { } entry)
                {
                    return new LocalSearchResult(entry, Holder: holder);
                }

                if (reply is not null)
                {
                    unanswered.Remove(holder);
                }
            }
            else if (unanswered.Count == 0 || !await query.WaitAsync(DatagramTimeout, context.Time, context.Stopping))
            {
                return null;
            }
        }
    }

    private async Task<LocalSearchResult> FindByCallsAsync(string key, List<string> unanswered)
    {
        long started = context.Timestamp;
        while (unanswered.Count > 0)
        {
            foreach (string[] nodes in unanswered.ToArray().Chunk(MaxCalls))
            {
                if (await FetchFromAnyAsync(key, nodes, unanswered) is { } found)
                {
                    return found;
                }
            }

            // The entries of a node that has left are gone, so the search need not wait for that node. HasLeft is false
            // for a candidate that this node has never seen as a member. Such a candidate may have just joined, because
            // the primary can learn of new members before this node does.
            context.SeenMembers.Record();
            unanswered.RemoveAll(node => context.SeenMembers.HasLeft(node));
            if (unanswered.Count == 0)
            {
                break;
            }

            if (context.TimeSince(started) >= locator.Timeout)
            {
                return new LocalSearchResult(Entry: null, SilentNode: unanswered[0]);
            }

            await context.Delay(NodeContext.RetryPause);
        }

        return new LocalSearchResult(Entry: null);
    }

    // Calls all these nodes at once. Returns the first entry found, without waiting for the other calls. Removes each
    // node that lacks the key from the unanswered ones.
    private async Task<LocalSearchResult?> FetchFromAnyAsync(string key, string[] nodes, List<string> unanswered)
    {
        List<Task<(string Node, LocalReply? Reply)>> calls = [.. nodes.Select(FetchFromAsync)];
        while (calls.Count > 0)
        {
            Task<(string Node, LocalReply? Reply)> ended = await Task.WhenAny(calls);
            calls.Remove(ended);
            (string node, LocalReply? reply) = await ended;
            if (reply?.Entry is { } entry)
            {
                calls.ForEach(context.Supervise);
                return new LocalSearchResult(entry, Holder: node);
            }

            if (reply is not null)
            {
                unanswered.Remove(node);
            }
        }

        return null;

        async Task<(string Node, LocalReply? Reply)> FetchFromAsync(string node) => (node, await FetchAsync(node, key));
    }

    private Task<LocalReply?> FetchAsync(string node, string key) =>
        context.CallAsync<LocalReply>(node, api => api.Peer.FetchLocalAsync(key));
}
