using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Server.Calls;
using Microsoft.Extensions.Logging;

namespace Diststore.RedisApi.Cluster;

/// <summary>The cluster, as all Redis sessions of a process see it. Thread-safe.</summary>
internal sealed class RedisCalls(
    IDiststore store,
    IMessageBus bus,
    WaitTimes times,
    TimeProvider time,
    ILogger logger,
    CancellationToken stopping
) : ClusterCalls(store, times, time, stopping)
{
    private volatile bool _needsKeyReports;

    public IMessageBus Bus => bus;

    public ILogger Logger => logger;

    /// <summary>True while a client of this process tracks keys. See <see cref="KeyReport"/>.</summary>
    public bool NeedsKeyReports
    {
        get => _needsKeyReports;
        set => _needsKeyReports = value;
    }

    /// <summary>Lists a page of keys. Throws <c>CommandException</c> if the wait ends first.</summary>
    public async ValueTask<ListResult> ListOrThrowAsync(ListQuery query, IWaitingClient? client)
    {
        Reply<ListResult> reply = await RepeatAsync(() => Store.ListAsync(query), client);
        return reply.Value ?? throw Failure.NothingDone(reply.Refusal!.Text).ToException();
    }

    /// <summary>
    /// Waits until the subscribers have the messages of a batch. Returns the receivers of each message, or null.
    /// </summary>
    public async Task<int[]?> DrainAsync(LogPosition publishedAt)
    {
        var drain = new MessageRequest(MessageRequestKind.Drain, Position: publishedAt);
        Reply<MessageReply> reply = await RepeatAsync(() => bus.CallBrokerAsync(drain), client: null);
        return reply.Value?.Receivers;
    }
}
