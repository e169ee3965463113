using System.Collections.Concurrent;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests;

/// <summary>A fake store whose operations complete asynchronously and can fail.</summary>
internal sealed class FailingStore : IStore
{
    public TaskCompletionSource BackupEnded { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    // Writes without end, until it is cancelled.
    public async Task WriteBackupAsync(Stream destination, CancellationToken cancellationToken)
    {
        try
        {
            while (true)
            {
                await destination.WriteAsync(new byte[1 << 20], cancellationToken);
            }
        }
        finally
        {
            BackupEnded.TrySetResult();
        }
    }

    private readonly MemoryStore _inner = new(Guid.NewGuid(), TimeProvider.System);

    private int _expiredReads;
    private int _headerReads;
    private int _entryReads;
    private readonly ConcurrentQueue<long> _indexReads = new();

    public IWitnessLog WitnessLog => _inner.WitnessLog;

    /// <summary>A gate for reads of headers by key.</summary>
    public volatile TaskCompletionSource? HeaderGate;

    /// <summary>A gate for scans of headers, snapshots and reads of changes.</summary>
    public volatile TaskCompletionSource? Gate;

    /// <summary>The number of operations that have reached the gate.</summary>
    public int AtGate;

    /// <summary>Whether expired entries are never found, as before the next sweep.</summary>
    public volatile bool SweepsNothing;

    /// <summary>A gate for writes.</summary>
    public volatile TaskCompletionSource? WriteGate;

    /// <summary>Done before the next read from memory, once.</summary>
    public volatile Action? BeforeTryRead;

    public volatile bool FailsReads;
    public volatile bool FailsWrites;

    /// <summary>Whether failed writes report a full disk.</summary>
    public volatile bool IsDiskFull;

    public volatile DiskSpace Space;

    /// <summary>The number of reads of expired entries, of headers, and of single entries.</summary>
    public (int Expired, int Headers, int Entries) Reads =>
        (Volatile.Read(ref _expiredReads), Volatile.Read(ref _headerReads), Volatile.Read(ref _entryReads));

    /// <summary>The number of reads of the change index.</summary>
    public int IndexReads => _indexReads.Count;

    /// <summary>The start sequences of these reads.</summary>
    public IEnumerable<long> IndexReadsFrom => _indexReads;

    /// <summary>The limit of rows that one read of the change index returns.</summary>
    public int MaxIndexRows { get; set; } = int.MaxValue;

    /// <summary>Called between a read of the change index and its result.</summary>
    public Func<Task>? AfterIndexRead { get; set; }

    public Guid Id => _inner.Id;

    public StoreState State => _inner.State;

    public IQuarantine Quarantine => _inner.Quarantine;

    public long? RecentFreeBytes => _inner.RecentFreeBytes;

    public DiskSpace RecentSpace => Space;

    public DiskNeeds RecentNeeds => _inner.RecentNeeds;

    public DiskStats ReadDiskStats() => _inner.ReadDiskStats();

    public ValueTask<StoreState> AdoptAsync(MasterView view, bool asPrimary) =>
        WriteAsync(() => _inner.AdoptAsync(view, asPrimary));

    public async ValueTask ForgetViewAsync(long epoch, Guid cluster) =>
        await WriteAsync(async () =>
        {
            await _inner.ForgetViewAsync(epoch, cluster);
            return true;
        });

    public ValueTask<AppendResult> AppendAsync(long epoch, Batch batch) =>
        WriteAsync(() => _inner.AppendAsync(epoch, batch));

    public ValueTask<bool> ReconcileLogAsync(long epoch, EpochHistory epochs, LogPosition end) =>
        WriteAsync(() => _inner.ReconcileLogAsync(epoch, epochs, end));

    public ValueTask<StoreState> ApplyAsync(LogPosition commit) => WriteAsync(() => _inner.ApplyAsync(commit));

    public ValueTask<bool> StartSyncAsync(long epoch, SyncKind kind, Guid timeline) =>
        WriteAsync(() => _inner.StartSyncAsync(epoch, kind, timeline));

    public ValueTask<PageOutcome> WritePageAsync(long epoch, string? after, KeyPage page) =>
        WriteAsync(() => _inner.WritePageAsync(epoch, after, page));

    public ValueTask<bool> WriteChangesAsync(long epoch, ChangePage page) =>
        WriteAsync(() => _inner.WriteChangesAsync(epoch, page));

    public async ValueTask RememberCandidateAsync(long epoch, MasterId candidate)
    {
        await FailAsync(FailsWrites);
        await _inner.RememberCandidateAsync(epoch, candidate);
    }

    public ValueTask<bool> CollectTombstonesAsync(DateTimeOffset orderedBefore, long keepFrom) =>
        WriteAsync(() => _inner.CollectTombstonesAsync(orderedBefore, keepFrom));

    public ValueTask<bool> PurgeIdempotencyRecordsAsync() => WriteAsync(() => _inner.PurgeIdempotencyRecordsAsync());

    public ValueTask<ScrubResult?> ScrubAsync(bool restart) => ReadAsync(() => _inner.ScrubAsync(restart));

    public ValueTask<WriteOutcome> PutLocalOnlyAsync(Entry entry, long maxBytes = long.MaxValue) =>
        WriteAsync(() => _inner.PutLocalOnlyAsync(entry, maxBytes));

    public ValueTask<bool> DeleteLocalOnlyAsync(string key) => WriteAsync(() => _inner.DeleteLocalOnlyAsync(key));

    public ValueTask<Entry?> ReadAsync(string key)
    {
        Interlocked.Increment(ref _entryReads);
        return ReadAsync(() => _inner.ReadAsync(key));
    }

    public IKeyReader OpenSnapshot()
    {
        Fail(FailsReads);
        return _inner.OpenSnapshot();
    }

    public bool TryRead(string key, out Entry? entry)
    {
        Action? before = BeforeTryRead;
        BeforeTryRead = null;
        before?.Invoke();
        Fail(FailsReads);
        return _inner.TryRead(key, out entry);
    }

    public async ValueTask<ManyEntries> ReadManyAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        await PassGateAsync();
        return await ReadAsync(() => _inner.ReadManyAsync(keys, maxBytes));
    }

