using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Caching;

/// <summary>
/// Serves bounded listings from the local cache of a node or a gateway, by the rules for a single key. Concurrent
/// misses share one fetch. Thread-safe.
/// </summary>
/// <param name="cache">The local cache; null at a gateway without one.</param>
/// <param name="name">The name of this process.</param>
/// <param name="stalenessBound">The maximum age of a cached page, unless the read allows more.</param>
/// <param name="time">The clock.</param>
/// <param name="fetch">Asks the primary for a strong listing, and any node for another one.</param>
internal sealed class CachedListings(
    LocalCache? cache,
    string name,
    TimeSpan stalenessBound,
    TimeProvider time,
    Func<ListQuery, ValueTask<Reply<ListResult>>> fetch
)
{
    private static readonly Refusal NotCached = new(RefusalCode.NotCached, "no cached page is fresh enough");

    private readonly SingleFlight<ListQuery, Reply<ListResult>> _fetches = new();

    public async ValueTask<Reply<ListResult>> ListAsync(ListQuery query)
    {
        if (Find(query, out ForwardReason reason) is { } hit)
        {
            return new(hit, Node: name);
        }

        if (cache is not null && query.Options.OnlyIfCached)
        {
            return new(Value: null, NotCached, name);
        }

        Reply<ListResult> reply = await _fetches.JoinAsync(query, () => FetchAsync(query), out bool isJoined);

        // A fetch that began before this read may have missed a write that the read must see.
        if (isJoined && !reply.IsRefused)
        {
            reply = Find(query, out _) is { } shared
                ? shared with
                {
                    IsStored = true,
                }
                : await _fetches.JoinAsync(query, () => FetchAsync(query), out _);
        }

        return reply.IsRefused ? reply : new(reply.Value with { ForwardReason = reason }, Node: name);
    }

    private ListResult? Find(ListQuery query, out ForwardReason reason)
    {
        ListResult? page = cache?.FindPage(query with { Options = default });
        reason = page is null ? ForwardReason.Miss : ForwardReason.Stale;
        return page?.Age <= query.Options.EffectiveBound(stalenessBound) ? page : null;
    }

    // A strong listing has this process's own writes, and costs the primary no more. Only in an outage, another node's
    // copy is the better chance.
    private async Task<Reply<ListResult>> FetchAsync(ListQuery query)
    {
        bool isCacheFresh = cache?.CurrentState.CurrentAsOf.Age(time) <= stalenessBound;
        bool takesCopy = query.Options.OnlyIfCached || (query.Options.MaxStale > TimeSpan.Zero && !isCacheFresh);
        long sentAt = time.GetTimestamp();
        Reply<ListResult> reply = await fetch(query with { IsStrong = !takesCopy });
        if (reply.IsRefused)
        {
            return reply;
        }

        TimeSpan elapsed = time.GetElapsedTime(sentAt);
        ListResult page = reply.Value with
        {
            Age = FreshnessTimestamp.AddAges(reply.Value.Age, elapsed),
            TimeToLive = reply.Value.TimeToLive - elapsed,
            ForwardReason = ForwardReason.None,
            IsStored = false,
        };
        bool isStored = !query.Options.NoStore && cache?.TryAdd(query with { Options = default }, page) == true;
        return page with { IsStored = isStored };
    }
}
