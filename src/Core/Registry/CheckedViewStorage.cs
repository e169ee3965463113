using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Registry;

/// <summary>
/// The view's storage, with a check that detects if it can be read but refuses writes. To test a write,
/// <see cref="CheckAsync"/> stores the current view again, at most once per <see cref="CheckPeriod"/>. The check reuses
/// the registry's recent reads, because each node asks for a check every second. Each write also stores the committed
/// position, so the stored content can change although the view stays the same. Registry scheduler only.
/// </summary>
internal sealed class CheckedViewStorage
{
    private static readonly TimeSpan CheckPeriod = TimeSpan.FromMilliseconds(750);

    // Checks store a new committed position at most this often, because new content costs each voter an fsync.
    private static readonly TimeSpan CommittedPositionPeriod = TimeSpan.FromSeconds(5);

    private readonly IViewStorage _storage;
    private readonly Func<CommittedLog?> _getCommitted;
    private readonly TimeProvider _time;
    private readonly MasterRegistryLog _log;
    private readonly SingleFlight<StorageReport> _checks;
    private (StoredView Stored, long SentAt)? _lastRead;
    private long? _lastWriteEndedAt;
    private long? _positionStoredAt; // when a check last stored a new committed position
    private bool _lastWriteFailed;

    /// <param name="storage">The storage.</param>
    /// <param name="getCommitted">Returns the newest committed position that the registry knows.</param>
    /// <param name="time">The clock.</param>
    /// <param name="log">The log.</param>
    public CheckedViewStorage(
        IViewStorage storage,
        Func<CommittedLog?> getCommitted,
        TimeProvider time,
        MasterRegistryLog log
    )
    {
        _storage = storage;
        _getCommitted = getCommitted;
        _time = time;
        _log = log;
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
        CommittedLog? committed = NewestCommitted(read, next);
        if (await WriteAsync(read, next, committed))
        {
            return true;
        }

        if (read.View is null)
        {
            return false;
        }

        // The compare-and-swap failed because the storage was written meanwhile. If it still has the same view, that
        // write was only a check. The decision for the next view then still holds, and is written again below.
        StoredView current = await ReadAsync();
        if (current.View != read.View)
        {
            return false;
        }

        // Another registry may have stored a newer committed position, which the log of the chosen primary may not
        // reach. The caller must then decide again.
        bool replacesPrimary = next.Primary != read.View.Primary;
        if (replacesPrimary && CommittedLog.Newest(next.History, committed, current.Committed) != committed)
        {
            return false;
        }

        return await WriteAsync(current, next, NewestCommitted(current, next));
    }

    /// <summary>
    /// Returns the view that was stored at some time within the last <see cref="CheckPeriod"/>, and whether the storage
    /// accepts writes. Throws if it cannot be read.
    /// </summary>
    public Task<StorageReport> CheckAsync() => _checks.NextAsync();

    private async Task<StorageReport> CheckOnceAsync()
    {
        StoredView stored = FindRecentRead() ?? await ReadAsync();
        if (stored.View is not { } view)
        {
            // There is no view with which to test a write. So the storage counts as writable unless the last write
            // failed.
            return new StorageReport(stored.View, IsWritable: !_lastWriteFailed);
        }

        if (_lastWriteFailed || HasPassed(CheckPeriod, _lastWriteEndedAt))
        {
            CommittedLog? committed = HasPassed(CommittedPositionPeriod, _positionStoredAt)
                ? NewestCommitted(stored, view)
                : stored.Committed;
            try
            {
                bool isWritten = await WriteAsync(stored, view, committed);
                if (isWritten && committed != stored.Committed)
                {
                    _positionStoredAt = _time.GetTimestamp();
                }
            }
            catch (Exception exception)
            {
                _log.StorageFailed(exception.Message);
                return new StorageReport(view, IsWritable: false);
            }
        }

        return new StorageReport(view, IsWritable: true);
    }

    private StoredView? FindRecentRead()
    {
        if (_lastWriteFailed || _lastRead is not { } last || last.Stored.View is null)
        {
            return null;
        }

        return _time.GetElapsedTime(last.SentAt) < CheckPeriod ? last.Stored : null;
    }

    // Also true if there is no start time, which means that the event has never happened.
    private bool HasPassed(TimeSpan period, long? since) => since is not { } at || _time.GetElapsedTime(at) >= period;

    private CommittedLog? NewestCommitted(StoredView stored, MasterView view) =>
        CommittedLog.Newest(view.History, stored.Committed, _getCommitted());

    private async Task<bool> WriteAsync(StoredView read, MasterView next, CommittedLog? committed)
    {
        try
        {
            bool isReplaced = await _storage.TryReplaceAsync(read, next, committed);
            _lastWriteFailed = false;
            _log.StorageRecovered();
            return isReplaced;
        }
        catch (Exception)
        {
            _lastWriteFailed = true;
            throw;
        }
        finally
        {
            _lastWriteEndedAt = _time.GetTimestamp();
        }
    }
}
