using Diststore.Redis.Commands.Streams;

namespace Diststore.Redis.Types;

/// <summary>
/// A consumer group of a stream. An entry is <em>pending</em> from its delivery to its acknowledgement. It then has the
/// same record in two tables: that of the group, and that of its consumer.
/// </summary>
internal sealed class ConsumerGroup(EntryStream stream, StreamRecord record)
{
    // An empty read updates the seen-time only this often. Otherwise each would be a write, and wake all readers.
    private const long SeenTimeResolutionMilliseconds = 5000;

    // Each delivery stores the names of the group and the consumer. For each so many bytes, it counts as one more
    // delivery toward the limit of a read.
    private const int NameBytesPerDelivery = 256;

    private readonly StreamTable _pendingByConsumer = stream.Table(StreamTableKind.PendingByConsumer).Of(record.Name);

    public EntryStream Stream => stream;

    public ReadOnlyMemory<byte> Name => record.Name;

    /// <summary>The id of the last entry that was delivered.</summary>
    public UInt128 LastId { get; set; } = StreamIds.Read(record.Parts[0]);

    /// <summary>The number of entries that were ever added up to <see cref="LastId"/>; it can be unknown.</summary>
    public long ReadCount { get; private set; } = record.Count;

    public StreamTable Consumers { get; } = stream.Table(StreamTableKind.Consumers).Of(record.Name);

    public StreamTable Pending { get; } = stream.Table(StreamTableKind.PendingByGroup).Of(record.Name);

    /// <summary>The number of entries after <see cref="LastId"/>; null if it is unknown.</summary>
    public long? Lag
    {
        get
        {
            long read = IsReadCountValid ? ReadCount : stream.CountAddedUpTo(LastId);
            return read == StreamRecord.Unknown ? null : stream.AddedCount - read;
        }
    }

    // True if no entry after LastId was removed. Otherwise counting the deliveries would miss that entry.
    private bool IsReadCountValid =>
        ReadCount != StreamRecord.Unknown
        && stream.Length > 0
        && LastId >= stream.FirstId
        && !stream.HasGapFrom(LastId);

    public StreamTable PendingOf(ReadOnlyMemory<byte> consumer) => _pendingByConsumer.Of(consumer);

    /// <summary>Returns how many entries one command may deliver to a consumer; at least one.</summary>
    public int MaxDeliveriesTo(byte[] consumer) =>
        Math.Max(1, StreamReads.MaxDeliveries / (1 + ((Name.Length + consumer.Length) / NameBytesPerDelivery)));

    /// <summary>Moves the group to the next entry.</summary>
    public void Advance(UInt128 id)
    {
        ReadCount = IsReadCountValid ? ReadCount + 1 : stream.CountAddedUpTo(id);
        LastId = id;
    }

    /// <summary>Notes that a consumer has tried to get entries, and creates it if it is new.</summary>
    /// <param name="consumer">The name.</param>
    /// <param name="now">The time in Unix milliseconds.</param>
    /// <param name="isActive">True if entries have become pending for it.</param>
    public void TouchConsumer(byte[] consumer, long now, bool isActive = false)
    {
        StreamRecord? known = Consumers.Find(consumer);
        if (known is null)
        {
            stream.RequireRoomForReader();
            stream.Notify("xgroup-createconsumer");
        }

        if (isActive || known is null || Math.Abs(now - known.Time) >= SeenTimeResolutionMilliseconds)
        {
            long activeTime = known?.ActiveTime ?? StreamRecord.Unknown;
            Consumers.Set(new StreamRecord(consumer, Parts: [], Count: 0, now, isActive ? now : activeTime));
        }
    }

    /// <summary>Makes an entry pending for a consumer, and for no other.</summary>
    public void Assign(ReadOnlyMemory<byte> id, byte[] consumer, long deliveries, long time)
    {
        Acknowledge(id);
        var pending = new StreamRecord(id, [consumer], deliveries, time);
        Pending.Set(pending);
        PendingOf(consumer).Set(pending);
    }

    /// <summary>Removes an entry from the pending entries. Returns whether it was pending.</summary>
    public bool Acknowledge(ReadOnlyMemory<byte> id)
    {
        if (Pending.Find(id) is not { } pending)
        {
            return false;
        }

        Pending.Remove(id);
        PendingOf(pending.Parts[0]).Remove(id);
        return true;
    }

    /// <summary>Removes a consumer with its pending entries, and returns their number.</summary>
    public long RemoveConsumer(byte[] consumer)
    {
        StreamTable consumerPending = PendingOf(consumer);
        long count = consumerPending.Count;
        if (count == Pending.Count)
        {
            Pending.Clear();
        }
        else
        {
            consumerPending.All.ToList().ForEach(pending => Pending.Remove(pending.Name));
        }

        consumerPending.Clear();
        if (Consumers.Remove(consumer))
        {
            stream.Notify("xgroup-delconsumer");
        }

        return count;
    }

    /// <summary>Removes the group and saves the stream. The cost is bounded for any group.</summary>
    public void Destroy()
    {
        Consumers.Clear();
        Pending.Clear();
        _pendingByConsumer.Clear();
        stream.Groups.Remove(Name);
        stream.Save("xgroup-destroy");
    }

    /// <inheritdoc cref="EntryStream.Save"/>
    public void Save()
    {
        stream.Groups.Set(new StreamRecord(Name, [LastId.ToBytes()], ReadCount));
        stream.Save();
    }
}
