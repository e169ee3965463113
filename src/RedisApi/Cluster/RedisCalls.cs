using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Redis.Resp;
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
    private volatile Drain? _lastDrain; // the pipelines of a batch share it

    public IMessageBus Bus => bus;

    public ILogger Logger => logger;

    /// <summary>Lists a page of keys. Throws <c>CommandException</c> if the wait ends first.</summary>
    public async ValueTask<ListResult> ListOrThrowAsync(ListQuery query, IWaitingClient? client)
    {
        Reply<ListResult> reply = await RepeatAsync(() => Store.ListAsync(query), client);
        return reply.Value ?? throw Failure.NothingDone(reply.Refusal!.Text).ToException();
    }

    /// <summary>
    /// Stops the scripts that run long at the primary. Throws <c>CommandException</c> if the wait ends before any was
    /// found.
    /// </summary>
    public async ValueTask<KillOutcome> KillScriptsAsync(IWaitingClient client)
    {
        Reply<PipelineResult[]> found = await AskAsync(new FindScripts());
        PipelineResult[] results = found.Value ?? throw Failure.NothingDone(found.Refusal!.Text).ToException();
        if (results is not [{ Results: [{ Reply: [_, ..] id }] }])
        {
            return KillOutcome.NotRunning;
        }

        Reply<PipelineResult[]> killed = await AskAsync(new KillScripts(new Guid(id)));
        return killed.Value is [{ Results: [{ Reply: [byte outcome] }] }] ? (KillOutcome)outcome : KillOutcome.Unknown;

        ValueTask<Reply<PipelineResult[]>> AskAsync(PrimaryQuery query) =>
            RepeatAsync(() => Store.QueryAsync(CommandRequest.Of(query)), client);
    }

    /// <summary>
    /// Waits until the messages that a pipeline has published are delivered, and puts their receiver counts into the
    /// replies. Otherwise a client that subscribes after the reply could get the messages. This process waits, and not the
    /// primary, so that the other clients of the request are not delayed.
    /// </summary>
    public async ValueTask<PipelineOutcome> WithReceiversAsync(PipelineOutcome outcome, RequestWait wait)
    {
        if (outcome.Result is not { PublishedAt: { } publishedAt } result)
        {
            return outcome;
        }

        Drain drain =
            _lastDrain is { } last && last.Position == publishedAt ? last : new(publishedAt, DrainAsync(publishedAt));
        _lastDrain = drain;
        if (!await wait.UntilAsync(drain.Receivers) || await drain.Receivers is not { } receivers)
        {
            return outcome;
        }

        return new PipelineOutcome(result with { Results = Array.ConvertAll(result.Results, WithCount) });

        CommandResult WithCount(CommandResult command) =>
            command.MessageIndex is { } index
                ? command with
                {
                    Reply = RespWriter.Encode(reply => reply.Integer(receivers[index])),
                }
                : command;
    }

    // Returns the receivers of each message of a batch, or null.
    private async Task<int[]?> DrainAsync(LogPosition publishedAt)
    {
        var drain = new MessageRequest(MessageRequestKind.Drain, Position: publishedAt);
        Reply<MessageReply> reply = await RepeatAsync(() => bus.CallBrokerAsync(drain), client: null);
        return reply.Value?.Receivers;
    }

    private sealed record Drain(LogPosition Position, Task<int[]?> Receivers);
}
