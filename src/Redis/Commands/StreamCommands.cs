using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands;

/// <summary>The table of the commands for streams, and the commands that need no group.</summary>
internal static class StreamCommands
{
    // A delivery counts as a removal: its reply must not be lost, and a full store must not refuse it. XGROUP is not
    // refused either, because workers send it when they start.
    public static readonly CommandInfo[] Rows =
    [
        new("xadd", -5, Write | Grows, Add),
        CollectionCommands.CountRow("xlen"),
        new("xrange", -4, Read, static call => GetRange(call, startAt: 2, endAt: 3)),
        new("xrevrange", -4, Read, static call => GetRange(call, startAt: 3, endAt: 2)),
        new("xdel", -3, Write | Removes, Delete),
        new("xtrim", -4, Write | Removes, Trim),
        new("xsetid", -3, Write | Grows, SetLastId),
        new("xread", -4, Read, StreamReads.Read, StreamReads.Keys) { BlocksWith = StreamReads.BlockOf },
        new("xreadgroup", -7, Write | Removes, StreamReads.ReadGroup, StreamReads.Keys)
        {
            BlocksWith = StreamReads.BlockOf,
        },
        new("xack", -4, Write | Removes, GroupCommands.Acknowledge),
        new("xpending", -3, ReadAtPrimary, StreamInfo.Pending),
        new("xclaim", -6, Write | Removes, StreamClaim.ClaimIds),
        new("xautoclaim", -6, Write | Removes, StreamClaim.ClaimRange),
        .. WithSubcommands("xgroup", GroupCommands.Subcommands),
        .. WithSubcommands("xinfo", StreamInfo.Subcommands),
    ];

    // Each subcommand but HELP has a key behind its name.
    private static IEnumerable<CommandInfo> WithSubcommands(string name, CommandInfo[] subcommands)
    {
        string help = $"The subcommands are: {string.Join(", ", subcommands.Select(static row => row.Name))}";
        return subcommands
            .Select(row => row with { Name = $"{name}|{row.Name}", Keys = KeySpec.Second })
            .Append(new($"{name}|help", 2, Read, call => WriteHelp(call.Reply, help), KeySpec.None));
    }

    private static void WriteHelp(RespWriter reply, string line)
    {
        reply.Array(1);
        reply.Status(line);
    }

    private static void Add(Call call)
    {
        var trim = new StreamTrim(call);
        int fieldsAt = trim.End + 1;
        (UInt128 minId, UInt128 maxId) = ReadNewIds(call, trim.End);
        call.RequireArity(call.Count > fieldsAt && (call.Count - fieldsAt) % 2 == 0);
        Call.Require(maxId > 0, "ERR The ID specified in XADD must be greater than 0-0");
        EntryStream stream = call.OpenStream();
        if (!stream.Exists && trim.MustExist)
        {
            call.Reply.Null();
            return;
        }

        UInt128 lastId = stream.LastId;
        Call.Require(
            lastId < UInt128.MaxValue,
            "ERR The stream has exhausted the last possible ID, unable to add more items"
        );
        Call.Require(
            lastId < maxId,
            "ERR The ID specified in XADD is equal or smaller than the target stream top item"
        );

        // So ids never go back, whatever the clock of a new primary says.
        UInt128 id = UInt128.Max(minId, lastId + 1);
        stream.Create();
        stream.Entries.Set(new StreamRow(id.ToBytes(), [.. call.Arguments[fieldsAt..]]));
        trim.Apply(stream);
        stream.Save();
        call.Reply.Id(id);
    }

    // Returns the ids that the new entry may get. A star stands for the whole id, or for its sequence.
    private static (UInt128 Min, UInt128 Max) ReadNewIds(Call call, int index)
    {
        switch (index < call.Count ? call.TextAt(index) : "*")
        {
            case "*":
                return (new UInt128((ulong)call.Now, 0), UInt128.MaxValue);
            case [.., '-', '*']:
                UInt128 first = StreamArguments.ReadId([.. call[index][..^1], (byte)'0']);
                return (first, first + ulong.MaxValue);
            default:
                return (call.IdAt(index), call.IdAt(index));
        }
    }

    private static void GetRange(Call call, int startAt, int endAt)
    {
        UInt128 start = call.StartAt(startAt);
        UInt128 end = call.EndAt(endAt);
        int count = int.MaxValue;
        for (int i = 4; i < call.Count; i += 2)
        {
            Call.RequireSyntax(call.OptionAt(i) == "COUNT");
            count = int.CreateSaturating(call.IntegerAt(i + 1));
        }

        EntryStream stream = call.OpenStream();
        if (stream.Exists && count <= 0)
        {
            call.Reply.NullArray();
            return;
        }

        call.Reply.Rows(stream.Entries.Between(start, end, isBackward: endAt < startAt).Take(count), call.Reply.Entry);
    }

    private static void Delete(Call call)
    {
        EntryStream stream = call.OpenStream();
        call.ApplyToEach(first: 2, id => stream.Exists && stream.Delete(StreamArguments.ReadId(id)));
        stream.Save();
    }

    private static void Trim(Call call)
    {
        var trim = new StreamTrim(call);
        Call.RequireSyntax(trim.End == call.Count && trim.HasStrategy && !trim.MustExist);
        EntryStream stream = call.OpenStream();
        call.Reply.Integer(trim.Apply(stream));
        stream.Save();
    }

    private static void SetLastId(Call call)
    {
        const string Smaller = "ERR The ID specified in XSETID is smaller than";
        UInt128 id = call.IdAt(2);
        UInt128 maxDeletedId = 0;
        long? addedCount = null;
        for (int i = 3; i < call.Count; i += 2)
        {
            if (call.OptionAt(i) == "ENTRIESADDED")
            {
                addedCount = call.IntegerAt(i + 1);
                Call.Require(addedCount >= 0, "ERR entries_added must be positive");
            }
            else
            {
                Call.RequireSyntax(call.OptionAt(i) == "MAXDELETEDID");
                maxDeletedId = call.IdAt(i + 1);
                Call.Require(id >= maxDeletedId, $"{Smaller} the provided max_deleted_entry_id");
            }
        }

        EntryStream stream = call.OpenStream();
        long removedCount = (addedCount ?? stream.AddedCount) - stream.Length;
        Call.Require(stream.Exists, "ERR no such key");
        Call.Require(id >= stream.MaxDeletedId, $"{Smaller} current max_deleted_entry_id");
        Call.Require(id >= stream.TopId, $"{Smaller} the target stream top item");
        Call.Require(
            removedCount >= 0,
            "ERR The entries_added specified in XSETID is smaller than the target stream length"
        );
        stream.SetState(id, removedCount, maxDeletedId > 0 ? maxDeletedId : stream.MaxDeletedId);
        stream.Save();
        call.Reply.Ok();
    }
}
