using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Nodes.LocalOnly;

/// <summary>
/// Searches the local-only entries of all nodes, after an ordinary read has not found a key. The primary lists the
/// nodes that may have such entries. The search asks them by a who-has query, and calls those that stay silent. A node
/// that does not answer in time counts as lacking the key. Node scheduler only.
/// </summary>
internal sealed class LocalOnlySearch(
    NodeContext context,
    ReadPath readPath,
    PendingQueries queries,
    DatagramMonitor monitor
)
{
    // The time to wait for responses, counted from the sending of the query. A later response is probably lost.
    private static readonly TimeSpan DatagramTimeout = TimeSpan.FromMilliseconds(10);

    // Limits a long ReplyTimeout. Otherwise a gateway would give up on this node while it waits for a silent one.
    private static readonly TimeSpan MaxTimeout = TimeSpan.FromSeconds(1);

    // Concurrent searches share their calls, so that a crowd of readers does not transfer a value once for each.
    private readonly SingleFlight<(string Node, string Key), Found?> _fetches = new();

    /// <summary>Searches for a key. The result reports <paramref name="reason"/>, unless it is a hit.</summary>
    public async Task<ReadResult> GetAsync(string key, ReadOptions options, ForwardReason reason)
    {
        if (options.OnlyIfCached)
        {
            return await ReadOwnAsync(key) ?? ReadPath.NotCached(context.Name, reason);
        }

        return await SearchAsync(key, options) with
        {
            ForwardReason = reason,
        };
    }

    private async Task<ReadResult> SearchAsync(string key, ReadOptions options)
    {
        // The ordinary read may have used a cached absence, so the primary can have the key after all.
        FetchRequest request = readPath.CreateRequestToPrimary(key, options) with { IncludesLocalOnlyHolders = true };
        if (await readPath.FetchFromPrimaryAsync(request) is not { } fetched)
        {
            return readPath.Unavailable();
        }

        ReadResult replicated = readPath.CacheAndReturn(key, fetched, options);
        if (replicated.Entry is not null)
        {
            return replicated;
        }

        if (await ReadOwnAsync(key) is { } own)
        {
            return own;
        }

        List<string> candidates = [.. fetched.Reply.LocalOnlyHolders ?? []];
        candidates.Remove(context.Name);
        TimeSpan timeout = context.Settings.ReplyTimeout.AtMost(MaxTimeout);
        if (candidates.Count > 0 && await context.WithTimeoutAsync(AskAsync(key, candidates), timeout) is { } found)
        {
            return new ReadResult(ReadOutcome.Found, found.Entry, context.Name, FetchedFrom: found.Node);
        }

        return replicated with
        {
            Detail = "no node has this key",
        };
    }

    private async Task<ReadResult?> ReadOwnAsync(string key)
    {
        Entry? entry = await context.Store.ReadLocalOnlyAsync(key);
        return entry is null ? null : new ReadResult(ReadOutcome.Found, entry, context.Name);
    }

    // Fetches from the nodes that respond that they have the key. Then calls the candidates that have not responded.
    private async Task<Found?> AskAsync(string key, List<string> candidates)
    {
        using WhoHasQuery? query = queries.Send(key, isForLocalOnly: true);
        while (query is not null && monitor.ExpectsAnswers && candidates.Count > 0)
        {
            if (query.TryDequeueHolder(out string holder))
            {
                if (await FetchAsync(holder, key) is { } found)
                {
                    return found;
                }
            }
            else if (!await query.WaitAsync(DatagramTimeout, context.Time, context.Stopping))
            {
                break;
            }

            candidates.RemoveAll(query.LacksLocalKey);
        }

        return await FetchFromAnyAsync(candidates, key);
    }

    // Calls all these nodes at once. Returns the first entry found, without waiting for the other calls.
    private async Task<Found?> FetchFromAnyAsync(List<string> nodes, string key)
    {
        List<Task<Found?>> calls = nodes.ConvertAll(node => FetchAsync(node, key));
        while (calls.Count > 0)
        {
            Task<Found?> ended = await Task.WhenAny(calls);
            calls.Remove(ended);
            if (await ended is { } found)
            {
                return found;
            }
        }

        return null;
    }

    private Task<Found?> FetchAsync(string node, string key) => _fetches.NextAsync((node, key), async () =>
        {
            LocalOnlyReply? reply = await context.CallAsync(node, api => api.Peer.FetchLocalOnlyAsync(key));
            return reply?.Entry is { } entry ? new Found(entry, node) : null;
        });

    private sealed record Found(Entry Entry, string Node);
}