    public ValueTask<ManyEntries> ReadSnapshotAsync(IReadOnlyList<string> keys, long maxBytes) =>
        ReadAsync(() => _inner.ReadSnapshotAsync(keys, maxBytes));

    public async ValueTask<IReadOnlyList<EntryHeader?>> ReadHeadersAsync(IReadOnlyList<string> keys)
    {
        Interlocked.Increment(ref _headerReads);
        if (HeaderGate is { } gate)
        {
            await gate.Task;
        }

        return await ReadAsync(() => _inner.ReadHeadersAsync(keys));
    }

    public async ValueTask<HeaderPage> ScanHeadersAsync(HeaderScan scan)
    {
        await PassGateAsync();
        return await ReadAsync(() => _inner.ScanHeadersAsync(scan));
    }

    public async ValueTask<T> ReadInSnapshotAsync<T>(Func<IKeyReader, T> read)
    {
        await PassGateAsync();
        return await ReadAsync(() => _inner.ReadInSnapshotAsync(read));
    }

    public ValueTask<KeyPage> ScanAsync(KeyScan scan) => ReadAsync(() => _inner.ScanAsync(scan));

    public async ValueTask<ChangePage> ReadChangesAsync(long since, int maxBytes)
    {
        await PassGateAsync();
        return await ReadAsync(() => _inner.ReadChangesAsync(since, maxBytes));
    }

    public async ValueTask<ChangeIndexPage> ReadChangeIndexAsync(long since, int maxRows)
    {
        _indexReads.Enqueue(since);
        await PassGateAsync();
        ChangeIndexPage page = await ReadAsync(() =>
            _inner.ReadChangeIndexAsync(since, Math.Min(maxRows, MaxIndexRows))
        );
        await (AfterIndexRead?.Invoke() ?? Task.CompletedTask);
        return page;
    }

    // The expiry sweep may read at any time.
    public ValueTask<IReadOnlyList<EntryHeader>> ReadExpiredAsync(
        DateTimeOffset now,
        int limit,
        TaskKind kind = TaskKind.None
    )
    {
        if (kind == TaskKind.None)
        {
            Interlocked.Increment(ref _expiredReads);
        }

        return SweepsNothing ? new([]) : _inner.ReadExpiredAsync(now, limit, kind);
    }

    public ValueTask<Entry?> ReadLocalOnlyAsync(string key) => ReadAsync(() => _inner.ReadLocalOnlyAsync(key));

    public ValueTask<LocalKeysPage> ScanLocalOnlyAsync(string? after, string? through, int maxBytes) =>
        ReadAsync(() => _inner.ScanLocalOnlyAsync(after, through, maxBytes));

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    /// <summary>Closes the gate until it is opened again.</summary>
    public void CloseGate()
    {
        AtGate = 0;
        Gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    /// <summary>Waits until that number of operations has reached the gate.</summary>
    public async Task UntilAtGateAsync(int count, TimeSpan timeout)
    {
        using var deadline = new CancellationTokenSource(timeout);
        while (Volatile.Read(ref AtGate) < count)
        {
            await Task.Yield();
            deadline.Token.ThrowIfCancellationRequested();
        }
    }

    private async Task PassGateAsync()
    {
        Interlocked.Increment(ref AtGate);
        if (Gate is { } gate)
        {
            await gate.Task;
        }
    }

    private async Task FailAsync(bool fails)
    {
        await Task.Yield();
        Fail(fails);
    }

    private void Fail(bool fails)
    {
        if (fails)
        {
            throw new StoreFailedException("the medium failed") { IsDiskFull = IsDiskFull };
        }
    }

    private async ValueTask<T> ReadAsync<T>(Func<ValueTask<T>> read)
    {
        await FailAsync(FailsReads);
        return await read();
    }

    private async ValueTask<T> WriteAsync<T>(Func<ValueTask<T>> write)
    {
        await (WriteGate?.Task ?? Task.CompletedTask);
        await FailAsync(FailsWrites);
        return await write();
    }
}
