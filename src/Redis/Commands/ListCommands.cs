using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CollectionCommands;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands;

/// <summary>The commands for lists. A list is a <see cref="PageTree"/>, and an index is a rank in it.</summary>
internal static class ListCommands
{
    private const string Line = "list";

    public static readonly CommandInfo[] Rows =
    [
        new("lpush", -3, Write | Grows, static call => Push(call, Side.Left)),
        new("rpush", -3, Write | Grows, static call => Push(call, Side.Right)),
        new("lpushx", -3, Write | Grows, static call => Push(call, Side.Left, mustExist: true)),
        new("rpushx", -3, Write | Grows, static call => Push(call, Side.Right, mustExist: true)),
        new("lpop", -2, Write | Removes, static call => Pop(call, Side.Left)),
        new("rpop", -2, Write | Removes, static call => Pop(call, Side.Right)),
        new("lmpop", -4, Write | Removes, PopFromFirstList, KeySpec.CountedAt(1)),
        new("lmove", 5, Write | Removes, MoveBetweenSides, KeySpec.Two),
        new("rpoplpush", 3, Write | Removes, MoveRightToLeft, KeySpec.Two),
        BlockingPopRow("blpop", Side.Left, Line, PopOne),
        BlockingPopRow("brpop", Side.Right, Line, PopOne),
        BlockSpec.WithTimeout(
            new("blmpop", -5, Write | Removes, PopFromFirstList, KeySpec.CountedAt(2)),
            Line,
            timeoutAt: 1
        ),
        BlockingMoveRow("blmove", 6, MoveBetweenSides),
        BlockingMoveRow("brpoplpush", 4, MoveRightToLeft),
        CountRow("llen"),
        new("lindex", 3, Read, Get),
        new("lrange", 4, Read, GetRange),
        new("lpos", -3, Read, FindPositions),
        new("lset", 4, Write | Grows, Set),
        new("linsert", 5, Write | Grows, Insert),
        new("ltrim", 4, Write | Removes, Trim),
        new("lrem", 4, Write | Removes, Remove),
    ];

    public static void Add(PageTree items, Side side, Item item) =>
        items.Insert(side == Side.Left ? 0 : items.Count, item);

    /// <summary>Returns up to so many items, beginning at a side.</summary>
    public static IEnumerable<Item> ReadFrom(PageTree items, Side side, long count) =>
        items.Read(side.RankOf(position: 0, items.Count), Math.Min(count, items.Count), side == Side.Right);

    // The element stays in the second list, so it needs no receipt.
    private static CommandInfo BlockingMoveRow(string name, int arity, Action<Call> move) =>
        BlockSpec.WithTimeout(new(name, arity, Write | Removes, move, KeySpec.Two), Line, timeoutAt: ^1, isMove: true);

    private static void Push(Call call, Side side, bool mustExist = false)
    {
        Collection list = call.Open();
        if (list.Items.Count > 0 || !mustExist)
        {
            for (int i = 2; i < call.Count; i++)
            {
                Add(list.Items, side, new Item(Key: default, call[i]));
            }

            list.Save();
        }

        call.Reply.Integer(list.Items.Count);
    }

    private static void Pop(Call call, Side side)
    {
        call.RequireArity(call.Count <= 3);
        long? count = ReadPopCount(call);
        Collection list = call.Open();
        if (list.Items.Count > 0 && count is null)
        {
            PopOne(call, list, side, count: 1);
        }
        else if (count is null)
        {
            call.Reply.Null();
        }
        else if (list.Items.Count == 0)
        {
            call.Reply.NullArray();
        }
        else
        {
            PopMany(call, list, side, count.Value);
        }
    }

    private static void PopFromFirstList(Call call) => PopManyFromFirst(call, "LEFT", "RIGHT", PopMany);

    private static void PopOne(Call call, Collection list, Side side, long count)
    {
        call.Reply.Bulk(Take(list.Items, side, count)[0].Value.Span);
        list.Save();
    }

    private static void PopMany(Call call, Collection list, Side side, long count)
    {
        List<Item> taken = Take(list.Items, side, count);
        list.Save();
        WriteItems(call, taken.Count, taken);
    }

    private static void MoveBetweenSides(Call call) => Move(call, call.SideAt(3), call.SideAt(4));

    private static void MoveRightToLeft(Call call) => Move(call, Side.Right, Side.Left);

    private static void Move(Call call, Side from, Side to)
    {
        if (call.WaitsDespiteType(keyIndex: 0) || call.Open() is not { Items.Count: > 0 } source)
        {
            if (!call.TryBlock())
            {
                call.Reply.Null();
            }

            return;
        }

        // A rotation saves only once, so even a list with one element keeps its expiry.
        Collection target = call.SecondKey == call.Key ? source : call.Open(keyIndex: 1);
        Item item = Take(source.Items, from, count: 1)[0];
        Add(target.Items, to, item);
        target.Save();
        if (source != target)
        {
            source.Save();
        }

        call.Reply.Bulk(item.Value.Span);
    }

