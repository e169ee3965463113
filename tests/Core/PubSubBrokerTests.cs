using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes;
using Diststore.Core.Replication;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Core.Tests;

/// <summary>The limits of a broker's messages and sessions. Its clock stands still, so it closes no session.</summary>
public sealed class PubSubBrokerTests : IAsyncLifetime
{
    private readonly TestTime _time = new();
    private readonly Node _node;

    public PubSubBrokerTests()
    {
        var transport = new SingleNodeTransport(OneNode.Name, _time, new Random(1));
        var store = new MemoryStore(Guid.NewGuid(), _time);
        _node = transport.Node = new Node(
            new NodeSettings { Name = OneNode.Name },
            store,
            transport,
            new NodeScheduler(),
            _time,
            new Random(2),
            NullLogger<Node>.Instance
        );
    }

    // The first request elects the primary. Its pauses need the clock.
    public Task InitializeAsync()
    {
        _node.Start();
        return Eventually.TrueAsync(async () =>
        {
            Task<MessageReply> empty = _node.CallBrokerAsync(new MessageRequest(MessageRequestKind.Publish)).AsTask();
            await Eventually.TrueAsync(() => HasEndedElseAdvance(empty));
            return (await empty).Outcome == MessageOutcome.Done;
        });
    }

    public Task DisposeAsync()
    {
        Task stopping = _node.StopAsync();
        return Eventually.TrueAsync(() => HasEndedElseAdvance(stopping));
    }

    [Fact]
    public async Task Beyond_16_MiB_of_unconfirmed_messages_a_publisher_is_refused_until_the_session_confirms_some()
    {
        Guid link = (await SendAsync(new MessageRequest(MessageRequestKind.Join))).BrokerSession;
        var small = new Message([], []);
        var large = new Message([], new byte[(4 << 20) - small.SizeBytes]);
        Task<MessageReply>[] waiting = [.. Enumerable.Range(0, 4).Select(_ => PublishAsync(large))];

        Assert.Equal(MessageOutcome.Refused, (await PublishAsync(small)).Outcome);
        Assert.DoesNotContain(waiting, static publisher => publisher.IsCompleted);

        // Each poll confirms the messages of the one before.
        var received = new List<Message>();
        await PollAsync(0);
        await PollAsync(1);
        _ = PublishAsync(small);
        await PollAsync(2);
        await PollAsync(3);
        await PollAsync(4);
        Assert.Equal([large, large, large, large, small], received);

        async Task PollAsync(int number) =>
            received.AddRange((await SendAsync(new MessageRequest(MessageRequestKind.Poll, link, number))).Messages!);
    }

    [Fact]
    public async Task Beyond_4096_sessions_a_process_is_refused_until_another_one_leaves()
    {
        var join = new MessageRequest(MessageRequestKind.Join);
        MessageReply[] joined = await Task.WhenAll(Enumerable.Range(0, 4096).Select(_ => SendAsync(join)));

        Assert.All(joined, static reply => Assert.Equal(MessageOutcome.Done, reply.Outcome));
        Assert.Equal(MessageOutcome.Refused, (await SendAsync(join)).Outcome);

        await SendAsync(new MessageRequest(MessageRequestKind.Leave, joined[0].BrokerSession));
        Assert.Equal(MessageOutcome.Done, (await SendAsync(join)).Outcome);
    }

    [Fact]
    public async Task Beyond_4096_publishers_the_late_messages_of_the_newest_ones_are_still_refused()
    {
        MessageRequest[] requests =
        [
            .. Enumerable
                .Range(0, 4098)
                .Select(static _ => new MessageRequest(MessageRequestKind.Publish, Guid.NewGuid(), 2)),
        ];
        foreach (MessageRequest request in requests)
        {
            await SendAsync(request);
        }

        Assert.Equal(MessageOutcome.Refused, (await SendAsync(requests[^2] with { Number = 1 })).Outcome);
        Assert.Equal(MessageOutcome.Done, (await SendAsync(requests[1] with { Number = 1 })).Outcome);
    }

    private bool HasEndedElseAdvance(Task task)
    {
        _time.AdvanceSeconds(task.IsCompleted ? 0 : 1);
        return task.IsCompleted;
    }

    private Task<MessageReply> PublishAsync(Message message) =>
        SendAsync(new MessageRequest(MessageRequestKind.Publish, Messages: [message]));

    private Task<MessageReply> SendAsync(MessageRequest request) =>
        _node.CallBrokerOnPrimaryAsync(request).WaitAsync(Eventually.Timeout);
}
