using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Handles strong reads of many keys. The entries of such a read are a <em>snapshot</em>: they all come from one state
/// of the primary. Short concurrent reads of this node's clients share a snapshot, and so a call. Thread-safe.
/// </summary>
internal sealed class SnapshotPath
{
    // A read of more keys has a call of its own. Otherwise it would hold up the short reads.
    private const int MaxKeysToShare = 100;

    // Limits the calls that are not shared. Their replies use the same connection as replication, and each can hold
    // MultiGetRequest.MaxValueBytes.
    private const int MaxOwnCalls = 4;

    private readonly NodeContext _context;
    private readonly RoleManager _roleManager;
    private readonly PrimaryLocator _locator;
    private readonly ActiveRequests _requests;
    private readonly ConcurrencyLimiter _ownCalls;
    private readonly RequestBatcher<string[], SnapshotReply?> _batcher;

    public SnapshotPath(NodeContext context, RoleManager roleManager, PrimaryLocator locator, ActiveRequests requests)
    {
        _context = context;
        _roleManager = roleManager;
        _locator = locator;
        _requests = requests;
        _ownCalls = new ConcurrencyLimiter(MaxOwnCalls, MultiGet.MaxWaiting, locator.Timeout, context.Time);

        // A batch may wait longer than one call takes. Otherwise a lost primary would look like too many reads.
        TimeSpan maxWait = 2 * locator.Timeout;
        _batcher = new RequestBatcher<string[], SnapshotReply?>(ReadBatchAsync, Busy, maxWait, context.Time);
    }

    private string Name => _context.Settings.Name;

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

        return await _ownCalls.RunAsync(() => AskPrimaryAsync(keys), () => Busy);
    }

    /// <summary>Reads the keys if this node is the primary. Node scheduler only.</summary>
    public Task<SnapshotReply> ReadAsPrimaryAsync(MultiGetRequest query)
    {
        if (_roleManager.Primary is { } primary)
        {
            return primary.Reads.ReadSnapshotAsync(query);
        }

        return Task.FromResult(Unknown with { View = _roleManager.Views.Newest });
    }

    // Returns the replies to the first reads. The other reads then make calls of their own.
    private async Task<SnapshotReply?[]> ReadBatchAsync(string[][] reads)
    {
        var replies = new List<SnapshotReply?>(reads.Length);
        long bytes = 0;
        while (replies.Count < reads.Length && bytes < MultiGetRequest.MaxValueBytes)
        {
            string[] keys = KeysOfOneCall(reads.AsSpan(replies.Count));
            SnapshotReply shared = await AskPrimaryAsync(keys);
            if (shared.Status is SnapshotStatus.Unknown or SnapshotStatus.Busy || reads.Length == 1)
            {
                replies.AddRange(Enumerable.Repeat(shared, reads.Length - replies.Count));
                break;
            }

            int start = 0;
            while (replies.Count < reads.Length && start + reads[replies.Count].Length <= shared.Entries.Length)
            {
                int end = start + reads[replies.Count].Length;
                replies.Add(shared with { Entries = shared.Entries[start..end] });
                start = end;
            }

            if (start < keys.Length)
            {
                break; // the values of one read have filled the reply, or its keys have expired
            }

            bytes += shared.Entries.Sum(static entry => (long)(entry?.SizeBytes ?? 0));
        }

        return [.. replies];
    }

    private static string[] KeysOfOneCall(ReadOnlySpan<string[]> reads)
    {
        var keys = new List<string>();
        foreach (string[] read in reads)
        {
            if (keys.Count + read.Length > MultiGetRequest.MaxKeys)
            {
                break;
            }

            keys.AddRange(read);
        }

        return [.. keys];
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
            reply = await WithTimeoutAsync(ReadAsPrimaryAsync(query));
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

    private async Task<SnapshotReply?> WithTimeoutAsync(Task<SnapshotReply> read)
    {
        try
        {
            return await read.WaitAsync(_locator.Timeout, _context.Time, _context.Stopping);
        }
        catch (TimeoutException)
        {
            return null;
        }
    }
}
