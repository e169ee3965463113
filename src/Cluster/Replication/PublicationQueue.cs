using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Replication;

/// <summary>The messages or the keyspace events of one batch.</summary>
/// <param name="First">The position of the batch's first entry.</param>
/// <param name="Last">The position of its last entry.</param>
/// <param name="Messages">At least one message.</param>
/// <param name="Bytes">The approximate memory.</param>
/// <param name="EndOffset">The sum of the bytes of all publications of the queue so far, including this one.</param>
internal sealed record Publication(LogPosition First, LogPosition Last, Message[] Messages, long Bytes, long EndOffset)
{
    /// <summary>For each message, the subscribers that have got it; null before the first count.</summary>
    public int[]? Receivers { get; set; }
}

/// <summary>The latest publications, in log order. Node scheduler only.</summary>
/// <param name="maxBytes">The limit that <see cref="Trim"/> enforces.</param>
internal sealed class PublicationQueue(int maxBytes)
{
    private const int OverheadBytes = 192; // of a publication

    private readonly LinkedList<Publication> _publications = new();
    private long _bytes;

    /// <summary>The queue has all publications after this position.</summary>
    public LogPosition Start { get; private set; }

    /// <summary>The <see cref="Publication.EndOffset"/> of the newest publication.</summary>
    public long EndOffset { get; private set; }

    public void Add(Batch batch, Message[] messages)
    {
        if (messages.Length > 0)
        {
            long bytes = OverheadBytes + Message.SizeOf(messages);
            _bytes += bytes;
            EndOffset += bytes;
            _publications.AddLast(new Publication(batch.First, batch.Last, messages, bytes, EndOffset));
        }
    }

    /// <summary>Drops the oldest publications that exceed the limit. The newest one stays.</summary>
    public void Trim()
    {
        while (_bytes > maxBytes && _publications.Count > 1)
        {
            Publication oldest = _publications.First!.Value;
            _publications.RemoveFirst();
            _bytes -= oldest.Bytes;
            Start = oldest.Last;
        }
    }

    public void Reset(LogPosition start)
    {
        _publications.Clear();
        _bytes = 0;
        Start = start;
    }

    public bool HasAnyAfter(LogPosition position) => _publications.Last?.Value.Last > position;

    /// <summary>Returns the publication of the batch that begins at a position, or null.</summary>
    public Publication? Find(LogPosition first) =>
        Search(publication => publication.First <= first)?.Value is { } found && found.First == first ? found : null;

    public LinkedListNode<Publication>? LastThrough(LogPosition position) =>
        Search(publication => publication.Last <= position);

    public LinkedListNode<Publication>? FirstAfter(LogPosition position) =>
        LastThrough(position) is { } before ? before.Next : _publications.First;

    /// <summary>Returns the offset at which the publications after a position begin.</summary>
    public long OffsetAfter(LogPosition position) =>
        FirstAfter(position)?.Value is { } next ? next.EndOffset - next.Bytes : EndOffset;

    // Returns the newest publication that matches. It is usually one of the last ones.
    private LinkedListNode<Publication>? Search(Predicate<Publication> matches)
    {
        LinkedListNode<Publication>? node = _publications.Last;
        while (node is not null && !matches(node.Value))
        {
            node = node.Previous;
        }

        return node;
    }
}
