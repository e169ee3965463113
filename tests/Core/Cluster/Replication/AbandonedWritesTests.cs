using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>
/// A primary with a queue of commands that each fill a batch, change nothing, and take 100 ms of its clock.
/// </summary>
public sealed class AbandonedWritesTests : IAsyncLifetime, ICommandEngine
{
    private const int Commands = 300;

    private static readonly byte[] FullReply = new byte[Command.MaxBytes];
    private static readonly TimeSpan CommandTime = TimeSpan.FromMilliseconds(100);
    private static readonly NodeSettings Settings = new()
    {
        Name = OneNode.Name,
        ReplyTimeout = TimeSpan.FromSeconds(4), // a write times out before the last command
        MaxWriteTimeout = TimeSpan.MaxValue,
    };
    private static readonly CommandRequest Costly = new([
        [new LightCommand()],
    ]);

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private Node _node = null!;
    private Action<int>? _onEvaluated;
    private int _evaluated;

    public async ValueTask InitializeAsync()
    {
        var transport = new OneNode();
        var store = new MemoryStore(Guid.NewGuid(), _time);
        _node = new NodeBuilder(store, transport)
        {
            Settings = Settings,
            Services = new HostServices { Commands = this },
            Time = _time,
        }.Build();
        _node.Start();
        await _node.WriteAsync(new Write("key", [1]));
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    bool ICommandEngine.IsValid(Command command) => true;

    byte[]? ICommandEngine.Resume(DeferredTask task, KeySpace keys, ILogger logger) => null;

    CommandResult ICommandEngine.Execute(Command command, KeySpace keys)
    {
        _time.Advance(CommandTime);
        _evaluated++;
        _onEvaluated?.Invoke(_evaluated);
        return new CommandResult(CommandStatus.Ok, FullReply);
    }

    [Fact]
    public async Task Commands_that_have_waited_beyond_the_timeout_of_their_sender_are_not_evaluated()
    {
        WriteReply[] replies = await QueueAsync(CancellationToken.None);

        int inTime = (int)(Settings.WriteTimeout / CommandTime);
        Assert.InRange(_evaluated, 2, 1 + inTime);
        Assert.Equal(WriteOutcome.Unavailable, replies[^1].Outcome);
    }

    [Fact]
    public async Task Cancelled_commands_are_not_evaluated()
    {
        using var clientsGone = new CancellationTokenSource();
        _onEvaluated = count =>
        {
            if (count == 3)
            {
                clientsGone.Cancel();
            }
        };

        WriteReply[] replies = await QueueAsync(clientsGone.Token);

        Assert.Equal(3, _evaluated);
        Assert.Equal(Commands - 2, replies.Count(static reply => reply.Outcome == WriteOutcome.Unavailable));
    }

    [Fact]
    public async Task The_primary_answers_a_ping_between_two_commands()
    {
        Task<PingReply>? ping = null;
        bool wasAnswered = false;
        _onEvaluated = count =>
        {
            ping = count == 2 ? _node.Calls.Peer.PingAsync(write: false) : ping;
            wasAnswered |= count == 10 && ping!.IsCompleted;
        };

        await QueueAsync(CancellationToken.None);

        Assert.True(wasAnswered);
    }

    // The commands arrive while the primary evaluates another one, so all of them are in its queue at once.
    private async Task<WriteReply[]> QueueAsync(CancellationToken cancellationToken)
    {
        var request = new ForwardedWrite(_node.KnownView!.Epoch, Costly);
        Task<WriteReply>[] replies = [];
        _onEvaluated += count =>
        {
            if (count == 1)
            {
                replies =
                [
                    .. Enumerable
                        .Range(0, Commands)
                        .Select(_ => _node.Calls.Primary.WriteAsync(request, cancellationToken)),
                ];
            }
        };
        await _node.Calls.Primary.WriteAsync(request, CancellationToken.None);
        return await Task.WhenAll(replies);
    }

    private sealed record LightCommand : Command
    {
        public override string[] AllKeys => ["key"];

        public override CostClass Cost => CostClass.Light;
    }
}
