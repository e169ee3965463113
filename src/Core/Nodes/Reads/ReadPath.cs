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
/// <item><see cref="Node.GetAsync"/> tries this node's own data first, unless the read is strong. What is missing or
/// too old comes here.</item>
/// <item>Concurrent reads of a key share one search.</item>
/// <item>A node that is no in-sync master sends a who-has query, and fetches from the first holder that answers.</item>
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
    private readonly SingleFlight<(string Key, ReadScope Scope, bool NoStore), ReadResult> _searches = new();

    private string Name => context.Settings.Name;

    private TimeSpan Bound => context.Settings.MaxStaleness;

    // Limit of the age of the primary's list of local-only holders. The reply has to arrive within the full bound.
    private TimeSpan MaxHolderListAge => context.Settings.LocalOnlyBound / 2;

    /// <summary>Reads a key from other nodes. <paramref name="reason"/> is why this node could not serve it.</summary>
    public async Task<ReadResult> GetAsync(string key, ReadOptions options, Forwarding reason)
    {
        context.Instruments.ReadMissed();
        if (options.OnlyIfCached)
        {
            return await AnswerOnlyIfCachedAsync(key, options, reason);
        }

        bool asksPrimary = options.IsStrong || options.MinSequence > 0;
        bool isJoined = false;
        ReadResult result = asksPrimary ? default : await ShareAsync(key, options, out isJoined);
        if (isJoined && MayHaveMissedLocalOnly(options, result))
        {
            // A shared search may have missed a local-only entry that was written or deleted since. Search again.
            result = await ShareAsync(key, options, out _);
        }

        // The result of a shared search may be older than this read allows.
        if (
            asksPrimary
            || (
                result.Outcome is ReadOutcome.Found or ReadOutcome.NotFound
                && result.Age > options.EffectiveBound(Bound)
            )
        )
        {
            result = await AskPrimaryAsync(key, options);
        }

        return result with
        {
            Forwarding = reason,
        };
    }

    /// <summary>
    /// Reads the first of many keys, at least one. Asks the primary for all in one call. If it gives no result, reads a
    /// few keys like single ones.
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
        return new ReadResult(ReadOutcome.NotCached, null, name, detail, Forwarding: reason);
    }

    private async Task<ReadResult> AnswerOnlyIfCachedAsync(string key, ReadOptions options, Forwarding reason)
    {
        Entry? local =
            options.Scope == ReadScope.IncludingLocalOnly ? await context.Store.ReadLocalOnlyAsync(key) : null;
        return local is not null ? new ReadResult(ReadOutcome.Found, local, Name) : NotCached(Name, reason);
    }

    // Concurrent misses for one key share one search.
    private Task<ReadResult> ShareAsync(string key, ReadOptions options, out bool isJoined) =>
        _searches.JoinAsync((key, options.Scope, options.NoStore), () => SearchAsync(key, options), out isJoined);

    private async Task<ReadResult> SearchAsync(string key, ReadOptions options)
    {
        bool localOnly = options.Scope == ReadScope.IncludingLocalOnly;

        // An in-sync master holds all replicated keys. If it misses one, only the primary can confirm that.
        bool searchesHolders = !roleManager.ReadSource.IsFromStore;
        WhoHasQuery? query = searchesHolders || localOnly ? queries.Send(key, localOnly) : null;
        try
        {
            PeerReply? fetched = !searchesHolders || query is null ? null : await FetchFromHoldersAsync(query);
            fetched ??= await FetchFromPrimaryAsync(
                new FetchRequest(key, localOnly ? MaxHolderListAge : Bound, IncludesLocalHolders: localOnly),
                searchesHolders ? query : null
            );
            return fetched?.Reply.Entry is null
                ? await NotFoundAsync(fetched, key, options, query)
                : Found(fetched, options);
        }
        finally
        {
            queries.Close(query);
        }
    }

    // The result need not be fresher than the read demands.
    private FetchRequest RequestOf(string key, ReadOptions options)
    {
        TimeSpan bound = options.EffectiveBound(Bound);
        bool localOnly = options.Scope == ReadScope.IncludingLocalOnly;
        TimeSpan standard = localOnly ? MaxHolderListAge : Bound;
        return new FetchRequest(
            key,
            bound < standard ? bound : standard,
            options.IsStrong || bound < Bound,
            options.MinSequence,
            localOnly
        );
    }

    // Returns the first results that fit into one message; none if the primary gave no answer.
    private async Task<ReadResult[]> FetchManyFromPrimaryAsync(string[] keys, ReadOptions options)
    {
        if (await locator.CurrentAsync(writer: null) is not { } view)
        {
            return [];
        }

        (IReadOnlyList<PeerReply> fetched, bool wasCalled) = await fetcher.AskManyAsync(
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
        bool localOnly = options.Scope == ReadScope.IncludingLocalOnly;
        PeerReply? fetched = await FetchFromPrimaryAsync(RequestOf(key, options));
        if (fetched?.Reply.Entry is not null)
        {
            return Found(fetched, options);
        }

        WhoHasQuery? query = localOnly && fetched is not null ? queries.Send(key, includingLocalOnly: true) : null;
        try
        {
            return await NotFoundAsync(fetched, key, options, query);
        }
        finally
        {
            queries.Close(query);
        }
    }

    // No entry was fetched: nobody answered, or the masters do not have the key. A node that the primary names may hold
    // it local-only.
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
                null,
                Name,
                $"the current value is unknown: {observer.Now.NoAnswerReason}"
            );
        }

        ReadResult none = NotFound(fetched);
        if (options.Scope != ReadScope.IncludingLocalOnly)
        {
            return none;
        }

        LocalSearchResult find = await _localSearch.FindAsync(key, query, fetched.Reply.LocalHolders);
        return find.Entry is not null ? new ReadResult(ReadOutcome.Found, find.Entry, Name)
            : find.Silent is null ? none
            : new ReadResult(
                ReadOutcome.Unavailable,
                null,
                Name,
                $"the masters do not have this key; {find.Silent} may have it, but does not answer"
            );
    }

    private ReadResult NotFound(PeerReply fetched) =>
        new(ReadOutcome.NotFound, null, Name, "no node has this key", fetched.Age(context.Time));

    private ReadResult Found(PeerReply fetched, ReadOptions options)
    {
        FetchReply reply = fetched.Reply;
        TimeSpan? timeToLive = reply.RemainingTimeToLive - fetched.Asked.Age(context.Time);
        bool isKept =
            !options.NoStore
            && roleManager.Copies.TryAdd(reply.Entry!, reply.History, reply.CompleteThrough, timeToLive);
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

    private static bool MayHaveMissedLocalOnly(ReadOptions options, in ReadResult result) =>
        options.Scope == ReadScope.IncludingLocalOnly
        && (result.Outcome == ReadOutcome.NotFound || result.Entry?.Version == LogPosition.Zero);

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
                    // The holder lags behind this node, which may just have deleted the key.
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
                if (
                    query.IsAnswered
                    || query.AsksEveryNode
                    || !QuerySampler.IsSampling(context.Transport.Members.Count)
                )
                {
                    return null;
                }

                // No master answered: they are unreachable, or their data is too old. Copies can still be read for a
                // short time.
                queries.SendToAll(query);
            }
        }
    }

    // Returns null if neither the primary nor the secondary answers for a while. If the primary fails, the who-has
    // query goes out once more, to all nodes.
    private Task<PeerReply?> FetchFromPrimaryAsync(FetchRequest request, WhoHasQuery? query = null) =>
        locator.CallPrimaryAsync<PeerReply>(async view =>
        {
            PeerReply? fetched = await FetchAsync("ask primary", view.Primary.Name, request);
            if (fetched is { Reply.Status: FetchStatus.Found or FetchStatus.NotFound })
            {
                // A new primary may know other local-only holders, so an old reply does not count.
                bool isTooOld =
                    request.IncludesLocalHolders
                    && fetched.Reply.Entry is null
                    && fetched.Age(context.Time) > context.Settings.LocalOnlyBound;
                return isTooOld ? PrimaryAttempt<PeerReply>.Again : fetched;
            }

            if (!ReferenceEquals(fetched, PeerFetcher.Throttled))
            {
                locator.OnPrimaryFailed(view, fetched?.Reply.View);
            }

            PeerReply? found = request.IsStrong ? null : await FetchFromSecondaryAsync(view, request);
            if (found is null && query is not null && !ReferenceEquals(fetched, PeerFetcher.Throttled))
            {
                if (!query.AsksEveryNode)
                {
                    queries.SendToAll(query);
                }

                found = await FetchFromHoldersAsync(query);
                query = null;
            }

            return found ?? PrimaryAttempt<PeerReply>.Again;
        });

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

    private Task<PeerReply?> FetchAsync(string step, string node, FetchRequest request) =>
        RequestTrace.Start(step, node) is { } span ? TraceAsync(span, node, request) : fetcher.AskAsync(node, request);

    private async Task<PeerReply?> TraceAsync(Activity span, string node, FetchRequest request)
    {
        using (span)
        {
            PeerReply? fetched = await fetcher.AskAsync(node, request);
            span.SetTag("diststore.outcome", (fetched?.Reply.Status ?? FetchStatus.Unknown).ToString());
            return fetched;
        }
    }
}
