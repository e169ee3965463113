using System.Diagnostics;
using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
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

/// <summary>
/// The get path, for reads that this node cannot serve from its own data: ask who has the key, fetch it, and keep a
/// copy. Node scheduler only.
/// </summary>
/// <remarks>
/// <see cref="ReadDispatcher"/> tries this node's own data first. If the entry is missing or too old, the read
/// continues here. So does a strong read, unless this node is the primary and holds the read lease.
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
    private readonly SharedFetches _shared = new(roleManager.LocalCache, context.Name, context.Settings.MaxStaleness);

    private string Name => context.Name;

    private LocalCache Cache => roleManager.LocalCache;

    private TimeSpan StalenessBound => context.Settings.MaxStaleness;

    // An in-sync master has all keys. If it lacks one or its data is too old, only the primary can know better.
    private bool IsMaster => roleManager.ReadSource.IsFromStore;

    /// <summary>
    /// Reads a key from other nodes. <paramref name="reason"/> says why this node's own data did not suffice.
    /// Concurrent reads share the work.
    /// </summary>
    public async Task<ReadResult> GetAsync(string key, ReadOptions options, ForwardReason reason)
    {
        poller.PollIfBehind(options);
        if (options.OnlyIfCached)
        {
            return NotCached(Name, reason);
        }

        ReadResult result = await _shared.ReadAsync(key, options, () => SearchOrAskPrimaryAsync(key, options));
        return result with { ForwardReason = reason };
    }

    // Asks who has the key, fetches it from the first holder or else from the primary, and keeps a copy. A holder is a
    // node that responds that it has the key.
    private async Task<ReadResult> SearchAsync(string key, ReadOptions options)
    {
        var request = new FetchRequest(key, StalenessBound);
        using WhoHasQuery? query = IsMaster ? null : queries.Send(key);
        PeerReply? reply = await FetchFromHoldersAsync(query) ?? await FetchFromPrimaryAsync(request, query);
        return reply is null ? Unavailable() : CacheAndReturn(key, reply, options);
    }

    private async Task<ReadResult> SearchOrAskPrimaryAsync(string key, ReadOptions options)
    {
        // Holders cannot serve the first two kinds of reads. And if a hot key has just changed, they have dropped their
        // copies too.
        if (options.IsStrong || options.MinSequence > 0 || Cache.RefreshQueue.Contains(key))
        {
            return await AskPrimaryAsync(key, options);
        }

        // A search accepts any age within the staleness bound, and this read may allow less.
        ReadResult result = await SearchAsync(key, options);
        bool isTooOld = MultiGetResult.IsKnown(result) && result.Age > options.EffectiveBound(StalenessBound);
        return isTooOld ? await AskPrimaryAsync(key, options) : result;
    }

    /// <summary>Reads a key from the primary, without a who-has query.</summary>
    public async Task<ReadResult> AskPrimaryAsync(string key, ReadOptions options)
    {
        PeerReply? reply = await FetchFromPrimaryAsync(CreateRequestToPrimary(key, options));
        return reply is null ? Unavailable() : CacheAndReturn(key, reply, options);
    }

    /// <summary>Creates a request. A read whose maximum age is below the staleness bound becomes strong.</summary>
    public FetchRequest CreateRequestToPrimary(string key, ReadOptions options)
    {
        TimeSpan maxAge = options.EffectiveBound(StalenessBound).AtMost(StalenessBound);
        return new FetchRequest(key, maxAge, options.IsStrong || maxAge < StalenessBound, options.MinSequence);
    }

    // Returns null if no holder has a fresh value in time, or if the network seems to drop datagrams.
    private async Task<PeerReply?> FetchFromHoldersAsync(WhoHasQuery? query)
    {
        if (query is null || !monitor.ExpectsAnswers)
        {
            return null;
        }

        bool wasMulticast = monitor.UsesMulticast;
        PeerReply? fetched = await TryEachHolderAsync(query);
        if (!query.IsAnswered)
        {
            monitor.OnUnanswered(wasMulticast);
        }

        return fetched;
    }

    // Fetches from the holders in the order of their answers. Returns null if none has a fresh value in time.
    private async Task<PeerReply?> TryEachHolderAsync(WhoHasQuery query)
    {
        using Activity? search = RequestTrace.Start("who-has");
        while (true)
        {
            if (query.TryDequeueHolder(out string holder))
            {
                var request = new FetchRequest(query.Key, StalenessBound);
                PeerReply? fetched = await fetcher.FetchAsync("fetch", holder, request);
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

    /// <summary>
    /// Asks the primary. If the primary fails and the read is not strong, asks the secondary. If there is still no
    /// entry, sends the <paramref name="query"/> once more, to all nodes. Repeats the calls to the masters until
    /// <see cref="PrimaryLocator.Timeout"/>, and then returns null.
    /// </summary>
    public Task<PeerReply?> FetchFromPrimaryAsync(FetchRequest request, WhoHasQuery? query = null)
    {
        return locator.CallPrimaryAsync<PeerReply>(TryOnceAsync);

        async Task<PrimaryAttempt<PeerReply>> TryOnceAsync(MasterView view)
        {
            PeerReply? fetched = await fetcher.FetchAsync("ask primary", view.Primary.Name, request);
            if (fetched is { IsKnown: true })
            {
                return fetched;
            }

            bool wasCalled = fetched?.Reply.Status != FetchStatus.Throttled;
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

                found = await TryEachHolderAsync(query);
                query = null; // later attempts call only the masters
            }

            return found ?? PrimaryAttempt<PeerReply>.Retry;
        }
    }

    // The secondary cannot confirm that a key is missing, but it can return an entry.
    private async Task<PeerReply?> FetchFromSecondaryAsync(MasterView view, FetchRequest request)
    {
        if (!view.OtherInSync || view.Other is null)
        {
            return null;
        }

        PeerReply? fetched = await fetcher.FetchAsync("ask secondary", view.Other.Name, request);
        return fetched is { Reply.Status: FetchStatus.Found } ? fetched : null;
    }

    /// <summary>
    /// Returns a fetched entry or absence. It is not cached if the read has the option NoStore, or if the local cache
    /// refuses it.
    /// </summary>
    public ReadResult CacheAndReturn(string key, PeerReply fetched, ReadOptions options)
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

    /// <summary>The result of a read that no master has answered.</summary>
    public ReadResult Unavailable()
    {
        string detail = $"the current value is unknown: {observer.LatestAvailability.NoAnswerReason}";
        return new ReadResult(ReadOutcome.Unavailable, Entry: null, Name, detail);
    }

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
}
