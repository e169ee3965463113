using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

namespace Diststore.Storage;

/// <summary>The stores that a data directory has set aside, with their descriptions. Thread-safe.</summary>
/// <param name="options">The data directory's options.</param>
public sealed partial class Quarantine(RocksStoreOptions options) : IDisposable
{
    private readonly QuarantineFolders _folders = new(options.Path);
    private readonly QuarantineReaders _readers = new(options.TimeProvider);

    // A damaged store can take minutes to open; other reads wait for it without a thread.
    private readonly SemaphoreSlim _reading = new(1);
    private volatile IReadOnlyList<QuarantinedStore> _known = [];

    /// <inheritdoc cref="IQuarantine.All"/>
    public IReadOnlyList<QuarantinedStore> All
    {
        get
        {
            try
            {
                // An operator may remove a folder at any time.
                IReadOnlyList<string> names = _folders.Names;
                if (!names.SequenceEqual(_known.Select(static store => store.Name)))
                {
                    _known = [.. names.Select(Read)];
                }
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // The folder is being removed. The next call reads it again.
            }

            return _known;
        }
    }

    /// <summary>The folder of all kept stores.</summary>
    public string Path { get; } = System.IO.Path.Combine(options.Path, QuarantineFolders.FolderName);

    /// <summary>Whether the store in the data directory is kept when it is opened the next time.</summary>
    public bool IsMarked => _folders.IsMarked;

    /// <summary>Returns the folder of a kept store.</summary>
    public string PathOf(QuarantinedStore store)
    {
        ArgumentNullException.ThrowIfNull(store);
        return _folders.PathOf(store.Name);
    }

    /// <inheritdoc cref="IQuarantine.Keep"/>
    /// <param name="reason">The reason, for programs.</param>
    /// <param name="text">The reason as a sentence without a full stop.</param>
    /// <param name="storeId">The id of the store in the data directory.</param>
    /// <param name="state">Its state.</param>
    public void Keep(QuarantineReason reason, string text, Guid storeId, StoreState state)
    {
        ArgumentNullException.ThrowIfNull(state);
        DateTimeOffset now = options.TimeProvider.GetUtcNow();
        Write(QuarantinedStore.Of(reason, text, now, storeId, state), hasLocalEntries: true, description =>
            _folders.Mark(now, description)
        );
    }

    /// <summary>Marks a store that does not open. Reads its state as far as possible.</summary>
    public void KeepDamaged(string text)
    {
        Guid id = Guid.Empty;
        StoreState state = StoreState.Empty;
        try
        {
            using RocksDb db = RocksDb.OpenReadOnly(options.Path, options.BlockBytes);
            state = MetaRows.Read(name => db.Get(ColumnFamily.Meta, name));
            id = MetaRows.ReadIdentity(db.Get(ColumnFamily.Meta, MetaRows.Identity)).StoreId;
        }
        catch (Exception e) when (RowFormat.IsDamage(e))
        {
            // The description then has no id.
        }

        Keep(QuarantineReason.Damaged, text, id, state);
    }

    /// <inheritdoc cref="IQuarantine.Describe"/>
    public void Describe(QuarantinedStore store)
    {
        ArgumentNullException.ThrowIfNull(store);
        Write(store, ReadFile(store.Name).HasLocalEntries, description =>
            _folders.WriteDescription(store.Name, description)
        );
        _known = [];
    }

    /// <inheritdoc cref="IQuarantine.Delete"/>
    public void Delete(QuarantinedStore store)
    {
        ArgumentNullException.ThrowIfNull(store);
        _readers.Close();
        _folders.Delete(store.Name);
    }

    /// <inheritdoc cref="IQuarantine.ReadVersionAsync"/>
    public async ValueTask<Entry?> ReadVersionAsync(KeyVersion wanted) =>
        All is { Count: > 0 } stores ? await ReadAsync(() => _readers.Read(stores.Select(PathOf), wanted)) : null;

    /// <inheritdoc cref="IQuarantine.ReadIndexAsync"/>
    public async ValueTask<KeyVersion[]> ReadIndexAsync(long after) =>
        All is { Count: > 0 } stores ? await ReadAsync(() => _readers.ReadIndex(stores.Select(PathOf), after)) : [];

