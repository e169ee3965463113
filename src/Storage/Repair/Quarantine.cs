using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;
using Diststore.Storage.Rows;
using Microsoft.Extensions.Logging;

namespace Diststore.Storage.Repair;

/// <summary>The quarantined stores of a data directory, with their descriptions. Thread-safe.</summary>
/// <param name="options">The data directory's options.</param>
/// <param name="openStore">The store in the data directory, if it is open.</param>
public sealed partial class Quarantine(RocksStoreOptions options, IStore? openStore = null) : IQuarantine, IDisposable
{
    private readonly QuarantineFolders _folders = new(options.Path);
    private readonly QuarantineReaders _readers = new(options.TimeProvider);

    // Admits one read at a time to _readers. A damaged store can take minutes to open, and _readers holds a lock
    // meanwhile. Further reads wait asynchronously for this semaphore, so they do not block threads on the lock of
    // _readers.
    private readonly SemaphoreSlim _readGate = new(1);
    private volatile IReadOnlyList<QuarantinedStore> _cachedStores = [];

    /// <inheritdoc/>
    public IReadOnlyList<QuarantinedStore> All
    {
        get
        {
            try
            {
                // An operator may remove a folder at any time.
                IReadOnlyList<string> names = _folders.Names;
                if (!names.SequenceEqual(_cachedStores.Select(static store => store.Name)))
                {
                    _cachedStores = [.. names.Select(ReadStoreInfo)];
                }
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // A store's folder is being removed. The next call lists the folders again.
            }

            return _cachedStores;
        }
    }

    /// <summary>The folder of all quarantined stores.</summary>
    public string Path { get; } = System.IO.Path.Combine(options.Path, QuarantineFolders.FolderName);

    /// <summary>
    /// True if the next <see cref="RocksStore.Open"/> will move the store in the data directory into quarantine.
    /// </summary>
    public bool IsMarked => _folders.IsMarked;

    /// <summary>Returns the folder of a quarantined store.</summary>
    public string PathOf(QuarantinedStore store) => _folders.PathOf(store.Name);

    /// <inheritdoc/>
    public void MarkForQuarantine(QuarantineReason reason, string text) =>
        Mark(reason, text, openStore?.Id ?? Guid.Empty, openStore?.State ?? StoreState.Empty);

    /// <summary>
    /// Marks the damaged store in the data directory for quarantine. Reads the store's id and state for the
    /// description, as far as possible. <paramref name="text"/> is the reason, as a sentence without a full stop.
    /// </summary>
    public void MarkDamagedForQuarantine(string text)
    {
        Guid id = Guid.Empty;
        StoreState state = StoreState.Empty;
        try
        {
            using RocksDbHandle db = RocksDbHandle.Open(options.Path, options.BlockCacheBytes, isReadOnly: true);
            state = MetaRows.Read(db);
            id = MetaRows.ReadIdentity(db.Get(ColumnFamily.Meta, MetaRows.Identity)).StoreId;
            using var watermark = new WatermarkFile(options.Path);
            state = StoreOpening.Load(db, options.Path, watermark.Read()).Redone.Last;
        }
        catch (Exception e) when (RowFormat.IsDamage(e) || e is IOException)
        {
            // The description then has no id, or an older state.
        }

        Mark(QuarantineReason.Damaged, text, id, state);
    }

    /// <inheritdoc/>
    public void UpdateDescription(QuarantinedStore store)
    {
        bool hasLocalEntriesToCopy = ReadDescription(store.Name).HasLocalEntries;
        _folders.WriteDescription(store.Name, Serialize(store, hasLocalEntriesToCopy));
        _cachedStores = []; // makes All read the descriptions again
    }

    /// <inheritdoc/>
    public void Delete(QuarantinedStore store) => _ = Task.Run(() => DeleteOrLog(store));

    /// <inheritdoc/>
    public ValueTask<Entry?> ReadVersionAsync(KeyVersion wanted) => FindAsync(store => store.Read(wanted));

    /// <inheritdoc/>
    public ValueTask<Batch?> ReadBatchAsync(LogPosition last) => FindAsync(store => store.ReadBatch(last));

    /// <inheritdoc/>
    public async ValueTask<KeyVersion[]> ReadIndexAsync(long after)
    {
        IReadOnlyList<QuarantinedStore> stores = All;
        if (stores.Count == 0)
        {
            return [];
        }

        return await RunReadAsync(() => _readers.ReadIndex(stores.Select(PathOf), after));
    }

