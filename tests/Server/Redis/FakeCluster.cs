using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Redis.Sessions;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Server.Tests.Redis;

/// <summary>A cluster without a node, whose clock stands still. It only opens broker sessions.</summary>
internal sealed class FakeCluster : IDiststore, IMessageBus
{
    public FakeCluster() =>
        RedisServices = new RedisServices(this, new TestTime(), Random.Shared, NullLogger.Instance, Command.MaxBytes);

    public RedisServices RedisServices { get; }

    public bool HasLostPrimary { get; set; }

    public string? NotReadyReason => null;

    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();

    public ValueTask<WriteResult> WriteAsync(PrimaryRequest request, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    public ValueTask<QueryResult> QueryAsync(CommandRequest request) => throw new NotSupportedException();

    /// <summary>Opens a broker session, whose first poll never ends.</summary>
    public ValueTask<MessageReply> CallBrokerAsync(MessageRequest request) =>
        request.Kind == MessageRequestKind.Join
            ? new(new MessageReply(MessageOutcome.Done))
            : new(new TaskCompletionSource<MessageReply>().Task);

    public ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    ) => default;

    public ValueTask<MultiGetResult> ReadManyAsync(
        MultiGetRequest query,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();

    public ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    public ValueTask<PrefixDeleteResult> DeleteAsync(
        PrefixDelete asked,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();

    public ValueTask<ChangesResult> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    ) => throw new NotSupportedException();
}
