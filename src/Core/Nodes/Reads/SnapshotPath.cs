using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Handles strong reads of many keys. The entries of such a read are a <em>snapshot</em>: they all come from one state
/// of the primary. Concurrent reads of few keys share a snapshot, and so a call. Thread-safe.
/// </summary>
internal sealed class SnapshotPath
{
    // A read of more keys has a call of its own. Otherwise it would hold up the reads of few keys.
    private const int MaxKeysToShare = 100;

    // Limits the calls that are not shared. Their replies use the same connection as replication, and each can hold
    // MultiGetRequest.MaxValueBytes.
    private const int MaxUnsharedCalls = 4;

    private readonly NodeContext _context;
    private readonly RoleManager _roleManager;
    private readonly PrimaryLocator _locator;
    private readonly ActiveRequests _requests;
    private readonly ConcurrencyLimiter _unsharedCalls;
    private readonly RequestBatcher<string[], SnapshotReply?> _batcher;

    public SnapshotPath(NodeContext context, RoleManager roleManager, PrimaryLocator locator, ActiveRequests requests)
    {
        _context = context;
        _roleManager = roleManager;
        _locator = locator;
        _requests = requests;
        _unsharedCalls = new ConcurrencyLimiter(MaxUnsharedCalls, MultiGet.MaxWaiting, locator.Timeout, context.Time);

        // A batch may wait longer than one call takes. Otherwise a lost primary would look like too many reads.
        TimeSpan maxWait = 2 * locator.Timeout;
        _batcher = new RequestBatcher<string[], SnapshotReply?>(ReadBatchAsync, Busy, maxWait, context.Time);
    }

    private string Name => _context.Name;

    private SnapshotReply Busy => SnapshotReply.WithoutEntries(SnapshotStatus.Busy, Name);

    private SnapshotReply Unknown => SnapshotReply.WithoutEntries(SnapshotStatus.Unknown, Name);

    /// <summary>Reads the keys from the primary, which may be this node.</summary>
    public async Task<SnapshotReply> ReadAsync(string[] keys)
    {
        _context.Instruments.ReadMissed(keys.Length);
        if (keys.Length <= MaxKeysToShare && await _batcher.SendAsync(keys) is { } shared)
        {
            return shared;
        }

        return await _unsharedCalls.RunAsync(() => AskPrimaryAsync(keys), () => Busy);
    }

    /// <summary>Reads the keys if this node is the primary. Node scheduler only.</summary>
    public Task<SnapshotReply> ReadAsPrimaryAsync(MultiGetRequest query) =>
        _roleManager.AsPrimaryAsync(
            primary => primary.Reads.ReadSnapshotAsync(query),
            newestView => Unknown with { View = newestView }
        );

    // Each read is an array of keys. Returns the replies to the first reads; the others then make calls of their own.
    // A batch can need several calls. Its replies stay in memory until the last one, so their size is limited.
    private async Task<SnapshotReply?[]> ReadBatchAsync(string[][] reads)
    {
        if (reads is [var onlyRead])
        {
            return [await AskPrimaryAsync(onlyRead)];
        }

        var replies = new List<SnapshotReply?>(reads.Length);
        long replyBytes = 0;
        while (replies.Count < reads.Length && replyBytes < MultiGetRequest.MaxValueBytes)
        {
            string[][] waiting = reads[replies.Count..];
            string[][] sent = FirstThatFit(waiting, MultiGetRequest.MaxKeys);
            SnapshotReply shared = await AskPrimaryAsync([.. sent.SelectMany(static keys => keys)]);
            if (shared.Status is SnapshotStatus.Unknown or SnapshotStatus.Busy)
            {
                replies.AddRange(Enumerable.Repeat(shared, waiting.Length));
                break;
            }

            string[][] answered = FirstThatFit(sent, shared.Entries.Length);
            replies.AddRange(Split(shared, answered));
            if (answered.Length < sent.Length)
            {
                break; // large values have filled the reply, or keys have expired
            }

            replyBytes += shared.Entries.Sum(static entry => (long)(entry?.SizeBytes ?? 0));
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
    private static IEnumerable<SnapshotReply> Split(SnapshotReply shared, string[][] reads)
    {
        int start = 0;
        foreach (string[] keys in reads)
        {
            Entry?[] entries = shared.Entries[start..(start + keys.Length)];
            yield return shared with
            {
                Entries = entries,
            };
            start += keys.Length;
        }
    }

    private Task<SnapshotReply> AskPrimaryAsync(string[] keys)
    {
        var query = new MultiGetRequest(keys);
        return _requests.ServeAsync(AskUntilAnsweredAsync, whenStopped: Unknown, CancellationToken.None);

        async Task<SnapshotReply> AskUntilAnsweredAsync()
        {
            SnapshotReply? reply = await _locator.CallPrimaryAsync<SnapshotReply>(view => AskOnceAsync(view, query));
            return reply ?? Unknown;
        }
    }

    private async Task<PrimaryAttempt<SnapshotReply>> AskOnceAsync(MasterView view, MultiGetRequest query)
    {
        string primary = view.Primary.Name;
        SnapshotReply? reply;
        if (primary == Name)
        {
            reply = await _context.WithTimeoutAsync(ReadAsPrimaryAsync(query), _locator.Timeout);
        }
        else
        {
            reply = await _context.CallAsync(primary, peer => peer.ReadSnapshotAsync(query), _locator.Timeout);
        }

        if (reply is null || reply.Status == SnapshotStatus.Unknown)
        {
            return PrimaryAttempt<SnapshotReply>.Failed(reply?.View);
        }

        return reply;
    }
}
