using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Replication.Primary;

/// <summary>
/// Chooses the requests of the next batch by the size of what they write. A touch writes the key's value again, so that
/// value counts too. A request is never split, and the first one is always taken.
/// </summary>
internal static class BatchPlanner
{
    /// <summary>
    /// The maximum number of entries in a batch, tombstones included. Only its first request may exceed it.
    /// </summary>
    public const int MaxEntries = 1024;

    /// <summary>
    /// Reads what the evaluation needs. Returns the state of the keys, and how many requests fit into the batch.
    /// </summary>
    /// <exception cref="StoreFailedException">The store cannot be read.</exception>
    public static async ValueTask<(Dictionary<string, KeyState> States, int Fitting)> ReadAsync(
        IStore store,
        List<WaitingWrite> writes,
        DateTimeOffset now
    )
    {
        var states = new Dictionary<string, KeyState>(StringComparer.Ordinal);
        List<string> keys = [];
        foreach (string key in writes.SelectMany(static write => write.Keys))
        {
            if (states.TryAdd(key, default))
            {
                keys.Add(key);
            }
        }

        IReadOnlyList<EntryHead?> heads = await store.ReadHeadsAsync(keys);
        for (int i = 0; i < keys.Count; i++)
        {
            states[keys[i]] = new KeyState(heads[i], Value: null);
        }

        int fitting = CountFitting(writes, states, now);
        IEnumerable<string> needed = KeysOfValues(writes[..fitting], states);
        string[] keysToLoad = [.. needed.Where(key => states[key].Live is not null).Distinct(StringComparer.Ordinal)];
        int index = 0;
        while (index < keysToLoad.Length)
        {
            ManyEntries read = await store.ReadManyAsync(keysToLoad[index..], WriteQueue.MaxBatchBytes);
            index += read.Entries.Count;

            // An expired idempotency record may have been purged since its head was read.
            foreach (Entry entry in read.Entries.OfType<Entry>())
            {
                states[entry.Key] = KeyState.Of(entry);
            }
        }

        return (states, fitting);
    }

    /// <summary>Returns how many requests, from the first one on, fit into one batch.</summary>
    public static int CountFitting(
        IReadOnlyList<WaitingWrite> writes,
        Dictionary<string, KeyState> states,
        DateTimeOffset now
    )
    {
        if (IsFarBelowLimits(writes))
        {
            return writes.Count;
        }

        // The size of the largest value that an earlier request of this batch writes, by key.
        var earlier = new Dictionary<string, int>(StringComparer.Ordinal);
        long bytes = 0;
        int entries = 0;
        for (int i = 0; i < writes.Count; i++)
        {
            foreach (Write operation in writes[i].Transaction.Operations)
            {
                bytes += operation.SizeBytes + (operation.Kind == WriteKind.Touch ? CarriedBytes(operation.Key) : 0);
            }

            foreach (Command command in writes[i].Transaction.Commands ?? [])
            {
                bytes += command.SizeBytes + command.ValueKeys.Sum(key => (long)CarriedBytes(key));
            }

            // Each expired key needs a tombstone first.
            int expiredKeys = writes[i].Keys.Count(key => states[key].Live?.HasExpired(now) == true);
            entries += writes[i].KeyCount + expiredKeys;
            if (i > 0 && (bytes > WriteQueue.MaxBatchBytes || entries > MaxEntries))
            {
                return i;
            }

            foreach (Write operation in writes[i].Transaction.Operations)
            {
                if (operation.Value is { } value && value.Length > CarriedBytes(operation.Key))
                {
                    earlier[operation.Key] = value.Length;
                }
            }
        }

        return writes.Count;

        // The most bytes that the key's value can have at this point of the batch.
        int CarriedBytes(string key) => Math.Max(earlier.GetValueOrDefault(key), states[key].Live?.ValueBytes ?? 0);
    }

    // Most batches are far below all limits, even if all their keys have expired. Skip the exact count for them.
    private static bool IsFarBelowLimits(IReadOnlyList<WaitingWrite> writes)
    {
        long bytes = 0;
        int keys = 0;
        foreach (WaitingWrite write in writes)
        {
            bytes += write.SizeBytes;
            keys += write.KeyCount;
            Transaction request = write.Transaction;
            bool hasTouch = Array.Exists(request.Operations, static operation => operation.Kind == WriteKind.Touch);
            if (hasTouch || Array.Exists(request.Commands ?? [], static command => command.ValueKeys.Any()))
            {
                return false;
            }
        }

        return bytes <= WriteQueue.MaxBatchBytes && 2 * keys <= MaxEntries;
    }

    /// <summary>
    /// Returns the bytes of the values that a request writes or compares. A touch writes the stored value again.
    /// </summary>
    public static long ValueBytes(Transaction request, Dictionary<string, KeyState> states)
    {
        long bytes = request.Conditions.Sum(static condition => (long)(condition.Value?.Length ?? 0));
        foreach (Write operation in request.Operations)
        {
            bytes += operation.Kind switch
            {
                WriteKind.PutOrDelete => operation.Value?.Length ?? 0,
                WriteKind.Touch => states[operation.Key].Live?.ValueBytes ?? 0,
                _ => IntegerValue.MaxBytes,
            };
        }

        return bytes;
    }

    /// <summary>
    /// Returns the keys whose values are needed: compared or touched ones, numbers and idempotency records.
    /// </summary>
    public static IEnumerable<string> KeysOfValues(
        IReadOnlyCollection<WaitingWrite> writes,
        Dictionary<string, KeyState> states
    )
    {
        foreach (WaitingWrite write in writes)
        {
            Transaction request = write.Transaction;

            // A request that is too large is refused without its values. This holds only if it is alone: an earlier
            // request in the batch could make a value shorter.
            bool isTooLarge = writes.Count == 1 && ValueBytes(request, states) > request.MaxBytes;
            Write[] operations = isTooLarge ? [] : request.Operations;
            foreach (Write operation in operations)
            {
                bool addsToNumber =
                    operation.Kind == WriteKind.Add && states[operation.Key].Live?.ValueBytes <= IntegerValue.MaxBytes;
                if (operation.Kind == WriteKind.Touch || addsToNumber)
                {
                    yield return operation.Key;
                }
            }

            foreach (KeyCondition condition in request.Conditions)
            {
                if (condition.Value is { } value && states[condition.Key].Live?.ValueBytes == value.Length)
                {
                    yield return condition.Key;
                }
            }

            if (request.Commands is not null)
            {
                foreach (string key in KeysOfCommandValues(request, states))
                {
                    yield return key;
                }
            }

            if (write.RecordKey is { } record)
            {
                yield return record;
            }
        }
    }

    // Returns the keys whose values the first commands of a run need, as many as a batch may load. One value of the
    // largest size always fits.
    private static IEnumerable<string> KeysOfCommandValues(Transaction run, Dictionary<string, KeyState> states)
    {
        HashSet<string>? seen = null;
        long bytes = 0;
        foreach (Command command in run.Commands!.Where(static command => command.ValueKeys.Any()))
        {
            seen ??= [];
            List<string> keys = [];
            foreach (string key in command.ValueKeys)
            {
                if (seen.Add(key))
                {
                    keys.Add(key);
                    bytes += states[key].Live?.ValueBytes ?? 0;
                }
            }

            if (bytes > Math.Max(Command.MaxBytes, run.MaxBytes))
            {
                yield break;
            }

            foreach (string key in keys)
            {
                yield return key;
            }
        }
    }
}
