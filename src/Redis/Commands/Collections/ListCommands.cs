using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.Collections.CollectionCommands;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Collections;

/// <summary>The commands for lists. A list is a <see cref="PageTree"/>, and an index is a rank in it.</summary>
internal static class ListCommands
{
    private const string WaitQueue = "list";

    public static readonly DataCommandSpec[] Specs =
    [
        new("lpush", -3, Write | Grows, static context => Push(context, Side.Left)),
        new("rpush", -3, Write | Grows, static context => Push(context, Side.Right)),
        new("lpushx", -3, Write | Grows, static context => Push(context, Side.Left, mustExist: true)),
        new("rpushx", -3, Write | Grows, static context => Push(context, Side.Right, mustExist: true)),
        new("lpop", -2, Write, static context => Pop(context, Side.Left)),
        new("rpop", -2, Write, static context => Pop(context, Side.Right)),
        new("lmpop", -4, Write, PopFromFirstList, KeySpec.NumKeysAt(1)),
        new("lmove", 5, Write, MoveBetweenSides, KeySpec.Two),
        new("rpoplpush", 3, Write, MoveRightToLeft, KeySpec.Two),
        BlockingPopSpec("blpop", Side.Left, WaitQueue, PopOne),
        BlockingPopSpec("brpop", Side.Right, WaitQueue, PopOne),
        BlockSpec.WithTimeout(
            new("blmpop", -5, Write, PopFromFirstList, KeySpec.NumKeysAt(2)),
            WaitQueue,
            timeoutAt: 1
        ),
        BlockingMoveSpec("blmove", 6, MoveBetweenSides),
        BlockingMoveSpec("brpoplpush", 4, MoveRightToLeft),
        LengthSpec("llen"),
        new("lindex", 3, Read, Get),
        new("lrange", 4, Read, GetRange),
        new("lpos", -3, Read, FindPositions),
        new("lset", 4, Write | Grows, Set),
        new("linsert", 5, Write | Grows, Insert),
        new("ltrim", 4, Write, Trim),
        new("lrem", 4, Write, Remove),
    ];

    public static void Add(PageTree items, Side side, Item item) =>
        items.Insert(side == Side.Left ? 0 : items.Count, item);

    /// <summary>Returns up to <paramref name="count"/> items, beginning at a side.</summary>
    public static IEnumerable<Item> ReadFrom(PageTree items, Side side, long count) =>
        items.Read(side.RankOf(position: 0, items.Count), Math.Min(count, items.Count), side == Side.Right);

    public static string PushEventOf(Side side) => side == Side.Left ? "lpush" : "rpush";

    private static string PopEventOf(Side side) => side == Side.Left ? "lpop" : "rpop";

    // The element stays in the destination list, so a lost reply cannot lose it (see UnackedPops).
    private static DataCommandSpec BlockingMoveSpec(string name, int arity, Action<CommandContext> move) =>
        BlockSpec.WithTimeout(new(name, arity, Write, move, KeySpec.Two), WaitQueue, timeoutAt: ^1, isMove: true);

    private static void Push(CommandContext context, Side side, bool mustExist = false)
    {
        Collection list = context.Open();
        if (list.Items.Count > 0 || !mustExist)
        {
            for (int i = 2; i < context.Count; i++)
            {
                Add(list.Items, side, new Item(Key: default, context[i]));
            }

            list.Save(PushEventOf(side));
        }

        context.Reply.Integer(list.Items.Count);
    }

    private static void Pop(CommandContext context, Side side)
    {
        context.RequireArity(context.Count <= 3);
        long? count = ReadPopCount(context);
        Collection list = context.Open();
        if (list.Items.Count > 0 && count is null)
        {
            PopOne(context, list, side, count: 1);
        }
        else if (count is null)
        {
            context.Reply.Null();
        }
        else if (list.Items.Count == 0)
        {
            context.Reply.NullArray();
        }
        else
        {
            PopMany(context, list, side, count.Value);
        }
    }

