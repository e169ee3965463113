using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Registry;

/// <summary>
/// Detects a storage that can be read but refuses writes. <see cref="CheckAsync"/> stores the current view again, at
/// most once per <see cref="Period"/>. It shares reads with the registry, because each node asks for a check every
/// second. Each write also stores the newest committed position. So the content can change although the view stays.
/// Registry scheduler only.
/// </summary>
internal sealed class CheckedViewStorage
{
    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(750);

    // Between two checks that store a new position. Voters sync their disks for a new content, but not for the same
    // one.
    private static readonly TimeSpan PositionPeriod = TimeSpan.FromSeconds(5);

    private readonly IViewStorage _storage;
    private readonly Func<CommittedLog?> _committed;
    private readonly TimeProvider _time;
    private readonly MasterRegistryLog _log;
    private readonly SingleFlight<StorageReport> _checks;
    private (StoredView Stored, long SentAt)? _lastRead;
    private long? _lastWrite; // timestamp of its end
    private long? _lastPosition; // timestamp of the last check that stored a new position
    private bool _hasFailed; // the last write

    /// <param name="storage">The storage.</param>
    /// <param name="committed">Returns the newest committed position that the registry knows.</param>
    /// <param name="time">The clock.</param>
    /// <param name="log">The log.</param>
    public CheckedViewStorage(
        IViewStorage storage,
        Func<CommittedLog?> committed,
        TimeProvider time,
        MasterRegistryLog log
    )
    {
        (_storage, _committed, _time, _log) = (storage, committed, time, log);
        _checks = new SingleFlight<StorageReport>(CheckOnceAsync);
    }

    /// <summary>Reads the stored view. Throws if the storage cannot be read.</summary>
    public async Task<StoredView> ReadAsync()
    {
        long sentAt = _time.GetTimestamp();
        StoredView stored = await _storage.ReadAsync();
        _lastRead = (stored, sentAt);
        return stored;
    }

    /// <summary>
    /// Replaces the view that was <paramref name="read"/>. Returns false if it has changed since. After an exception
    /// the outcome is unknown.
    /// </summary>
    public async Task<bool> TryReplaceAsync(StoredView read, MasterView next)
    {
        _lastRead = null; // the next check reads what is stored then
        CommittedLog? committed = Newest(read, next);
        if (await WriteAsync(read, next, committed))
        {
            return true;
        }

        // If a check has stored the same view again, the decision still holds. But another registry may have stored a
        // position that this one does not know, so it has to decide again before it replaces the primary.
        return read.View is not null
            && await ReadAsync() is var current
            && current.View == read.View
            && (
                next.Primary == read.View.Primary
                || CommittedLog.Newest(next.History, committed, current.Committed) == committed
            )
            && await WriteAsync(current, next, Newest(current, next));
    }

    /// <summary>
    /// Returns the view that was stored at some time within the last <see cref="Period"/>, and whether the storage
    /// accepts writes. Throws if it cannot be read.
    /// </summary>
    public Task<StorageReport> CheckAsync() => _checks.NextAsync();

    private async Task<StorageReport> CheckOnceAsync()
    {
        StoredView stored =
            !_hasFailed && _lastRead is { Stored.View: not null } last && _time.GetElapsedTime(last.SentAt) < Period
                ? last.Stored
                : await ReadAsync();
        if (stored.View is { } view && HasPassed(Period, _hasFailed ? null : _lastWrite))
        {
            CommittedLog? committed = HasPassed(PositionPeriod, _lastPosition)
                ? Newest(stored, view)
                : stored.Committed;
            try
            {
                if (await WriteAsync(stored, view, committed) && committed != stored.Committed)
                {
                    _lastPosition = _time.GetTimestamp();
                }
            }
            catch (Exception exception)
            {
                _log.StorageFailed(exception.Message);
                return new StorageReport(view, IsWritable: false);
            }
        }

        // Without a view there is nothing to store again. The last attempt to store one decides.
        return new StorageReport(stored.View, IsWritable: stored.View is not null || !_hasFailed);
    }

    private bool HasPassed(TimeSpan period, long? since) => since is not { } at || _time.GetElapsedTime(at) >= period;

    private CommittedLog? Newest(StoredView stored, MasterView view) =>
        CommittedLog.Newest(view.History, stored.Committed, _committed());

    private async Task<bool> WriteAsync(StoredView read, MasterView next, CommittedLog? committed)
    {
        try
        {
            bool isReplaced = await _storage.TryReplaceAsync(read, next, committed);
            _hasFailed = false;
            _log.StorageRecovered();
            return isReplaced;
        }
        catch (Exception)
        {
            _hasFailed = true;
            throw;
        }
        finally
        {
            _lastWrite = _time.GetTimestamp();
        }
    }
}
