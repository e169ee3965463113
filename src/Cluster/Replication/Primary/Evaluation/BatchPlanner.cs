using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Evaluation;

/// <summary>
/// Reads the state of the keys of waiting requests, and decides how many of the requests fit into the next batch. A
/// request counts with its size, and with the stored values that it reads, because it may write them again. A request is
/// never split, and the first request is always taken.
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
        foreach (WaitingWrite write in writes)
        {
            foreach (string key in write.Keys)
            {
                if (states.TryAdd(key, default))
                {
                    keys.Add(key);
                }
            }
        }

        IReadOnlyList<EntryHeader?> headers = await store.ReadHeadersAsync(keys);
        for (int i = 0; i < keys.Count; i++)
        {
            states[keys[i]] = new KeyState(headers[i], Value: null);
        }

        int fitting = CountFitting(writes, states, now);
        await LoadAsync(store, [.. KeysWithNeededValues(writes[..fitting], states)], states);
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
    /// Returns false if a request is known to take long, or cannot be stopped after a given amount of work.
    /// </summary>
    public static bool MayBeQuick(WaitingWrite write) =>
        write is { IsLarge: false, IsSlow: false }
        && write.Request.Commands.All(static command =>
            command.Cost == CostClass.Light
            || command is { Cost: CostClass.Heavy } and not (StoreCommand or ResumeTask or Transaction)
        );

    /// <summary>Returns whether commands can take long, or need more than <see cref="ReadAsync"/> has loaded.</summary>
    public static bool NeedsMoreThan(Dictionary<string, KeyState> states, WaitingWrite write) =>
        write.Request.Commands.Any(static command => command.Cost != CostClass.Light)
        || ValuesReadBy(write, states).Any(live => states[live.Key].Value is null);

    /// <summary>Returns how many requests, from the first one on, fit into one batch.</summary>
    public static int CountFitting(
        IReadOnlyList<WaitingWrite> writes,
        Dictionary<string, KeyState> states,
        DateTimeOffset now
    )
    {
        long bytes = 0;
        int entries = 0;
        for (int i = 0; i < writes.Count && writes.Count > 1; i++)
        {
            // Each expired key needs a tombstone first.
            entries += writes[i].Keys.Sum(key => states[key].Live?.HasExpired(now) == true ? 2 : 1);
            bytes += writes[i].SizeBytes + ValuesReadBy(writes[i], states).Sum(static live => (long)live.ValueBytes);
            if (i > 0 && (bytes > WriteQueue.MaxBatchBytes || entries > MaxEntries))
            {
                return i;
            }
        }

        return writes.Count;
    }

    /// <summary>
    /// Returns the keys whose values are read ahead: those of idempotency records, and for each request up to
    /// <see cref="Command.MaxBytes"/> of those that its commands need. The others are read on demand.
    /// </summary>
    public static HashSet<string> KeysWithNeededValues(List<WaitingWrite> writes, Dictionary<string, KeyState> states)
    {
        HashSet<string> keys = [];
        foreach (WaitingWrite write in writes)
        {
            if (write.RecordKey is { } record && states[record].Live is not null)
            {
                keys.Add(record);
            }

            long bytes = 0;
            foreach (EntryHeader live in ValuesReadBy(write, states).Where(live => !keys.Contains(live.Key)))
            {
                bytes += live.ValueBytes;
                if (bytes > Command.MaxBytes)
                {
                    break;
                }

                keys.Add(live.Key);
            }
        }

        return keys;
    }

    // Nothing is read ahead for a large command.
    private static IEnumerable<EntryHeader> ValuesReadBy(WaitingWrite write, Dictionary<string, KeyState> states)
    {
        foreach (Command[] pipeline in write.IsLarge ? [] : write.Request.Pipelines)
        {
            foreach (Command command in pipeline)
            {
                foreach (string key in command.ValueKeys)
                {
                    if (states[key].Live is { } live && command.NeedsValueOf(live))
                    {
                        yield return live;
                    }
                }
            }
        }
    }
}
