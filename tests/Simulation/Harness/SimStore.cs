using System.Collections.Immutable;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Workloads;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Harness;

/// <summary>
/// The store of one process, on its disk. Writes are delayed and run one after the other. A write that is still queued
/// when the process is killed never takes effect. After a failed write the store accepts no more until it is reopened.
/// </summary>
internal sealed class SimStore(SimDisk disk, Pump pump, TimeProvider time) : IStore, IQuarantine
{
    /// <summary>The message of an injected write error. Any other error ends the simulation.</summary>
    public const string WriteError = "simulated write error";

    // Small pages, so that a sync and a filtered watch need several of them.
    private const int PageBytes = 600;
    private const int IndexRows = 6;

    private const double CacheMissRate = 0.25;

    // A batch of this size needs most of its grace period.
    private const int SlowBytes = 4 << 20;
    private const int MillisecondsForSlowBytes = 800;

    private static readonly TimeSpan WaitStep = TimeSpan.FromMilliseconds(10);

    private Task _tail = Task.CompletedTask;
    private StoreFailedException? _failure;

    /// <summary>Called when the content of this store becomes the start of a timeline.</summary>
    public Action<Guid, MemoryStore>? TimelineStarted { get; init; }

    /// <summary>Called with each batch that the node begins to append.</summary>
    public Action<Batch>? Appending { get; init; }

    /// <summary>Called with each position through which the node begins to apply.</summary>
    public Action<LogPosition>? Applying { get; init; }

    /// <summary>The stores that the node has set aside.</summary>
    public required SimQuarantine Stores { get; init; }

    public IReadOnlyList<QuarantinedStore> All => Stores.All;

    /// <summary>True after a failed write.</summary>
    public bool HasFailed => _failure is not null;

    /// <summary>The probability that a write fails.</summary>
    public double WriteErrorRate { get; set; }

    public Guid Id => disk.Content.Id;

    public StoreState State => disk.Content.State;

    public IQuarantine Quarantine => this;

    public IWitnessLog WitnessLog => field ??= new SimWitnessLog(disk, pump, time, () => WriteErrorRate);

    public long? RecentFreeBytes => disk.RoomBytes - State.LiveBytes;

    public DiskSpace RecentSpace => RecentFreeBytes < SimDisk.ReserveBytes ? DiskSpace.Low : DiskSpace.Enough;

    public DiskNeeds RecentNeeds => new(State.LiveBytes, SimDisk.ReserveBytes, SimDisk.ReserveBytes);

    public DiskStats ReadDiskStats() => disk.Content.ReadDiskStats();

    public Task WriteBackupAsync(Stream destination, CancellationToken cancellationToken) =>
        disk.Content.WriteBackupAsync(destination, cancellationToken);

    public ValueTask<StoreState> AdoptAsync(MasterView view, bool asPrimary) =>
        EnqueueAsync(store =>
        {
            Guid before = store.State.Timeline;
            ValueTask<StoreState> state = store.AdoptAsync(view, asPrimary);
            if (asPrimary && store.State.Timeline != before)
            {
                TimelineStarted?.Invoke(view.Timeline, store);
            }

            return state;
        });

    public async ValueTask ForgetViewAsync(long epoch, Guid cluster) =>
        await EnqueueAsync(async store =>
        {
            await store.ForgetViewAsync(epoch, cluster);
            return true;
        });

    public ValueTask<AppendResult> AppendAsync(long epoch, Batch batch)
    {
        Appending?.Invoke(batch);
        return EnqueueAsync(
            store =>
            {
                ValueTask<AppendResult> result = store.AppendAsync(epoch, batch);
                batch = batch.WithPatchesOnly() with { Messages = null }; // the replay after a crash finds only that
                return result;
            },
            bytes: batch.CountBytes()
        );
    }

    public ValueTask<bool> ReconcileLogAsync(long epoch, EpochHistory epochs, LogPosition end) =>
        EnqueueAsync(store => store.ReconcileLogAsync(epoch, epochs, end));

    public ValueTask<StoreState> ApplyAsync(LogPosition commit)
    {
        Applying?.Invoke(commit);
        return EnqueueAsync(
            store =>
            {
                ImmutableList<Batch> batches = store.State.ApplyThrough(commit).Applied;
                disk.RecordApplied(store.RestorePending().Take(batches.Sum(static batch => batch.Entries.Length)));
                return store.ApplyAsync(commit);
            },
            synced: false,
            State.Pending.Where(batch => batch.Last <= commit).Sum(static batch => batch.CountBytes())
        );
    }

