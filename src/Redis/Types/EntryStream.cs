using Diststore.Core.Model.Stores;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Types;

/// <summary>The tables in the second tree of a stream. The number is the first byte of their keys.</summary>
internal enum StreamTableKind : byte
{
    State = 0,
    Groups = 1,
    Consumers = 2,
    PendingByGroup = 3,
    PendingByConsumer = 4,
}

/// <summary>
/// A stream in two trees. The first has the entries by id. The second has the state and the consumer groups. Adding an
/// entry changes only the first tree, because the state holds only the figures that the entries do not show.
/// </summary>
internal sealed class EntryStream
{
    // An approximate trim rounds the number of removed entries down to a multiple of this, called a block. So most
    // additions leave the first leaf alone.
    private const int EntriesPerBlock = 100;

    private readonly Collection _collection;
    private UInt128 _minLastId; // keeps the last id when its entry is removed

    public EntryStream(Collection collection)
    {
        _collection = collection;
        Entries = new StreamTable(collection.Items, prefix: []);
        if (Table(StreamTableKind.State).Find(name: default) is { } state)
        {
            _minLastId = StreamIds.Read(state.Parts[0]);
            MaxDeletedId = StreamIds.Read(state.Parts[1]);
            RemovedCount = state.Count;
        }
    }

    public bool Exists => _collection.Index.Count > 0;

    public StreamTable Entries { get; }

    public StreamTable Groups => Table(StreamTableKind.Groups);

    public long Length => _collection.Items.Count;

    /// <summary>The number of entries that were deleted or trimmed.</summary>
    public long RemovedCount { get; private set; }

    public long AddedCount => RemovedCount + Length;

    /// <summary>The id of the first entry; 0 if there is none.</summary>
    public UInt128 FirstId => IdAt(0);

    /// <summary>The id of the last entry; 0 if there is none.</summary>
    public UInt128 LastEntryId => IdAt(Length - 1);

    /// <summary>The id that each new entry must exceed.</summary>
    public UInt128 LastId => UInt128.Max(_minLastId, LastEntryId);

    /// <summary>The highest id that XDEL has removed; 0 for none.</summary>
    public UInt128 MaxDeletedId { get; private set; }

    public StreamTable Table(StreamTableKind kind) => new(_collection.Index, [(byte)kind]);

    public ConsumerGroup? FindGroup(byte[] name) =>
        Groups.Find(name) is { } record ? new ConsumerGroup(this, record) : null;

    /// <summary>Makes the stream exist, even without entries.</summary>
    public void Create()
    {
        if (!Exists)
        {
            SetState(lastId: 0, removedCount: 0, maxDeletedId: 0);
        }
    }

    public void SetState(UInt128 lastId, long removedCount, UInt128 maxDeletedId)
    {
        _minLastId = lastId;
        RemovedCount = removedCount;
        MaxDeletedId = maxDeletedId;
        Table(StreamTableKind.State)
            .Set(new StreamRecord(Name: default, [lastId.ToBytes(), maxDeletedId.ToBytes()], removedCount));
    }

    /// <summary>Removes an entry. Returns whether it existed.</summary>
    public bool Delete(UInt128 id)
    {
        UInt128 lastId = LastId;
        bool existed = Entries.Remove(id.ToBytes());
        if (existed)
        {
            SetState(lastId, RemovedCount + 1, UInt128.Max(MaxDeletedId, id));
        }

        return existed;
    }

    public long CountBefore(UInt128 id) => _collection.Items.RankOf(id.ToBytes());

    /// <summary>Returns how many of the first <paramref name="count"/> entries form whole blocks.</summary>
    public long RoundToBlocks(long count)
    {
        // A block of large entries would keep far more bytes than the client has asked for.
        bool isExact = count <= 0 || _collection.Items[Length - 1].SizeBytes > _collection.PageSplitBytes;
        return isExact ? count : count - ((RemovedCount + count) % EntriesPerBlock);
    }

    /// <summary>Removes the first entries. The cost is bounded for any count.</summary>
    public void Trim(long count)
    {
        if (count > 0)
        {
            SetState(LastId, RemovedCount + count, MaxDeletedId);
            _collection.Items.Remove(rank: 0, count);
            Notify("xtrim");
        }
    }

    /// <summary>Returns whether XDEL has left a gap among the entries, at or after an id.</summary>
    public bool HasGapFrom(UInt128 id) => MaxDeletedId >= id && MaxDeletedId >= FirstId;

    /// <summary>
    /// Returns the number of entries that were ever added up to an id. As in Redis, that is known only at the ends of
    /// the stream, and otherwise <see cref="StreamRecord.Unknown"/>.
    /// </summary>
    public long CountAddedUpTo(UInt128 id)
    {
        if (Length == 0 || id == LastId)
        {
            return AddedCount;
        }

        if (id > FirstId || HasGapFrom(0))
        {
            return StreamRecord.Unknown;
        }

        return id == FirstId ? RemovedCount + 1 : RemovedCount;
    }

    /// <inheritdoc cref="Collection.Save"/>
    public void Save(string? eventName = null) => _collection.Save(eventName);

    /// <inheritdoc cref="Collection.Notify"/>
    public void Notify(string eventName) => _collection.Notify(eventName);

    /// <summary>
    /// Refuses a new group or consumer on a full disk. They are allowed at the quota and below the reserve, so that
    /// workers can start and empty the stream.
    /// </summary>
    public void RequireRoomForReader()
    {
        if (_collection.Keys.Room.Space == DiskSpace.Full)
        {
            throw new CommandException(Errors.DiskIsLow);
        }
    }

    private UInt128 IdAt(long rank) => Length > 0 ? StreamIds.Read(_collection.Items.KeyAt(rank)) : 0;
}
