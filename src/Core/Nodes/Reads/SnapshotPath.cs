using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Handles strong reads of many keys. The entries of such a read are a <em>snapshot</em>: they all come from one state
/// of the primary. Thread-safe.
/// </summary>
internal sealed class SnapshotPath
{
    private readonly NodeContext _context;
    private readonly RoleManager _roleManager;
    private readonly PrimaryLocator _locator;
    private readonly ActiveRequests _requests;
    private readonly SnapshotBatcher _batcher;

    public SnapshotPath(NodeContext context, RoleManager roleManager, PrimaryLocator locator, ActiveRequests requests)
    {
        _context = context;
        _roleManager = roleManager;
        _locator = locator;
        _requests = requests;
        _batcher = new SnapshotBatcher(AskPrimaryAsync, Name, locator.Timeout, context.Time);
    }

    private string Name => _context.Name;

    private SnapshotReply Unknown => SnapshotReply.WithoutEntries(SnapshotStatus.Unknown, Name);

    /// <summary>Reads the keys from the primary, which may be this node.</summary>
    public Task<SnapshotReply> ReadAsync(string[] keys)
    {
        _context.Instruments.ReadMissed(keys.Length);
        return _batcher.ReadAsync(keys);
    }

    /// <summary>Reads the keys if this node is the primary. Node scheduler only.</summary>
    public Task<SnapshotReply> ReadAsPrimaryAsync(MultiGetRequest query) =>
        _roleManager.AsPrimaryAsync(
            primary => primary.Reads.ReadSnapshotAsync(query),
            newestView => Unknown with { View = newestView }
        );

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
