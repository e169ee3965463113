using Diststore.Cluster.Nodes.Health;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Nodes;

/// <summary>
/// Handles the requests of operators, and those in which a user names a node. Passes each of the latter to the named
/// node. Without a name, this node handles the request itself. Thread-safe.
/// </summary>
internal sealed class ClusterAdmin(
    Node owner,
    NodeContext context,
    INamedNode self,
    ActiveRequests requests,
    PrimaryLocator locator,
    RoleChanges roleChanges,
    StatusReporter status
) : IClusterAdmin
{
    private const int MaxRunningCalls = 4;
    private const int MaxWaitingCalls = 1024;

    // One slot for each running call to another node. Node scheduler only.
    private readonly ConcurrencyLimiter _slots = new(
        MaxRunningCalls,
        MaxWaitingCalls,
        context.Settings.WriteTimeout / 2,
        context.Time
    );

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
        CallAsync(
            node,
            static named => named.StepDownAsync(),
            new RoleResult(NoSuchNode(node), Node: Name),
            new RoleResult(Doubt: $"{node} did not answer; check the cluster status", Node: Name),
            cancellationToken
        );

    public ValueTask<ReadResult> GetLocalAsync(string? node, string key, CancellationToken cancellationToken) =>
        CallAsync(
            node,
            named => named.GetLocalAsync(key),
            new ReadResult(ReadOutcome.UnknownNode, Entry: null, Name, NoSuchNode(node).Text),
            new ReadResult(ReadOutcome.Unavailable, Entry: null, Name, $"{node} does not answer"),
            cancellationToken
        );

    public ValueTask<WriteResult> PutLocalAsync(
        string? node,
        string key,
        byte[] value,
        string? contentType,
        CancellationToken cancellationToken
    ) => WriteAsync(node, named => named.PutLocalAsync(key, value, contentType), cancellationToken);

    public ValueTask<WriteResult> DeleteLocalAsync(string? node, string key, CancellationToken cancellationToken) =>
        WriteAsync(node, named => named.DeleteLocalAsync(key), cancellationToken);

    public ValueTask<Reply<KeysResult>> GetKeysAsync(
        string? node,
        string? after,
        CancellationToken cancellationToken
    ) =>
        CallAsync(
            node,
            named => named.GetKeysAsync(after),
            NoSuchNode(node),
            Refusal.Unavailable($"{node} does not answer"),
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
                    node.Named.StartOwnBackupAsync()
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
        return await CallAsync(node, named => named.ReadBackupAsync(id), failed, failed, cancellationToken);
    }

    public async ValueTask EndBackupAsync(string node, Guid id) =>
        await CallAsync(node, named => named.EndBackupAsync(id), false, false, CancellationToken.None);

    private static Refusal NoSuchNode(string? node) =>
        new(RefusalCode.UnknownNode, $"no live node has the name {node}");

    private ValueTask<WriteResult> WriteAsync(
        string? node,
        Func<INamedNode, Task<WriteResult>> write,
        CancellationToken cancellationToken
    ) =>
        CallAsync(
            node,
            write,
            new WriteResult(WriteOutcome.UnknownNode, Version: default, Name, NoSuchNode(node).Text),
            new WriteResult(WriteOutcome.Unknown, Version: default, Name, $"{node} did not answer"),
            cancellationToken
        );

    // If the result is whenNoAnswer, it is unknown whether the node has done the request.
    private async ValueTask<T> CallAsync<T>(
        string? node,
        Func<INamedNode, Task<T>> request,
        T whenNoSuchNode,
        T whenNoAnswer,
        CancellationToken cancellationToken
    )
    {
        if (node is null || node == Name)
        {
            return await request(self).WaitAsync(cancellationToken);
        }

        Task<T> answer = CallLimitedAsync(() => request(context.Node(node).Named));

        // If the caller cancels, the call goes on and nothing awaits it. Reading its exception here keeps .NET from
        // reporting an unobserved task exception.
        _ = answer.ContinueWith(
            static ended => ended.Exception,
            CancellationToken.None,
            TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default
        );
        try
        {
            return await answer.WaitAsync(cancellationToken);
        }
        catch (NodeNotFoundException)
        {
            return whenNoSuchNode;
        }
        catch (Exception e) when (e is not OperationCanceledException || !cancellationToken.IsCancellationRequested)
        {
            context.Log.CallFailed(node, ExceptionText.ReasonOf(e));
            return whenNoAnswer;
        }
    }

    // Runs a call once a slot is free. The calls are limited, because they share a connection with replication, and
    // each may carry a value of the maximum size. A call keeps its slot until the call ends, even if the caller has
    // cancelled.
    private async Task<T> CallLimitedAsync<T>(Func<Task<T>> call)
    {
        bool hasSlot = await context.InvokeAsync(() => _slots.AcquireAsync().AsTask());
        if (!hasSlot)
        {
            throw new TimeoutException("too many calls to other nodes are in progress");
        }

        try
        {
            return await call().WaitAsync(context.Settings.WriteTimeout, context.Time);
        }
        finally
        {
            _ = context.InvokeAsync(() => _slots.Release());
        }
    }
}
