using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.LocalOnly;
using Diststore.Cluster.Nodes.Polling;
using Diststore.Cluster.Replication;
using Diststore.Cluster.Replication.Primary.Reads;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Storage;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>
/// The first step of each read at a node. Answers from the node's own data if possible, on the caller's thread. Passes
/// all other reads to <see cref="ReadPath"/> or the primary. Thread-safe.
/// </summary>
internal sealed class ReadDispatcher(
    NodeContext context,
    RoleManager roleManager,
    ActiveRequests requests,
    OwnDataLookup ownDataLookup,
    InvalidationPoller poller,
    ReadPath readPath,
    SnapshotBatcher snapshots,
    MultiGet multiGet,
    MultiGetFetcher multiGetFetcher,
    LocalOnlySearch localOnlySearch
)
{
    // For look-ups whose caller may go on to search local-only entries.
    private static readonly ReadOptions WithoutAbsences = new(ReadScope.IncludingLocalOnly);
    private static readonly ReadOptions WithOrigin = new() { IncludesOrigin = true };

    // The hits of a batch wait for its misses, and so do the gateway's next batches.
    private static readonly TimeSpan MaxMissWait = TimeSpan.FromMilliseconds(10);

    private string Name => context.Name;

    public ValueTask<ReadResult> GetAsync(string key, ReadOptions options, CancellationToken cancellationToken)
    {
        if (options.Scope == ReadScope.IncludingLocalOnly)
        {
            return GetIncludingLocalOnlyAsync(key, options with { Scope = ReadScope.Replicated }, cancellationToken);
        }

        if (options.IsStrong)
        {
            return GetStrongAsync(key, options, cancellationToken);
        }

        ValueTask<LookupResult> lookup = ownDataLookup.FindAsync(key);
        if (!lookup.IsCompletedSuccessfully)
        {
            return new ValueTask<ReadResult>(AwaitLookupAsync(lookup, key, options, cancellationToken));
        }

        LookupResult found = lookup.Result;
        if (ToHit(found, options) is { } hit)
        {
            return new ValueTask<ReadResult>(hit);
        }

        return new ValueTask<ReadResult>(
            ForwardAsync(key, options, ForwardingReason(found, options), cancellationToken)
        );
    }

    /// <summary>Reads many keys for a client of this node.</summary>
    public async ValueTask<MultiGetResult> ReadManyAsync(MultiGetRequest query, CancellationToken cancellationToken)
    {
        if (query.Options.IsStrong && query.Keys.Length > 0)
        {
            if (TryReadUnderReadLease(query.Keys) is { } entries)
            {
                return MultiGetResult.OfSnapshot(entries, Name, query.Keys.Length);
            }

            return MultiGetResult.Of(
                await snapshots.ReadAsync(query.Keys).WaitAsync(cancellationToken),
                query.Keys.Length
            );
        }

        ReadResult[] results = await ReadFirstAsync(query, MultiGetRequest.MaxValueBytes, cancellationToken);
        return MultiGetResult.Of(results, Name, query.Keys.Length);
    }

    /// <summary>Reads keys from one state of the primary, which may be this node.</summary>
    public Task<Reply<Entry?[]>> ReadSnapshotAsync(string[] keys) =>
        TryReadUnderReadLease(keys) is { } entries
            ? Task.FromResult(new Reply<Entry?[]>(entries, Node: Name))
            : snapshots.ReadAsync(keys);

    /// <summary>The fast path of queries. Returns null unless this is the primary, and can answer at once.</summary>
    public PipelineResult[]? TryQuery(CommandRequest request) =>
        TryUnderReadLease(view => PrimaryQueries.TryAnswerOnAnyThread(context, view, request));

    /// <inheritdoc cref="Node.ReadFirstAsync"/>
    public async ValueTask<ReadResult[]> ReadFirstForGatewayAsync(MultiGetRequest query)
    {
        query = query with { Options = query.Options with { IncludesOrigin = true } };
        ReadResult[] results = await ReadFirstAsync(query, BatchLimits.MaxResponseBytes, CancellationToken.None);
        int count = MultiGetResult.CountThatFit(
            results.Select(static result => result.Entry),
            BatchLimits.MaxResponseBytes
        );
        return results[..count];
    }

    /// <inheritdoc cref="Node.ReadBatchAsync"/>
    public async ValueTask<ReadResult?[]> ReadBatchAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        IReadOnlyList<LookupResult> found = await ownDataLookup.FindManyAsync(keys, maxBytes);
        var results = new ReadResult?[keys.Count];
        List<(int Index, Task<ReadResult> Read)> misses = [];
        for (int i = 0; i < found.Count; i++)
        {
            results[i] = ToHit(found[i], WithOrigin);
            if (results[i] is null)
            {
                misses.Add((i, GetAsync(keys[i], WithOrigin, CancellationToken.None).AsTask()));
            }
        }

        await Task.WhenAll(misses.Select(static miss => miss.Read))
            .WaitAsync(MaxMissWait, context.Time)
            .IgnoreFailure();
        long bytes = results.Sum(static result => (long)(result?.Entry?.SizeBytes ?? 0));
        foreach ((int index, Task<ReadResult> read) in misses.Where(static miss => miss.Read.IsCompletedSuccessfully))
        {
            ReadResult result = await read;
            int size = result.Entry?.SizeBytes ?? 0;
            if (MultiGetResult.IsKnown(result) && (bytes == 0 || bytes + size <= maxBytes))
            {
                results[index] = result;
                bytes += size;
            }
        }

        return results;
    }

    /// <summary>Reads a key that this node holds, replicated or local-only. Fetches nothing from other nodes.</summary>
    public async Task<ReadResult> GetLocalAsync(string key)
    {
        LookupResult found = await ownDataLookup.FindAsync(key);

        // This node may hold an entry that is too old, or may not know whether the entry has expired. A poll of the
        // primary can resolve both.
        bool needsConfirmation = ToHit(found, WithoutAbsences) is null && HoldsPossiblyLiveEntry(found);
        if (needsConfirmation && await context.InvokeAsync(poller.RefreshAsync))
        {
            found = await ownDataLookup.FindAsync(key);
        }

        if (ToHit(found, WithoutAbsences) is { } hit)
        {
            return hit;
        }

        if (await context.Store.ReadLocalOnlyAsync(key) is { } localOnly)
        {
            return new ReadResult(ReadOutcome.Found, localOnly, Name);
        }

        if (HoldsPossiblyLiveEntry(found))
        {
            return Unavailable("this node has this key, but no master confirmed that it is current");
        }

        return new ReadResult(ReadOutcome.NotFound, Entry: null, Name, "this node does not have this key");
    }

    // IsExpiryUnknown means that this node holds an entry, but cannot tell whether it has expired.
    private static bool HoldsPossiblyLiveEntry(in LookupResult found) =>
        found.Entry is not null || found.IsExpiryUnknown;

    // Returns the results in the order of the keys, until the values reach maxValueBytes. Only the last result can be a
    // failure. If this node holds all keys, the read completes on the caller's thread.
    private async ValueTask<ReadResult[]> ReadFirstAsync(
        MultiGetRequest query,
        long maxValueBytes,
        CancellationToken cancellationToken
    )
    {
        ReadResult[] results;
        try
        {
            IReadOnlyList<LookupResult> lookups = await ownDataLookup.FindManyAsync(
                query.Keys,
                query.EntryBytesFor(maxValueBytes)
            );
            results = [.. lookups.Select(found => ToHitOrNotCached(found, query.Options))];
        }
        catch (StoreFailedException)
        {
            return [StoreFailed()];
        }

        // A miss has the outcome NotCached.
        int firstMiss = Array.FindIndex(results, static result => result.Outcome == ReadOutcome.NotCached);
        if (firstMiss < 0)
        {
            return results;
        }

        if (query.Options.OnlyIfCached)
        {
            // With OnlyIfCached a miss is a failure, and a failure ends the results.
            return results[..(firstMiss + 1)];
        }

        ReadResult[] whenStopped = [Unavailable(ActiveRequests.StoppedMessage)];
        return await requests.ServeAsync(
            () => FetchMissesAsync(query, maxValueBytes, results),
            whenStopped,
            cancellationToken
        );
    }

    private Task<ReadResult[]> FetchMissesAsync(MultiGetRequest query, long maxValueBytes, ReadResult[] results) =>
        multiGet.FillAsync(query, maxValueBytes, results, keys => multiGetFetcher.ReadFirstAsync(keys, query.Options));

    private async ValueTask<ReadResult> GetIncludingLocalOnlyAsync(
        string key,
        ReadOptions options,
        CancellationToken cancellationToken
    )
    {
        ReadResult replicated = await GetAsync(key, options, cancellationToken);
        if (replicated.Outcome is not (ReadOutcome.NotFound or ReadOutcome.NotCached))
        {
            return replicated;
        }

        // A cached absence is no hit for this read.
        ForwardReason reason = replicated.IsHitAt(Name) ? ForwardReason.Miss : replicated.ForwardReason;
        return await requests.ServeAsync(
            () => localOnlySearch.GetAsync(key, options, reason),
            Unavailable(ActiveRequests.StoppedMessage),
            cancellationToken
        );
    }

    private ValueTask<ReadResult> GetStrongAsync(string key, ReadOptions options, CancellationToken cancellationToken)
    {
        LogPosition applied = context.State.Applied;
        Guid timeline = roleManager.ReadSource.Timeline;
        bool mayReadHere = !options.OnlyIfCached && applied.Sequence >= options.MinSequence;
        Entry?[]? entries = mayReadHere ? TryReadUnderReadLease([key]) : null;

        // This read is not forwarded. But every strong read reports ForwardReason.Request, which means that the read
        // demanded more than the default consistency.
        if (entries is [{ } entry])
        {
            return ValueTask.FromResult(
                new ReadResult(
                    ReadOutcome.Found,
                    entry,
                    Name,
                    ForwardReason: ForwardReason.Request,
                    Origin: options.IncludesOrigin ? new Origin(timeline, applied) : null,
                    RemainingTimeToLive: entry.ExpiresAt - context.UtcNow
                )
            );
        }

        if (entries is not null)
        {
            return ValueTask.FromResult(
                ReadResult.Absence(Name, TimeSpan.Zero, new Origin(timeline, applied)) with
                {
                    ForwardReason = ForwardReason.Request,
                }
            );
        }

        return new ValueTask<ReadResult>(ForwardAsync(key, options, ForwardReason.Request, cancellationToken));
    }

    // The fast path of strong reads. Returns an element for each key, which is null if the key does not exist.
    private Entry?[]? TryReadUnderReadLease(string[] keys)
    {
        Entry?[]? entries = TryUnderReadLease(_ => context.Store.TryReadOneState(keys));
        return entries is not null && PrimaryReads.TryMakeSnapshot(entries, context.UtcNow) ? entries : null;
    }

    // The primary reads its memory on the caller's thread. Returns null if the read must go through the node's
    // scheduler.
    private T? TryUnderReadLease<T>(Func<MasterView, T?> read)
        where T : class
    {
        if (
            roleManager.Views.Active is not { } view
            || !IsReadyPrimaryIn(view)
            || !roleManager.ReadLease.IsHeldIn(view)
        )
        {
            return null;
        }

        try
        {
            T? result = read(view);

            // The view must be the same before and after the read. Otherwise this node may have lost its role
            // meanwhile, and a sync may be overwriting its store.
            return IsReadyPrimaryIn(view) ? result : null;
        }
        catch (StoreFailedException)
        {
            return null; // the node knows of the failure, and the slow path reports it to the client
        }
    }

    // True if this node serves reads as the primary, and the given view is still the active view.
    private bool IsReadyPrimaryIn(MasterView view) =>
        roleManager.ReadSource.Kind == ReadSourceKind.StoreAsPrimary && ReferenceEquals(roleManager.Views.Active, view);

    // Continues a read whose look-up has to wait for the disk.
    private async Task<ReadResult> AwaitLookupAsync(
        ValueTask<LookupResult> lookup,
        string key,
        ReadOptions options,
        CancellationToken cancellationToken
    )
    {
        try
        {
            LookupResult found = await lookup;
            if (ToHit(found, options) is { } hit)
            {
                return hit;
            }

            return await ForwardAsync(key, options, ForwardingReason(found, options), cancellationToken);
        }
        catch (StoreFailedException)
        {
            return StoreFailed();
        }
    }

    // Continues the read in ReadPath, on the node's scheduler.
    private Task<ReadResult> ForwardAsync(
        string key,
        ReadOptions options,
        ForwardReason reason,
        CancellationToken cancellationToken
    )
    {
        ReadResult whenStopped = Unavailable(ActiveRequests.StoppedMessage);
        return requests.ServeAsync(() => readPath.GetAsync(key, options, reason), whenStopped, cancellationToken);
    }

    private ForwardReason ForwardingReason(in LookupResult found, in ReadOptions options)
    {
        if (!found.HasAnswer(options))
        {
            return ForwardReason.Miss;
        }

        // An entry within the staleness bound is refused only if the request demands more than the default consistency.
        bool isStale = found.Age > context.Settings.MaxStaleness || found.MayBeSuperseded;
        return isStale ? ForwardReason.Stale : ForwardReason.Request;
    }

    // Returns null if this node has no answer that is fresh enough for the read.
    private ReadResult? ToHit(in LookupResult found, in ReadOptions options) =>
        found.ToResult(options, context.Settings.MaxStaleness, Name);

    private ReadResult ToHitOrNotCached(in LookupResult found, in ReadOptions options)
    {
        if (!options.IsStrong && ToHit(found, options) is { LacksExpiryTime: false } hit)
        {
            return hit;
        }

        return ReadPath.NotCached(Name, ForwardingReason(found, options));
    }

    private ReadResult StoreFailed() => Unavailable("this node's store has failed; try another node");

    private ReadResult Unavailable(string detail) => new(ReadOutcome.Unavailable, Entry: null, Name, detail);
}
