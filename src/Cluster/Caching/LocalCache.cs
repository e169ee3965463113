using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Caching;

/// <summary>
/// Serves reads with bounded staleness from cached entries. Gateways and cache nodes use this class. A poller fetches
/// the changes from an upstream: a node polls the primary, and a gateway polls any node. Thread-safe; reads take no
/// lock.
/// <para>
/// The freshness is the time at which the cache was last known to be current. <see cref="Find"/> reads the freshness
/// first, and then the entry. <see cref="Advance"/> removes changed entries first, and then moves the freshness
/// forward. Therefore a value is never older than reported.
/// </para>
/// </summary>
internal sealed class LocalCache
{
    // Pages may have this share of the cache's size on top. Their rendered responses take about as much again.
    private const int PagesShareDivisor = 8;

    private readonly Lock _lock = new();
    private readonly TimeProvider _time;
    private readonly CacheTable _table; // written under _lock
    private readonly PageTable _pages; // written under _lock
    private readonly CacheAdmission _admission; // guarded by _lock
    private volatile CacheState _state = CacheState.Empty; // written under _lock
    private volatile TaskCompletionSource? _nextLookup;

    /// <summary>
    /// Creates an empty cache. It serves an entry for at most <paramref name="timeToLive"/>, apart from outages.
    /// </summary>
    public LocalCache(long maxBytes, TimeSpan timeToLive, TimeProvider time)
    {
        _time = time;
        _table = new CacheTable(maxBytes, timeToLive, time, () => _state.CurrentAsOf.Age(time));
        _pages = new PageTable(maxBytes / PagesShareDivisor, time);
        _admission = new CacheAdmission(_table, _pages);
    }

    /// <summary>The log position through which the cache is current, and as of which time.</summary>
    public CacheState CurrentState => _state;

    /// <inheritdoc cref="CacheTable.Count"/>
    public int Count => _table.Count;

    /// <summary>The sum of <see cref="Entry.SizeBytes"/>.</summary>
    public long Bytes => _table.Bytes;

    /// <summary>The keys of all values, in no order.</summary>
    public IEnumerable<string> Keys => _table.Keys;

    /// <summary>The hot keys whose copies have changed, or will soon expire.</summary>
    public RefreshQueue RefreshQueue => _table.RefreshQueue;

    /// <summary>
    /// Finds an entry or an absence. The result reports its freshness. A look-up for another node
    /// (<paramref name="isForPeer"/>) does not make the key hot.
    /// </summary>
    public LookupResult Find(string key, bool isForPeer = false)
    {
        _nextLookup?.TrySetResult();

        // The state is read before the entry, so the entry is at least as fresh as the state says.
        CacheState state = _state;
        _table.TryGet(key, out Entry? cached, out TimeSpan? timeToLive, isForPeer);
        bool isAbsent = cached is { IsTombstone: true };
        return new LookupResult(
            isAbsent ? null : cached,
            state.CurrentAsOf.Age(_time),
            state.CompleteThrough ?? LogPosition.Zero,
            state.Timeline,
            timeToLive,
            IsAbsent: isAbsent,
            MayBeSuperseded: cached?.Version < state.MinVersion
        );
    }

    /// <summary>
    /// Finds a page of a listing, like <see cref="Find"/>. Its position moves with the polls. Otherwise a watch from
    /// the position of an old page would be refused again and again.
    /// </summary>
    public ListResult? FindPage(ListQuery query)
    {
        _nextLookup?.TrySetResult();
        CacheState state = _state;
        if (_pages.Find(query) is not { } page || page.Timeline != state.Timeline)
        {
            return null;
        }

        LogPosition position = state.CompleteThrough > page.Position ? state.CompleteThrough.Value : page.Position;
        return page with { Position = position, Age = state.CurrentAsOf.Age(_time) };
    }

    /// <inheritdoc cref="CacheAdmission.TryAdd(ListQuery, ListResult)"/>
    public bool TryAdd(ListQuery query, ListResult page)
    {
        lock (_lock)
        {
            return _admission.TryAdd(query, page);
        }
    }