    private static void PopFromFirstList(CommandContext context) => PopManyFromFirst(context, "LEFT", "RIGHT", PopMany);

    private static void PopOne(CommandContext context, Collection list, Side side, long count)
    {
        context.Reply.Bulk(Take(list.Items, side, count)[0].Value.Span);
        list.Save(PopEventOf(side));
    }

    private static void PopMany(CommandContext context, Collection list, Side side, long count)
    {
        List<Item> taken = Take(list.Items, side, count);
        list.Save(PopEventOf(side));
        WriteItems(context, taken.Count, taken);
    }

    private static void MoveBetweenSides(CommandContext context) => Move(context, context.SideAt(3), context.SideAt(4));

    private static void MoveRightToLeft(CommandContext context) => Move(context, Side.Right, Side.Left);

    private static void Move(CommandContext context, Side from, Side to)
    {
        if (context.HasWrongTypeAfterWait(keyIndex: 0) || context.Open() is not { Items.Count: > 0 } source)
        {
            if (!context.TryBlock())
            {
                context.Reply.Null();
            }

            return;
        }

        // A rotation saves only once, so even a list with one element keeps its expiry.
        Collection target = context.SecondKey == context.Key ? source : context.Open(keyIndex: 1);
        Item item = Take(source.Items, from, count: 1)[0];
        Add(target.Items, to, item);
        target.Save(PushEventOf(to));
        if (source == target)
        {
            source.Notify(PopEventOf(from));
        }
        else
        {
            source.Save(PopEventOf(from));
        }

        context.Reply.Bulk(item.Value.Span);
    }

    private static void Get(CommandContext context)
    {
        PageTree items = context.Open().Items;
        if (items.Count > 0 && ReadIndex(context, items) is { } rank)
        {
            context.Reply.Bulk(items[rank].Value.Span);
        }
        else
        {
            context.Reply.Null();
        }
    }

    private static void GetRange(CommandContext context)
    {
        RankRange range = ReadRange(context, out Collection list);
        WriteItems(context, range.Count, list.Items.Read(range.First, range.Count));
    }

    private static void FindPositions(CommandContext context)
    {
        long firstMatch = 1; // negative to search from the right
        long? count = null;
        long maxLength = 0;
        for (int i = 3; i < context.Count; i += 2)
        {
            switch (context.OptionAt(i))
            {
                case "RANK":
                    firstMatch = context.IntegerAt(i + 1);
                    CommandContext.Require(firstMatch != long.MinValue, Errors.NotNegatable);
                    CommandContext.Require(
                        firstMatch != 0,
                        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
                            + "or use negative to start from the end of the list"
                    );
                    break;
                case "COUNT":
                    count = context.IntegerAt(i + 1, "ERR COUNT can't be negative", min: 0);
                    break;
                case "MAXLEN":
                    maxLength = context.IntegerAt(i + 1, "ERR MAXLEN can't be negative", min: 0);
                    break;
                default:
                    throw new CommandException(Errors.Syntax);
            }
        }

        PageTree items = context.Open().Items;
        Side side = firstMatch < 0 ? Side.Right : Side.Left;
        int skipped = int.CreateSaturating(Math.Abs(firstMatch) - 1);
        IEnumerable<long> positions = Find(items, context[2], side, maxLength).Skip(skipped).Take(LimitOf(count ?? 1));
        List<long> ranks = [.. positions.Select(position => side.RankOf(position, items.Count))];
        if (count is not null)
        {
            context.Reply.Array(ranks.Count);
        }
        else if (ranks.Count == 0)
        {
            context.Reply.Null();
        }

        ranks.ForEach(context.Reply.Integer);
    }