    /// <inheritdoc/>
    /// <exception cref="StoreOpenException">Nothing can be read, or the new store cannot be written.</exception>
    public Task<(RepairAttempt Attempt, bool IsUsed)> RepairAsync(
        QuarantinedStore damaged,
        IRepairSource source,
        CancellationToken cancellationToken
    ) => Task.Run(() => RepairOnThreadPoolAsync(damaged, source, cancellationToken), cancellationToken);

    /// <summary>
    /// Copies the readable local-only entries of newly quarantined stores into <paramref name="to"/>, because no other
    /// node has these entries. Then deletes each of these stores whose reason is
    /// <see cref="QuarantineReason.Replaced"/>. After an interruption, the next call copies the entries again.
    /// </summary>
    /// <returns>The number of copied entries.</returns>
    /// <exception cref="StoreFailedException"><paramref name="to"/> accepts no writes.</exception>
    public int CopyLocalEntries(RocksStore to)
    {
        int copied = 0;
        foreach (QuarantinedStore store in All)
        {
            if (!ReadDescription(store.Name).HasLocalEntries)
            {
                continue;
            }

            copied += CopyLocalEntries(PathOf(store), to);
            if (store.Reason == QuarantineReason.Replaced)
            {
                DeleteNow(store);
            }
            else
            {
                _folders.WriteDescription(store.Name, Serialize(store, hasLocalEntriesToCopy: false));
            }
        }

        return copied;
    }

    /// <summary>Closes the quarantined stores that were read.</summary>
    public void Dispose()
    {
        _readers.Dispose();
        _readGate.Dispose();
    }

    private void Mark(QuarantineReason reason, string text, Guid storeId, StoreState state)
    {
        DateTimeOffset now = options.TimeProvider.GetUtcNow();
        QuarantinedStore store = QuarantinedStore.Of(reason, text, now, storeId, state);
        _folders.Mark(now, Serialize(store, hasLocalEntriesToCopy: true));
    }

    private void DeleteOrLog(QuarantinedStore store)
    {
        try
        {
            DeleteNow(store);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            LogNotDeleted(options.Logger, PathOf(store), e.Message);
        }
    }

    internal void DeleteNow(QuarantinedStore store)
    {
        _readers.Close();
        _folders.Delete(store.Name);
    }

    private async Task<(RepairAttempt Attempt, bool IsUsed)> RepairOnThreadPoolAsync(
        QuarantinedStore damaged,
        IRepairSource source,
        CancellationToken cancellationToken
    )
    {
        _folders.EnsureRoom();
        bool replacesStore = false;
        RepairAttempt attempt;
        try
        {
            attempt = await BuildRepairedAsync(damaged, source, cancellationToken);
            bool isBestSoFar = damaged.Repair is not { } previous || attempt.Missing < previous.Missing;
            replacesStore = attempt.IsComplete || isBestSoFar;
        }
        finally
        {
            if (!replacesStore)
            {
                _folders.DiscardRepaired();
            }
        }

        if (replacesStore)
        {
            _folders.MarkRepairedReady();
            MarkForQuarantine(QuarantineReason.Replaced, $"the repaired store of {damaged.Name} takes its place");
        }

        // The attempt is recorded last. If the process exits before this line, the description shows no new attempt,
        // and the repair runs again.
        UpdateDescription(damaged with { Repair = attempt });
        return (attempt, replacesStore);
    }

    private async ValueTask<T?> FindAsync<T>(Func<DamagedStore, T?> read)
        where T : class
    {
        IReadOnlyList<QuarantinedStore> stores = All;
        if (stores.Count == 0)
        {
            return null;
        }

        return await RunReadAsync(() => _readers.Find(stores.Select(PathOf), read));
    }

    private async Task<T> RunReadAsync<T>(Func<T> read)
    {
        await _readGate.WaitAsync();
        try
        {
            return await Task.Run(read);
        }
        finally
        {
            _readGate.Release();
        }
    }

