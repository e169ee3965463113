using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes;

namespace Diststore.Server.Tests.Redis;

/// <summary>
/// A node whose listings can be held back, and whose answers to writes, messages and polls can be replaced.
/// </summary>
internal sealed class SlowStore(Node node) : IDiststore, IMessageBus, IRedisLocator
{
    /// <summary>Replaces what the node knows about the Redis ports.</summary>
    public RedisLocations? Locations { get; set; }

    public bool HasLostPrimary => node.HasLostPrimary;

    public Func<ListQuery, Task?>? BeforeList { get; init; }

    /// <summary>Gets all runs but those that only fetch a position.</summary>
    public Func<Transaction, Task<WriteResult>>? OnWrite { get; init; }

    public Func<CancellationToken, Task>? BeforeWrite { get; init; }

    public Func<MessageRequest, Task<MessageReply>>? OnExchange { get; init; }

    public Func<GatewayInvalidationRequest, ValueTask<GatewayInvalidationReply?>>? OnPoll { get; init; }

    public RedisLocations Locate() => Locations ?? node.Locate();

    public async ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellationToken = default)
    {
        await (BeforeList?.Invoke(query) ?? Task.CompletedTask);
        return await node.ListAsync(query, cancellationToken);
    }

    public async ValueTask<WriteResult> WriteAsync(
        Transaction transaction,
        CancellationToken cancellationToken = default
    )
    {
        await (BeforeWrite?.Invoke(cancellationToken) ?? Task.CompletedTask);
        return OnWrite is null || transaction.IdempotencyToken is { Position: null }
            ? await node.WriteAsync(transaction, cancellationToken)
            : await OnWrite(transaction);
    }

    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    ) => node.GetAsync(key, options, cancellationToken);

    public ValueTask<MultiGetResult> ReadManyAsync(
        MultiGetRequest query,
        CancellationToken cancellationToken = default
    ) => node.ReadManyAsync(query, cancellationToken);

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

    public ValueTask<MessageReply> ExchangeAsync(MessageRequest request) =>
        OnExchange is null ? node.ExchangeAsync(request) : new(OnExchange(request));
}