    /// <inheritdoc cref="IQuarantine.RepairAsync"/>
    /// <param name="damaged">The kept store.</param>
    /// <param name="storeId">The id of the store in the data directory.</param>
    /// <param name="state">Its state.</param>
    /// <param name="source">Has what the kept store lacks.</param>
    /// <param name="cancellationToken">Stops the repair.</param>
    /// <exception cref="StoreOpenException">Nothing can be read, or the new store cannot be written.</exception>
    public async Task<(RepairAttempt Attempt, bool IsUsed)> RepairAsync(
        QuarantinedStore damaged,
        Guid storeId,
        StoreState state,
        IRepairSource source,
        CancellationToken cancellationToken
    )
    {
        ArgumentNullException.ThrowIfNull(damaged);
        ArgumentNullException.ThrowIfNull(source);
        _folders.EnsureRoom();
        bool isUsed = false;
        RepairAttempt attempt;
        try
        {
            attempt = await RepairAsync(damaged, source, cancellationToken);
            isUsed = attempt.IsComplete || damaged.Repair is not { } last || attempt.Missing < last.Missing;
        }
        finally
        {
            if (!isUsed)
            {
                _folders.DiscardRepaired();
            }
        }

        if (isUsed)
        {
            _folders.UseRepaired();
            Keep(QuarantineReason.Replaced, $"the repaired store of {damaged.Name} takes its place", storeId, state);
        }

        // This comes last, so that an interrupted repair starts again.
        Describe(damaged with { Repair = attempt });
        return (attempt, isUsed);
    }

    /// <summary>
    /// Copies the local-only entries of newly kept stores, as far as they can be read. No other node has them. Repeats
    /// this after an interruption.
    /// </summary>
    /// <returns>The number of copied entries.</returns>
    /// <exception cref="StoreFailedException">The store accepts no writes.</exception>
    public int CopyLocalEntries(RocksStore to)
    {
        ArgumentNullException.ThrowIfNull(to);
        int copied = 0;
        foreach (QuarantinedStore store in All)
        {
            if (ReadFile(store.Name).HasLocalEntries)
            {
                copied += CopyLocalEntries(PathOf(store), to);
                if (store.Reason == QuarantineReason.Replaced)
                {
                    Delete(store);
                }
                else
                {
                    Write(store, hasLocalEntries: false, description =>
                        _folders.WriteDescription(store.Name, description)
                    );
                }
            }
        }

        return copied;
    }

    /// <summary>Closes the kept stores that were read.</summary>
    public void Dispose()
    {
        _readers.Dispose();
        _reading.Dispose();
    }

    private async Task<T> ReadAsync<T>(Func<T> read)
    {
        await _reading.WaitAsync();
        try
        {
            return await Task.Run(read);
        }
        finally
        {
            _reading.Release();
        }
    }

    private async Task<RepairAttempt> RepairAsync(
        QuarantinedStore damaged,
        IRepairSource source,
        CancellationToken cancellationToken
    )
    {
        var first = new List<string>();
        long missing = 0;
        await using StreamWriter file = File.CreateText(
            System.IO.Path.Combine(PathOf(damaged), RepairAttempt.MissingKeysFile)
        );
        RepairedStore repaired = await StoreRepair.RunAsync(
            () => _readers.Open(PathOf(damaged)),
            options with
            {
                Path = _folders.RepairedPath,
            },
            source,
            version =>
            {
                if (!InternalKeys.Is(version.Key))
                {
                    string key = JsonSerializer.Serialize(version.Key, QuarantineJson.Default.String);
                    file.WriteLine(key);
                    missing++;
                    first.AddRange(first.Count < RepairAttempt.MaxNamed ? [key] : []);
                }
            },
            cancellationToken
        );
        return new RepairAttempt(repaired.IsComplete, missing, [.. first], [.. source.Nodes]);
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
        using RocksDb? db = RocksDb.TryOpenReadOnly(path, options.BlockBytes);
        if (db is null)
        {
            yield break;
        }

        using var rows = new ReadableRows(db, ColumnFamily.Local);
        while (rows.MoveNext())
        {
            if (TryReadEntry(rows) is { } entry)
            {
                yield return entry;
            }
        }
    }

    private static Entry? TryReadEntry(ReadableRows rows)
    {
        try
        {
            return RowFormat.ReadEntry(RowFormat.Text(rows.Key), rows.Row);
        }
        catch (Exception e) when (RowFormat.IsDamage(e))
        {
            return null;
        }
    }

    private QuarantinedStore Read(string name) =>
        ReadFile(name).Store with
        {
            Name = name,
            Bytes = _folders.SizeOf(name),
        };

    // A description that was changed by hand must not stop the node.
    private Description ReadFile(string name)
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

    private static void Write(QuarantinedStore store, bool hasLocalEntries, Action<string> write) =>
        write(JsonSerializer.Serialize(new Description(store, hasLocalEntries), QuarantineJson.Default.Description));

    /// <summary>The content of <c>kept.json</c>.</summary>
    /// <param name="Store">The kept store.</param>
    /// <param name="HasLocalEntries">Whether its local-only entries still have to be copied.</param>
    private sealed record Description(QuarantinedStore Store, bool HasLocalEntries);

    private sealed class ReasonConverter() : JsonStringEnumConverter<QuarantineReason>(JsonNamingPolicy.KebabCaseLower);

    [JsonSourceGenerationOptions(
        JsonSerializerDefaults.Web,
        WriteIndented = true,
        Converters = [typeof(ReasonConverter)]
    )]
    [JsonSerializable(typeof(Description))]
    private sealed partial class QuarantineJson : JsonSerializerContext;
}
