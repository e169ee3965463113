using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>
/// Lets the concurrent strong reads of a node or a gateway share a snapshot of the primary, and so a call. Thread-safe.
/// </summary>
internal sealed class SnapshotBatcher
{
    // A read of more keys has a call of its own. Otherwise it would hold up the reads of few keys.
    private const int MaxKeysToShare = 100;

    // Limits the calls that are not shared. At a node, their replies share a connection with replication, and
    // each can hold MultiGetRequest.MaxValueBytes.
    private const int MaxUnsharedCalls = 4;

    private readonly Func<string[], Task<Reply<Entry?[]>>> _read;
    private readonly Reply<Entry?[]> _busy;
    private readonly ConcurrencyLimiter _unsharedCalls;
    private readonly RequestBatcher<string[], Reply<Entry?[]>?> _batcher;

    /// <param name="read">Reads keys from one snapshot of the primary.</param>
    /// <param name="name">The name of this process.</param>
    /// <param name="timeout">The time for which <paramref name="read"/> tries to reach a primary.</param>
    /// <param name="time">The clock.</param>
    public SnapshotBatcher(Func<string[], Task<Reply<Entry?[]>>> read, string name, TimeSpan timeout, TimeProvider time)
    {
        _read = read;
        _busy = new Reply<Entry?[]>(Value: null, Refusal.Busy(RefusalText.TooManySnapshots), name);
        _unsharedCalls = new ConcurrencyLimiter(MaxUnsharedCalls, MultiGet.MaxWaiting, timeout, time);

        // A batch may wait longer than one call takes. Otherwise a lost primary would look like too many reads.
        _batcher = new RequestBatcher<string[], Reply<Entry?[]>?>(ReadBatchAsync, _busy, 2 * timeout, time);
    }

    public async Task<Reply<Entry?[]>> ReadAsync(string[] keys)
    {
        if (keys.Length <= MaxKeysToShare && await _batcher.SendAsync(keys) is { } shared)
        {
            return shared;
        }

        return await _unsharedCalls.RunAsync(() => _read(keys), () => _busy);
    }

    // Each read is an array of keys. Returns the replies to the first reads; the others then make calls of their own.
    // A batch can need several calls. Its replies stay in memory until the last one, so their size is limited.
    private async Task<Reply<Entry?[]>?[]> ReadBatchAsync(string[][] reads)
    {
        if (reads is [var onlyRead])
        {
            return [await _read(onlyRead)];
        }

        var replies = new List<Reply<Entry?[]>?>(reads.Length);
        long replyBytes = 0;
        while (replies.Count < reads.Length && replyBytes < MultiGetRequest.MaxValueBytes)
        {
            string[][] waiting = reads[replies.Count..];
            string[][] sent = FirstThatFit(waiting, MultiGetRequest.MaxKeys);
            Reply<Entry?[]> shared = await _read([.. sent.SelectMany(static keys => keys)]);
            if (shared.Refusal is { Code: not RefusalCode.ExpiryPending })
            {
                replies.AddRange(Enumerable.Repeat(shared, waiting.Length));
                break;
            }

            string[][] answered = FirstThatFit(sent, shared.Value?.Length ?? 0);
            replies.AddRange(Split(shared, answered));
            if (answered.Length < sent.Length)
            {
                break; // large values have filled the reply, or keys have expired
            }

            replyBytes += shared.Value!.Sum(static entry => (long)(entry?.SizeBytes ?? 0));
        }

        return [.. replies];
    }

    // Returns the first reads that together have at most maxKeys keys.
    private static string[][] FirstThatFit(string[][] reads, int maxKeys)
    {
        int count = 0;
        int keyCount = 0;
        while (count < reads.Length && keyCount + reads[count].Length <= maxKeys)
        {
            keyCount += reads[count].Length;
            count++;
        }

        return reads[..count];
    }

    // Returns a reply for each read, with its part of the shared entries.
    private static IEnumerable<Reply<Entry?[]>> Split(Reply<Entry?[]> shared, string[][] reads)
    {
        int start = 0;
        foreach (string[] keys in reads)
        {
            Entry?[] entries = shared.Value![start..(start + keys.Length)];
            yield return shared with
            {
                Value = entries,
            };
            start += keys.Length;
        }
    }
}
