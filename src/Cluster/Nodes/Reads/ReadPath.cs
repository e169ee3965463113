using System.Diagnostics;
using Diststore.Cluster.Caching;
using Diststore.Cluster.Nodes.Health;
using Diststore.Cluster.Nodes.Polling;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>The get path, for reads that this node cannot serve from its own data. Node scheduler only.</summary>
/// <remarks>
/// One read takes these steps:
/// <list type="number">
/// <item><see cref="ReadDispatcher"/> tries this node's own data first. If the entry is missing or too old, the read
/// continues here. So does a strong read, unless this node is the primary and holds the read lease.</item>
/// <item><see cref="SharedFetches"/> lets the read wait for a refresh of the key, and share the following steps with
/// concurrent reads.</item>
/// <item>A node that is not an in-sync master sends a who-has query. It fetches from the first
/// <em>holder</em>: a node that responds that it has the key.</item>
/// <item>Without a fresh value the node asks the primary. It caches the answer, also a "not found".</item>
/// <item>After "not found", <see cref="LocalSearch"/> looks for a local-only entry, if the read asks for one.</item>
/// </list>
/// Strong reads and reads with a minimum sequence ask no holders. They go to the primary. So do the reads of a hot key
/// that has just changed, because the holders have dropped their copies too.
/// </remarks>
internal sealed class ReadPath(
    NodeContext context,
    RoleManager roleManager,
    PrimaryLocator locator,
    ClusterObserver observer,
    PendingQueries queries,
    DatagramMonitor monitor,
    PeerFetcher fetcher,
    InvalidationPoller poller
)
{
    // If the primary does not answer a multi-get, this many keys are read at a time, each by an ordinary get. The
    // number is small, because each value may have the maximum size.
    private const int MaxConcurrentSingleReads = 4;

    private readonly LocalSearch _localSearch = new(context, locator);
    private readonly SharedFetches _shared = new(roleManager.LocalCache, context.Name, context.Settings.MaxStaleness);

    private string Name => context.Name;

    private LocalCache Cache => roleManager.LocalCache;

    private TimeSpan StalenessBound => context.Settings.MaxStaleness;

    // The primary's "not found" lists the nodes that may have local-only entries. The list is valid until its age
    // reaches MaxLocalOnlyStaleness. Half of that is allowed at the primary, and half is left for the network.
    private TimeSpan MaxLocalOnlyListAge => context.Settings.MaxLocalOnlyStaleness / 2;

    /// <summary>
    /// Reads a key from other nodes. <paramref name="reason"/> says why this node's own data did not suffice.
    /// </summary>
    public async Task<ReadResult> GetAsync(string key, ReadOptions options, ForwardReason reason)
    {
        poller.PollIfBehind(options);
        if (options.OnlyIfCached)
        {
            return await AnswerOnlyIfCachedAsync(key, options, reason);
        }

        ReadResult result = await _shared.ReadAsync(key, options, () => SearchOrAskPrimaryAsync(key, options));
        return result with { ForwardReason = reason };
    }

    /// <summary>
    /// Reads many keys. May return results for only the first few keys, but returns at least one. Asks the primary for
    /// all keys in one call. If the primary gives no result, uses an ordinary get for each of the first few keys.
    /// </summary>
    public async Task<ReadResult[]> ReadFirstAsync(string[] keys, ReadOptions options)
    {
        poller.PollIfBehind(options);
        if (await FetchManyFromPrimaryAsync(keys, options) is { Length: > 0 } fetched)
        {
            return fetched;
        }

        ReadResult[] results = await Task.WhenAll(
            keys.Take(MaxConcurrentSingleReads).Select(key => GetAsync(key, options, ForwardReason.Miss))
        );
        for (int i = 0; i < results.Length; i++)
        {
            // A multi-get returns expiry times. A cached entry may lack its expiry time, so the primary is asked.
            if (results[i].LacksExpiryTime)
            {
                results[i] = await AskPrimaryAsync(keys[i], options);
            }
        }

        return results;
    }

    /// <summary>Fetches a batch of <see cref="CacheRefresher"/> from the primary, and caches the results.</summary>
    public Task<ReadResult[]> RefreshAsync(string[] keys) => FetchManyFromPrimaryAsync(keys, options: default);

    /// <summary>The result for a key that the node <paramref name="name"/> cannot serve by itself.</summary>
    public static ReadResult NotCached(string name, ForwardReason reason)
    {
        string detail = reason switch
        {
            ForwardReason.Miss => "this node does not have this key",
            ForwardReason.Stale => "what this node has is too old",
            _ => "this node alone cannot give the requested consistency",
        };
        return new ReadResult(ReadOutcome.NotCached, Entry: null, name, detail, ForwardReason: reason);
    }

    private async Task<ReadResult> AnswerOnlyIfCachedAsync(string key, ReadOptions options, ForwardReason reason)
    {
        bool includesLocalOnly = options.Scope == ReadScope.IncludingLocalOnly;
        if (includesLocalOnly && await context.Store.ReadLocalOnlyAsync(key) is { } entry)
        {
            return new ReadResult(ReadOutcome.Found, entry, Name);
        }

        return NotCached(Name, reason);
    }

    private async Task<ReadResult> SearchOrAskPrimaryAsync(string key, ReadOptions options)
    {
        if (options.IsStrong || options.MinSequence > 0 || Cache.RefreshQueue.Contains(key))
        {
            return await AskPrimaryAsync(key, options);
        }

        // A search accepts any age within the staleness bound, and this read may allow less.
        ReadResult result = await SearchAsync(key, options);
        bool isTooOld = MultiGetResult.IsKnown(result) && result.Age > options.EffectiveBound(StalenessBound);
        return isTooOld ? await AskPrimaryAsync(key, options) : result;
    }

    private async Task<ReadResult> SearchAsync(string key, ReadOptions options)
    {
        bool includesLocalOnly = options.Scope == ReadScope.IncludingLocalOnly;

        // An in-sync master (IsFromStore) has all replicated keys, so it searches no holders. If it lacks the key or
        // its data is too old, it asks the primary.
        bool searchesHolders = !roleManager.ReadSource.IsFromStore;
        WhoHasQuery? query = null;
        if (searchesHolders || includesLocalOnly)
        {
            query = queries.Send(key, includesLocalOnly);
        }

        try
        {
            // An in-sync master uses the query only to find local-only entries, and not to find holders of a replicated
            // entry.
            WhoHasQuery? holderQuery = searchesHolders ? query : null;
            PeerReply? fetched = null;
            if (holderQuery is not null && monitor.ExpectsAnswers)
            {
                bool wasMulticast = monitor.UsesMulticast;
                fetched = await FetchFromHoldersAsync(holderQuery);
                if (!holderQuery.IsAnswered)
                {
                    monitor.OnUnanswered(wasMulticast);
                }
            }

            if (fetched is null)
            {
                TimeSpan maxAge = includesLocalOnly ? MaxLocalOnlyListAge : StalenessBound;
                var request = new FetchRequest(key, maxAge, IncludesLocalHolders: includesLocalOnly);
                fetched = await FetchFromPrimaryAsync(request, holderQuery);
            }

            if (fetched?.Reply.Entry is not null)
            {
                return CacheAndReturn(key, fetched, options);
            }

            return await ResultWithoutReplicatedEntryAsync(fetched, key, options, query);
        }
        finally
        {
            queries.Close(query);
        }
    }

    // A read whose maximum age is below the staleness bound becomes a strong read.
    private FetchRequest CreateRequestToPrimary(string key, ReadOptions options)
    {
        TimeSpan readBound = options.EffectiveBound(StalenessBound);
        bool includesLocalOnly = options.Scope == ReadScope.IncludingLocalOnly;
        TimeSpan defaultMaxAge = includesLocalOnly ? MaxLocalOnlyListAge : StalenessBound;
        return new FetchRequest(
            key,
            MaxAge: readBound.AtMost(defaultMaxAge),
            IsStrong: options.IsStrong || readBound < StalenessBound,
            options.MinSequence,
            IncludesLocalHolders: includesLocalOnly
        );
    }

    // Returns the results of the first keys, as many as fit into one message; none if the primary gave no answer.
    private async Task<ReadResult[]> FetchManyFromPrimaryAsync(string[] keys, ReadOptions options)
    {
        if (await locator.FindViewAsync(writer: null) is not { } view)
        {
            return [];
        }

        (IReadOnlyList<PeerReply> fetched, bool wasCalled) = await fetcher.FetchManyAsync(
            view.Primary.Name,
            [.. keys.Select(key => CreateRequestToPrimary(key, options))]
        );
        PeerReply[] replies =
        [
            .. fetched.TakeWhile(static reply => reply.Reply.Status is FetchStatus.Found or FetchStatus.NotFound),
        ];
        if (replies.Length == 0 && wasCalled)
        {
            locator.OnPrimaryFailed(view, repliedView: fetched.Count > 0 ? fetched[0].Reply.View : null);
        }

        return [.. keys.Zip(replies, (key, reply) => CacheAndReturn(key, reply, options))];
    }

    // Reads a key from the primary, without looking for cached entries on other nodes. The who-has query below only
    // looks for a local-only entry, after the primary has answered "not found".
    private async Task<ReadResult> AskPrimaryAsync(string key, ReadOptions options)
    {
        bool includesLocalOnly = options.Scope == ReadScope.IncludingLocalOnly;
        PeerReply? fetched = await FetchFromPrimaryAsync(CreateRequestToPrimary(key, options));
        if (fetched?.Reply.Entry is not null)
        {
            return CacheAndReturn(key, fetched, options);
        }

        WhoHasQuery? query = null;
        if (includesLocalOnly && fetched is not null)
        {
            query = queries.Send(key, includingLocalOnly: true);
        }

        try
        {
            return await ResultWithoutReplicatedEntryAsync(fetched, key, options, query);
        }
        finally
        {
            queries.Close(query);
        }
    }

    // Ends a read that has fetched no entry. If primaryReply is null, no master answered, and the read fails. Otherwise
    // primaryReply is a "not found", and lists the nodes that may still have the key as a local-only entry.
    private async Task<ReadResult> ResultWithoutReplicatedEntryAsync(
        PeerReply? primaryReply,
        string key,
        ReadOptions options,
        WhoHasQuery? query
    )
    {
        if (primaryReply is null)
        {
            return new ReadResult(
                ReadOutcome.Unavailable,
                Entry: null,
                Name,
                $"the current value is unknown: {observer.LatestAvailability.NoAnswerReason}"
            );
        }

        ReadResult notFound = CacheAndReturn(key, primaryReply, options);
        if (options.Scope != ReadScope.IncludingLocalOnly)
        {
            return notFound;
        }

        WhoHasQuery? awaited = monitor.ExpectsAnswers ? query : null;
        LocalSearchResult search = await _localSearch.FindAsync(key, awaited, primaryReply.Reply.LocalHolders);
        if (search.Entry is not null)
        {
            return new ReadResult(ReadOutcome.Found, search.Entry, Name, FetchedFrom: search.Holder);
        }

        if (search.SilentNode is not null)
        {
            string detail = $"the masters do not have this key; {search.SilentNode} may have it, but does not answer";
            return new ReadResult(ReadOutcome.Unavailable, Entry: null, Name, detail);
        }

        return notFound with
        {
            Detail = "no node has this key",
        };
    }

    // Returns a fetched entry or absence. It is not cached if the read has the option NoStore, or if the local cache
    // refuses it.
    private ReadResult CacheAndReturn(string key, PeerReply fetched, ReadOptions options)
    {
        ReadResult result = ToResult(fetched);
        return result with { IsStored = Cache.TryAdd(key, result, options) };
    }

    private ReadResult ToResult(PeerReply fetched)
    {
        FetchReply reply = fetched.Reply;
        var origin = new Origin(reply.Timeline, reply.CompleteThrough);
        if (reply.Entry is null)
        {
            return ReadResult.Absence(Name, fetched.Age(context.Time), origin);
        }

        return new ReadResult(
            ReadOutcome.Found,
            reply.Entry,
            Name,
            Age: fetched.Age(context.Time),
            Origin: origin,
            RemainingTimeToLive: reply.RemainingTimeToLive - fetched.SentAt.Age(context.Time),
            FetchedFrom: fetched.Node == Name ? null : fetched.Node
        );
    }

    // Fetches from the holders in the order of their answers. Returns null if none has a fresh value in time.
    private async Task<PeerReply?> FetchFromHoldersAsync(WhoHasQuery query)
    {
        using Activity? search = RequestTrace.Start("who-has");
        while (true)
        {
            if (query.TryDequeueHolder(out string holder))
            {
                PeerReply? fetched = await FetchAsync("fetch", holder, new FetchRequest(query.Key, StalenessBound));
                if (fetched is { Reply.Status: FetchStatus.Found } && fetched.Age(context.Time) <= StalenessBound)
                {
                    // The holder's entry is stale if this node already knows a later change of the key, such as a
                    // delete by its own client. The caller then asks the primary.
                    return Cache.IsSuperseded(fetched.Reply.Entry!) ? null : fetched;
                }
            }
            else if (query.MasterHasNone)
            {
                return null;
            }
            else if (!await query.WaitAsync(context.Settings.WhoHasTimeout, context.Time, context.Stopping))
            {
                context.Instruments.QueryTimedOut();
                bool askedOnlySample = !query.AsksEveryNode && QuerySampler.IsSampling(context.Transport.Members.Count);

                // In a large cluster, only the masters and a random sample of the other nodes handle a query.
                if (query.IsAnswered || !askedOnlySample)
                {
                    return null;
                }

                // No master answered: they are unreachable, or their data is too old. A node outside the sample may
                // still have a fresh cached entry.
                queries.SendToAll(query);
            }
        }
    }

    // Asks the primary. If the primary fails and the read is not strong, asks the secondary. If there is still no entry
    // and query is not null, sends that who-has query once more, to all nodes. Repeats the calls to the masters until
    // locator.Timeout, and then returns null.
    private Task<PeerReply?> FetchFromPrimaryAsync(FetchRequest request, WhoHasQuery? query = null)
    {
        return locator.CallPrimaryAsync<PeerReply>(TryOnceAsync);

        async Task<PrimaryAttempt<PeerReply>> TryOnceAsync(MasterView view)
        {
            PeerReply? fetched = await FetchAsync("ask primary", view.Primary.Name, request);
            if (fetched is { Reply.Status: FetchStatus.Found or FetchStatus.NotFound })
            {
                return HasStaleLocalOnlyList(request, fetched) ? PrimaryAttempt<PeerReply>.Retry : fetched;
            }

            // Throttled means that this node had too many calls waiting, and did not call the primary at all.
            bool wasCalled = !ReferenceEquals(fetched, PeerFetcher.Throttled);
            if (wasCalled)
            {
                locator.OnPrimaryFailed(view, fetched?.Reply.View);
            }

            PeerReply? found = null;
            if (!request.IsStrong)
            {
                found = await FetchFromSecondaryAsync(view, request);
            }

            if (found is null && query is not null && wasCalled)
            {
                if (!query.AsksEveryNode)
                {
                    queries.SendToAll(query);
                }

                found = await FetchFromHoldersAsync(query);
                query = null; // later attempts call only the masters
            }

            return found ?? PrimaryAttempt<PeerReply>.Retry;
        }
    }

    // True if the reply is a "not found" whose list of nodes with local-only entries is too old. Further nodes may have
    // such entries by now, so the read must ask again.
    private bool HasStaleLocalOnlyList(FetchRequest request, PeerReply fetched) =>
        request.IncludesLocalHolders
        && fetched.Reply.Entry is null
        && fetched.Age(context.Time) > context.Settings.MaxLocalOnlyStaleness;

    // The secondary cannot confirm that a key is missing, but it can return an entry.
    private async Task<PeerReply?> FetchFromSecondaryAsync(MasterView view, FetchRequest request)
    {
        if (!view.OtherInSync || view.Other is null)
        {
            return null;
        }

        PeerReply? fetched = await FetchAsync("ask secondary", view.Other.Name, request);
        return fetched is { Reply.Status: FetchStatus.Found } ? fetched : null;
    }

    // Fetches from one node. If the request is traced, the call gets a span named spanName.
    private Task<PeerReply?> FetchAsync(string spanName, string node, FetchRequest request)
    {
        Activity? span = RequestTrace.Start(spanName, node);
        if (span is null)
        {
            return fetcher.FetchAsync(node, request);
        }

        return FetchInSpanAsync(span, node, request);
    }

    private async Task<PeerReply?> FetchInSpanAsync(Activity span, string node, FetchRequest request)
    {
        using (span)
        {
            PeerReply? fetched = await fetcher.FetchAsync(node, request);
            FetchStatus status = fetched?.Reply.Status ?? FetchStatus.Unknown;
            span.SetTag("diststore.outcome", status.ToString());
            return fetched;
        }
    }
}
