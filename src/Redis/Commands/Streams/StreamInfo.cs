using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Streams;

/// <summary>XINFO and XPENDING.</summary>
internal static class StreamInfo
{
    private const int DefaultCount = 10;

    public static readonly DataCommandSpec[] Subcommands =
    [
        new("stream", -3, ReadAtPrimary, DescribeStream),
        new("groups", 3, ReadAtPrimary, DescribeGroups),
        new("consumers", 4, ReadAtPrimary, DescribeConsumers),
    ];

    /// <summary>XPENDING: <c>key group [[IDLE time] start end count [consumer]]</c>.</summary>
    public static void Pending(CommandContext context)
    {
        RespWriter reply = context.Reply;
        if (context.Count == 3)
        {
            SummarizePending(reply, context.OpenGroup());
            return;
        }

        int startAt = context.OptionAt(3) == "IDLE" ? 5 : 3;
        long minIdle = startAt > 3 ? context.IntegerAt(4) : 0;
        int count = int.CreateSaturating(context.IntegerAt(startAt + 2));
        UInt128 start = context.StartAt(startAt);
        UInt128 end = context.EndAt(startAt + 1);
        CommandContext.RequireSyntax(context.Count <= startAt + 4);
        ConsumerGroup group = context.OpenGroup();
        StreamTable table = context.Count > startAt + 3 ? group.PendingOf(context[startAt + 3]) : group.Pending;
        reply.Records(
            table.Between(start, end).Where(record => MillisecondsSince(context, record.Time) >= minIdle).Take(count),
            Write
        );

        void Write(StreamRecord pending) =>
            WritePending(reply, pending with { Time = MillisecondsSince(context, pending.Time) });
    }

    // The clock of a new primary can be behind that of the former one.
    private static long MillisecondsSince(CommandContext context, long time) => Math.Max(0, context.Now - time);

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
        reply.Records(group.Consumers.All.Where(consumer => group.PendingOf(consumer.Name).Count > 0), Write);

        void Write(StreamRecord consumer)
        {
            reply.Array(2);
            reply.Bulk(consumer.Name.Span);
            reply.Bulk(Numbers.Format(group.PendingOf(consumer.Name).Count));
        }
    }

    private static void WritePending(RespWriter reply, StreamRecord pending)
    {
        reply.Array(3 + pending.Parts.Count);
        reply.Id(pending.Id);
        pending.Parts.ForEach(consumer => reply.Bulk(consumer.Span));
        reply.Integer(pending.Time);
        reply.Integer(pending.Count);
    }

    private static EntryStream Open(CommandContext context)
    {
        EntryStream stream = context.OpenStream();
        CommandContext.Require(stream.Exists, "ERR no such key");
        return stream;
    }

    private static void DescribeStream(CommandContext context)
    {
        EntryStream stream = Open(context);
        bool isFull = context.Count > 3;
        bool hasCount = context.Count == 6 && context.OptionAt(4) == "COUNT";
        CommandContext.RequireSyntax(!isFull || (context.OptionAt(3) == "FULL" && (hasCount || context.Count == 4)));
        long asked = hasCount ? context.IntegerAt(5) : DefaultCount;
        int count = asked < 0 ? DefaultCount : CollectionCommands.LimitOf(asked);

        // Clients expect the two figures of Redis' radix tree. Here each entry is a key, and no such nodes exist.
        RespWriter reply = context.Reply;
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
            reply.Named("entries").Records(stream.Entries.All.Take(count), reply.Entry);
            reply.Named("groups").Records(stream.Groups.All, record => WriteInFull(reply, new(stream, record), count));
            return;
        }

        reply.Named("groups").Integer(stream.Groups.Count);
        reply.Named("first-entry").Entry(stream.Entries.All.FirstOrDefault());
        reply.Named("last-entry").Entry(stream.Entries.Find(stream.LastEntryId.ToBytes()));
    }

    private static void WriteInFull(RespWriter reply, ConsumerGroup group, int count)
    {
        reply.Map(7);
        reply.Named("name").Bulk(group.Name.Span);
        WritePosition(reply, group);
        reply.Named("pel-count").Integer(group.Pending.Count);
        reply.Named("pending").Records(group.Pending.All.Take(count), record => WritePending(reply, record));
        reply.Named("consumers").Records(group.Consumers.All, Write);

        void Write(StreamRecord consumer)
        {
            StreamTable pending = group.PendingOf(consumer.Name);
            reply.Map(5);
            reply.Named("name").Bulk(consumer.Name.Span);
            reply.Named("seen-time").Integer(consumer.Time);
            reply.Named("active-time").Integer(consumer.ActiveTime);
            reply.Named("pel-count").Integer(pending.Count);
            reply
                .Named("pending")
                .Records(pending.All.Take(count), record => WritePending(reply, record with { Parts = [] }));
        }
    }

    private static void DescribeGroups(CommandContext context)
    {
        EntryStream stream = Open(context);
        RespWriter reply = context.Reply;
        reply.Records(stream.Groups.All, Write);

        void Write(StreamRecord record)
        {
            var group = new ConsumerGroup(stream, record);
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
        reply.Named("entries-read").IntegerOrNull(group.ReadCount == StreamRecord.Unknown ? null : group.ReadCount);
        reply.Named("lag").IntegerOrNull(group.Lag);
    }

    private static void DescribeConsumers(CommandContext context)
    {
        ConsumerGroup group = context.GroupOf(Open(context));
        RespWriter reply = context.Reply;
        reply.Records(group.Consumers.All, Write);

        void Write(StreamRecord consumer)
        {
            long activeTime = consumer.ActiveTime;
            reply.Map(4);
            reply.Named("name").Bulk(consumer.Name.Span);
            reply.Named("pending").Integer(group.PendingOf(consumer.Name).Count);
            reply.Named("idle").Integer(MillisecondsSince(context, consumer.Time));
            reply
                .Named("inactive")
                .Integer(activeTime == StreamRecord.Unknown ? activeTime : MillisecondsSince(context, activeTime));
        }
    }
}