    /// <summary>Completes inside the next call of <see cref="Find"/>. Only one caller can wait.</summary>
    public Task WaitForLookupAsync()
    {
        _nextLookup = new TaskCompletionSource();
        return _nextLookup.Task;
    }

    /// <inheritdoc cref="CacheTable.Peek"/>
    public EntryHeader? Peek(string key) => _table.Peek(key);

    /// <summary>
    /// Applies a response of the upstream. Ignores the response if another response has advanced the cache since the
    /// request. Only a page that reaches the upstream's latest change (<see cref="InvalidationPage.IsComplete"/>) makes
    /// the cache fresher. It is then current as of the time at which the request was <paramref name="sent"/>, minus the
    /// age of the page.
    /// </summary>
    public AdvanceResult Advance(CacheState stateAtRequest, InvalidationPage page, FreshnessTimestamp sent)
    {
        lock (_lock)
        {
            if (_state.CompleteThrough != stateAtRequest.CompleteThrough || _state.Timeline != stateAtRequest.Timeline)
            {
                return AdvanceResult.Ignored;
            }

            bool wasReset = _admission.Advance(page);
            FreshnessTimestamp currentAsOf = wasReset ? FreshnessTimestamp.Never : _state.CurrentAsOf;
            if (page.IsComplete)
            {
                currentAsOf = FreshnessTimestamp.Later(currentAsOf, sent.Minus(page.Age, _time));
            }

            _state = new CacheState(page.Timeline, _admission.CompleteThrough, currentAsOf, _admission.MinVersion);
            return wasReset ? AdvanceResult.Reset : AdvanceResult.Advanced;
        }
    }

    /// <inheritdoc cref="CacheAdmission.TryAdd(Entry, Guid, LogPosition, TimeSpan?)"/>
    public bool TryAdd(Entry entry, Guid timeline, LogPosition currentAt, TimeSpan? timeToLive)
    {
        lock (_lock)
        {
            return _admission.TryAdd(entry, timeline, currentAt, timeToLive);
        }
    }

    /// <summary>Caches the entry or the absence that a read has fetched. Returns false if it is not cached.</summary>
    public bool TryAdd(string key, in ReadResult result, in ReadOptions options)
    {
        if (options.NoStore || result.Origin is not { } origin || result.ToCacheEntry(key) is not { } entry)
        {
            return false;
        }

        return TryAdd(entry, origin.Timeline, origin.CompleteThrough, result.RemainingTimeToLive);
    }

    /// <inheritdoc cref="CacheAdmission.IsSuperseded"/>
    public bool IsSuperseded(Entry entry)
    {
        lock (_lock)
        {
            return _admission.IsSuperseded(entry);
        }
    }

    /// <summary>
    /// Invalidates the keys of a page that this process is about to pass on to its clients. Such a page can be ahead of
    /// the cache's own polls. Otherwise a client that learns of a change could read the old value here, and keep it.
    /// </summary>
    public void OnAnnouncing(InvalidationPage page)
    {
        lock (_lock)
        {
            if (page.Timeline != _state.Timeline)
            {
                Clear();
                return;
            }

            if (page.RequiresReset)
            {
                OnUnknownChanges(page.Through);
            }

            foreach (ChangedKey change in page.Changes)
            {
                _admission.OnChanged(change);
            }
        }
    }

    /// <inheritdoc cref="CacheAdmission.OnChanged"/>
    public void OnChanged(ChangedKey change)
    {
        lock (_lock)
        {
            _admission.OnChanged(change);
        }
    }

    /// <summary>
    /// Invalidates the keys that an acknowledged request of this process has written. If this process knows a key's new
    /// value, it caches that value. <paramref name="elapsed"/> is the time since the request was sent, and is
    /// subtracted from each time to live.
    /// </summary>
    public void OnWritten(CommandRequest request, in WriteResult result, TimeSpan elapsed)
    {
        PipelineResult[] pipelines = result.Pipelines ?? [];
        for (int i = 0; i < pipelines.Length; i++)
        {
            if (request.Pipelines[i] is [Transaction transaction])
            {
                OnWritten(transaction, result.OfTransaction(i), elapsed);
            }
            else if (pipelines[i].HasManyKeys)
            {
                lock (_lock)
                {
                    _table.Clear();
                    OnUnknownChanges(result.Version);
                }
            }

            foreach (KeyVersion newest in pipelines[i].Versions)
            {
                OnChanged(new ChangedKey(newest.Key, newest.Version));
            }
        }
    }

