using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Commands;

/// <summary>
/// The flushes that were too large for one batch. For each write, their keys are deleted already, like expired ones. So
/// no write can carry an old value past a flush. The task <see cref="TaskKind.Flush"/> stores them, and deletes the
/// keys from the store. Immutable.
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

    /// <summary>Returns the flush that has deleted an entry, or null.</summary>
    internal PrefixDeletion? Find(EntryHeader entry)
    {
        foreach (PrefixDeletion flush in _flushes)
        {
            if (entry.Version.Sequence <= flush.Through && flush.Includes(entry.Key))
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
