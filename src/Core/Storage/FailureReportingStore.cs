using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Storage;

/// <summary>
/// Reports failures of the medium to the node and to the caller. Otherwise the node would not notice them, because
/// callers treat exceptions like lost calls.
/// </summary>
/// <param name="inner">The store.</param>
/// <param name="readFailed">Called after a failed read, on any thread.</param>
/// <param name="writeFailed">Called after a failed write, on any thread.</param>
internal sealed class FailureReportingStore(
    IStore inner,
    Action<StoreFailedException> readFailed,
    Action<StoreFailedException> writeFailed
) : IStore
{
    public Guid Id => inner.Id;

    public StoreState State => inner.State;

    public IQuarantine Quarantine => inner.Quarantine;

    public long? RecentFreeBytes => inner.RecentFreeBytes;

    public DiskStats ReadDiskStats() => inner.ReadDiskStats();

    public Task WriteBackupAsync(Stream destination, CancellationToken cancellationToken) =>
        inner.WriteBackupAsync(destination, cancellationToken);

    public ValueTask<StoreState> AdoptAsync(MasterView view, bool asPrimary) =>
        Watch(inner.AdoptAsync(view, asPrimary), writeFailed);

    public ValueTask ForgetViewAsync(long epoch, Guid cluster) =>
        Watch(inner.ForgetViewAsync(epoch, cluster), writeFailed);

    public ValueTask<AppendResult> AppendAsync(long epoch, Batch batch) =>
        Watch(inner.AppendAsync(epoch, batch), writeFailed);

    public ValueTask<bool> AlignAsync(long epoch, EpochHistory epochs, LogPosition end) =>
        Watch(inner.AlignAsync(epoch, epochs, end), writeFailed);

    public ValueTask<StoreState> ApplyAsync(LogPosition commit) => Watch(inner.ApplyAsync(commit), writeFailed);

    public ValueTask RememberCandidateAsync(long epoch, MasterId candidate) =>
        Watch(inner.RememberCandidateAsync(epoch, candidate), writeFailed);

    public ValueTask<bool> StartSyncAsync(long epoch, SyncKind kind, Guid history) =>
        Watch(inner.StartSyncAsync(epoch, kind, history), writeFailed);

    public ValueTask<PageOutcome> WritePageAsync(long epoch, string? after, KeyPage page) =>
        Watch(inner.WritePageAsync(epoch, after, page), writeFailed);

    public ValueTask<bool> WriteChangesAsync(long epoch, ChangePage page) =>
        Watch(inner.WriteChangesAsync(epoch, page), writeFailed);

    public ValueTask<bool> CollectTombstonesAsync(DateTimeOffset orderedBefore, long keepFrom) =>
        Watch(inner.CollectTombstonesAsync(orderedBefore, keepFrom), writeFailed);

    public ValueTask<Entry?> ReadAsync(string key) => Watch(inner.ReadAsync(key), readFailed);

    public bool TryRead(string key, out Entry? entry)
    {
        try
        {
            return inner.TryRead(key, out entry);
        }
        catch (StoreFailedException exception)
        {
            readFailed(exception);
            entry = null;
            return false;
        }
    }

    public ValueTask<ManyEntries> ReadManyAsync(IReadOnlyList<string> keys, long maxBytes) =>
        Watch(inner.ReadManyAsync(keys, maxBytes), readFailed);

    public ValueTask<ManyEntries> ReadSnapshotAsync(IReadOnlyList<string> keys, long maxBytes) =>
        Watch(inner.ReadSnapshotAsync(keys, maxBytes), readFailed);

    public ValueTask<IReadOnlyList<EntryHead?>> ReadHeadsAsync(IReadOnlyList<string> keys) =>
        Watch(inner.ReadHeadsAsync(keys), readFailed);

    public ValueTask<bool> PurgeIdempotencyRecordsAsync() => Watch(inner.PurgeIdempotencyRecordsAsync(), writeFailed);

    public ValueTask<KeyPage> ScanAsync(KeyScan scan) => Watch(inner.ScanAsync(scan), readFailed);

    public ValueTask<HeadPage> ScanHeadsAsync(HeadScan scan) => Watch(inner.ScanHeadsAsync(scan), readFailed);

    public ValueTask<ChangePage> ReadChangesAsync(long since, int maxBytes) =>
        Watch(inner.ReadChangesAsync(since, maxBytes), readFailed);

    public ValueTask<ChangeIndexPage> ReadChangeIndexAsync(long since, int maxRows) =>
        Watch(inner.ReadChangeIndexAsync(since, maxRows), readFailed);

    public ValueTask<IReadOnlyList<EntryHead>> ReadExpiredAsync(DateTimeOffset now, int limit) =>
        Watch(inner.ReadExpiredAsync(now, limit), readFailed);

    public ValueTask<ScrubResult?> ScrubAsync(bool restart) => Watch(inner.ScrubAsync(restart), readFailed);

    public ValueTask<WriteOutcome> PutLocalOnlyAsync(Entry entry, long maxBytes = long.MaxValue) =>
        Watch(inner.PutLocalOnlyAsync(entry, maxBytes), writeFailed);

    public ValueTask<bool> DeleteLocalOnlyAsync(string key) => Watch(inner.DeleteLocalOnlyAsync(key), writeFailed);

    public ValueTask<Entry?> ReadLocalOnlyAsync(string key) => Watch(inner.ReadLocalOnlyAsync(key), readFailed);

    public ValueTask<LocalKeysPage> ScanLocalOnlyAsync(string? after, string? through, int maxBytes) =>
        Watch(inner.ScanLocalOnlyAsync(after, through, maxBytes), readFailed);

    /// <summary>Does nothing: the owner of the inner store disposes it.</summary>
    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private static ValueTask<T> Watch<T>(ValueTask<T> operation, Action<StoreFailedException> failed)
    {
        return operation.IsCompletedSuccessfully ? operation : ObserveAsync(operation, failed);

        static async ValueTask<T> ObserveAsync(ValueTask<T> operation, Action<StoreFailedException> failed)
        {
            try
            {
                return await operation;
            }
            catch (StoreFailedException e)
            {
                failed(e);
                throw;
            }
        }
    }

    private static async ValueTask Watch(ValueTask operation, Action<StoreFailedException> failed)
    {
        try
        {
            await operation;
        }
        catch (StoreFailedException e)
        {
            failed(e);
            throw;
        }
    }
}
