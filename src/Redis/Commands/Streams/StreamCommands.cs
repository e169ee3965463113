using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Streams;

/// <summary>The table of the commands for streams, and the commands that need no group.</summary>
internal static class StreamCommands
{
    // A delivery counts as a removal: its reply must not be lost, and a full store must not refuse it. XGROUP is not
    // refused either, because workers send it when they start.
    public static readonly DataCommandSpec[] Specs =
    [
        new("xadd", -5, Write | Grows, Add),
        CollectionCommands.LengthSpec("xlen"),
        new("xrange", -4, Read, static context => GetRange(context, startAt: 2, endAt: 3)),
        new("xrevrange", -4, Read, static context => GetRange(context, startAt: 3, endAt: 2)),
        new("xdel", -3, Write, Delete),
        new("xtrim", -4, Write, Trim),
        new("xsetid", -3, Write | Grows, SetLastId),
        new("xread", -4, Read, StreamReads.Read, StreamReads.Keys) { BlocksWith = StreamReads.BlockOf },
        new("xreadgroup", -7, Write, StreamReads.ReadGroup, StreamReads.Keys) { BlocksWith = StreamReads.BlockOf },
        new("xack", -4, Write, GroupCommands.Acknowledge),
        new("xpending", -3, ReadAtPrimary, StreamInfo.Pending),
        new("xclaim", -6, Write, StreamClaim.ClaimIds),
        new("xautoclaim", -6, Write, StreamClaim.ClaimRange),
        .. WithSubcommands("xgroup", GroupCommands.Subcommands),
        .. WithSubcommands("xinfo", StreamInfo.Subcommands),
    ];

    // Each subcommand but HELP has a key after its name.
    private static IEnumerable<DataCommandSpec> WithSubcommands(string name, DataCommandSpec[] subcommands)
    {
        string help = $"The subcommands are: {string.Join(", ", subcommands.Select(static spec => spec.Name))}";
        return subcommands
            .Select(spec => spec with { Name = $"{name}|{spec.Name}", Keys = KeySpec.Second })
            .Append(new($"{name}|help", 2, Read, context => WriteHelp(context.Reply, help), KeySpec.None));
    }

    private static void WriteHelp(RespWriter reply, string line)
    {
        reply.Array(1);
        reply.Status(line);
    }

    private static void Add(CommandContext context)
    {
        var trim = new StreamTrim(context);
        int fieldsAt = trim.End + 1;
        (UInt128 minId, UInt128 maxId) = ReadNewIds(context, trim.End);
        context.RequireArity(context.Count > fieldsAt && (context.Count - fieldsAt) % 2 == 0);
        CommandContext.Require(maxId > 0, "ERR The ID specified in XADD must be greater than 0-0");
        EntryStream stream = context.OpenStream();
        if (!stream.Exists && trim.HasNoMkStream)
        {
            context.Reply.Null();
            return;
        }

        UInt128 lastId = stream.LastId;
        CommandContext.Require(
            lastId < UInt128.MaxValue,
            "ERR The stream has exhausted the last possible ID, unable to add more items"
        );
        CommandContext.Require(
            lastId < maxId,
            "ERR The ID specified in XADD is equal or smaller than the target stream top item"
        );

        // So ids never go back, whatever the clock of a new primary says.
        UInt128 id = UInt128.Max(minId, lastId + 1);
        stream.Create();
        stream.Entries.Set(new StreamRecord(id.ToBytes(), [.. context.Arguments[fieldsAt..]]));
        stream.Notify("xadd");
        trim.Apply(stream);
        stream.Save();
        context.Reply.Id(id);
    }

    // Returns the ids that the new entry may get. A star stands for the whole id, or for its sequence.
    private static (UInt128 Min, UInt128 Max) ReadNewIds(CommandContext context, int index)
    {
        switch (index < context.Count ? context.TextAt(index) : "*")
        {
            case "*":
                return (new UInt128((ulong)context.Now, 0), UInt128.MaxValue);
            case [.., '-', '*']:
                UInt128 first = StreamArguments.ReadId([.. context[index][..^1], (byte)'0']);
                return (first, first + ulong.MaxValue);
            default:
                return (context.IdAt(index), context.IdAt(index));
        }
    }

    private static void GetRange(CommandContext context, int startAt, int endAt)
    {
        UInt128 start = context.StartAt(startAt);
        UInt128 end = context.EndAt(endAt);
        int count = int.MaxValue;
        for (int i = 4; i < context.Count; i += 2)
        {
            CommandContext.RequireSyntax(context.OptionAt(i) == "COUNT");
            count = int.CreateSaturating(context.IntegerAt(i + 1));
        }

        EntryStream stream = context.OpenStream();
        if (stream.Exists && count <= 0)
        {
            context.Reply.NullArray();
            return;
        }

        context.Reply.Records(
            stream.Entries.Between(start, end, isBackward: endAt < startAt).Take(count),
            context.Reply.Entry
        );
    }

    private static void Delete(CommandContext context)
    {
        EntryStream stream = context.OpenStream();
        context.ApplyToEach(first: 2, id => stream.Exists && stream.Delete(StreamArguments.ReadId(id)));
        stream.Save("xdel");
    }

    private static void Trim(CommandContext context)
    {
        var trim = new StreamTrim(context);
        CommandContext.RequireSyntax(trim.End == context.Count && trim.HasStrategy && !trim.HasNoMkStream);
        EntryStream stream = context.OpenStream();
        context.Reply.Integer(trim.Apply(stream));
        stream.Save();
    }

    private static void SetLastId(CommandContext context)
    {
        const string Smaller = "ERR The ID specified in XSETID is smaller than";
        UInt128 id = context.IdAt(2);
        UInt128 maxDeletedId = 0;
        long? addedCount = null;
        for (int i = 3; i < context.Count; i += 2)
        {
            if (context.OptionAt(i) == "ENTRIESADDED")
            {
                addedCount = context.IntegerAt(i + 1);
                CommandContext.Require(addedCount >= 0, "ERR entries_added must be positive");
            }
            else
            {
                CommandContext.RequireSyntax(context.OptionAt(i) == "MAXDELETEDID");
                maxDeletedId = context.IdAt(i + 1);
                CommandContext.Require(id >= maxDeletedId, $"{Smaller} the provided max_deleted_entry_id");
            }
        }

        EntryStream stream = context.OpenStream();
        long removedCount = (addedCount ?? stream.AddedCount) - stream.Length;
        CommandContext.Require(stream.Exists, "ERR no such key");
        CommandContext.Require(id >= stream.MaxDeletedId, $"{Smaller} current max_deleted_entry_id");
        CommandContext.Require(id >= stream.LastEntryId, $"{Smaller} the target stream top item");
        CommandContext.Require(
            removedCount >= 0,
            "ERR The entries_added specified in XSETID is smaller than the target stream length"
        );
        stream.SetState(id, removedCount, maxDeletedId > 0 ? maxDeletedId : stream.MaxDeletedId);
        stream.Save();
        stream.Notify("xsetid"); // also if nothing has changed
        context.Reply.Ok();
    }
}
