using System.Diagnostics;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes.Discovery;
using Diststore.Core.Nodes.Health;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>The get path, for reads that this node cannot serve from its own data. Node scheduler only.</summary>
/// <remarks>
/// One read takes these steps:
/// <list type="number">
/// <item><see cref="ReadDispatcher"/> tries this node's own data first, unless the read is strong. If the entry is
/// missing or too old, the read continues here.</item>
/// <item>Concurrent reads of a key share one search.</item>
/// <item>A node that is not an in-sync master sends a who-has query, and fetches from the first holder that
/// answers.</item>
/// <item>Without a fresh value it asks the primary, which alone can say that a key does not exist.</item>
/// <item>For a missing key, <see cref="LocalSearch"/> looks for a local-only entry, if the read includes them.</item>
/// </list>
/// Strong reads and reads with a minimum position skip the search and go to the primary.
/// </remarks>
internal sealed class ReadPath(
    NodeContext context,
    RoleManager roleManager,
    PrimaryLocator locator,
    ClusterObserver observer,
    PendingQueries queries,
    PeerFetcher fetcher
)
{
    // Keys of a multi-get that are read one by one at the same time. Each may have a value of the largest size.
    private const int MaxSingleReads = 4;

    private readonly LocalSearch _localSearch = new(context, locator);
    private readonly SingleFlight<SharedReadKey, ReadResult> _searches = new();

    private string Name => context.Settings.Name;

    private TimeSpan Bound => context.Settings.MaxStaleness;

    // The maximum age of the primary's list of nodes with local-only entries. The other half of the bound is for the
    // reply.
    private TimeSpan MaxHolderListAge => context.Settings.LocalOnlyBound / 2;

    /// <summary>Reads a key from other nodes. <paramref name="reason"/> is why this node could not serve it.</summary>
    public async Task<ReadResult> GetAsync(string key, ReadOptions options, Forwarding reason)
    {
        context.Instruments.ReadMissed();
        if (options.OnlyIfCached)
        {
            return await AnswerOnlyIfCachedAsync(key, options, reason);
        }

        ReadResult result;
        if (options.IsStrong || options.MinSequence > 0)
        {
            result = await AskPrimaryAsync(key, options);
            return result with { Forwarding = reason };
        }

        result = await JoinSearchAsync(key, options, out bool isJoined);
        if (isJoined && MayHaveMissedLocalOnly(options, result))
        {
            // A shared search may have missed a local-only entry that was written or deleted since. Search again.
            result = await JoinSearchAsync(key, options, out _);
        }

        // The result of a shared search may be older than this read allows.
        bool hasAnswer = result.Outcome is ReadOutcome.Found or ReadOutcome.NotFound;
        if (hasAnswer && result.Age > options.EffectiveBound(Bound))
        {
            result = await AskPrimaryAsync(key, options);
        }

        return result with
        {
            Forwarding = reason,
        };
    }

    /// <summary>
    /// Reads many keys, and returns the first results, at least one. Asks the primary for all keys in one call. If it
    /// gives no result, reads the first few keys one by one.
    /// </summary>
    public async Task<ReadResult[]> GetManyAsync(string[] keys, ReadOptions options)
    {
        if (await FetchManyFromPrimaryAsync(keys, options) is { Length: > 0 } fetched)
        {
            return fetched;
        }

        ReadResult[] results = await Task.WhenAll(
            keys.Take(MaxSingleReads).Select(key => GetAsync(key, options, Forwarding.Miss))
        );
        for (int i = 0; i < results.Length; i++)
        {
            if (MultiGet.LacksExpiry(results[i]))
            {
                results[i] = await AskPrimaryAsync(keys[i], options);
            }
        }

        return results;
    }

    /// <summary>The result for a key that the node <paramref name="name"/> cannot serve by itself.</summary>
    public static ReadResult NotCached(string name, Forwarding reason)
    {
        string detail = reason switch
        {
            Forwarding.Miss => "this node does not have this key",
            Forwarding.Stale => "what this node has is too old",
            _ => "this node alone cannot give the requested consistency",
        };
        return new ReadResult(ReadOutcome.NotCached, Entry: null, name, detail, Forwarding: reason);
    }

    private async Task<ReadResult> AnswerOnlyIfCachedAsync(string key, ReadOptions options, Forwarding reason)
    {
        bool includesLocalOnly = options.Scope == ReadScope.IncludingLocalOnly;
        if (includesLocalOnly && await context.Store.ReadLocalOnlyAsync(key) is { } entry)
        {
            return new ReadResult(ReadOutcome.Found, entry, Name);
        }

        return NotCached(Name, reason);
    }

    // Concurrent misses for one key share one search.
    private Task<ReadResult> JoinSearchAsync(string key, ReadOptions options, out bool isJoined) =>
        _searches.JoinAsync(
            new SharedReadKey(key, options.Scope, options.NoStore),
            () => SearchAsync(key, options),
            out isJoined
        );

    private async Task<ReadResult> SearchAsync(string key, ReadOptions options)
    {
        bool includesLocalOnly = options.Scope == ReadScope.IncludingLocalOnly;

        // An in-sync master holds all replicated keys. If it misses one, only the primary can confirm that.
        bool searchesHolders = !roleManager.ReadSource.IsFromStore;
        WhoHasQuery? query = null;
        if (searchesHolders || includesLocalOnly)
        {
            query = queries.Send(key, includesLocalOnly);
        }

        try
        {
            WhoHasQuery? holderQuery = searchesHolders ? query : null;
            PeerReply? fetched = null;
            if (holderQuery is not null)
            {
                fetched = await FetchFromHoldersAsync(holderQuery);
            }

            if (fetched is null)
            {
                TimeSpan maxAge = includesLocalOnly ? MaxHolderListAge : Bound;
                var request = new FetchRequest(key, maxAge, IncludesLocalHolders: includesLocalOnly);
                fetched = await FetchFromPrimaryAsync(request, holderQuery);
            }

            if (fetched?.Reply.Entry is not null)
            {
                return Found(fetched, options);
            }

            return await NotFoundAsync(fetched, key, options, query);
        }
        finally
        {
            queries.Close(query);
        }
    }

    // Creates the request to the primary. A read that demands more freshness than the staleness bound becomes strong.
    private FetchRequest RequestOf(string key, ReadOptions options)
    {
        TimeSpan readBound = options.EffectiveBound(Bound);
        bool includesLocalOnly = options.Scope == ReadScope.IncludingLocalOnly;
        TimeSpan defaultMaxAge = includesLocalOnly ? MaxHolderListAge : Bound;
        return new FetchRequest(
            key,
            MaxAge: readBound < defaultMaxAge ? readBound : defaultMaxAge,
            IsStrong: options.IsStrong || readBound < Bound,
            options.MinSequence,
            IncludesLocalHolders: includesLocalOnly
        );
    }

    // Returns the first results that fit into one message; none if the primary gave no answer.
    private async Task<ReadResult[]> FetchManyFromPrimaryAsync(string[] keys, ReadOptions options)
    {
        if (await locator.FindViewAsync(writer: null) is not { } view)
        {
            return [];
        }

        (IReadOnlyList<PeerReply> fetched, bool wasCalled) = await fetcher.FetchManyAsync(
            view.Primary.Name,
            [.. keys.Select(key => RequestOf(key, options))]
        );
        PeerReply[] replies =
        [
            .. fetched.TakeWhile(static reply => reply.Reply.Status is FetchStatus.Found or FetchStatus.NotFound),
        ];
        if (replies.Length == 0 && wasCalled)
        {
            locator.OnPrimaryFailed(view, fetched.Count > 0 ? fetched[0].Reply.View : null);
        }

        context.Instruments.ReadMissed(replies.Length);
        return [.. replies.Select(reply => reply.Reply.Entry is null ? NotFound(reply) : Found(reply, options))];
    }

    // Does not search the copies of other nodes.
    private async Task<ReadResult> AskPrimaryAsync(string key, ReadOptions options)
    {
        bool includesLocalOnly = options.Scope == ReadScope.IncludingLocalOnly;
        PeerReply? fetched = await FetchFromPrimaryAsync(RequestOf(key, options));
        if (fetched?.Reply.Entry is not null)
        {
            return Found(fetched, options);
        }

        WhoHasQuery? query = null;
        if (includesLocalOnly && fetched is not null)
        {
            query = queries.Send(key, includingLocalOnly: true);
        }

        try
        {
            return await NotFoundAsync(fetched, key, options, query);
        }
        finally
        {
            queries.Close(query);
        }
    }

    // No entry was fetched: no node answered, or the masters do not have the key. A node that the primary names may
    // hold it local-only.
    private async Task<ReadResult> NotFoundAsync(
        PeerReply? fetched,
        string key,
        ReadOptions options,
        WhoHasQuery? query
    )
    {
        if (fetched is null)
        {
            return new ReadResult(
                ReadOutcome.Unavailable,
                Entry: null,
                Name,
                $"the current value is unknown: {observer.Now.NoAnswerReason}"
            );
        }

        ReadResult notFound = NotFound(fetched);
        if (options.Scope != ReadScope.IncludingLocalOnly)
        {
            return notFound;
        }

        LocalSearchResult search = await _localSearch.FindAsync(key, query, fetched.Reply.LocalHolders);
        if (search.Entry is not null)
        {
            return new ReadResult(ReadOutcome.Found, search.Entry, Name);
        }

        if (search.SilentNode is not null)
        {
            string detail = $"the masters do not have this key; {search.SilentNode} may have it, but does not answer";
            return new ReadResult(ReadOutcome.Unavailable, Entry: null, Name, detail);
        }

        return notFound;
    }

    private ReadResult NotFound(PeerReply fetched) =>
        new(ReadOutcome.NotFound, Entry: null, Name, "no node has this key", fetched.Age(context.Time));

    // Keeps a copy of the fetched entry if possible, and returns the result.
    private ReadResult Found(PeerReply fetched, ReadOptions options)
    {
        FetchReply reply = fetched.Reply;
        TimeSpan? timeToLive = reply.RemainingTimeToLive - fetched.SentAt.Age(context.Time);
        bool isKept = false;
        if (!options.NoStore)
        {
            isKept = roleManager.Copies.TryAdd(reply.Entry!, reply.History, reply.CompleteThrough, timeToLive);
        }

        var origin = new Origin(reply.History, reply.CompleteThrough);
        return new ReadResult(
            ReadOutcome.Found,
            reply.Entry,
            Name,
            Age: fetched.Age(context.Time),
            IsStored: isKept,
            Origin: origin,
            RemainingTimeToLive: timeToLive
        );
    }

    private static bool MayHaveMissedLocalOnly(ReadOptions options, in ReadResult result)
    {
        if (options.Scope != ReadScope.IncludingLocalOnly)
        {
            return false;
        }

        bool isLocalOnlyEntry = result.Entry?.Version == LogPosition.Zero;
        return result.Outcome == ReadOutcome.NotFound || isLocalOnlyEntry;
    }

    // Fetches from the holders in the order of their answers. Returns null if none has a fresh value in time.
    private async Task<PeerReply?> FetchFromHoldersAsync(WhoHasQuery query)
    {
        using Activity? search = RequestTrace.Start("who-has");
        while (true)
        {
            if (query.TryDequeueHolder(out string holder))
            {
                PeerReply? fetched = await FetchAsync("fetch", holder, new FetchRequest(query.Key, Bound));
                if (fetched is { Reply.Status: FetchStatus.Found } && fetched.Age(context.Time) <= Bound)
                {
                    // The holder may lag behind this node, which may just have deleted the key.
                    return roleManager.Copies.IsOutdated(fetched.Reply.Entry!) ? null : fetched;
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
                if (query.IsAnswered || !askedOnlySample)
                {
                    return null;
                }

                // No master answered: they are unreachable, or their data is too old. A node outside the sample may
                // still have a fresh copy.
                queries.SendToAll(query);
            }
        }
    }

    // Returns null if neither the primary nor the secondary answers for a while. If the primary fails, the who-has
    // query goes out once more, to all nodes.
    private Task<PeerReply?> FetchFromPrimaryAsync(FetchRequest request, WhoHasQuery? query = null)
    {
        return locator.CallPrimaryAsync<PeerReply>(TryOnceAsync);

        async Task<PrimaryAttempt<PeerReply>> TryOnceAsync(MasterView view)
        {
            PeerReply? fetched = await FetchAsync("ask primary", view.Primary.Name, request);
            if (fetched is { Reply.Status: FetchStatus.Found or FetchStatus.NotFound })
            {
                return HasOutdatedHolderList(request, fetched) ? PrimaryAttempt<PeerReply>.Retry : fetched;
            }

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

    // A new primary may know other nodes with local-only entries, so an old "not found" does not count.
    private bool HasOutdatedHolderList(FetchRequest request, PeerReply fetched) =>
        request.IncludesLocalHolders
        && fetched.Reply.Entry is null
        && fetched.Age(context.Time) > context.Settings.LocalOnlyBound;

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
