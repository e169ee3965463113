using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Evaluation;

/// <summary>
/// Reads the state of the keys of waiting requests, and decides how many of the requests fit into the next batch. A
/// request counts with the size of what it writes. A touch changes only the expiry of a key, but writes the key's value
/// to the log again, so that value counts too. A request is never split, and the first request is always taken.
/// </summary>
internal static class BatchPlanner
{
    /// <summary>
    /// The maximum number of entries in a batch, tombstones included. Only a batch with a single request may have more.
    /// </summary>
    public const int MaxEntries = 1024;

    /// <summary>
    /// Reads what <see cref="BatchBuilder"/> needs: the header of each key, and the values
    /// that the fitting requests use. Returns the state of the keys, and how many requests fit into the batch.
    /// </summary>
    /// <exception cref="StoreFailedException">The store cannot be read.</exception>
    public static async ValueTask<(Dictionary<string, KeyState> States, int Fitting)> ReadAsync(
        IStore store,
        List<WaitingWrite> writes,
        DateTimeOffset now
    )
    {
        int maxKeys = writes.Sum(static write => write.Keys.Count);
        var states = new Dictionary<string, KeyState>(maxKeys);
        var keys = new List<string>(maxKeys);
        foreach (string key in writes.SelectMany(static write => write.Keys))
        {
            if (states.TryAdd(key, default))
            {
                keys.Add(key);
            }
        }

        IReadOnlyList<EntryHeader?> headers = await store.ReadHeadersAsync(keys);
        for (int i = 0; i < keys.Count; i++)
        {
            states[keys[i]] = new KeyState(headers[i], Value: null);
        }

        int fitting = CountFitting(writes, states, now);
        IEnumerable<string> keysWithNeededValues = KeysWithNeededValues(writes[..fitting], states);
        string[] keysToLoad = [.. keysWithNeededValues.Where(key => states[key].Live is not null).Distinct()];
        await LoadAsync(store, keysToLoad, states);
        return (states, fitting);
    }

    /// <summary>Sets the states of those keys that the store has, with their values.</summary>
    public static async ValueTask LoadAsync(IStore store, string[] keysToLoad, Dictionary<string, KeyState> states)
    {
        int loadedCount = 0;
        while (loadedCount < keysToLoad.Length)
        {
            ManyEntries read = await store.ReadManyAsync(keysToLoad[loadedCount..], WriteQueue.MaxBatchBytes);
            loadedCount += read.Entries.Count;

            // OfType skips the keys that were not found. An expired idempotency record may have been purged since
            // ReadHeadersAsync found it.
            foreach (Entry entry in read.Entries.OfType<Entry>())
            {
                states[entry.Key] = KeyState.Of(entry);
            }
        }
    }

    /// <summary>
    /// Returns whether commands can take long, or need values that <see cref="ReadAsync"/> has not loaded.
    /// </summary>
    public static bool NeedsCommandThread(WaitingWrite write, Dictionary<string, KeyState> states)
    {
        foreach (Command command in CommandsOf(write))
        {
            if (command.Cost != CostClass.Light)
            {
                return true;
            }

            foreach (string key in command.ValueKeys)
            {
                if (states[key] is { Live: not null, Value: null })
                {
                    return true;
                }
            }
        }

        return false;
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
        var largestWrittenBytes = new Dictionary<string, int>();
        long bytes = 0;
        int entries = 0;
        for (int i = 0; i < writes.Count; i++)
        {
            foreach (Write operation in OperationsOf(writes[i]))
            {
                int rewrittenBytes = operation.Kind == WriteKind.Touch ? MaxValueBytesOf(operation.Key) : 0;
                bytes += operation.SizeBytes + rewrittenBytes;
            }

            foreach (Command command in CommandsOf(writes[i]))
            {
                bytes += command.SizeBytes + command.ValueKeys.Sum(key => (long)MaxValueBytesOf(key));
            }

            // Each expired key needs a tombstone first.
            int expiredKeys = writes[i].Keys.Count(key => states[key].Live?.HasExpired(now) == true);
            entries += writes[i].Keys.Count + expiredKeys;
            if (i > 0 && (bytes > WriteQueue.MaxBatchBytes || entries > MaxEntries))
            {
                return i;
            }

            foreach (Write operation in OperationsOf(writes[i]))
            {
                if (operation.Value is { } value && value.Length > MaxValueBytesOf(operation.Key))
                {
                    largestWrittenBytes[operation.Key] = value.Length;
                }
            }
        }

        return writes.Count;

        // The most bytes that the key's value can have at this point of the batch.
        int MaxValueBytesOf(string key) =>
            Math.Max(largestWrittenBytes.GetValueOrDefault(key), states[key].Live?.ValueBytes ?? 0);
    }

