using Diststore.Cluster.Replication;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>A backlog either has all messages after a position, or does not cover it.</summary>
public sealed class MessageBacklogTests
{
    private static readonly Guid Timeline = Guid.NewGuid();

    private readonly MessageBacklog _backlog = new();

    public MessageBacklogTests() => _backlog.Enter(Timeline, LogPosition.Zero);

    [Fact]
    public void Polls_get_each_batch_whole_and_in_order_with_its_events_first()
    {
        Message[] all = [Event(600_000), Text(1), Event(1), Text(600_000), Event(2), Text(2)];
        Add(all[0], all[1]);
        Add(all[2]);
        Add();
        Add(all[3]);
        Add(all[4], all[5]);
        Add();

        MessageReply first = _backlog.Read(LogPosition.Zero, withEvents: true);
        MessageReply second = _backlog.Read(first.Position, withEvents: true);

        Assert.Equal(all[..4], first.Messages!);
        Assert.Equal(all[4..], second.Messages!);
        Assert.True(first.HasMore);
        Assert.False(second.HasMore);
        Assert.Equal(_backlog.End, second.Position);
        Assert.Equal([all[1], all[3], all[5]], _backlog.Read(LogPosition.Zero, withEvents: false).Messages!);
    }

    [Theory]
    [InlineData("a batch from disk")]
    [InlineData("a sync")]
    [InlineData("a sync before the role of the primary")]
    [InlineData("a new timeline")]
    [InlineData("too many messages")]
    public void Coverage_begins_anew_after(string cause)
    {
        LogPosition before = Add(Text(1));
        Assert.True(_backlog.Covers(Timeline, before));
        var later = new LogPosition(1, 7);

        switch (cause)
        {
            case "a batch from disk":
                _backlog.Add(BatchAfter(before, messages: null));
                break;
            case "a sync":
                _backlog.Add(BatchAfter(later, messages: []));
                break;
            case "a sync before the role of the primary":
                _backlog.ResetUnlessAt(later);
                break;
            case "a new timeline":
                _backlog.Enter(Guid.NewGuid(), before);
                break;
            default:
                Add(Text(MessageBacklog.MaxUnconfirmedBytes));
                Add(Text(MessageBacklog.MaxUnconfirmedBytes));
                break;
        }

        Assert.False(_backlog.Covers(Timeline, before));
    }

    [Fact]
    public void Lost_events_are_reported_and_cost_no_message()
    {
        Message text = Text(1);
        Message last = Event(MessageBacklog.MaxEventBytes);
        Add(Event(1), text);
        Add(last);

        Assert.True(_backlog.Covers(Timeline, LogPosition.Zero));
        Assert.Equal([Message.LostEvents, text, last], _backlog.Read(LogPosition.Zero, withEvents: true).Messages!);
        Assert.Equal([text], _backlog.Read(LogPosition.Zero, withEvents: false).Messages!);
    }

    [Fact]
    public void Receivers_count_for_the_last_messages_through_their_position()
    {
        LogPosition first = Add(Text(1), Text(2));
        LogPosition second = Add(Event(1), Text(3));
        LogPosition third = Add(Text(4));

        _backlog.AddReceivers(second, [1, 2, 3]);
        _backlog.AddReceivers(second, [10]);

        Assert.Equal([1, 2], _backlog.Messages.Find(first)!.Receivers!);
        Assert.Equal([13], _backlog.Messages.Find(second)!.Receivers!);
        Assert.Null(_backlog.Messages.Find(third)!.Receivers);
    }

    private static Message Text(int bytes) => new(Channel: [], new byte[bytes]);

    private static Message Event(int bytes) => Text(bytes) with { Event = KeyEventMask.Channels };

    private static Batch BatchAfter(LogPosition before, Message[]? messages) =>
        new(
            before,
            [new Entry("key", [], Format: default, new LogPosition(1, before.Sequence + 1))],
            default,
            messages
        );

    private LogPosition Add(params Message[] messages)
    {
        _backlog.Add(BatchAfter(_backlog.End, messages));
        _backlog.Trim();
        return _backlog.End;
    }
}
