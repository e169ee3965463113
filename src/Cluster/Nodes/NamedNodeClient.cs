using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Nodes;

/// <summary>
/// Passes a request in which a user names a node to that node. Without a name, this node handles the request itself.
/// Thread-safe.
/// </summary>
internal sealed class NamedNodeClient(NodeContext context, PeerCalls self) : INamedNodeEntries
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

    public ValueTask<ReadResult> GetLocalAsync(string? node, string key, CancellationToken cancellationToken) =>
        CallAsync(
            node,
            named => named.Entries.GetLocalAsync(key),
            new ReadResult(ReadOutcome.UnknownNode, Entry: null, context.Name, NoSuchNode(node).Text),
            new ReadResult(ReadOutcome.Unavailable, Entry: null, context.Name, $"{node} does not answer"),
            cancellationToken
        );

    public ValueTask<WriteResult> PutLocalAsync(
        string? node,
        string key,
        byte[] value,
        string? contentType,
        CancellationToken cancellationToken
    ) => WriteAsync(node, named => named.Entries.PutLocalAsync(key, value, contentType), cancellationToken);

    public ValueTask<WriteResult> DeleteLocalAsync(string? node, string key, CancellationToken cancellationToken) =>
        WriteAsync(node, named => named.Entries.DeleteLocalAsync(key), cancellationToken);

    public ValueTask<Reply<KeysResult>> GetKeysAsync(
        string? node,
        string? after,
        CancellationToken cancellationToken
    ) =>
        CallAsync(
            node,
            named => named.Entries.GetKeysAsync(after),
            NoSuchNode(node),
            Refusal.Unavailable($"{node} does not answer"),
            cancellationToken
        );

    public static Refusal NoSuchNode(string? node) => new(RefusalCode.UnknownNode, $"no live node has the name {node}");

    /// <summary>Calls a node. After <paramref name="whenNoAnswer"/>, the outcome is unknown.</summary>
    public async ValueTask<T> CallAsync<T>(
        string? node,
        Func<PeerCalls, Task<T>> request,
        T whenNoSuchNode,
        T whenNoAnswer,
        CancellationToken cancellationToken
    )
    {
        if (node is null || node == context.Name)
        {
            return await request(self).WaitAsync(cancellationToken);
        }

        Task<T> answer = CallLimitedAsync(() => request(context.Node(node)));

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

    private ValueTask<WriteResult> WriteAsync(
        string? node,
        Func<PeerCalls, Task<WriteResult>> write,
        CancellationToken cancellationToken
    ) =>
        CallAsync(
            node,
            write,
            new WriteResult(WriteOutcome.UnknownNode, Version: default, context.Name, NoSuchNode(node).Text),
            new WriteResult(WriteOutcome.Unknown, Version: default, context.Name, $"{node} did not answer"),
            cancellationToken
        );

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