    public async ValueTask RememberCandidateAsync(long epoch, MasterId candidate) =>
        await EnqueueAsync(async store =>
        {
            await store.RememberCandidateAsync(epoch, candidate);
            return true;
        });

    public ValueTask<bool> StartSyncAsync(long epoch, SyncKind kind, Guid timeline) =>
        EnqueueAsync(store => store.StartSyncAsync(epoch, kind, timeline));

    public ValueTask<PageOutcome> WritePageAsync(long epoch, string? after, KeyPage page) =>
        EnqueueAsync(store => store.WritePageAsync(epoch, after, page), synced: false);

    public ValueTask<bool> WriteChangesAsync(long epoch, ChangePage page) =>
        EnqueueAsync(store => store.WriteChangesAsync(epoch, page), synced: page.IsComplete);

    public ValueTask<bool> PurgeIdempotencyRecordsAsync() =>
        EnqueueAsync(static store => store.PurgeIdempotencyRecordsAsync(), synced: false);

    public ValueTask<bool> CollectTombstonesAsync(DateTimeOffset orderedBefore, long keepFrom) =>
        EnqueueAsync(store => store.CollectTombstonesAsync(orderedBefore, keepFrom), synced: false);

    public ValueTask<Entry?> ReadAsync(string key) => ReadFromDiskAsync(disk.Content.ReadAsync(key));

    public IKeyReader OpenSnapshot() => new Snapshot(disk.Content.OpenSnapshot());

    // A miss sends a query to a thread.
    public bool TryRead(string key, out Entry? entry)
    {
        entry = null;
        bool mayMiss = SystemKeys.IsPage(key) || key.StartsWith(SimQueryClients.KeyPrefix, StringComparison.Ordinal);
        bool misses = mayMiss && pump.Random.NextDouble() < CacheMissRate;
        return !misses && disk.Content.TryRead(key, out entry);
    }

    public ValueTask<ManyEntries> ReadManyAsync(IReadOnlyList<string> keys, long maxBytes) =>
        ReadFromDiskAsync(disk.Content.ReadManyAsync(keys, Math.Min(maxBytes, PageBytes)));

    public ValueTask<ManyEntries> ReadSnapshotAsync(IReadOnlyList<string> keys, long maxBytes) =>
        ReadFromDiskAsync(disk.Content.ReadSnapshotAsync(keys, maxBytes));

    public ValueTask<IReadOnlyList<EntryHeader?>> ReadHeadersAsync(IReadOnlyList<string> keys) =>
        ReadFromDiskAsync(disk.Content.ReadHeadersAsync(keys));

    public ValueTask<HeaderPage> ScanHeadersAsync(HeaderScan scan) =>
        ReadFromDiskAsync(disk.Content.ScanHeadersAsync(scan), isListing: true);

    public ValueTask<T> ReadInSnapshotAsync<T>(Func<IKeyReader, T> read) =>
        ReadFromDiskAsync(disk.Content.ReadInSnapshotAsync(read), true);

    public ValueTask<KeyPage> ScanAsync(KeyScan scan) =>
        ReadFromDiskAsync(disk.Content.ScanAsync(scan with { MaxBytes = Math.Min(scan.MaxBytes, PageBytes) }));

    public ValueTask<ChangePage> ReadChangesAsync(long since, int maxBytes) =>
        ReadFromDiskAsync(disk.Content.ReadChangesAsync(since, Math.Min(maxBytes, PageBytes)));

    public ValueTask<ChangeIndexPage> ReadChangeIndexAsync(long since, int maxRows) =>
        ReadFromDiskAsync(disk.Content.ReadChangeIndexAsync(since, Math.Min(maxRows, IndexRows)));

    public ValueTask<IReadOnlyList<EntryHeader>> ReadExpiredAsync(
        DateTimeOffset now,
        int limit,
        TaskKind kind = TaskKind.None
    ) => ReadFromDiskAsync(disk.Content.ReadExpiredAsync(now, limit, kind));

    public ValueTask<ScrubResult?> ScrubAsync(bool restart) => disk.Content.ScrubAsync(restart);