    private static void Get(Call call)
    {
        PageTree items = call.Open().Items;
        if (items.Count > 0 && ReadIndex(call, items) is { } rank)
        {
            call.Reply.Bulk(items[rank].Value.Span);
        }
        else
        {
            call.Reply.Null();
        }
    }

    private static void GetRange(Call call)
    {
        RankRange range = ReadRange(call, out Collection list);
        WriteItems(call, range.Count, list.Items.Read(range.First, range.Count));
    }

    private static void FindPositions(Call call)
    {
        long firstMatch = 1; // negative to search from the right
        long? count = null;
        long maxLength = 0;
        for (int i = 3; i < call.Count; i += 2)
        {
            switch (call.OptionAt(i))
            {
                case "RANK":
                    firstMatch = call.IntegerAt(i + 1);
                    Call.Require(firstMatch != long.MinValue, Errors.NoNegation);
                    Call.Require(
                        firstMatch != 0,
                        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
                            + "or use negative to start from the end of the list"
                    );
                    break;
                case "COUNT":
                    count = call.IntegerAt(i + 1, "ERR COUNT can't be negative", min: 0);
                    break;
                case "MAXLEN":
                    maxLength = call.IntegerAt(i + 1, "ERR MAXLEN can't be negative", min: 0);
                    break;
                default:
                    throw new CommandException(Errors.Syntax);
            }
        }

        PageTree items = call.Open().Items;
        Side side = firstMatch < 0 ? Side.Right : Side.Left;
        int skipped = int.CreateSaturating(Math.Abs(firstMatch) - 1);
        IEnumerable<long> positions = Find(items, call[2], side, maxLength).Skip(skipped).Take(LimitOf(count ?? 1));
        List<long> ranks = [.. positions.Select(position => side.RankOf(position, items.Count))];
        if (count is not null)
        {
            call.Reply.Array(ranks.Count);
        }
        else if (ranks.Count == 0)
        {
            call.Reply.Null();
        }

        ranks.ForEach(call.Reply.Integer);
    }

    private static void Set(Call call)
    {
        Collection list = call.Open();
        Call.Require(list.Items.Count > 0, "ERR no such key");
        long rank = ReadIndex(call, list.Items) ?? throw new CommandException("ERR index out of range");
        list.Items.Replace(rank, new Item(Key: default, call[3]));
        list.Save();
        call.Reply.Ok();
    }

    private static void Insert(Call call)
    {
        const long NotFound = -1;
        Side side = call.SideAt(2, "BEFORE", "AFTER");
        Collection list = call.Open();
        long pivot = Find(list.Items, call[3], Side.Left).FirstOrDefault(NotFound);
        if (pivot == NotFound)
        {
            call.Reply.Integer(list.Items.Count == 0 ? 0 : NotFound);
            return;
        }

        list.Items.Insert(side == Side.Left ? pivot : pivot + 1, new Item(Key: default, call[4]));
        list.Save();
        call.Reply.Integer(list.Items.Count);
    }

    private static void Trim(Call call)
    {
        RankRange kept = ReadRange(call, out Collection list);
        list.Items.Remove(kept.End, list.Items.Count - kept.End);
        list.Items.Remove(rank: 0, kept.First);
        list.Save();
        call.Reply.Ok();
    }

    // Removes the first elements with a value; with a negative count the last ones, and with 0 all.
    private static void Remove(Call call)
    {
        long count = call.IntegerAt(2);
        Side side = count < 0 ? Side.Right : Side.Left;
        int limit = LimitOf(Math.Abs(Math.Max(count, -long.MaxValue)));
        Collection list = call.Open();
        List<RankRange> runs = []; // the positions of adjacent matches
        foreach (long position in Find(list.Items, call[3], side).Take(limit))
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

        // The farthest run goes first, so the positions of the others stay valid.
        runs.Reverse();
        runs.ForEach(run => RemoveAt(list.Items, side, run));
        list.Save();
        call.Reply.Integer(runs.Sum(static run => run.Count));
    }

    // Removes up to so many elements from a side, and returns them. The caller saves the list.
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
    private static long? ReadIndex(Call call, PageTree items)
    {
        long index = call.IntegerAt(2);
        long rank = index < 0 ? items.Count + index : index;
        return rank >= 0 && rank < items.Count ? rank : null;
    }

    private static RankRange ReadRange(Call call, out Collection list)
    {
        long start = call.IntegerAt(2);
        long stop = call.IntegerAt(3);
        list = call.Open();
        return RankRange.Of(start, stop, list.Items.Count);
    }

    private static void WriteItems(Call call, long count, IEnumerable<Item> items)
    {
        call.Reply.Array(count);
        foreach (Item item in items)
        {
            call.Reply.Bulk(item.Value.Span);
        }
    }
}