    private static void Set(CommandContext context)
    {
        Collection list = context.Open();
        CommandContext.Require(list.Items.Count > 0, "ERR no such key");
        long rank = ReadIndex(context, list.Items) ?? throw new CommandException("ERR index out of range");
        list.Items.Replace(rank, new Item(Key: default, context[3]));
        list.Save("lset");
        context.Reply.Ok();
    }

    private static void Insert(CommandContext context)
    {
        const long NotFound = -1;
        Side side = context.SideAt(2, "BEFORE", "AFTER");
        Collection list = context.Open();
        long pivot = Find(list.Items, context[3], Side.Left).FirstOrDefault(NotFound);
        if (pivot == NotFound)
        {
            context.Reply.Integer(list.Items.Count == 0 ? 0 : NotFound);
            return;
        }

        list.Items.Insert(side == Side.Left ? pivot : pivot + 1, new Item(Key: default, context[4]));
        list.Save("linsert");
        context.Reply.Integer(list.Items.Count);
    }

    private static void Trim(CommandContext context)
    {
        RankRange kept = ReadRange(context, out Collection list);
        if (list.Items.Count > 0)
        {
            list.Notify("ltrim"); // also if all elements stay
        }

        list.Items.Remove(kept.End, list.Items.Count - kept.End);
        list.Items.Remove(rank: 0, kept.First);
        list.Save();
        context.Reply.Ok();
    }

    // Removes the first elements with a value; with a negative count the last ones, and with 0 all.
    private static void Remove(CommandContext context)
    {
        long count = context.IntegerAt(2);
        Side side = count < 0 ? Side.Right : Side.Left;
        int limit = LimitOf(Math.Abs(Math.Max(count, -long.MaxValue)));
        Collection list = context.Open();
        List<RankRange> runs = []; // the positions of adjacent matches
        foreach (long position in Find(list.Items, context[3], side).Take(limit))
        {
            if (runs is [.., RankRange last] && last.End == position)
            {
                runs[^1] = last with { Count = last.Count + 1 };
            }
            else
            {
                runs.Add(new RankRange(position, Count: 1));
            }
        }

        // The farthest run is removed first, so the positions of the others stay valid.
        runs.Reverse();
        runs.ForEach(run => RemoveAt(list.Items, side, run));
        list.Save("lrem");
        context.Reply.Integer(runs.Sum(static run => run.Count));
    }

    // Removes up to "count" elements from a side, and returns them. The caller saves the list.
    private static List<Item> Take(PageTree items, Side side, long count)
    {
        List<Item> taken = [.. ReadFrom(items, side, count)];
        RemoveAt(items, side, new RankRange(First: 0, taken.Count));
        return taken;
    }

    private static void RemoveAt(PageTree items, Side side, RankRange positions) =>
        items.Remove(side.RanksOf(positions, items.Count).First, positions.Count);

    // Returns the positions of a value, counted from a side. Reads pages only as far as the caller goes.
    private static IEnumerable<long> Find(PageTree items, byte[] value, Side side, long maxLength = 0)
    {
        long position = 0;
        foreach (Item item in ReadFrom(items, side, LimitOf(maxLength)))
        {
            if (item.Value.Span.SequenceEqual(value))
            {
                yield return position;
            }

            position++;
        }
    }

    // A negative index counts from the end. Returns null if the list has no such element.
    private static long? ReadIndex(CommandContext context, PageTree items)
    {
        long index = context.IntegerAt(2);
        long rank = index < 0 ? items.Count + index : index;
        return rank >= 0 && rank < items.Count ? rank : null;
    }

    private static RankRange ReadRange(CommandContext context, out Collection list)
    {
        long start = context.IntegerAt(2);
        long stop = context.IntegerAt(3);
        list = context.Open();
        return RankRange.Of(start, stop, list.Items.Count);
    }

    private static void WriteItems(CommandContext context, long count, IEnumerable<Item> items)
    {
        context.Reply.Array(count);
        foreach (Item item in items)
        {
            context.Reply.Bulk(item.Value.Span);
        }
    }
}
