using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Handles strong reads of many keys. The entries of such a read are a <em>snapshot</em>: they all come from one state
/// of the primary. Concurrent reads of this node's clients share a snapshot, and so a call. Thread-safe.
/// </summary>
internal sealed class SnapshotPath
{
    private readonly NodeContext _context;
    private readonly RoleManager _roleManager;
    private readonly PrimaryLocator _locator;
    private readonly ActiveRequests _requests;
    private readonly ConcurrencyLimiter _limiter;
    private readonly RequestBatcher<string[], SnapshotReply?> _batcher;

    public SnapshotPath(
        NodeContext context,
        RoleManager roleManager,
        PrimaryLocator locator,
        ActiveRequests requests,
        ConcurrencyLimiter limiter
    )
    {
        _context = context;
        _roleManager = roleManager;
        _locator = locator;
        _requests = requests;
        _limiter = limiter;

        // A batch may wait longer than one call takes. Otherwise a lost primary would look like too many reads.
        TimeSpan maxWait = 2 * locator.Timeout;
        _batcher = new RequestBatcher<string[], SnapshotReply?>(ReadBatchAsync, Busy, maxWait, context.Time);
    }

    private string Name => _context.Settings.Name;

    private SnapshotReply Busy => SnapshotReply.WithoutEntries(SnapshotStatus.Busy, Name);

    private SnapshotReply Unknown => SnapshotReply.WithoutEntries(SnapshotStatus.Unknown, Name);

    /// <summary>Reads the keys from the primary, which may be this node.</summary>
    public async ValueTask<SnapshotReply> ReadAsync(string[] keys)
    {
        _context.Instruments.ReadMissed(keys.Length);
        SnapshotReply? shared = await _batcher.SendAsync(keys);
        return shared ?? await AskPrimaryAsync(keys);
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

    // Returns a reply for each read; null if the read needs a call of its own.
    private async Task<SnapshotReply?[]> ReadBatchAsync(string[][] reads)
    {
        var calls = new List<Task<SnapshotReply?[]>>();
        int first = 0;
        int keyCount = 0;
        for (int i = 0; i < reads.Length; i++)
        {
            if (keyCount + reads[i].Length > MultiGetRequest.MaxKeys && i > first)
            {
                calls.Add(ReadInOneCallAsync(reads[first..i]));
                first = i;
                keyCount = 0;
            }

            keyCount += reads[i].Length;
        }

        calls.Add(ReadInOneCallAsync(reads[first..]));
        var replies = new List<SnapshotReply?>(reads.Length);
        foreach (Task<SnapshotReply?[]> call in calls)
        {
            replies.AddRange(await call);
        }

        return [.. replies];
    }

    private async Task<SnapshotReply?[]> ReadInOneCallAsync(string[][] reads)
    {
        SnapshotReply shared = await AskPrimaryAsync([.. reads.SelectMany(static keys => keys)]);
        var replies = new SnapshotReply?[reads.Length];
        if (reads.Length == 1 || shared.Status is SnapshotStatus.Unknown or SnapshotStatus.Busy)
        {
            Array.Fill(replies, shared);
            return replies;
        }

        // The keys of one read can fill the reply, or be expired. The reads that are left without their entries then
        // make calls of their own.
        int start = 0;
        for (int i = 0; i < reads.Length && start + reads[i].Length <= shared.Entries.Length; i++)
        {
            int end = start + reads[i].Length;
            replies[i] = shared with { Entries = shared.Entries[start..end] };
            start = end;
        }

        return replies;
    }

    private Task<SnapshotReply> AskPrimaryAsync(string[] keys)
    {
        var query = new MultiGetRequest(keys);
        return _requests.ServeAsync(
            () => _limiter.RunAsync(AskUntilAnsweredAsync, () => Busy),
            whenStopped: Unknown,
            CancellationToken.None
        );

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
