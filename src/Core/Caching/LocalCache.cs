using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Caching;

/// <summary>
/// Serves reads with bounded staleness from copies: at a node that is no master, and at a gateway. A poller feeds it
/// the changes of an upstream: the primary, or for a gateway any node. Thread-safe; reads take no lock.
/// <para>
/// A reader takes the freshness first and the value after it. A writer removes changed copies before it raises the
/// freshness. Therefore a value is never older than reported.
/// </para>
/// </summary>
internal sealed class LocalCache
{
    private const int MaxKeysPerSlice = 10_000; // keys that OnDeletedAsync checks before it yields

    private readonly Lock _lock = new();
    private readonly TimeProvider _time;
    private readonly CacheTable _table; // written under _lock
    private readonly CopyAdmission _admission; // guarded by _lock
    private volatile CopyState _state = CopyState.Empty; // written under _lock

    /// <summary>Creates an empty cache.</summary>
    /// <param name="maxBytes">The limit for the sum of <see cref="Entry.SizeBytes"/>.</param>
    /// <param name="timeToLive">How long a copy is served at most.</param>
    /// <param name="time">The clock.</param>
    public LocalCache(long maxBytes, TimeSpan timeToLive, TimeProvider time)
    {
        _time = time;
        _table = new CacheTable(maxBytes, timeToLive, time);
        _admission = new CopyAdmission(_table);
    }

    /// <summary>The position and the freshness of the copies.</summary>
    public CopyState CurrentState => _state;

    /// <summary>The number of copies.</summary>
    public int Count => _table.Count;

    /// <summary>The sum of <see cref="Entry.SizeBytes"/>.</summary>
    public long Bytes => _table.Bytes;

    /// <summary>The keys of all copies, in no order.</summary>
    public IEnumerable<string> Keys => _table.Keys;

    /// <summary>Finds a copy. The result reports its freshness.</summary>
    public LookupResult Find(string key)
    {
        // The state is from before the look-up, so the copy is at least that fresh.
        CopyState state = _state;
        _table.TryGet(key, out Entry? copy, out TimeSpan? timeToLive);
        return new LookupResult(
            copy,
            state.CurrentAsOf.Age(_time),
            state.CompleteThrough ?? LogPosition.Zero,
            state.History,
            timeToLive
        );
    }

    /// <inheritdoc cref="CacheTable.Contains"/>
    public bool Contains(string key) => _table.Contains(key);

    /// <summary>
    /// Applies a response of the upstream. Ignores it if another response has advanced the copies since the request.
    /// Only a complete page makes the copies fresher.
    /// </summary>
    /// <param name="requested">The value of <see cref="CurrentState"/> when the request was sent.</param>
    /// <param name="page">The changes.</param>
    /// <param name="sent">
    /// When the request was sent. The copies are then current as of that time, less the page's age.
    /// </param>
    public AdvanceResult Advance(CopyState requested, InvalidationPage page, FreshnessTimestamp sent)
    {
        lock (_lock)
        {
            if (_state.CompleteThrough != requested.CompleteThrough || _state.History != requested.History)
            {
                return AdvanceResult.Ignored;
            }

            bool wasReset = _admission.Advance(page);
            FreshnessTimestamp before = wasReset ? FreshnessTimestamp.Never : _state.CurrentAsOf;
            FreshnessTimestamp after = page.IsComplete
                ? FreshnessTimestamp.Later(before, sent.Minus(page.Age, _time))
                : before;
            _state = new CopyState(page.History, _admission.CompleteThrough, after);
            return wasReset ? AdvanceResult.Reset : AdvanceResult.Advanced;
        }
    }

    /// <inheritdoc cref="CopyAdmission.TryAdd"/>
    public bool TryAdd(Entry entry, Guid history, LogPosition currentAt, TimeSpan? timeToLive)
    {
        lock (_lock)
        {
            return _admission.TryAdd(entry, history, currentAt, timeToLive);
        }
    }

