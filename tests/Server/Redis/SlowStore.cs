using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes;
using Diststore.Server.Redis.Cluster;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Redis;

/// <summary>
/// A node whose listings can be held back, and whose answers to writes, messages and polls can be replaced.
/// </summary>
internal sealed class SlowStore(Node node) : IDiststore, IMessageBus, IRedisLocator
{
    /// <summary>Replaces what the node knows about the Redis ports.</summary>
    public RedisLocations? Locations { get; set; }

    public bool HasLostPrimary => node.HasLostPrimary;

    public string? NotReadyReason => node.NotReadyReason;

    public Func<ListQuery, Task?>? BeforeList { get; init; }

    /// <summary>Gets all requests but those that only fetch a position.</summary>
    public Func<CommandRequest, Task<WriteResult>>? OnWrite { get; init; }

    public Func<CommandRequest, Task<QueryResult>>? OnQuery { get; init; }

    /// <summary>Called before each call that reads whole entries.</summary>
    public Action? BeforeRead { get; init; }

    public Func<PrimaryRequest, CancellationToken, Task>? BeforeWrite { get; init; }

    public Func<MessageRequest, Task<MessageReply>>? OnExchange { get; init; }

    public Func<GatewayInvalidationRequest, ValueTask<GatewayInvalidationReply?>>? OnPoll { get; init; }

    public RedisLocations Locate() => Locations ?? node.Locate();

    /// <summary>Returns a refusal, and moves the port's clock so that the sender gives up.</summary>
    public static WriteResult RefuseForGood(TestTime portTime)
    {
        portTime.Advance(ClusterCalls.MaxWait);
        return new WriteResult(WriteOutcome.Unavailable, Version: default, Node: "", "no master");
    }

    public async ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellationToken = default)
    {
        await (BeforeList?.Invoke(query) ?? Task.CompletedTask);
        return await node.ListAsync(query, cancellationToken);
    }

    public async ValueTask<WriteResult> WriteAsync(
        PrimaryRequest request,
        CancellationToken cancellationToken = default
    )
    {
        await (BeforeWrite?.Invoke(request, cancellationToken) ?? Task.CompletedTask);
        return OnWrite is null || request.IdempotencyToken is { Position: null }
            ? await node.WriteAsync(request, cancellationToken)
            : await OnWrite((CommandRequest)request);
    }

    public ValueTask<QueryResult> QueryAsync(CommandRequest request) =>
        OnQuery is null ? node.QueryAsync(request) : new(OnQuery(request));

    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    )
    {
        BeforeRead?.Invoke();
        return node.GetAsync(key, options, cancellationToken);
    }

    public ValueTask<MultiGetResult> ReadManyAsync(MultiGetRequest query, CancellationToken cancellationToken = default)
    {
        BeforeRead?.Invoke();
        return node.ReadManyAsync(query, cancellationToken);
    }

    public ValueTask<PrefixDeleteResult> DeleteAsync(
        PrefixDelete asked,
        CancellationToken cancellationToken = default
    ) => node.DeleteAsync(asked, cancellationToken);

    public ValueTask<ChangesResult> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    ) => node.ReadChangesAsync(query, cancellationToken);

    public ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    ) => OnPoll is null ? node.GetInvalidationsAsync(request, cancellationToken) : OnPoll(request);

    public ValueTask<MessageReply> CallBrokerAsync(MessageRequest request) =>
        OnExchange is null ? node.CallBrokerAsync(request) : new(OnExchange(request));
}
