using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes;

namespace Diststore.Server.Tests.Redis;

/// <summary>A node whose listings can be held back, and whose answers to writes, messages and polls can be replaced.</summary>
internal sealed class SlowStore(Node node) : IDiststore, IMessageBus
{
    public bool HasLostPrimary => node.HasLostPrimary;

    public Func<ListQuery, Task?>? BeforeList { get; init; }

    /// <summary>Gets all runs but those that only fetch a position.</summary>
    public Func<Transaction, Task<WriteResult>>? OnWrite { get; init; }

    public Func<CancellationToken, Task>? BeforeWrite { get; init; }

    public Func<MessageRequest, Task<MessageReply>>? OnExchange { get; init; }

    public Func<GatewayInvalidationRequest, ValueTask<GatewayInvalidationReply?>>? OnPoll { get; init; }

    public async ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellation = default)
    {
        await (BeforeList?.Invoke(query) ?? Task.CompletedTask);
        return await node.ListAsync(query, cancellation);
    }

    public async ValueTask<WriteResult> WriteAsync(Transaction transaction, CancellationToken cancellation = default)
    {
        await (BeforeWrite?.Invoke(cancellation) ?? Task.CompletedTask);
        return OnWrite is null || transaction.IdempotencyToken is { Position: null }
            ? await node.WriteAsync(transaction, cancellation)
            : await OnWrite(transaction);
    }

    public ValueTask<ReadResult> GetAsync(string key, ReadOptions options = default, CancellationToken cancellation = default) =>
        node.GetAsync(key, options, cancellation);

    public ValueTask<MultiGetResult> ReadManyAsync(MultiGetRequest query, CancellationToken cancellation = default) => node.ReadManyAsync(query, cancellation);

    public ValueTask<PrefixDeleteResult> DeleteAsync(PrefixDelete asked, CancellationToken cancellation = default) => node.DeleteAsync(asked, cancellation);

    public ValueTask<ChangesResult> ReadChangesAsync(ChangesQuery query, CancellationToken cancellation = default) =>
        node.ReadChangesAsync(query, cancellation);

    public ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(GatewayInvalidationRequest request, CancellationToken cancellation = default) =>
        OnPoll is null ? node.GetInvalidationsAsync(request, cancellation) : OnPoll(request);

    public ValueTask<MessageReply> ExchangeAsync(MessageRequest request) => OnExchange is null ? node.ExchangeAsync(request) : new(OnExchange(request));
}