    // True if the requests would fit into one batch even if all their keys had expired. This is the usual case, and
    // spares CountFitting the exact count.
    private static bool IsFarBelowLimits(IReadOnlyList<WaitingWrite> writes)
    {
        long bytes = 0;
        int keys = 0;
        foreach (WaitingWrite write in writes)
        {
            bytes += write.SizeBytes;
            keys += write.Keys.Count;
            bool hasTouch = Array.Exists(write.Request.ListTransactions(), static one => one.HasTouch());

            // A touch, or a command that reads values, also involves stored values. SizeBytes does not include those.
            if (hasTouch || CommandsOf(write).Any(static command => command.ValueKeys.Length > 0))
            {
                return false;
            }
        }

        // Each key may need two entries: a tombstone for the expired entry, and the new entry.
        return bytes <= WriteQueue.MaxBatchBytes && 2 * keys <= MaxEntries;
    }

    /// <summary>
    /// Returns the total size in bytes of the values that a request writes or compares. A touch writes the stored value
    /// again. An increment counts with the size of the longest number.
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
    /// Returns the keys whose stored values the evaluation needs: keys that are touched, incremented, compared by value
    /// or read by a command, and the keys of idempotency records.
    /// </summary>
    public static IEnumerable<string> KeysWithNeededValues(
        IReadOnlyCollection<WaitingWrite> writes,
        Dictionary<string, KeyState> states
    )
    {
        foreach (WaitingWrite write in writes)
        {
            if (write.RecordKey is { } record)
            {
                yield return record;
            }

            foreach (string key in KeysOfCommandValues(write, states))
            {
                yield return key;
            }

            // A request that is too large will be refused, so the stored values of its operations need not be read. The
            // refusal is certain only if the request is alone in the batch. In a shared batch, an earlier request could
            // shorten a stored value, and so make this request small enough.
            Transaction[] transactions = write.Request.ListTransactions();
            bool isTooLarge =
                writes.Count == 1 && transactions is [var only] && ValueBytes(only, states) > only.MaxBytes;
            IEnumerable<Write> operations = isTooLarge ? [] : OperationsOf(write);
            foreach (Write operation in operations)
            {
                // A value longer than IntegerValue.MaxBytes is no number. An increment of it fails, so it need not be
                // read.
                bool addsToNumber =
                    operation.Kind == WriteKind.Add && states[operation.Key].Live?.ValueBytes <= IntegerValue.MaxBytes;
                if (operation.Kind == WriteKind.Touch || addsToNumber)
                {
                    yield return operation.Key;
                }
            }

            foreach (KeyCondition condition in transactions.SelectMany(static one => one.Conditions))
            {
                // A stored value of another length cannot equal the expected value, so it need not be read.
                if (condition.Value is { } value && states[condition.Key].Live?.ValueBytes == value.Length)
                {
                    yield return condition.Key;
                }
            }
        }
    }

    // Returns the keys whose values the commands of a request need. Stops at the first command whose values would bring
    // the total above the size limit. The other values are read on demand.
    private static IEnumerable<string> KeysOfCommandValues(WaitingWrite write, Dictionary<string, KeyState> states)
    {
        HashSet<string>? seen = null;
        long bytes = 0;
        foreach (Command command in CommandsOf(write).Where(static command => command.ValueKeys.Length > 0))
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

            if (bytes > Command.MaxBytes)
            {
                yield break;
            }

            foreach (string key in keys)
            {
                yield return key;
            }
        }
    }

    private static IEnumerable<Write> OperationsOf(WaitingWrite write) =>
        write.Request.ListTransactions().SelectMany(static one => one.Operations);

    // Nothing is read ahead for a large command.
    private static IEnumerable<Command> CommandsOf(WaitingWrite write) =>
        write.Request is CommandRequest { IsLarge: false } request ? request.Commands : [];
}
