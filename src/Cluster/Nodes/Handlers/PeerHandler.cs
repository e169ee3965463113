using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Health;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Cluster.Replication;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes.Handlers;

/// <summary>Passes the calls of other nodes and of the registry to the parts of this node. Thread-safe.</summary>
internal sealed class PeerHandler(
    NodeContext context,
    RoleManager roleManager,
    StatusReporter status,
    FetchHandler fetches,
    VersionReader versions
) : IPeer, IReplica
{
    public Task<PingReply> PingAsync(bool write) => context.InvokeAsync(() => status.HandlePingAsync(write));

    public Task AnnounceAsync(MasterView view) => context.InvokeAsync(() => roleManager.Views.Adopt(view));

    public Task<FetchReply?[]> FetchAsync(FetchRequest[] requests) =>
        context.InvokeAsync(() => fetches.HandleAsync(requests));

    public Task<LocalOnlyReply> FetchLocalOnlyAsync(string key) =>
        context.InvokeAsync(async () => new LocalOnlyReply(await context.Store.ReadLocalOnlyAsync(key)));

    public async Task<MasterReply> ScrubAsync()
    {
        await context.InvokeAsync(roleManager.Scrubber.RequestPass);
        return new MasterReply(Granted: true, View: null);
    }

    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted) =>
        context.InvokeAsync(() => versions.ReadAsync(wanted));

    public Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) =>
        context.InvokeAsync(() => versions.ReadQuarantinedIndexAsync(after));

    public Task<Reply<Batch>> ReadQuarantinedBatchAsync(QuarantinedBatchRead request) =>
        context.InvokeAsync(() => versions.ReadQuarantinedBatchAsync(request));

    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) =>
        context.InvokeAsync(() =>
            request.IsForWitness
                ? roleManager.Witness.ReplicateAsync(request)
                : roleManager.Replication.ReplicateAsync(request)
        );

    public Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request) =>
        context.InvokeAsync(() => roleManager.Replication.ReconcileLogAsync(request));

    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) =>
        context.InvokeAsync(() =>
            request.IsForWitness
                ? roleManager.Witness.ConfirmAsync(request)
                : roleManager.Replication.ConfirmAsync(request)
        );

    public Task<Reply<WitnessPage>> ReadWitnessLogAsync(WitnessRead request) =>
        context.InvokeAsync(() => roleManager.Witness.ReadAsync(request));
}
