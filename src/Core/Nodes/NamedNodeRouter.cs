using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>
/// Handles the requests in which a user names a node: passes each request to the named node. Without a name, this node
/// handles the request itself. Thread-safe.
/// </summary>
internal sealed class NamedNodeRouter(NodeContext context, IPeer self, TimeSpan answerTimeout)
{
    private const int MaxRunningCalls = 4;
    private const int MaxWaitingCalls = 1024;

    // One slot for each running call to another node. A call waits for a slot for at most half of the answer timeout.
    // Node scheduler only.
    private readonly ConcurrencyLimiter _slots = new(MaxRunningCalls, MaxWaitingCalls, answerTimeout / 2, context.Time);

    private string Name => context.Name;

    /// <summary>Asks a node to give up its role.</summary>
    public async ValueTask<RoleResult> StepDownAsync(string? node, CancellationToken cancellationToken) =>
        await CallAsync(
            node,
            static peer => peer.StepDownAsync(),
            new RoleResult(RoleOutcome.UnknownNode, Name, NoSuchNode(node)),
            new RoleResult(RoleOutcome.Unavailable, Name, $"{node} did not answer; check the cluster status"),
            cancellationToken
        );

    /// <summary>Reads a key that a node holds.</summary>
    public async ValueTask<ReadResult> GetLocalAsync(string? node, string key, CancellationToken cancellationToken) =>
        await CallAsync(
            node,
            peer => peer.GetLocalAsync(key),
            new ReadResult(ReadOutcome.UnknownNode, Entry: null, Name, NoSuchNode(node)),
            new ReadResult(ReadOutcome.Unavailable, Entry: null, Name, $"{node} does not answer"),
            cancellationToken
        );

    /// <summary>Runs <paramref name="write"/>, a put or delete of a local-only entry, on a node.</summary>
    public async ValueTask<WriteResult> WriteAsync(
        string? node,
        Func<IPeer, Task<WriteResult>> write,
        CancellationToken cancellationToken
    ) =>
        await CallAsync(
            node,
            write,
            new WriteResult(WriteOutcome.UnknownNode, Version: default, Name, NoSuchNode(node)),
            new WriteResult(WriteOutcome.Unknown, Version: default, Name, $"{node} did not answer"),
            cancellationToken
        );

    /// <summary>Lists a page of the keys that a node holds.</summary>
    public async ValueTask<KeysResult> GetKeysAsync(string? node, string? after, CancellationToken cancellationToken) =>
        await CallAsync(
            node,
            peer => peer.GetKeysAsync(after),
            new KeysResult(KeysOutcome.UnknownNode, Keys: [], Next: null, Name, NoSuchNode(node)),
            new KeysResult(KeysOutcome.Unavailable, Keys: [], Next: null, Name, $"{node} does not answer"),
            cancellationToken
        );

    /// <summary>Reads the next part of a backup that a node has started.</summary>
    public async ValueTask<BackupPart> ReadBackupAsync(string node, Guid id, CancellationToken cancellationToken)
    {
        var failed = new BackupPart(Bytes: null);
        return await CallAsync(node, peer => peer.ReadBackupAsync(id), failed, failed, cancellationToken);
    }

    /// <summary>Ends a backup that a node has started.</summary>
    public async ValueTask EndBackupAsync(string node, Guid id) =>
        await CallAsync(node, peer => peer.EndBackupAsync(id), false, false, CancellationToken.None);

    private static string NoSuchNode(string? node) => $"no live node has the name {node}";

    // If the result is whenNoAnswer, it is unknown whether the node has done the request.
    private async Task<T> CallAsync<T>(
        string? node,
        Func<IPeer, Task<T>> request,
        T whenNoSuchNode,
        T whenNoAnswer,
        CancellationToken cancellationToken
    )
    {
        if (node is null || node == Name)
        {
            return await request(self).WaitAsync(cancellationToken);
        }

        Task<T> answer = CallLimitedAsync(() => request(context.Peer(node)));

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
            context.Log.CallFailed(node, e.Message);
            return whenNoAnswer;
        }
    }

    // Runs a call once a slot is free. The calls are limited, because they share a connection with replication, and
    // each may carry a value of the maximum size. A call keeps its slot until the call ends, even if the caller has
    // cancelled.
    private async Task<T> CallLimitedAsync<T>(Func<Task<T>> call)
    {
        bool hasSlot = await context.OnSchedulerAsync(() => _slots.AcquireAsync().AsTask());
        if (!hasSlot)
        {
            throw new TimeoutException("too many calls to other nodes are in progress");
        }

        try
        {
            return await call().WaitAsync(answerTimeout, context.Time);
        }
        finally
        {
            _ = context.RunOnSchedulerAsync(() => _slots.Release());
        }
    }
}