    /// <summary>
    /// Removes older copies after this process has deleted keys by prefix. The keys are scanned only if the copies are
    /// not current through <paramref name="last"/>: otherwise the poller has removed them.
    /// </summary>
    public async Task OnDeletedAsync(DeletedKeys deleted, LogPosition last)
    {
        lock (_lock)
        {
            _admission.OnDeleted(deleted);
            if (_state.CompleteThrough >= last)
            {
                return;
            }
        }

        var next = new LogPosition(deleted.DeletedThrough.Epoch, deleted.DeletedThrough.Sequence + 1);
        int checkedKeys = 0;
        foreach (string key in _table.Keys)
        {
            if (deleted.Holds(key))
            {
                lock (_lock)
                {
                    _table.DropOlderThan(key, next);
                }
            }

            if (++checkedKeys % MaxKeysPerSlice == 0)
            {
                await Task.Yield();
            }
        }
    }

    /// <inheritdoc cref="CopyAdmission.IsOutdated"/>
    public bool IsOutdated(Entry entry)
    {
        lock (_lock)
        {
            return _admission.IsOutdated(entry);
        }
    }

    /// <inheritdoc cref="CopyAdmission.OnChanged"/>
    public void OnChanged(ChangedKey change)
    {
        lock (_lock)
        {
            _admission.OnChanged(change);
        }
    }

    /// <summary>Replaces copies after a transaction of this process was acknowledged.</summary>
    /// <param name="transaction">The transaction.</param>
    /// <param name="result">Its result.</param>
    /// <param name="elapsed">The time since it was sent. It reduces the remaining time to live.</param>
    public void OnWritten(Transaction transaction, in WriteResult result, TimeSpan elapsed)
    {
        if (!result.IsAcknowledged)
        {
            return;
        }

        foreach (KeyVersion newest in result.Run?.Versions ?? [])
        {
            OnChanged(new ChangedKey(newest.Key, newest.Version));
        }

        for (int i = 0; i < transaction.Operations.Length; i++)
        {
            LogPosition version = result.Results is { } results ? results[i].Version : result.Version;
            Write write = transaction.Operations[i];

            // Only the masters know the result of a touch or an addition. Only the primary's clock is compared with
            // ExpiresAt. A replayed write may be old, and its time to live has begun then.
            bool isKnown =
                !result.IsReplay && write is { Kind: WriteKind.PutOrDelete, Value: not null, ExpiresAt: null };
            if (
                version != LogPosition.Zero
                && !(
                    isKnown
                    && TryAdd(
                        new Entry(write.Key, write.Value, write.ContentType, version),
                        result.History,
                        version,
                        write.TimeToLive - elapsed
                    )
                )
            )
            {
                OnChanged(new ChangedKey(write.Key, version));
            }
        }
    }

    /// <summary>
    /// Returns the maximum age to request if a fetched entry cannot be served, else <see langword="null"/>. The node's
    /// own bound can be wider than <paramref name="bound"/>. A node that lags behind can return a key that was deleted
    /// from here.
    /// </summary>
    public TimeSpan? NeedsFresher(in ReadResult result, TimeSpan bound) =>
        result is not { Outcome: ReadOutcome.Found, Entry: { } entry } ? null
        : IsOutdated(entry) ? TimeSpan.Zero
        : result.Age > bound ? bound
        : null;

    /// <inheritdoc cref="CacheTable.DropExpired"/>
    public void DropExpired()
    {
        lock (_lock)
        {
            _table.DropExpired();
        }
    }

    /// <summary>Removes all copies. None is kept or served until the next response of the upstream.</summary>
    public void Clear()
    {
        lock (_lock)
        {
            _admission.Clear();
            _state = CopyState.Empty with { History = _admission.History };
        }
    }

    /// <summary>The effect of a response of the upstream.</summary>
    internal enum AdvanceResult
    {
        /// <summary>The response was ignored.</summary>
        Ignored = 0,

        /// <summary>Changed copies were removed.</summary>
        Advanced = 1,

        /// <summary>All copies were removed.</summary>
        Reset = 2,
    }

    /// <summary>The position and the freshness of the copies.</summary>
    /// <param name="History">The history id of the position.</param>
    /// <param name="CompleteThrough">
    /// All changes through this position are known; <see langword="null"/> if none are.
    /// </param>
    /// <param name="CurrentAsOf">When the copies were surely current.</param>
    internal sealed record CopyState(Guid History, LogPosition? CompleteThrough, FreshnessTimestamp CurrentAsOf)
    {
        public static CopyState Empty { get; } = new(Guid.Empty, null, FreshnessTimestamp.Never);
    }
}
