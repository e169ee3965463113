using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.RedisApi.Sessions;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>A cluster without a node, whose clock stands still. It only opens broker sessions.</summary>
internal sealed class FakeCluster : IDiststore, IMessageBus
{
    public FakeCluster() => RedisServices = RedisTestServer.ServicesOn(this, new TestTime());

    public RedisServices RedisServices { get; }

    public TimeSpan TimeWithoutPrimary { get; set; }

    public bool IsIsolated { get; set; }

    public string? NotReadyReason => null;

    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();

    public ValueTask<WriteResult> WriteAsync(CommandRequest request, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    public ValueTask<Reply<PipelineResult[]>> QueryAsync(CommandRequest request) => throw new NotSupportedException();

    /// <summary>Opens a broker session, whose next poll never ends.</summary>
    public ValueTask<Reply<MessageReply>> CallBrokerAsync(MessageRequest request) =>
        request.IsUrgent
            ? new(new MessageReply(Messages: []))
            : new(new TaskCompletionSource<Reply<MessageReply>>().Task);

    public ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    ) => default;

    public ValueTask<MultiGetResult> ReadManyAsync(
        MultiGetRequest query,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();

    public ValueTask<Reply<ListResult>> ListAsync(ListQuery query, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    public ValueTask<Reply<ChangesResult>> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();
}
