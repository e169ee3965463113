using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Tests.Common.Redis;

/// <summary>
/// A node whose listings can be held back, and whose answers to writes, reads, messages and polls can be replaced.
/// </summary>
internal sealed class SlowStore(Node node) : IDiststore, IMessageBus, IRedisLocator
{
    public static readonly WriteResult NoMaster = new(
        WriteOutcome.Unavailable,
        Version: default,
        Node: "",
        "no master"
    );
    public static readonly WriteResult Unknown = new(WriteOutcome.Unknown, Version: default, Node: "");

    /// <summary>Replaces what the node knows about the Redis ports.</summary>
    public RedisLocations? Locations { get; set; }

    public TimeSpan TimeWithoutPrimary { get; set; }

    public bool IsIsolated { get; set; }

    /// <summary>If set, the result of all writes and of their probes.</summary>
    public WriteResult? WriteRefusal { get; set; }

    /// <summary>If true, queries, their probes, listings and strong reads get no result.</summary>
    public bool RefusesReads { get; set; }

    public string? NotReadyReason => node.NotReadyReason;

    public Func<ListQuery, Task?>? BeforeList { get; init; }

    /// <summary>Gets all requests but those without a position, such as probes.</summary>
    public Func<CommandRequest, Task<WriteResult>>? OnWrite { get; set; }

    /// <summary>Gets the requests with transactions.</summary>
    public Func<CommandRequest, Task<WriteResult>>? OnTransactions { get; set; }

    public Func<CommandRequest, Task<Reply<PipelineResult[]>>>? OnQuery { get; init; }

    /// <summary>Called before each call that reads whole entries.</summary>
    public Action? BeforeRead { get; init; }

    public Func<CommandRequest, CancellationToken, Task>? BeforeWrite { get; init; }

    public Func<MessageRequest, Task<Reply<MessageReply>>>? OnExchange { get; init; }

    public Func<GatewayInvalidationRequest, ValueTask<GatewayInvalidationReply?>>? OnPoll { get; init; }

    public RedisLocations Locate() => Locations ?? node.Locate();

    /// <summary>Returns a refusal, and moves the port's clock so that the sender gives up.</summary>
    public static WriteResult RefuseForGood(TestTime portTime)
    {
        portTime.Advance(RedisTestServer.Times.MaxWait);
        return NoMaster;
    }

    public async ValueTask<Reply<ListResult>> ListAsync(ListQuery query, CancellationToken cancellationToken = default)
    {
        await (BeforeList?.Invoke(query) ?? Task.CompletedTask);
        return RefusesReads ? Refusal.Unavailable("no master") : await node.ListAsync(query, cancellationToken);
    }

    public async ValueTask<WriteResult> WriteAsync(
        CommandRequest request,
        CancellationToken cancellationToken = default
    )
    {
        await (BeforeWrite?.Invoke(request, cancellationToken) ?? Task.CompletedTask);
        if (WriteRefusal is { } refusal)
        {
            return refusal;
        }

        if (OnTransactions is not null && request.Pipelines is [[Transaction], ..])
        {
            return await OnTransactions(request);
        }

        return OnWrite is null || request.IdempotencyToken is { Position: null }
            ? await node.WriteAsync(request, cancellationToken)
            : await OnWrite(request);
    }

    public ValueTask<Reply<PipelineResult[]>> QueryAsync(CommandRequest request)
    {
        if (RefusesReads)
        {
            return new(Refusal.Unavailable("no master"));
        }

        return OnQuery is null || request.Pipelines is [] ? node.QueryAsync(request) : new(OnQuery(request));
    }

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
        var refusal = new ReadResult(ReadOutcome.Unavailable, Entry: null, Node: "", "no master");
        return RefusesReads && query.Options.IsStrong
            ? new(MultiGetResult.Failed(refusal))
            : node.ReadManyAsync(query, cancellationToken);
    }

    public ValueTask<Reply<ChangesResult>> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    ) => node.ReadChangesAsync(query, cancellationToken);

    public ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    ) => OnPoll is null ? node.GetInvalidationsAsync(request, cancellationToken) : OnPoll(request);

    public ValueTask<Reply<MessageReply>> CallBrokerAsync(MessageRequest request) =>
        OnExchange is null ? node.CallBrokerAsync(request) : new(OnExchange(request));
}
