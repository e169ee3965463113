using System.Diagnostics.CodeAnalysis;
using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.Commands;

/// <summary>
/// The flushes that were too large for one batch. For all reads and writes, their keys are deleted already. So no
/// client can carry an old value past a flush. The task <see cref="TaskKind.Flush"/> stores them, and deletes the keys
/// from the store. Immutable.
/// </summary>
public sealed partial class PendingFlushes
{
    private const int MaxFlushes = 16;
    private const int MaxKeysPerStep = 4096;

    private readonly PrefixDeletion[] _flushes; // the oldest first

    private PendingFlushes(PrefixDeletion[] flushes) => _flushes = flushes;

    /// <summary>No flushes.</summary>
    public static PendingFlushes None { get; } = new([]);

    /// <summary>The system key of the task.</summary>
    public static string Key { get; } = SystemKeys.OfTask(TaskKind.Flush, id: "all");

    /// <summary>The number of flushes.</summary>
    public int Count => _flushes.Length;

    /// <summary>Reads the state of the task; null stands for no task.</summary>
    public static PendingFlushes Decode(byte[]? state) =>
        state is null ? None : new(JsonSerializer.Deserialize(state, FlushJson.Default.PrefixDeletionArray)!);

    /// <summary>Adds a flush of all that was written before now, and returns its sequence. No rollback may follow.</summary>
    public static long Add(PrefixDeletion flush, KeySpace keys)
    {
        PrefixDeletion[] earlier = Load(keys);
        if (earlier.Length >= MaxFlushes)
        {
            throw new MustWaitException("too many flushes are in progress");
        }

        // The earlier writes of this batch have higher sequences than the flush, so they are deleted now.
        IEnumerable<string> versioned = keys.Stored.Keys.Where(key => keys.StoredVersionOf(key) >= keys.FirstPosition);
        foreach (string key in versioned.Union(keys.PendingKeys).Where(flush.Includes).ToList())
        {
            keys.DeleteExisting(key);
        }

        flush = flush with { Through = keys.FirstPosition.Sequence - 1 };
        keys.Put(Key, Encode([.. earlier, flush]), expiresAt: keys.Now);
        keys.Flushes = new([.. earlier, flush]);
        return flush.Through;
    }

    /// <summary>Deletes a page of the oldest flush. Returns the task's next state; null if nothing is left.</summary>
    public static byte[]? Step(byte[] state, KeySpace keys)
    {
        PrefixDeletion[] flushes = Decode(state)._flushes;
        PrefixDeletion[] rest = flushes[0].DeletePage(keys, MaxKeysPerStep).Remaining is { } remaining
            ? [remaining, .. flushes[1..]]
            : flushes[1..];
        return rest is [] ? null : Encode(rest);
    }

    /// <summary>Does a <see cref="Step"/> for the flush with that sequence. Returns true if that flush is complete.</summary>
    public static bool Continue(long sequence, KeySpace keys)
    {
        if (Load(keys) is not [{ } oldest, ..] || oldest.Through > sequence)
        {
            return true;
        }

        if (Step(keys.ValueOf(Key)!, keys) is { } state)
        {
            keys.Put(Key, state, expiresAt: keys.Now);
            return false;
        }

        keys.DeleteExisting(Key);
        return true;
    }

    /// <summary>Returns whether one of the flushes may include keys of a database.</summary>
    public bool MayInclude(int database) => _flushes.Any(flush => flush.MayInclude(database));

    /// <summary>Returns the entry, or a tombstone with its version if a flush has deleted it.</summary>
    [return: NotNullIfNotNull(nameof(entry))]
    public Entry? Hide(Entry? entry)
    {
        if (entry is null || Find(entry.Key, entry.Version) is null)
        {
            return entry;
        }

        return new Entry(entry.Key, Value: null, Format: default, entry.Version);
    }

    /// <summary>Returns the entries, with a tombstone in place of each one that a flush has deleted.</summary>
    public ManyEntries Hide(ManyEntries read) => Count == 0 ? read : new ManyEntries([.. read.Entries.Select(Hide)]);

    /// <summary>Returns the header, or that of a tombstone with its version if a flush has deleted the entry.</summary>
    internal EntryHeader? Hide(EntryHeader? entry)
    {
        if (entry is null || Find(entry) is null)
        {
            return entry;
        }

        return new EntryHeader(entry.Key, entry.Version, IsTombstone: true, ValueBytes: 0, default, ExpiresAt: null);
    }

    /// <summary>Returns the page without the keys that a flush has deleted.</summary>
    internal HeaderPage Hide(HeaderPage page) =>
        Count == 0 ? page : page with { Headers = page.Headers.RemoveAll(header => Find(header) is not null) };

    /// <summary>Returns the flushes after a batch that changes them; null for any other batch.</summary>
    internal static PendingFlushes? WrittenBy(Batch batch)
    {
        // A batch with transactions can have several entries of one key.
        for (int i = batch.Entries.Length - 1; i >= 0; i--)
        {
            if (batch.Entries[i].Key == Key)
            {
                return Decode(batch.Entries[i].Content);
            }
        }

        return null;
    }

    /// <summary>Returns whether a batch adds a flush, and so deletes keys that it does not name.</summary>
    internal static bool BeginsIn(Batch batch) =>
        WrittenBy(batch)?._flushes is [.., { } newest] && newest.Through == batch.Before.Sequence;

    /// <summary>Returns the flush that has deleted an entry, or null.</summary>
    internal PrefixDeletion? Find(EntryHeader entry) => Find(entry.Key, entry.Version);

    private PrefixDeletion? Find(string key, LogPosition version)
    {
        foreach (PrefixDeletion flush in _flushes)
        {
            if (version.Sequence <= flush.Through && flush.Includes(key))
            {
                return flush;
            }
        }

        return null;
    }

    private static PrefixDeletion[] Load(KeySpace keys) => Decode(keys.StateOf(Key, needsValue: true).Value)._flushes;

    private static byte[] Encode(PrefixDeletion[] flushes) =>
        JsonSerializer.SerializeToUtf8Bytes(flushes, FlushJson.Default.PrefixDeletionArray);

    [JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
    [JsonSerializable(typeof(PrefixDeletion[]))]
    private sealed partial class FlushJson : JsonSerializerContext;
}

/// <summary>
/// Does a step of one of the <see cref="PendingFlushes"/>. The reply is empty if that flush is complete. Other steps have
/// deleted keys too, so the result always <see cref="PipelineResult.HasManyKeys"/>.
/// </summary>
/// <param name="Sequence">The result of <see cref="PendingFlushes.Add"/>.</param>
[GenerateSerializer, Immutable, Alias("diststore.continueflush")]
public sealed record ContinueFlush([property: Id(0)] long Sequence) : StoreCommand
{
    /// <inheritdoc/>
    public override bool IsValid => true;

    /// <inheritdoc/>
    public override byte[] Evaluate(KeySpace keys) => PendingFlushes.Continue(Sequence, keys) ? [] : [1];
}
