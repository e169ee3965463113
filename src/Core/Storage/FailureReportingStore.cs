using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Storage;

/// <summary>
/// Wraps a store, and reports its disk failures to the node as well as to the caller. Otherwise the node would not
/// notice the failures, because callers treat exceptions like lost calls.
/// </summary>
/// <param name="inner">The store.</param>
/// <param name="onReadFailed">Called after a failed read, on any thread.</param>
/// <param name="onWriteFailed">Called after a failed write, on any thread.</param>
internal sealed class FailureReportingStore(
    IStore inner,
    Action<StoreFailedException> onReadFailed,
    Action<StoreFailedException> onWriteFailed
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
        ReportIfFails(inner.AdoptAsync(view, asPrimary), onWriteFailed);

    public ValueTask ForgetViewAsync(long epoch, Guid cluster) =>
        ReportIfFails(inner.ForgetViewAsync(epoch, cluster), onWriteFailed);

    public ValueTask<AppendResult> AppendAsync(long epoch, Batch batch) =>
        ReportIfFails(inner.AppendAsync(epoch, batch), onWriteFailed);

    public ValueTask<bool> ReconcileLogAsync(long epoch, EpochHistory epochs, LogPosition end) =>
        ReportIfFails(inner.ReconcileLogAsync(epoch, epochs, end), onWriteFailed);

    public ValueTask<StoreState> ApplyAsync(LogPosition commit) =>
        ReportIfFails(inner.ApplyAsync(commit), onWriteFailed);

    public ValueTask RememberCandidateAsync(long epoch, MasterId candidate) =>
        ReportIfFails(inner.RememberCandidateAsync(epoch, candidate), onWriteFailed);

    public ValueTask<bool> StartSyncAsync(long epoch, SyncKind kind, Guid timeline) =>
        ReportIfFails(inner.StartSyncAsync(epoch, kind, timeline), onWriteFailed);

    public ValueTask<PageOutcome> WritePageAsync(long epoch, string? after, KeyPage page) =>
        ReportIfFails(inner.WritePageAsync(epoch, after, page), onWriteFailed);

    public ValueTask<bool> WriteChangesAsync(long epoch, ChangePage page) =>
        ReportIfFails(inner.WriteChangesAsync(epoch, page), onWriteFailed);

    public ValueTask<bool> CollectTombstonesAsync(DateTimeOffset orderedBefore, long keepFrom) =>
        ReportIfFails(inner.CollectTombstonesAsync(orderedBefore, keepFrom), onWriteFailed);

    public ValueTask<Entry?> ReadAsync(string key) => ReportIfFails(inner.ReadAsync(key), onReadFailed);

    public IKeyReader OpenSnapshot() => new Snapshot(this, inner.OpenSnapshot());

    public bool TryRead(string key, out Entry? entry)
    {
        try
        {
            return inner.TryRead(key, out entry);
        }
        catch (StoreFailedException exception)
        {
            onReadFailed(exception);
            entry = null;
            return false;
        }
    }

    public ValueTask<ManyEntries> ReadManyAsync(IReadOnlyList<string> keys, long maxBytes) =>
        ReportIfFails(inner.ReadManyAsync(keys, maxBytes), onReadFailed);

    public ValueTask<ManyEntries> ReadSnapshotAsync(IReadOnlyList<string> keys, long maxBytes) =>
        ReportIfFails(inner.ReadSnapshotAsync(keys, maxBytes), onReadFailed);

    public ValueTask<IReadOnlyList<EntryHeader?>> ReadHeadersAsync(IReadOnlyList<string> keys) =>
        ReportIfFails(inner.ReadHeadersAsync(keys), onReadFailed);

    public ValueTask<bool> PurgeIdempotencyRecordsAsync() =>
        ReportIfFails(inner.PurgeIdempotencyRecordsAsync(), onWriteFailed);

    public ValueTask<KeyPage> ScanAsync(KeyScan scan) => ReportIfFails(inner.ScanAsync(scan), onReadFailed);

    public ValueTask<HeaderPage> ScanHeadersAsync(HeaderScan scan) =>
        ReportIfFails(inner.ScanHeadersAsync(scan), onReadFailed);

    public ValueTask<ChangePage> ReadChangesAsync(long since, int maxBytes) =>
        ReportIfFails(inner.ReadChangesAsync(since, maxBytes), onReadFailed);

    public ValueTask<ChangeIndexPage> ReadChangeIndexAsync(long since, int maxRows) =>
        ReportIfFails(inner.ReadChangeIndexAsync(since, maxRows), onReadFailed);

    public ValueTask<IReadOnlyList<EntryHeader>> ReadExpiredAsync(DateTimeOffset now, int limit, TaskKind kind) =>
        ReportIfFails(inner.ReadExpiredAsync(now, limit, kind), onReadFailed);

    public ValueTask<ScrubResult?> ScrubAsync(bool restart) => ReportIfFails(inner.ScrubAsync(restart), onReadFailed);

    public ValueTask<WriteOutcome> PutLocalOnlyAsync(Entry entry, long maxBytes = long.MaxValue) =>
        ReportIfFails(inner.PutLocalOnlyAsync(entry, maxBytes), onWriteFailed);

    public ValueTask<bool> DeleteLocalOnlyAsync(string key) =>
        ReportIfFails(inner.DeleteLocalOnlyAsync(key), onWriteFailed);

    public ValueTask<Entry?> ReadLocalOnlyAsync(string key) =>
        ReportIfFails(inner.ReadLocalOnlyAsync(key), onReadFailed);

    public ValueTask<LocalKeysPage> ScanLocalOnlyAsync(string? after, string? through, int maxBytes) =>
        ReportIfFails(inner.ScanLocalOnlyAsync(after, through, maxBytes), onReadFailed);

    /// <summary>Does nothing: the owner of the inner store disposes it.</summary>
    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private T ReadAndReport<T>(Func<T> read)
    {
        try
        {
            return read();
        }
        catch (StoreFailedException exception)
        {
            onReadFailed(exception);
            throw;
        }
    }

    private static ValueTask<T> ReportIfFails<T>(ValueTask<T> operation, Action<StoreFailedException> failed) =>
        operation.IsCompletedSuccessfully ? operation : AwaitAndReportAsync(operation, failed);

    private static async ValueTask<T> AwaitAndReportAsync<T>(
        ValueTask<T> operation,
        Action<StoreFailedException> failed
    )
    {
        try
        {
            return await operation;
        }
        catch (StoreFailedException exception)
        {
            failed(exception);
            throw;
        }
    }

    private static async ValueTask ReportIfFails(ValueTask operation, Action<StoreFailedException> failed)
    {
        try
        {
            await operation;
        }
        catch (StoreFailedException exception)
        {
            failed(exception);
            throw;
        }
    }

    private sealed class Snapshot(FailureReportingStore store, IKeyReader inner) : IKeyReader
    {
        public KeyCounts KeyCounts => store.ReadAndReport(() => inner.KeyCounts);

        public KeyState Read(string key, bool needsValue) => store.ReadAndReport(() => inner.Read(key, needsValue));

        public HeaderPage ScanHeaders(HeaderScan scan) => store.ReadAndReport(() => inner.ScanHeaders(scan));

        public List<string> ReadLongest(byte type, string prefix, int limit) =>
            store.ReadAndReport(() => inner.ReadLongest(type, prefix, limit));

        public void Dispose() => inner.Dispose();
    }
}
