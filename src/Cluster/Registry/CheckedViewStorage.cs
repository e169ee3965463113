using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Registry;

/// <summary>
/// The view's storage, with a check for the case that the storage can be read but refuses writes. To test a write,
/// <see cref="CheckAsync"/> stores the current view again, at most once per <see cref="CheckPeriod"/>. The check reuses
/// the registry's recent reads, because each node asks for a check every second. A write also stores the committed
/// position, so the stored content can change although the view stays the same. Registry scheduler only.
/// </summary>
/// <param name="storage">The storage.</param>
/// <param name="getCommitted">Returns the newest committed position that the registry knows.</param>
/// <param name="time">The clock.</param>
/// <param name="log">The log.</param>
internal sealed class CheckedViewStorage(
    IViewStorage storage,
    Func<CommittedLog?> getCommitted,
    TimeProvider time,
    MasterRegistryLog log
)
{
    private static readonly TimeSpan CheckPeriod = TimeSpan.FromMilliseconds(750);

    // Checks store a new committed position at most this often, because new content costs each voter an fsync.
    private static readonly TimeSpan CommittedPositionPeriod = TimeSpan.FromSeconds(5);

    private (StoredView Stored, long SentAt)? _lastRead;
    private long? _lastWriteEndedAt;
    private long? _positionStoredAt; // when a check last stored a new committed position
    private bool _lastWriteFailed;

    private SingleFlight<StorageReport> Checks => field ??= new(CheckOnceAsync);

    /// <summary>Reads the stored view. Throws if the storage cannot be read.</summary>
    public async Task<StoredView> ReadAsync()
    {
        long sentAt = time.GetTimestamp();
        StoredView stored = await storage.ReadAsync();
        _lastRead = (stored, sentAt);
        return stored;
    }

    /// <summary>
    /// Stores <paramref name="next"/> in place of the view in <paramref name="read"/>. Returns false if the stored view
    /// has changed since that read. After an exception the outcome is unknown.
    /// </summary>
    public async Task<bool> TryReplaceAsync(StoredView read, MasterView next)
    {
        _lastRead = null; // the next check must not reuse a read from before this write
        CommittedLog? committed = NewestCommitted(read, next);
        if (await WriteAsync(read, next, committed))
        {
            return true;
        }

        if (read.View is null)
        {
            return false;
        }

        // The compare-and-swap failed because the storage was written meanwhile. If the storage still has the same
        // view, that write came from CheckOnceAsync. Then `next` is still the right successor, and the write is
        // repeated below.
        StoredView current = await ReadAsync();
        if (current.View != read.View)
        {
            return false;
        }

        // Another registry may have stored a newer committed position, and the log of next.Primary may not reach that
        // position. The caller must then decide again.
        bool replacesPrimary = next.Primary != read.View.Primary;
        if (replacesPrimary && CommittedLog.Newest(next.Timeline, committed, current.Committed) != committed)
        {
            return false;
        }

        return await WriteAsync(current, next, NewestCommitted(current, next));
    }

    /// <summary>
    /// Returns the view that was stored at some time within the last <see cref="CheckPeriod"/>, and whether the storage
    /// accepts writes. Throws if the storage cannot be read.
    /// </summary>
    public Task<StorageReport> CheckAsync() => Checks.NextAsync();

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
                    _positionStoredAt = time.GetTimestamp();
                }
            }
            catch (Exception exception)
            {
                log.StorageFailed(exception);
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

        return time.GetElapsedTime(last.SentAt) < CheckPeriod ? last.Stored : null;
    }

    // True if `period` has passed since the timestamp `since`, or if there is no such timestamp.
    private bool HasPassed(TimeSpan period, long? since) => since is not { } at || time.GetElapsedTime(at) >= period;

    private CommittedLog? NewestCommitted(StoredView stored, MasterView view) =>
        CommittedLog.Newest(view.Timeline, stored.Committed, getCommitted());

    private async Task<bool> WriteAsync(StoredView read, MasterView next, CommittedLog? committed)
    {
        try
        {
            bool isReplaced = await storage.TryReplaceAsync(read, next, committed);
            _lastWriteFailed = false;
            log.StorageRecovered();
            return isReplaced;
        }
        catch (Exception)
        {
            _lastWriteFailed = true;
            throw;
        }
        finally
        {
            _lastWriteEndedAt = time.GetTimestamp();
        }
    }
}
