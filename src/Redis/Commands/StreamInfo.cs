using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands;

/// <summary>XINFO and XPENDING.</summary>
internal static class StreamInfo
{
    private const int DefaultCount = 10;

    public static readonly CommandInfo[] Subcommands =
    [
        new("stream", -3, ReadAtPrimary, DescribeStream),
        new("groups", 3, ReadAtPrimary, DescribeGroups),
        new("consumers", 4, ReadAtPrimary, DescribeConsumers),
    ];

    /// <summary>XPENDING: <c>key group [[IDLE time] start end count [consumer]]</c>.</summary>
    public static void Pending(Call call)
    {
        RespWriter reply = call.Reply;
        if (call.Count == 3)
        {
            SummarizePending(reply, call.OpenGroup());
            return;
        }

        int startAt = call.OptionAt(3) == "IDLE" ? 5 : 3;
        long minIdle = startAt > 3 ? call.IntegerAt(4) : 0;
        int count = int.CreateSaturating(call.IntegerAt(startAt + 2));
        UInt128 start = call.StartAt(startAt);
        UInt128 end = call.EndAt(startAt + 1);
        Call.RequireSyntax(call.Count <= startAt + 4);
        ConsumerGroup group = call.OpenGroup();
        StreamTable table = call.Count > startAt + 3 ? group.PendingOf(call[startAt + 3]) : group.Pending;
        reply.Rows(table.Between(start, end).Where(row => Since(call, row.Time) >= minIdle).Take(count), Write);

        void Write(StreamRow pending) => WritePending(reply, pending with { Time = Since(call, pending.Time) });
    }

    // The clock of a new primary can be behind that of the former one.
    private static long Since(Call call, long time) => Math.Max(0, call.Now - time);

    private static void SummarizePending(RespWriter reply, ConsumerGroup group)
    {
        reply.Array(4);
        reply.Integer(group.Pending.Count);
        if (group.Pending.Count == 0)
        {
            reply.Null();
            reply.Null();
            reply.NullArray();
            return;
        }

        reply.Id(group.Pending.All.First().Id);
        reply.Id(group.Pending.Between(0, UInt128.MaxValue, isBackward: true).First().Id);
        reply.Rows(group.Consumers.All.Where(consumer => group.PendingOf(consumer.Name).Count > 0), Write);

        void Write(StreamRow consumer)
        {
            reply.Array(2);
            reply.Bulk(consumer.Name.Span);
            reply.Bulk(Numbers.Format(group.PendingOf(consumer.Name).Count));
        }
    }

    private static void WritePending(RespWriter reply, StreamRow pending)
    {
        reply.Array(3 + pending.Parts.Count);
        reply.Id(pending.Id);
        pending.Parts.ForEach(consumer => reply.Bulk(consumer.Span));
        reply.Integer(pending.Time);
        reply.Integer(pending.Count);
    }

    private static EntryStream Open(Call call)
    {
        EntryStream stream = call.OpenStream();
        Call.Require(stream.Exists, "ERR no such key");
        return stream;
    }

    private static void DescribeStream(Call call)
    {
        EntryStream stream = Open(call);
        bool isFull = call.Count > 3;
        bool hasCount = call.Count == 6 && call.OptionAt(4) == "COUNT";
        Call.RequireSyntax(!isFull || (call.OptionAt(3) == "FULL" && (hasCount || call.Count == 4)));
        long asked = hasCount ? call.IntegerAt(5) : DefaultCount;
        int count = asked < 0 ? DefaultCount : CollectionCommands.LimitOf(asked);

        // Clients expect the two figures of Redis' radix tree. Here each entry is a key, and no such nodes exist.
        RespWriter reply = call.Reply;
        reply.Map(isFull ? 9 : 10);
        reply.Named("length").Integer(stream.Length);
        reply.Named("radix-tree-keys").Integer(stream.Length);
        reply.Named("radix-tree-nodes").Integer(0);
        reply.Named("last-generated-id").Id(stream.LastId);
        reply.Named("max-deleted-entry-id").Id(stream.MaxDeletedId);
        reply.Named("entries-added").Integer(stream.AddedCount);
        reply.Named("recorded-first-entry-id").Id(stream.FirstId);
        if (isFull)
        {
            reply.Named("entries").Rows(stream.Entries.All.Take(count), reply.Entry);
            reply.Named("groups").Rows(stream.Groups.All, row => WriteInFull(reply, new(stream, row), count));
            return;
        }

        reply.Named("groups").Integer(stream.Groups.Count);
        reply.Named("first-entry").Entry(stream.Entries.All.FirstOrDefault());
        reply.Named("last-entry").Entry(stream.Entries.Find(stream.TopId.ToBytes()));
    }

    private static void WriteInFull(RespWriter reply, ConsumerGroup group, int count)
    {
        reply.Map(7);
        reply.Named("name").Bulk(group.Name.Span);
        WritePosition(reply, group);
        reply.Named("pel-count").Integer(group.Pending.Count);
        reply.Named("pending").Rows(group.Pending.All.Take(count), row => WritePending(reply, row));
        reply.Named("consumers").Rows(group.Consumers.All, Write);

        void Write(StreamRow consumer)
        {
            StreamTable pending = group.PendingOf(consumer.Name);
            reply.Map(5);
            reply.Named("name").Bulk(consumer.Name.Span);
            reply.Named("seen-time").Integer(consumer.Time);
            reply.Named("active-time").Integer(consumer.ActiveTime);
            reply.Named("pel-count").Integer(pending.Count);
            reply.Named("pending").Rows(pending.All.Take(count), row => WritePending(reply, row with { Parts = [] }));
        }
    }

    private static void DescribeGroups(Call call)
    {
        EntryStream stream = Open(call);
        RespWriter reply = call.Reply;
        reply.Rows(stream.Groups.All, Write);

        void Write(StreamRow row)
        {
            var group = new ConsumerGroup(stream, row);
            reply.Map(6);
            reply.Named("name").Bulk(group.Name.Span);
            reply.Named("consumers").Integer(group.Consumers.Count);
            reply.Named("pending").Integer(group.Pending.Count);
            WritePosition(reply, group);
        }
    }

    private static void WritePosition(RespWriter reply, ConsumerGroup group)
    {
        reply.Named("last-delivered-id").Id(group.LastId);
        reply.Named("entries-read").IntegerOrNull(group.ReadCount == StreamRow.Unknown ? null : group.ReadCount);
        reply.Named("lag").IntegerOrNull(group.Lag);
    }

    private static void DescribeConsumers(Call call)
    {
        ConsumerGroup group = call.GroupOf(Open(call));
        RespWriter reply = call.Reply;
        reply.Rows(group.Consumers.All, Write);

        void Write(StreamRow consumer)
        {
            long activeTime = consumer.ActiveTime;
            reply.Map(4);
            reply.Named("name").Bulk(consumer.Name.Span);
            reply.Named("pending").Integer(group.PendingOf(consumer.Name).Count);
            reply.Named("idle").Integer(Since(call, consumer.Time));
            reply.Named("inactive").Integer(activeTime == StreamRow.Unknown ? activeTime : Since(call, activeTime));
        }
    }
}
