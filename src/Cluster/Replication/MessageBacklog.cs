using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Replication;

/// <summary>
/// The messages and keyspace events of the latest batches that this master has applied. Both masters keep them in
/// memory, so subscribers can continue after a failover. Node scheduler only.
/// </summary>
internal sealed class MessageBacklog
{
    /// <summary>PUBLISH waits while a process has not confirmed this many bytes of messages.</summary>
    public const int MaxUnconfirmedBytes = 16 << 20;

    /// <summary>Limits the keyspace events: about 50,000.</summary>
    public const int MaxEventBytes = 4 << 20;

    // A reply ends with the batch that exceeds this size.
    private const int MaxReplyBytes = 1 << 20;

    // Apart, so that a flood of events delays no publisher, and disconnects only the subscribers of events.
    private readonly PublicationQueue _events = new(MaxEventBytes);
    private Guid _timeline;

    /// <summary>The messages. Scripts and transactions cannot wait, so there is room for further ones.</summary>
    public PublicationQueue Messages { get; } = new(2 * MaxUnconfirmedBytes);

    /// <summary>The end of the last batch.</summary>
    public LogPosition End { get; private set; }

    /// <summary>Returns whether the backlog has all messages after a position.</summary>
    public bool Covers(Guid timeline, LogPosition position) =>
        timeline == _timeline && Messages.Start <= position && position <= End;

    /// <summary>Drops everything if the timeline is another one.</summary>
    public void Enter(Guid timeline, LogPosition applied)
    {
        if (timeline != _timeline)
        {
            _timeline = timeline;
            Reset(applied);
        }
    }

    /// <summary>Drops everything if the backlog ends elsewhere, as after a sync.</summary>
    public void ResetUnlessAt(LogPosition position)
    {
        if (position != End)
        {
            Reset(position);
        }
    }

    /// <summary>Adds an applied batch.</summary>
    public void Add(Batch batch)
    {
        // While a secondary becomes the primary, both of its roles can apply the same batch.
        if (batch.Last <= End)
        {
            return;
        }

        if (batch.Messages is not { } messages)
        {
            Reset(batch.Last);
            return;
        }

        ResetUnlessAt(batch.Before);
        End = batch.Last;
        if (messages.Length > 0)
        {
            int events = messages.Count(static message => message.IsEvent);
            _events.Add(batch, messages[..events]);
            Messages.Add(batch, messages[events..]);
        }
    }

    /// <summary>Drops the oldest messages and events that exceed the limits.</summary>
    public void Trim()
    {
        _events.Trim();
        Messages.Trim();
    }

    public bool HasMessagesAfter(LogPosition position, bool withEvents) =>
        Messages.HasAnyAfter(position) || (withEvents && _events.HasAnyAfter(position));

    /// <summary>Returns the reply to a poll: the next messages after a position that the backlog covers.</summary>
    public MessageReply Read(LogPosition position, bool withEvents)
    {
        LinkedListNode<Publication>? messages = Messages.FirstAfter(position);
        LinkedListNode<Publication>? events = withEvents ? _events.FirstAfter(position) : null;
        List<Message> read = withEvents && position < _events.Start ? [Message.LostEvents] : [];
        long bytes = 0;
        while (bytes < MaxReplyBytes && (messages ?? events) is { } next)
        {
            position = events?.Value.Last < next.Value.Last ? events.Value.Last : next.Value.Last;
            events = TakeIfAtPosition(events);
            messages = TakeIfAtPosition(messages);
        }

        bool hasMore = (messages ?? events) is not null;
        return new MessageReply(_timeline, hasMore ? position : End, [.. read], hasMore);

        // Returns the first publication that is not taken.
        LinkedListNode<Publication>? TakeIfAtPosition(LinkedListNode<Publication>? node)
        {
            if (node?.Value.Last != position)
            {
                return node;
            }

            read.AddRange(node.Value.Messages);
            bytes += node.Value.Bytes;
            return node.Next;
        }
    }

    /// <summary>Counts the receivers of the last messages through a position.</summary>
    public void AddReceivers(LogPosition position, ReadOnlySpan<int> receivers)
    {
        LinkedListNode<Publication>? node = Messages.LastThrough(position);
        while (node?.Value is { } publication && publication.Messages.Length <= receivers.Length)
        {
            int first = receivers.Length - publication.Messages.Length;
            publication.Receivers ??= new int[publication.Messages.Length];
            for (int i = 0; i < publication.Messages.Length; i++)
            {
                publication.Receivers[i] += receivers[first + i];
            }

            receivers = receivers[..first];
            node = node.Previous;
        }
    }

    /// <summary>Forgets the counts of an earlier role as the primary, because its sessions may count again.</summary>
    public void ClearReceivers()
    {
        for (LinkedListNode<Publication>? node = Messages.LastThrough(End); node is not null; node = node.Previous)
        {
            node.Value.Receivers = null;
        }
    }

    private void Reset(LogPosition position)
    {
        End = position;
        _events.Reset(position);
        Messages.Reset(position);
    }
}
