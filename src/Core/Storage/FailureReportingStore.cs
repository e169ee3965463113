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
/// notice the failures, because callers treat exceptions like lost calls. It also reports which operations wait.
/// </summary>
/// <param name="inner">The store.</param>
/// <param name="disk">Gets the operations that wait.</param>
/// <param name="onReadFailed">Called after a failed read, on any thread.</param>
/// <param name="onWriteFailed">Called after a failed write, on any thread.</param>
internal sealed class FailureReportingStore(
    IStore inner,
    DiskMonitor disk,
    Action<StoreFailedException> onReadFailed,
    Action<StoreFailedException> onWriteFailed
) : IStore
{
    private readonly PendingOperations _keyReads = disk.AddReads(ofManyRows: false);
    private readonly PendingOperations _multiReads = disk.AddReads(ofManyRows: true);
    private readonly PendingOperations _listings = disk.AddReads(ofManyRows: true);
    private readonly PendingOperations _scans = disk.AddReads(ofManyRows: true);

    public Guid Id => inner.Id;

    public StoreState State => inner.State;

    public IQuarantine Quarantine => inner.Quarantine;

    public IWitnessLog WitnessLog => inner.WitnessLog;

    public long? RecentFreeBytes => inner.RecentFreeBytes;

    public DiskSpace RecentSpace => inner.RecentSpace;

    public DiskNeeds RecentNeeds => inner.RecentNeeds;

    public DiskStats ReadDiskStats() => inner.ReadDiskStats();

    public Task WriteBackupAsync(Stream destination, CancellationToken cancellationToken) =>
        inner.WriteBackupAsync(destination, cancellationToken);

    public ValueTask<StoreState> AdoptAsync(MasterView view, bool asPrimary) =>
        ObserveFsync(inner.AdoptAsync(view, asPrimary));

    public ValueTask ForgetViewAsync(long epoch, Guid cluster) => ObserveWrite(inner.ForgetViewAsync(epoch, cluster));

    public ValueTask<AppendResult> AppendAsync(long epoch, Batch batch) =>
        ObserveFsync(inner.AppendAsync(epoch, batch));

    public ValueTask<bool> ReconcileLogAsync(long epoch, EpochHistory epochs, LogPosition end) =>
        ObserveWrite(inner.ReconcileLogAsync(epoch, epochs, end));

    public ValueTask<StoreState> ApplyAsync(LogPosition commit) => ObserveWrite(inner.ApplyAsync(commit));

    public ValueTask RememberCandidateAsync(long epoch, MasterId candidate) =>
        ObserveWrite(inner.RememberCandidateAsync(epoch, candidate));

    public ValueTask<bool> StartSyncAsync(long epoch, SyncKind kind, Guid timeline) =>
        ObserveWrite(inner.StartSyncAsync(epoch, kind, timeline));

    public ValueTask<PageOutcome> WritePageAsync(long epoch, string? after, KeyPage page) =>
        ObserveWrite(inner.WritePageAsync(epoch, after, page));

    public ValueTask<bool> WriteChangesAsync(long epoch, ChangePage page) =>
        ObserveWrite(inner.WriteChangesAsync(epoch, page));

    public ValueTask<bool> CollectTombstonesAsync(DateTimeOffset orderedBefore, long keepFrom) =>
        ObserveAsync(inner.CollectTombstonesAsync(orderedBefore, keepFrom), kind: null, onWriteFailed);

    public ValueTask<Entry?> ReadAsync(string key) => ObserveRead(inner.ReadAsync(key), _keyReads);

    public IKeyReader OpenSnapshot() => new Snapshot(inner.OpenSnapshot(), disk, onReadFailed);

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
        ObserveRead(inner.ReadManyAsync(keys, maxBytes), KindOf(keys));

    public ValueTask<ManyEntries> ReadSnapshotAsync(IReadOnlyList<string> keys, long maxBytes) =>
        ObserveRead(inner.ReadSnapshotAsync(keys, maxBytes), KindOf(keys));

    public ValueTask<IReadOnlyList<EntryHeader?>> ReadHeadersAsync(IReadOnlyList<string> keys) =>
        ObserveRead(inner.ReadHeadersAsync(keys), KindOf(keys));

    public ValueTask<bool> PurgeIdempotencyRecordsAsync() =>
        ObserveAsync(inner.PurgeIdempotencyRecordsAsync(), kind: null, onWriteFailed);

    public ValueTask<KeyPage> ScanAsync(KeyScan scan) => ObserveRead(inner.ScanAsync(scan), _scans);

    public ValueTask<HeaderPage> ScanHeadersAsync(HeaderScan scan) =>
        ObserveRead(inner.ScanHeadersAsync(scan), _listings);

    public ValueTask<T> ReadInSnapshotAsync<T>(Func<IKeyReader, T> read) =>
        ObserveRead(inner.ReadInSnapshotAsync(read), _listings);

    public ValueTask<ChangePage> ReadChangesAsync(long since, int maxBytes) =>
        ObserveRead(inner.ReadChangesAsync(since, maxBytes), _scans);

    public ValueTask<ChangeIndexPage> ReadChangeIndexAsync(long since, int maxRows) =>
        ObserveRead(inner.ReadChangeIndexAsync(since, maxRows), _scans);

    public ValueTask<IReadOnlyList<EntryHeader>> ReadExpiredAsync(DateTimeOffset now, int limit, TaskKind kind) =>
        ObserveRead(inner.ReadExpiredAsync(now, limit, kind), _scans);

    // The first step waits for a write of the store too, which must not count as a read that hangs.
    public ValueTask<ScrubResult?> ScrubAsync(bool restart) =>
        ObserveAsync(inner.ScrubAsync(restart), restart ? null : _scans, onReadFailed);

    public ValueTask<WriteOutcome> PutLocalOnlyAsync(Entry entry, long maxBytes = long.MaxValue) =>
        ObserveWrite(inner.PutLocalOnlyAsync(entry, maxBytes));

    public ValueTask<bool> DeleteLocalOnlyAsync(string key) => ObserveWrite(inner.DeleteLocalOnlyAsync(key));

    public ValueTask<Entry?> ReadLocalOnlyAsync(string key) => ObserveRead(inner.ReadLocalOnlyAsync(key), _keyReads);

    public ValueTask<LocalKeysPage> ScanLocalOnlyAsync(string? after, string? through, int maxBytes) =>
        ObserveRead(inner.ScanLocalOnlyAsync(after, through, maxBytes), _scans);

    /// <summary>Does nothing: the owner of the inner store disposes it.</summary>
    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private PendingOperations KindOf(IReadOnlyList<string> keys) => keys.Count == 1 ? _keyReads : _multiReads;

    private ValueTask<T> ObserveRead<T>(ValueTask<T> read, PendingOperations kind) =>
        read.IsCompletedSuccessfully ? read : ObserveAsync(read, kind, onReadFailed);

    private ValueTask<T> ObserveWrite<T>(ValueTask<T> write) => ObserveAsync(write, disk.Writes, onWriteFailed);

    private async ValueTask ObserveWrite(ValueTask write)
    {
        await ObserveWrite(WithResultAsync());

        async ValueTask<bool> WithResultAsync()
        {
            await write;
            return true;
        }
    }

    private ValueTask<T> ObserveFsync<T>(ValueTask<T> write)
    {
        Task<T> observed = ObserveAsync(write, disk.Writes, onWriteFailed, endsWithFsync: true).AsTask();
        disk.OnFsyncBegun(observed);
        return new ValueTask<T>(observed);
    }

    // A cleanup has no kind, because it both reads and writes.
    private async ValueTask<T> ObserveAsync<T>(
        ValueTask<T> operation,
        PendingOperations? kind,
        Action<StoreFailedException> onFailed,
        bool endsWithFsync = false
    )
    {
        long beganAt = endsWithFsync ? disk.Timestamp : 0;
        kind?.Begin();
        try
        {
            T result = await operation;
            if (endsWithFsync)
            {
                disk.OnFsyncEnded(beganAt);
            }

            return result;
        }
        catch (StoreFailedException exception)
        {
            onFailed(exception);
            throw;
        }
        finally
        {
            kind?.End();
        }
    }

    private sealed class Snapshot(IKeyReader inner, DiskMonitor disk, Action<StoreFailedException> onFailed)
        : IKeyReader
    {
        private readonly PendingOperations _reads = disk.AddReads(ofManyRows: false);
        private readonly PendingOperations _scans = disk.AddReads(ofManyRows: true);

        public KeyCounts KeyCounts => Observe(_reads, () => inner.KeyCounts);

        public PendingFlushes Flushes => inner.Flushes;

        public KeyState Read(string key, bool needsValue) => Observe(_reads, () => inner.Read(key, needsValue));

        public HeaderPage ScanHeaders(HeaderScan scan) => Observe(_scans, () => inner.ScanHeaders(scan));

        public List<string> ReadLongest(byte type, string prefix, int limit) =>
            Observe(_scans, () => inner.ReadLongest(type, prefix, limit));

        public void Dispose()
        {
            disk.Remove(_reads);
            disk.Remove(_scans);
            inner.Dispose();
        }

        private T Observe<T>(PendingOperations kind, Func<T> read)
        {
            kind.Begin();
            try
            {
                return read();
            }
            catch (StoreFailedException exception)
            {
                onFailed(exception);
                throw;
            }
            finally
            {
                kind.End();
            }
        }
    }
}
