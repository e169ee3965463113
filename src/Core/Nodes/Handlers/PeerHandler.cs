using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes.Discovery;
using Diststore.Core.Nodes.Health;
using Diststore.Core.Nodes.Reads;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Handlers;

/// <summary>Passes the calls of other nodes and of the registry to the parts of this node. Thread-safe.</summary>
internal sealed class PeerHandler(
    NodeContext context,
    RoleManager roleManager,
    StatusReporter status,
    FetchHandler fetches,
    VersionReader versions
) : IPeer, IReplica
{
    public Task<PingReply> PingAsync(bool write) => context.OnSchedulerAsync(() => status.HandlePingAsync(write));

    public Task AnnounceAsync(MasterView view) => context.RunOnSchedulerAsync(() => roleManager.Views.Adopt(view));

    public Task<FetchReply?[]> FetchAsync(FetchRequest[] requests) =>
        context.OnSchedulerAsync(() => fetches.HandleAsync(requests));

    public Task<LocalReply> FetchLocalAsync(string key) =>
        context.OnSchedulerAsync(async () => new LocalReply(await context.Store.ReadLocalOnlyAsync(key)));

    public async Task<MasterReply> ScrubAsync()
    {
        await context.RunOnSchedulerAsync(roleManager.Scrubber.RequestPass);
        return new MasterReply(Granted: true, View: null);
    }

    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted) =>
        context.OnSchedulerAsync(() => versions.ReadAsync(wanted));

    public Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) =>
        context.OnSchedulerAsync(() => versions.ReadQuarantinedIndexAsync(after));

    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) =>
        context.OnSchedulerAsync(() => roleManager.Replication.ReplicateAsync(request));

    public Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request) =>
        context.OnSchedulerAsync(() => roleManager.Replication.ReconcileLogAsync(request));

    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) =>
        context.OnSchedulerAsync(() => roleManager.Replication.ConfirmAsync(request));
}
