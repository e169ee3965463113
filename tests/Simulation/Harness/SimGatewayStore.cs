using Diststore.Cluster.Gateways;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Simulation.Harness;

/// <summary>Sends the calls of a gateway's APIs through the real router.</summary>
internal sealed class SimGatewayStore(
    NodePool<SimNodeConnection> pool,
    Router<SimNodeConnection> router,
    Func<CommandRequest, CancellationToken, ValueTask<WriteResult>> write
) : IDiststore, IMessageBus
{
    public TimeSpan TimeWithoutPrimary => pool.TimeWithoutPrimary;

    public bool IsIsolated => pool.IsIsolated;

    public string? NotReadyReason => pool.NotReadyReason;

    public ValueTask<WriteResult> WriteAsync(CommandRequest request, CancellationToken cancellationToken = default) =>
        write(request, cancellationToken);

    public async ValueTask<Reply<PipelineResult[]>> QueryAsync(CommandRequest request) =>
        await ReadAsync(node => node.QueryAsync(request)) ?? Refusal.Unavailable(router.NoAnswerReason);

    public async ValueTask<MultiGetResult> ReadManyAsync(
        MultiGetRequest query,
        CancellationToken cancellationToken = default
    ) =>
        await ReadAsync(node => node.ReadManyAsync(query, cancellationToken))
        ?? MultiGetResult.Failed(new ReadResult(ReadOutcome.Unavailable, Entry: null, Node: ""));

    public ValueTask<Reply<MessageReply>> CallBrokerAsync(MessageRequest request) =>
        router.AskAsync(Destination.Primary, connection => connection.CallAsync(node => node.CallBrokerAsync(request)));

    public async ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    ) =>
        await router.PollInvalidationsAsync(
            request,
            connection => connection.CallAsync(node => node.GetGatewayInvalidationsAsync(request)),
            GatewayTimeouts.Read
        );

    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();

    public ValueTask<Reply<ListResult>> ListAsync(ListQuery query, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    public ValueTask<Reply<ChangesResult>> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();

    private async Task<T?> ReadAsync<T>(Func<Node, ValueTask<T>> read) =>
        (await router.ReadAsync(Destination.Primary, connection => connection.CallAsync(read))).Reply;
}
