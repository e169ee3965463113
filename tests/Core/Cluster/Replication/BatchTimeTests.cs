using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>How many commands of a long pipeline the primary evaluates at once. Each takes 1 ms of its clock.</summary>
public sealed class BatchTimeTests : IAsyncLifetime, ICommandEngine, ICommandThread
{
    private readonly TestTime _time = new() { HasSystemTimers = true };
    private Node _node = null!;
    private int _evaluated;
    private int _otherWriteArrivesAt;
    private Task _otherWrite = Task.CompletedTask;

    public async ValueTask InitializeAsync()
    {
        _node = new NodeBuilder(new MemoryStore(Guid.NewGuid(), _time), new OneNode())
        {
            Services = new HostServices { Commands = this, CommandThread = this },
            Time = _time,
        }.Build();
        _node.Start();
        await _node.WriteAsync(new Write("key", [1]));
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    Task ICommandThread.RunAsync(Action evaluate, CommandClock clock, Func<Task>? handOver) => Task.Run(evaluate);

    bool ICommandEngine.IsValid(Command command) => true;

    byte[]? ICommandEngine.Resume(DeferredTask task, KeySpace keys, ILogger logger) => null;

    CommandResult ICommandEngine.Execute(Command command, KeySpace keys)
    {
        if (keys.MaxWork < long.MaxValue && keys.IsForBatch)
        {
            throw new TooCostlyException(); // for the node's scheduler
        }

        _time.Advance(TimeSpan.FromMilliseconds(1));
        _evaluated++;
        if (_evaluated == _otherWriteArrivesAt)
        {
            _otherWrite = SendAsync(new Write("key", [2]).AsRequest());

            // The node handles calls in their order, so it has queued the write when it answers the ping.
            _node.Calls.Peer.PingAsync(write: false).GetAwaiter().GetResult();
        }

        return new CommandResult(CommandStatus.Ok, Reply: []);
    }

    [Theory]
    [InlineData(0, 40)]
    [InlineData(3, 10)]
    [InlineData(25, 25)]
    public async Task A_batch_goes_on_from_10_to_40_ms_until_another_write_arrives(int arrivesAt, int expected)
    {
        _otherWriteArrivesAt = arrivesAt;

        await SendAsync(new CommandRequest([Pipeline(CostClass.Heavy, 100)]));
        await _otherWrite;

        Assert.Equal(expected, _evaluated);
    }

    [Theory]
    [InlineData(CostClass.Light, 10)]
    [InlineData(CostClass.Script, 40)]
    public async Task Only_scripts_share_a_long_batch(CostClass other, int expected)
    {
        await SendAsync(new CommandRequest([Pipeline(other, 1), Pipeline(CostClass.Script, 100)]));

        Assert.Equal(expected, _evaluated);
    }

    [Fact]
    public async Task A_query_ends_after_10_ms()
    {
        await _node.QueryAsync(
            new CommandRequest([Pipeline(CostClass.Heavy, 100)], ExpectedCost: TimeSpan.FromSeconds(1))
        );

        Assert.Equal(10, _evaluated);
    }

    private static Command[] Pipeline(CostClass cost, int length) =>
        [.. Enumerable.Repeat(new TestCommand(cost), length)];

    private Task<WriteReply> SendAsync(CommandRequest request) =>
        _node.Calls.Primary.WriteAsync(new ForwardedWrite(_node.KnownView!.Epoch, request), CancellationToken.None);

    private sealed record TestCommand(CostClass Class) : Command
    {
        public override CostClass Cost => Class;
    }
}
