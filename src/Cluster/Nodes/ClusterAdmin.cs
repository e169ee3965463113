using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Health;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes;

/// <summary>Handles the requests of operators. Thread-safe.</summary>
internal sealed class ClusterAdmin(
    Node owner,
    NodeContext context,
    NamedNodeClient nodes,
    ActiveRequests requests,
    PrimaryLocator locator,
    RoleChanges roleChanges,
    StatusReporter status
) : IClusterAdmin
{
    public Availability Availability => owner.Availability;

    public string? NotReadyReason => owner.NotReadyReason;

    private string Name => context.Name;

    public ValueTask<ClusterStatus> GetStatusAsync(CancellationToken cancellationToken)
    {
        var whenStopped = new ClusterStatus(Masters: null, Nodes: [], Name, Availability);
        return new(requests.ServeAsync(status.CollectAsync, whenStopped, cancellationToken));
    }

    public ValueTask<RoleResult> ForceElectionAsync(
        string node,
        bool acceptsDataLoss,
        CancellationToken cancellationToken
    ) =>
        new(
            roleChanges.CallRegistryAsync(
                registry => registry.ForceElectionAsync(node, acceptsDataLoss),
                cancellationToken
            )
        );

    public ValueTask<RoleResult> StartMaintenanceAsync(
        string node,
        TimeSpan time,
        CancellationToken cancellationToken
    ) => new(roleChanges.CallRegistryAsync(registry => registry.StartMaintenanceAsync(node, time), cancellationToken));

    public ValueTask<RoleResult> StepDownAsync(string? node, CancellationToken cancellationToken) =>
        nodes.CallAsync(
            node,
            static named => named.Admin.StepDownAsync(),
            new RoleResult(NamedNodeClient.NoSuchNode(node), Node: Name),
            new RoleResult(Doubt: $"{node} did not answer; check the cluster status", Node: Name),
            cancellationToken
        );

    public ValueTask<Reply<Guid>> StartBackupAsync(CancellationToken cancellationToken)
    {
        var noMaster = new Reply<Guid>(Guid.Empty, BackupSessions.NoMaster, Name);
        return new(requests.ServeAsync(AskMastersAsync, noMaster, cancellationToken));

        // Prefers the secondary, because the primary has more work. The in-sync set lists the primary first.
        async Task<Reply<Guid>> AskMastersAsync()
        {
            MasterView? view = await locator.FindViewAsync(writer: null);
            foreach (MasterId master in view?.InSyncSet.Reverse() ?? [])
            {
                Reply<Guid>? reply = await context.CallAsync(master.Name, static node =>
                    node.Admin.StartOwnBackupAsync()
                );
                if (reply is not null && reply.Refusal?.Code != RefusalCode.Unavailable)
                {
                    return reply;
                }
            }

            return noMaster;
        }
    }

    public async ValueTask<BackupPart> ReadBackupAsync(string node, Guid id, CancellationToken cancellationToken)
    {
        var failed = new BackupPart(Bytes: null);
        return await nodes.CallAsync(node, named => named.Admin.ReadBackupAsync(id), failed, failed, cancellationToken);
    }

    public async ValueTask EndBackupAsync(string node, Guid id) =>
        await nodes.CallAsync(node, named => named.Admin.EndBackupAsync(id), false, false, CancellationToken.None);
}
