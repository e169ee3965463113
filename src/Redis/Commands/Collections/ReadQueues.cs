using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Collections;

/// <summary>
/// A query for the longest lists, sorted sets and streams. Its reply is a <see cref="QueueList"/> as JSON. Its cost
/// does not depend on the number of keys.
/// </summary>
/// <param name="Prefix">The prefix of the stored keys.</param>
[GenerateSerializer, Immutable, Alias("redis.readqueues")]
internal sealed record ReadQueues([property: Id(0)] string Prefix) : StoreCommand
{
    private const int MaxQueuesOfType = 20;
    private const int MaxGroups = 10;

    // The index knows only rough lengths, so more keys are read than are returned. The same holds for groups.
    private const int Candidates = 100;
    private const int MaxGroupNameBytes = 256;

    public override bool IsValid => Prefix?.Length <= KeyRules.MaxBytes;

    public override bool IsQuery => true;

    public override byte[] Evaluate(KeySpace keys)
    {
        List<QueueInfo> queues = [];
        foreach (byte type in LengthIndex.Types)
        {
            IEnumerable<EntryHeader> longest = keys.FindLongest(type, Prefix, Candidates)
                .Select(keys.Find)
                .OfType<EntryHeader>()
                .OrderByDescending(static header => header.Format.Length)
                .Take(MaxQueuesOfType);
            queues.AddRange(longest.Select(header => Describe(keys, header)));
        }

        var list = new QueueList([.. queues.OrderByDescending(static queue => queue.Length)]);
        return JsonSerializer.SerializeToUtf8Bytes(list, QueueJson.Default.QueueList);
    }

    private static QueueInfo Describe(KeySpace keys, EntryHeader header)
    {
        ValueKind kind = CollectionValues.KindOf(header.Format);
        var queue = new QueueInfo(header.Key, CollectionValues.NameOf(kind), header.Format.Length, Groups: []);
        if (kind != ValueKind.Stream)
        {
            return queue;
        }

        var stream = new EntryStream(Collection.Open(keys, header.Key, kind));
        IEnumerable<GroupInfo> groups = stream
            .Groups.All.Take(Candidates)
            .Select(record => Describe(new ConsumerGroup(stream, record)))
            .OrderByDescending(static group => group.Lag)
            .DistinctBy(static group => group.Name)
            .Take(MaxGroups);
        return queue with { Groups = [.. groups] };
    }

    private static GroupInfo Describe(ConsumerGroup group)
    {
        ReadOnlySpan<byte> name = group.Name.Span[..Math.Min(group.Name.Length, MaxGroupNameBytes)];

        // The lag of XINFO is unknown after XDEL, and an alert would then never fire. So the entries are counted.
        EntryStream stream = group.Stream;
        long lag = group.LastId >= stream.LastEntryId ? 0 : stream.Length - stream.CountBefore(group.LastId + 1);
        return new GroupInfo(Encoding.UTF8.GetString(name), lag, group.Pending.Count);
    }
}

/// <summary>The response of <c>/v1/queues</c>: the longest first.</summary>
internal sealed record QueueList(QueueInfo[] Queues);

/// <summary>A list, a sorted set or a stream. The groups of a stream begin with the one that lags most.</summary>
internal sealed record QueueInfo(string Key, string Type, long Length, GroupInfo[] Groups);

/// <summary>A consumer group.</summary>
/// <param name="Name">The name.</param>
/// <param name="Lag">The entries that the group has not read.</param>
/// <param name="Pending">The entries that it has read, but not acknowledged.</param>
internal sealed record GroupInfo(string Name, long Lag, long Pending);

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(QueueList))]
internal sealed partial class QueueJson : JsonSerializerContext;