    private void OnWritten(Transaction transaction, in WriteResult result, TimeSpan elapsed)
    {
        if (result is { Outcome: WriteOutcome.ConditionFailed, Committed: { } committed })
        {
            lock (_lock)
            {
                Array.ForEach(transaction.AllKeys, key => _admission.OnConditionFailed(key, committed));
            }
        }

        if (!result.IsAcknowledged)
        {
            return;
        }

        for (int i = 0; i < transaction.Operations.Length; i++)
        {
            LogPosition version = result.Results is { } results ? results[i].Version : result.Version;
            if (version == LogPosition.Zero)
            {
                continue; // the operation has changed nothing
            }

            Write write = transaction.Operations[i];
            AddWritten(write, version, result, elapsed);
            OnChanged(new ChangedKey(write.Key, version));
        }
    }

    /// <inheritdoc cref="CacheTable.QueueExpiring"/>
    public bool QueueExpiringCopies()
    {
        lock (_lock)
        {
            return _table.QueueExpiring();
        }
    }

    /// <inheritdoc cref="CacheTable.DropExpired"/>
    public void DropExpired()
    {
        lock (_lock)
        {
            _table.DropExpired();
        }
    }

    /// <summary>
    /// Removes all entries. The cache accepts no new entries until the next response of the upstream.
    /// </summary>
    public void Clear()
    {
        lock (_lock)
        {
            _admission.Clear();
            _state = CacheState.Empty with { Timeline = _admission.Timeline };
        }
    }

    // Called under the lock.
    private void OnUnknownChanges(LogPosition through)
    {
        _admission.OnUnknownChanges(through);
        _state = _state with { MinVersion = _admission.MinVersion };
    }

    // Caches the value of an acknowledged write, if this process knows the resulting entry.
    private void AddWritten(Write write, LogPosition version, in WriteResult result, TimeSpan elapsed)
    {
        // A replay is the stored outcome of an earlier attempt. That attempt may be long ago, so the entry's remaining
        // time to live is unknown.
        if (result.IsReplay)
        {
            return;
        }

        // A delete leaves no value, and only the masters know the result of a change of the expiry or of an increment.
        if (write.Kind != WriteKind.PutOrDelete || write.Value is null)
        {
            return;
        }

        // ExpiresAt is a time on the primary's clock. This process cannot read that clock, so the remaining time to
        // live is unknown.
        if (write.ExpiresAt is not null)
        {
            return;
        }

        var entry = new Entry(write.Key, write.Value, write.ContentType, version);
        TryAdd(entry, result.Timeline, currentAt: version, write.TimeToLive - elapsed);
    }

    /// <summary>The effect of a response of the upstream.</summary>
    internal enum AdvanceResult
    {
        /// <summary>The response was ignored.</summary>
        Ignored = 0,

        /// <summary>Changed entries were removed.</summary>
        Advanced = 1,

        /// <summary>All entries were removed.</summary>
        Reset = 2,
    }

    /// <summary>The log position through which the cache is current, and as of which time.</summary>
    /// <param name="Timeline">The timeline id of the position.</param>
    /// <param name="CompleteThrough">
    /// All changes through this position are known; <see langword="null"/> if none are.
    /// </param>
    /// <param name="CurrentAsOf">The time at which the cache was last known to be current.</param>
    /// <param name="MinVersion">See <see cref="CacheAdmission.MinVersion"/>.</param>
    internal sealed record CacheState(
        Guid Timeline,
        LogPosition? CompleteThrough,
        FreshnessTimestamp CurrentAsOf,
        LogPosition MinVersion = default
    )
    {
        public static CacheState Empty { get; } = new(Guid.Empty, null, FreshnessTimestamp.Never);
    }
}
