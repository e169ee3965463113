using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Sessions;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Server.Tests.Redis;

/// <summary>A cluster without a node, whose clock stands still. It evaluates runs, but stores nothing.</summary>
internal sealed class FakeCluster : IDiststore, IMessageBus
{
    private int _gets; // interlocked

    public FakeCluster() =>
        Backend = new Backend(this, new TestTime(), Random.Shared, NullLogger.Instance)
        {
            MaxValueBytes = Command.MaxBytes,
        };

    public Backend Backend { get; }

    public bool HasLostPrimary { get; set; }

    public Dictionary<string, Entry> Entries { get; } = [];

    /// <summary>The number of reads of single keys.</summary>
    public int Gets => Volatile.Read(ref _gets);

    public Func<Command, Task>? BeforeCommand { get; set; }

    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    )
    {
        Interlocked.Increment(ref _gets);
        return new(new ReadResult(ReadOutcome.Found, Entries[key], ""));
    }

    public async ValueTask<WriteResult> WriteAsync(
        Transaction transaction,
        CancellationToken cancellationToken = default
    )
    {
        Command command = Assert.Single(transaction.Commands!);
        await (BeforeCommand?.Invoke(command) ?? Task.CompletedTask);
        var states = command
            .AllKeys.Distinct()
            .ToDictionary(
                static key => key,
                key => Entries.TryGetValue(key, out Entry? one) ? KeyState.Of(one) : default
            );
        byte[] reply = CommandEvaluator.Instance.Evaluate(
            command,
            new KeySpace(states, Backend.Time.GetUtcNow(), Command.MaxBytes)
        );
        KeyVersion[] versions = [.. command.AllKeys.Select(static key => new KeyVersion(key, LogPosition.Zero))];
        return new WriteResult(WriteOutcome.Done, default, "", Run: new RunResult([reply], versions));
    }

    /// <summary>Opens a link, whose first poll never ends.</summary>
    public ValueTask<MessageReply> ExchangeAsync(MessageRequest request) =>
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