    public ValueTask<WriteOutcome> PutLocalOnlyAsync(Entry entry, long maxBytes = long.MaxValue) =>
        EnqueueAsync(store => store.PutLocalOnlyAsync(entry, maxBytes));

    public ValueTask<bool> DeleteLocalOnlyAsync(string key) => EnqueueAsync(store => store.DeleteLocalOnlyAsync(key));

    public ValueTask<Entry?> ReadLocalOnlyAsync(string key) => disk.Content.ReadLocalOnlyAsync(key);

    public ValueTask<LocalKeysPage> ScanLocalOnlyAsync(string? after, string? through, int maxBytes) =>
        disk.Content.ScanLocalOnlyAsync(after, through, maxBytes);

    public void MarkForQuarantine(QuarantineReason reason, string text) =>
        disk.Marked ??= QuarantinedStore.Of(reason, text, time.GetUtcNow(), Id, State);

    public ValueTask<Entry?> ReadVersionAsync(KeyVersion wanted) => new(Stores.Read(wanted));

    public ValueTask<KeyVersion[]> ReadIndexAsync(long after) => new([]); // the simulated disks have no holes

    public ValueTask<Batch?> ReadBatchAsync(LogPosition last) => new((Batch?)null);

    public Task<(RepairAttempt Attempt, bool IsUsed)> RepairAsync(
        QuarantinedStore damaged,
        IRepairSource source,
        CancellationToken cancellationToken
    ) => Stores.RepairAsync(damaged, source);

    public void UpdateDescription(QuarantinedStore store) => Stores.Describe(store);

    public void Delete(QuarantinedStore store) => Stores.All.Remove(store);

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private async ValueTask<T> ReadFromDiskAsync<T>(ValueTask<T> read, bool isListing = false)
    {
        while (disk.HangsInReads || (isListing && disk.HangsInListings))
        {
            await Task.Delay(WaitStep, time);
        }

        return await read;
    }

    private async ValueTask<T> EnqueueAsync<T>(
        Func<MemoryStore, ValueTask<T>> operation,
        bool synced = true,
        long bytes = 0
    )
    {
        var completion = new TaskCompletionSource();
        Task previous = _tail;
        _tail = completion.Task;
        await previous;
        try
        {
            TimeSpan began = pump.Elapsed;
            while (synced && pump.Elapsed - began < disk.Slowness)
            {
                await Task.Delay(WaitStep, time);
            }

            double milliseconds =
                pump.Random.NextDouble() < 0.95 ? pump.Random.NextDouble() * 2 : pump.Random.NextDouble() * 30;
            milliseconds += bytes / SlowBytes * MillisecondsForSlowBytes;
            await Task.Delay(TimeSpan.FromMilliseconds(milliseconds), time);
            bool fails = _failure is null && pump.Random.NextDouble() < WriteErrorRate;
            T? result = default;
            if (_failure is null && (!fails || pump.Random.Next(2) == 0))
            {
                // A failed write may still have taken effect. Only a reopened store shows whether it did.
                disk.Execute(store => result = ResultOf(operation(store)), synced && !fails, time.GetUtcNow());
            }

            _failure ??= fails ? new StoreFailedException(WriteError) : null;
            return _failure is null ? result! : throw new StoreFailedException(_failure.Message, _failure);
        }
        finally
        {
            completion.SetResult();
        }
    }

    // Operations of a MemoryStore complete synchronously.
    private static T ResultOf<T>(ValueTask<T> operation) =>
        operation.IsCompleted
            ? operation.GetAwaiter().GetResult()
            : throw new InvalidOperationException("an operation of a MemoryStore did not complete synchronously");

    private sealed class Snapshot(IKeyReader content) : IKeyReader
    {
        public KeyCounts KeyCounts => content.KeyCounts;

        public PendingFlushes Flushes => content.Flushes;

        public KeyState Read(string key, bool needsValue) => content.Read(key, needsValue);

        // Few headers, so that the deletion of a tree needs several steps.
        public HeaderPage ScanHeaders(HeaderScan scan) =>
            content.ScanHeaders(scan with { MaxBytes = Math.Min(scan.MaxBytes, 4 * PageBytes) });

        public List<string> ReadLongest(byte type, string prefix, int limit) =>
            content.ReadLongest(type, prefix, limit);

        public void Dispose() => content.Dispose();
    }
}