    // Writes the repaired store, and a file with the keys that no node could supply.
    private async Task<RepairAttempt> BuildRepairedAsync(
        QuarantinedStore damaged,
        IRepairSource source,
        CancellationToken cancellationToken
    )
    {
        var firstMissingKeys = new List<string>();
        long missingCount = 0;
        string missingKeysPath = System.IO.Path.Combine(PathOf(damaged), RepairAttempt.MissingKeysFile);
        await using FileStream stream = File.Open(missingKeysPath, FileMode.Create, FileAccess.Write, FileShare.Read);
        await using var file = new StreamWriter(stream);

        void OnMissing(KeyVersion version)
        {
            if (!SystemKeys.IsInDigest(version.Key))
            {
                return;
            }

            // Only this file has the whole keys of users. The first few names also go to the log.
            string name = SystemKeys.NameOf(version.Key);
            string listed = SystemKeys.IsSystem(version.Key) ? name : version.Key;
            file.WriteLine(JsonSerializer.Serialize(listed, QuarantineJson.Default.String));
            missingCount++;
            if (firstMissingKeys.Count < RepairAttempt.MaxNamed)
            {
                firstMissingKeys.Add($"\"{name}\"");
            }
        }

        RocksStoreOptions repairedOptions = options with { Path = _folders.RepairedPath };
        RepairedStore repaired = await StoreRepair.RunAsync(
            () => _readers.Open(PathOf(damaged)),
            repairedOptions,
            source,
            OnMissing,
            cancellationToken
        );

        // The caller then writes the description, which fsyncs the folder.
        await file.FlushAsync(cancellationToken);
        DurableFiles.Fsync(stream.SafeFileHandle, missingKeysPath);
        return new RepairAttempt(repaired.IsComplete, missingCount, [.. firstMissingKeys], [.. source.Nodes]);
    }

    private int CopyLocalEntries(string path, RocksStore to)
    {
        const int EntriesAtOnce = 256;
        const long BytesAtOnce = 4 << 20;
        var writes = new List<Task>();
        long bytes = 0;
        int copied = 0;
        foreach (Entry entry in ReadLocalEntries(path))
        {
            writes.Add(to.PutLocalOnlyAsync(entry).AsTask());
            bytes += entry.SizeBytes;
            copied++;
            if (writes.Count == EntriesAtOnce || bytes >= BytesAtOnce)
            {
                Task.WhenAll(writes).GetAwaiter().GetResult();
                writes.Clear();
                bytes = 0;
            }
        }

        Task.WhenAll(writes).GetAwaiter().GetResult();
        return copied;
    }

    private IEnumerable<Entry> ReadLocalEntries(string path)
    {
        using RocksDbHandle? db = RocksDbHandle.TryOpenReadOnly(path, options.BlockCacheBytes);
        if (db is null)
        {
            yield break;
        }

        using var rows = new ReadableRows(db, ColumnFamily.Local);
        while (rows.MoveNext())
        {
            if (ReadEntryOrNull(rows) is { } entry)
            {
                yield return entry;
            }
        }
    }

    private static Entry? ReadEntryOrNull(ReadableRows rows)
    {
        try
        {
            return RowFormat.ReadEntry(RowFormat.DecodeText(rows.Key), rows.Row);
        }
        catch (Exception e) when (RowFormat.IsDamage(e))
        {
            return null;
        }
    }

    private QuarantinedStore ReadStoreInfo(string name)
    {
        QuarantinedStore store = ReadDescription(name).Store;
        return store with { Name = name, Bytes = _folders.SizeOf(name) };
    }

    // A description that was changed by hand must not stop the node.
    private Description ReadDescription(string name)
    {
        try
        {
            return JsonSerializer.Deserialize(_folders.ReadDescription(name), QuarantineJson.Default.Description)!;
        }
        catch (JsonException e)
        {
            string text = $"its description cannot be read: {e.Message}";
            return new Description(
                QuarantinedStore.Of(QuarantineReason.Damaged, text, default, Guid.Empty, StoreState.Empty),
                HasLocalEntries: false
            );
        }
    }

    private static string Serialize(QuarantinedStore store, bool hasLocalEntriesToCopy) =>
        JsonSerializer.Serialize(new Description(store, hasLocalEntriesToCopy), QuarantineJson.Default.Description);

    /// <summary>The content of <c>quarantine.json</c>.</summary>
    /// <param name="Store">The quarantined store.</param>
    /// <param name="HasLocalEntries">True if the store's local-only entries still have to be copied.</param>
    private sealed record Description(QuarantinedStore Store, bool HasLocalEntries);

    private sealed class ReasonConverter() : JsonStringEnumConverter<QuarantineReason>(JsonNamingPolicy.KebabCaseLower);

    [JsonSourceGenerationOptions(
        JsonSerializerDefaults.Web,
        WriteIndented = true,
        Converters = [typeof(ReasonConverter)]
    )]
    [JsonSerializable(typeof(Description))]
    private sealed partial class QuarantineJson : JsonSerializerContext;

    [LoggerMessage(4, LogLevel.Warning, "The quarantined store {Path} cannot be deleted: {Reason}")]
    private static partial void LogNotDeleted(ILogger logger, string path, string reason);
}
