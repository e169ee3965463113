using Diststore.Core.Gateways;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes;

namespace Diststore.Simulation;

/// <summary>Sends the calls of a gateway's Redis port through the real router.</summary>
internal sealed class SimGatewayStore(NodePool<SimNodeConnection> pool, Router<SimNodeConnection> router)
    : IDiststore,
        IMessageBus
{
    public TimeSpan TimeWithoutPrimary => pool.TimeWithoutPrimary;

    public bool IsIsolated => pool.IsIsolated;

    public string? NotReadyReason => pool.NotReadyReason;

    public ValueTask<WriteResult> WriteAsync(PrimaryRequest request, CancellationToken cancellationToken = default) =>
        router.WriteAsync(
            request,
            (connection, attempt) => connection.CallAsync(node => node.WriteAsync(attempt, cancellationToken)),
            cancellationToken
        );

    public async ValueTask<QueryResult> QueryAsync(CommandRequest request) =>
        await ReadAsync(node => node.QueryAsync(request)) ?? new QueryResult(Pipelines: null);

    public async ValueTask<MultiGetResult> ReadManyAsync(
        MultiGetRequest query,
        CancellationToken cancellationToken = default
    ) =>
        await ReadAsync(node => node.ReadManyAsync(query, cancellationToken))
        ?? MultiGetResult.Failed(new ReadResult(ReadOutcome.Unavailable, Entry: null, Node: ""));

    public async ValueTask<MessageReply> CallBrokerAsync(MessageRequest request) =>
        await ReadAsync(node => node.CallBrokerAsync(request)) ?? new MessageReply(MessageOutcome.Unavailable);

    public async ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    ) =>
        await router.PollInvalidationsAsync(
            request,
            connection => connection.CallAsync(node => node.GetInvalidationsAsync(request, cancellationToken)),
            GatewayTimeouts.Read
        );

    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();

    public ValueTask<PrefixDeleteResult> DeleteAsync(
        PrefixDelete asked,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();

    public ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    public ValueTask<ChangesResult> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();

    private async Task<T?> ReadAsync<T>(Func<Node, ValueTask<T>> read) =>
        (await router.ReadAsync(Destination.Primary, connection => connection.CallAsync(read))).Reply;
}
